// Reading and comparing the public keys of certificates.

import ManagementModel
import Testing

@Suite struct SubjectPublicKeyTests {
    private func element(_ tag: UInt8, _ parts: [UInt8]...) -> [UInt8] {
        let content = Array(parts.joined())
        let header: [UInt8] = content.count < 0x80 ? [tag] : [tag, 0x81]
        return header + [UInt8(content.count)] + content
    }

    private func info(_ value: [UInt8], algorithm: UInt8 = 1) -> [UInt8] {
        element(0x30, element(0x30, [6, 1, algorithm]), element(3, [0], value))
    }

    @Test(arguments: [false, true]) func onlyACompleteCertificateHasAKey(hasVersion: Bool) {
        let (key, empty) = (info([UInt8](repeating: 7, count: 140)), element(0x30))
        let version: [UInt8] = hasVersion ? element(0xA0, [2, 1, 2]) : []
        let certificate = element(0x30, element(0x30, version, [2, 1, 1], empty, empty, empty, empty, key))
        #expect(SubjectPublicKey(certificate: certificate)?.der == key)
        for count in certificate.indices {
            #expect(SubjectPublicKey(certificate: Array(certificate.prefix(count))) == nil)
        }
    }

    @Test func encodingsOfOneKeyAreEqual() throws {
        let key = try #require(SubjectPublicKey(der: info([4, 10, 11, 20, 21])))
        let cases: [([UInt8], Bool)] = [
            (info([4, 10, 11, 20, 21], algorithm: 2), true), (info([3, 10, 11]), true),
            (info([2, 10, 11]), false), (info([4, 10, 12, 20, 21]), false),
        ]
        for (der, isSame) in cases {
            let other = try #require(SubjectPublicKey(der: der))
            #expect(key.isSameKey(as: other) == isSame)
            #expect(other.isSameKey(as: key) == isSame)
        }
    }
}
