import CCryptoki
import ClusterModel
import OperationWire
import Testing

@testable import PKCS11Provider

// Keys of the cluster whose value the application gives.

extension ProviderTests {
    @Suite struct KeptKeys {
        private let number = ApplicationObjectLimits.firstNumber
        /// FIPS 197, appendix C.1; its check value was computed with OpenSSL.
        private let value: [UInt8] = Array(0..<16)
        private let checkValue: [UInt8] = [0xC6, 0xA1, 0x3B]

        private func template(_ further: [WireAttribute] = []) -> [WireAttribute] {
            let usual = [
                WireAttribute(0, bytes: ulongBytes(4)), WireAttribute(1, bytes: [1]),
                WireAttribute(3, bytes: Array("till".utf8)), WireAttribute(0x100, bytes: ulongBytes(0x1F)),
            ]
            return usual.filter { one in !further.contains { $0.type == one.type } } + further
        }

        private func create(
            _ application: Application, _ further: [WireAttribute], into handle: inout CK_OBJECT_HANDLE
        ) -> CK_RV {
            withTemplate(template(further)) { cCreateObject(application.session, $0, $1, &handle) }
        }

        private func expectNothingLeft(_ application: Application) {
            #expect(application.network.hosts.map(\.objectCount) == [0, 0, 0])
        }

        private func kept(_ stub: ClusterStub) throws -> ApplicationKey {
            guard case .keep(let key, object: _)? = stub.requests.last else {
                throw Application.Failed(value: CKR_GENERAL_ERROR)
            }
            return key
        }

        @Test func aCreatedKeyReachesTheClusterWithoutItsValue() throws {
            let application = try Application()
            let stub = ClusterStub(application.network, outcome: .done([number]))
            var handle: CK_OBJECT_HANDLE = 0
            let date = WireAttribute(0x110, bytes: Array("20260101".utf8))
            #expect(create(application, [WireAttribute(0x11, bytes: value), date], into: &handle) == CKR_OK)
            #expect(UInt64(handle) == number)
            let key = try kept(stub)
            #expect(key.isImported == true && key.kind == .aes && key.secretBytes == 16)
            #expect(key.template.value(0x90) == checkValue)
            #expect(key.template.value(0x110) == Array("20260101".utf8))
            #expect(!key.template.contains { $0.value == value })
            #expect(key.template.flag(CKA.SIGN) && !key.template.flag(CKA.DERIVE))
            expectNothingLeft(application)
        }

        @Test func aWrongCheckValueIsRefusedAndLeavesNothing() throws {
            let application = try Application()
            let stub = ClusterStub(application.network, outcome: .done([number]))
            var handle: CK_OBJECT_HANDLE = 0
            let bytes = WireAttribute(0x11, bytes: value)
            let wrong = WireAttribute(0x90, bytes: [1, 2, 3])
            #expect(create(application, [bytes, wrong], into: &handle) == CKR_ATTRIBUTE_VALUE_INVALID)
            let length = WireAttribute(0x161, bytes: ulongBytes(32))
            #expect(create(application, [bytes, length], into: &handle) == CKR_TEMPLATE_INCONSISTENT)
            let camellia = WireAttribute(0x100, bytes: ulongBytes(0x25))
            #expect(create(application, [bytes, camellia], into: &handle) == CKR_ATTRIBUTE_VALUE_INVALID)
            #expect(stub.requests.isEmpty)
            let right = WireAttribute(0x90, bytes: checkValue)
            #expect(create(application, [bytes, right], into: &handle) == CKR_OK)
            expectNothingLeft(application)
        }

