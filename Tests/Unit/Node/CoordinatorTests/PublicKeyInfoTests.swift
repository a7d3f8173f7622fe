// The SubjectPublicKeyInfo of each public key encoding. The expected prefixes are those that OpenSSL writes.

import ClusterModel
import Foundation
import ManagementModel
import Testing

@testable import Coordinator

struct PublicKeyInfoTests {
    @Test(arguments: [
        ("ed25519", 32, "302a300506032b6570032100"), ("ed448", 57, "3043300506032b6571033a00"),
        ("p256", 65, "3059301306072a8648ce3d020106082a8648ce3d030107034200"),
        ("p384", 97, "3076301006072a8648ce3d020106052b81040022036200"),
    ])
    func aPointIsEncodedWithOrWithoutItsOctetString(name: String, bytes: Int, prefix: String) throws {
        let size = try #require(ApplicationKeyType(rawValue: name)).variant.size
        let point = [UInt8](repeating: 4, count: bytes)
        for value in [point, [4, UInt8(bytes)] + point] {
            let info = try #require(PublicKeyInfo([size, ObjectAttribute(CKA.EC_POINT, value)]))
            let body = try #require(info.pem).split(separator: "\n").dropFirst().dropLast().joined()
            let der = try #require(Data(base64Encoded: body))
            #expect(info.type == name)
            #expect(Hex.encode(Array(der)) == prefix + Hex.encode(point))
        }
        #expect(try #require(PublicKeyInfo([size])).pem == nil)
    }

    @Test(arguments: [
        ("mldsa44", 1_312, "30820532300b06096086480165030403110382052100"),
        ("mldsa65", 1_952, "308207b2300b0609608648016503040312038207a100"),
        ("mldsa87", 2_592, "30820a32300b060960864801650304031303820a2100"),
    ])
    func mlDSAValueIsEncodedAsInRFC9881(name: String, bytes: Int, prefix: String) throws {
        let size = try #require(ApplicationKeyType(rawValue: name)).variant.size
        let value = (0..<bytes).map { UInt8(truncatingIfNeeded: $0) }
        let info = try #require(PublicKeyInfo([size, ObjectAttribute(CKA.VALUE, value)]))
        let body = try #require(info.pem).split(separator: "\n").dropFirst().dropLast().joined()
        let der = try #require(Data(base64Encoded: body))
        #expect(info.type == name)
        #expect(Hex.encode(Array(der)) == prefix + Hex.encode(value))
    }

    @Test func otherAttributesAreNoPublicKey() {
        #expect(PublicKeyInfo([ObjectAttribute(CKA.VALUE_LEN, number: 32)]) == nil)
        #expect(PublicKeyInfo([ObjectAttribute(CKA.EC_PARAMS, [6, 1, 0])])?.type == "ec")
    }
}
