// Bodies with key material: what is refused, and that nothing of it shows in a description.

import ClusterModel
import Foundation
import ManagementModel
import Testing

private func decode<Body: CheckedBody>(_ type: Body.Type, _ text: String) throws -> Body {
    try JSONDecoder().decode(Strict<Body>.self, from: Data(text.utf8)).body
}

private func component(_ hex: String, _ checkValue: String = "C6A13B") -> KeyComponent {
    var bytes = Hex.decode(hex) ?? []
    return KeyComponent(value: SecretValue(moving: &bytes), checkValue: Hex.decode(checkValue) ?? [])
}

private let value = "000102030405060708090a0b0c0d0e0f"

@Suite struct KeyRequestTests {
    @Test func anImportSurvivesJSONAndShowsNoComponent() throws {
        let request = ImportMasterKey(
            algorithm: .aes128, parameters: .init(comment: "ceremony"),
            components: [component(value), component(value)])
        let data = try JSONEncoder().encode(request)
        #expect(try JSONDecoder().decode(ImportMasterKey.self, from: data) == request)
        var dumped = ""
        dump(request, to: &dumped)
        for text in ["\(request)", String(reflecting: request), dumped] {
            #expect(!text.contains("0102030405") && !text.contains("1, 2, 3, 4, 5"))
        }
    }

    @Test func anImportNamesTheComponentThatIsWrong() {
        let cases = [
            ("[{\"value\":\"00\",\"checkValue\":\"C6A13B\"}]", "component-refused"),
            ("[{\"value\":\"\(value)\",\"checkValue\":\"C6\"}]", "component-refused"),
            ("[{\"value\":\"words\",\"checkValue\":\"C6A13B\"}]", "component-refused"),
            ("[{\"value\":\"\(value)\",\"checkValue\":\"C6A13B\",\"more\":1}]", "invalid-request"),
            ("[]", "invalid-request"),
        ]
        for (components, code) in cases {
            let body = "{\"algorithm\":\"AES128\",\"components\":\(components)}"
            do {
                _ = try decode(ImportMasterKey.self, body)
                Issue.record("\(components) was taken")
            } catch let error as ManagementError {
                #expect(error.code.rawValue == code)
                #expect(!"\(error)".contains(value))
            } catch {
                Issue.record("\(error)")
            }
        }
    }

    @Test func tripleDESOfSixteenBytesIsTwoKey() throws {
        #expect(ImportMasterKey(algorithm: .desEDE3, components: [component(value)]).algorithm == .desEDE2)
        #expect(
            ImportMasterKey(algorithm: .desEDE3, components: [component(value + "0001020304050607")])
                .algorithm
                == .desEDE3)
        for (name, algorithm) in [
            ("AES192", KeyAlgorithm.aes192), ("aes-256", .aes256), ("2TDEA", .desEDE2), ("3des", .desEDE3),
        ] {
            #expect(try KeyAlgorithm.parse(name) == algorithm)
        }
        #expect(throws: ManagementError.self) { try KeyAlgorithm.parse("rot13") }
        // What can be imported cannot always be generated.
        #expect(throws: ManagementError.self) { try KeyAlgorithm.Generated.parse("aes192") }
    }

    @Test func aDerivationSurvivesJSON() throws {
        let requests = [
            DiversificationRequest(method: .an10922, input: [4], parity: .version(0x55)),
            DiversificationRequest(
                method: .sp800108CMAC, input: [1, 2], bits: 192, kind: .tripleDES, parity: .odd),
            DiversificationRequest(method: .kdf3, input: [3], purpose: .dataEncryption),
        ]
        for request in requests {
            for reveals in [true, false] {
                let body = DiversifyKey(master: "CMS MK 4099", request: request, reveals: reveals)
                let data = try JSONEncoder().encode(body)
                #expect(try JSONDecoder().decode(DiversifyKey.self, from: data) == body)
            }
        }
    }

    @Test func aDerivationThatMakesNoSenseIsRefused() {
        for members in [
            "\"method\":\"md5\",\"input\":\"00\"", "\"method\":\"emv\",\"input\":\"xx\"",
            "\"method\":\"emv\",\"input\":\"00\",\"parity\":\"even\"",
            "\"method\":\"emv\",\"input\":\"00\",\"parity\":\"odd\",\"keyVersion\":1",
            "\"method\":\"emv\",\"input\":\"00\",\"keyVersion\":256",
            "\"method\":\"emv\",\"input\":\"00\",\"bits\":0",
            "\"method\":\"emv\",\"input\":\"00\",\"bits\":-8",
            "\"method\":\"emv\",\"input\":\"\(String(repeating: "00", count: 1_025))\"",
        ] {
            #expect(throws: ManagementError.self) {
                try decode(DiversifyKey.self, "{\"master\":\"CMS MK 4099\",\(members)}")
            }
        }
    }

    @Test func aDerivedKeyShowsOnlyInJSON() throws {
        let key = DiversifiedKey(
            master: "CMS MK 4099", method: "an10922", bits: 128, key: "A8DD63A3", kcv: "66E94B")
        #expect(!"\(key)".contains("A8DD63A3"))
        #expect(String(decoding: try JSONEncoder().encode(key), as: UTF8.self).contains("A8DD63A3"))
    }

    @Test(
        arguments: [
            ("SHA256_RSA_PKCS", [0x0]), ("ECDSA", [0x3]), ("EDDSA", [0x40]), ("AES_CMAC", [0x1F]),
            ("DES3_CMAC", [0x14, 0x15]), ("SHA256_HMAC", [0x10, 0x14, 0x15, 0x1F]),
        ] as [(String, [UInt64])])
    func aMechanismFitsKeysOfItsTypeOnly(mechanism: String, types: [UInt64]) throws {
        let named = try SignatureMechanism(named: mechanism)
        #expect([0x0, 0x3, 0x10, 0x14, 0x15, 0x1F, 0x40].filter { named.fits(keyType: $0) } == types)
    }
}