        /// The check value of a generic secret is of its hash: SHA-1 of 32 bytes from 0 on, computed with OpenSSL.
        @Test func genericSecretsHaveAHashAsCheckValue() throws {
            let application = try Application()
            let stub = ClusterStub(application.network, outcome: .done([number]))
            var handle: CK_OBJECT_HANDLE = 0
            let secret = [
                WireAttribute(0x100, bytes: ulongBytes(0x10)), WireAttribute(0x11, bytes: Array(0..<32)),
            ]
            #expect(
                create(application, secret + [WireAttribute(0x90, bytes: [0xAE, 0x5B, 0xD8])], into: &handle)
                    == CKR_OK)
            #expect(try kept(stub).secretBytes == 32)
            #expect(
                create(application, secret + [WireAttribute(0x90, bytes: [0, 0, 0])], into: &handle)
                    == CKR_ATTRIBUTE_VALUE_INVALID)
            expectNothingLeft(application)
        }

        @Test func aRequestGoesOnAtAnotherTokenHostWithTheValueMadeAnew() throws {
            let application = try Application()
            let stub = ClusterStub(application.network, outcome: .done([number]))
            // The value is brought there, and the first answer of the cluster is lost.
            let hosts = application.network.hosts
            application.network.cluster.withLock { cluster in
                let usual = cluster
                cluster = { id, request, host in
                    if stub.hosts.isEmpty { hosts.first { $0.name == host }?.behave(.losesReplies) }
                    return usual?(id, request, host) ?? .pending
                }
            }
            var handle: CK_OBJECT_HANDLE = 0
            #expect(create(application, [WireAttribute(0x11, bytes: value)], into: &handle) == CKR_OK)
            #expect(stub.ids.count == 1 && stub.hosts.count == 2)
            for host in hosts { host.behave(.well) }
            expectNothingLeft(application)
        }

        @Test func derivedAndUnwrappedKeysAreKept() throws {
            let application = try Application()
            let stub = ClusterStub(application.network, outcome: .done([number]))
            let token = WireAttribute(1, bytes: [1])
            #expect(
                try UInt64(application.derive([UInt8](repeating: 5, count: 16), extra: [token])) == number)
            #expect(try kept(stub).secretBytes == 16)

            let plain = try application.derive([UInt8](repeating: 6, count: 16))
            var wrapped = [UInt8](repeating: 0, count: 64)
            var length = CK_ULONG(wrapped.count)
            #expect(
                application.initialize(0x2109) {
                    cWrapKey(application.session, $0, 1, plain, &wrapped, &length)
                } == CKR_OK)
            #expect(cDestroyObject(application.session, plain) == CKR_OK)
            var handle: CK_OBJECT_HANDLE = 0
            #expect(
                application.initialize(0x2109) { mechanism in
                    withTemplate(template()) {
                        cUnwrapKey(application.session, mechanism, 1, &wrapped, length, $0, $1, &handle)
                    }
                } == CKR_OK)
            #expect(UInt64(handle) == number)
            #expect(try kept(stub).secretBytes == 16)
            expectNothingLeft(application)
        }

        @Test func copiesKeepWhatTheirOriginalsSayUnlessTheseMayNotLeave() throws {
            let application = try Application()
            let stub = ClusterStub(application.network, outcome: .done([number]))
            let session = application.session
            func copy(_ original: CK_OBJECT_HANDLE, _ template: [WireAttribute]) -> CK_RV {
                var handle: CK_OBJECT_HANDLE = 0
                return withTemplate(template) { cCopyObject(session, original, $0, $1, &handle) }
            }
            func derive(_ further: [WireAttribute]) throws -> CK_OBJECT_HANDLE {
                try application.derive([UInt8](repeating: 7, count: 16), extra: further)
            }
            let token = WireAttribute(1, bytes: [1])
            let named = try derive([
                WireAttribute(3, bytes: Array("till".utf8)), WireAttribute(0x106, bytes: [0]),
            ])
            #expect(copy(named, [token, WireAttribute(0x102, bytes: [9])]) == CKR_OK)
            let key = try kept(stub)
            #expect(key.template.value(3) == Array("till".utf8) && key.template.value(0x102) == [9])
            #expect(key.template.flag(CKA.DERIVE) && !key.template.flag(CKA.WRAP))

            #expect(copy(try derive([WireAttribute(0x171, bytes: [0])]), [token]) == CKR_ACTION_PROHIBITED)
            var closed: CK_OBJECT_HANDLE = 0
            let unextractable = template([
                WireAttribute(1, bytes: [0]), WireAttribute(0x11, bytes: value),
                WireAttribute(0x162, bytes: [0]),
            ])
            #expect(withTemplate(unextractable) { cCreateObject(session, $0, $1, &closed) } == CKR_OK)
            #expect(copy(closed, [token]) == CKR_KEY_UNEXTRACTABLE)

            // Of a key of the cluster, where it may be wrapped.
            let first = try #require(application.network.hosts.first)
            first.behave(.answers(CKR_KEY_UNEXTRACTABLE))
            #expect(copy(1, [WireAttribute(3, bytes: Array("spare".utf8))]) == CKR_OK)
            first.behave(.well)
            #expect(try kept(stub).template.value(3) == Array("spare".utf8))
            #expect(copy(1, [WireAttribute(1, bytes: [0])]) == CKR_ACTION_PROHIBITED)
        }

        /// With another label, the key was renamed meanwhile and is no longer what the application asks for.
        @Test(arguments: [("CMS MK 4101", 1), ("renamed", 2)])
        func aRepeatedCallGoesOnWithTheRequestWhoseEndStayedUnknown(label: String, requests: Int) throws {
            let application = try Application()
            application.network.change { directory in
                directory.keys.insert(
                    Directory.Key(
                        number: number, objectClass: 4, keyType: 0x1F, label: label, identifier: [],
                        length: 32,
                        flags: [.isPrivate], replicas: [.init(endpoint: 0, identifier: [7, 0])]))
            }
            let stub = ClusterStub(application.network, pendings: 0, outcome: .done([number]))
            let template = [
                WireAttribute(1, bytes: [1]), WireAttribute(3, bytes: Array("CMS MK 4101".utf8)),
                WireAttribute(0x161, bytes: ulongBytes(32)),
            ]
            var handle: CK_OBJECT_HANDLE = 0
            func generate() -> CK_RV {
                application.initialize(0x1080) { mechanism in
                    withTemplate(template) { cGenerateKey(application.session, mechanism, $0, $1, &handle) }
                }
            }
            for host in application.network.hosts { host.behave(.losesReplies) }
            #expect(generate() == CKR_DEVICE_ERROR)
            for host in application.network.hosts { host.behave(.well) }
            #expect(generate() == CKR_OK)
            #expect(stub.ids.count == requests)
            // It has ended: the next one is another.
            #expect(generate() == CKR_OK)
            #expect(stub.ids.count == requests + 1)
        }

        @Test func checkValuesAreReadAndSearchedBy() throws {
            let application = try Application()
            let all = try application.value(1, 0x90)
            #expect(all.count == 3)
            #expect(try application.find([WireAttribute(0x90, bytes: all)]) == [1])
            // This one may not encrypt, and the directory does not say.
            #expect(try application.value(2, 0x90).isEmpty)
            application.network.change { $0.keys[1].attributes = [.init(type: 0x90, value: [1, 2, 3])] }
            #expect(try application.value(2, 0x90) == [1, 2, 3])
            #expect(try application.find([WireAttribute(0x90, bytes: [1, 2, 3])]) == [2])
        }
    }
}
