import CCryptoki
import OperationWire
import Testing

@testable import PKCS11Provider

extension ProviderTests {
    @Suite(.serialized) struct InitChecks {
        @Test func aKeyOfTheWrongTypeFailsAtInitAndStartsNoOperation() throws {
            let application = try Application()
            let code = application.initialize(CKM_SHA256_HMAC) { cSignInit(application.session, $0, 1) }
            #expect(code == CKR_KEY_TYPE_INCONSISTENT)
            #expect(try application.mac([1]).count == 16)
        }

        @Test func aSessionKeyWithoutTheUseFailsAtInit() throws {
            let application = try Application()
            let key = try application.derive(
                [UInt8](repeating: 1, count: 16), extra: [WireAttribute(UInt64(CKA_DECRYPT), bytes: [0])])
            let code = application.initialize(CKM_AES_ECB) { cDecryptInit(application.session, $0, key) }
            #expect(code == CKR_KEY_FUNCTION_NOT_PERMITTED)
        }

        @Test func aSuitableKeyCostsNoRequest() throws {
            let application = try Application()
            func requests() -> [Int] { application.network.hosts.map { $0.state.withLock { $0.requests } } }
            let before = requests()
            #expect(application.signInit() == CKR_OK)
            #expect(requests() == before)
        }
    }
}
