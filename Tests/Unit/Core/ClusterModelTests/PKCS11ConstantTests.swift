// Compares the table of PKCS#11 constants with the headers of p11-kit and NSS. Swift cannot list static properties, so
// the test reads the constants from their source files.

import ClusterModel
import Foundation
import Repository
import Testing

struct PKCS11ConstantTests {
    private static let families: [any PKCS11Names.Type] = [CKO.self, CKA.self, CKR.self, CKK.self, CKM.self]

    /// Constants of PKCS#11 v3 that the headers of Debian 12 lack. They are compared if a header has them.
    private static let newer: Set<String> = [
        "CKA_UNIQUE_ID", "CKR_AEAD_DECRYPT_FAILED", "CKR_KEY_EXHAUSTED", "CKM_AES_XTS",
        "CKM_AES_KEY_WRAP_PKCS7", "CKA_PARAMETER_SET", "CKA_SEED", "CKK_ML_DSA", "CKM_ML_DSA_KEY_PAIR_GEN",
        "CKM_ML_DSA", "CKM_ML_KEM_KEY_PAIR_GEN", "CKM_ML_KEM", "CKM_HASH_ML_DSA", "CKM_HASH_ML_DSA_SHA224",
        "CKM_HASH_ML_DSA_SHA256", "CKM_HASH_ML_DSA_SHA384", "CKM_HASH_ML_DSA_SHA512",
        "CKM_HASH_ML_DSA_SHA3_224", "CKM_HASH_ML_DSA_SHA3_256", "CKM_HASH_ML_DSA_SHA3_384",
        "CKM_HASH_ML_DSA_SHA3_512", "CKM_HASH_ML_DSA_SHAKE128", "CKM_HASH_ML_DSA_SHAKE256",
        "CKM_AES_XTS_KEY_GEN",
    ]

    /// p11-kit 0.24 numbers these from 0x1C0. The values here are those of the PKCS#11 v3.1 header.
    private static let corrections: [String: UInt64] = [
        "CKR_EXCEEDED_MAX_ITERATIONS": 0x1B5, "CKR_FIPS_SELF_TEST_FAILED": 0x1B6,
        "CKR_LIBRARY_LOAD_FAILED": 0x1B7, "CKR_PIN_TOO_WEAK": 0x1B8, "CKR_PUBLIC_KEY_INVALID": 0x1B9,
    ]

    private let header: [String: UInt64]

    init() throws {
        var header: [String: UInt64] = [:]
        let text = try ["nss/pkcs11t.h", "p11-kit-1/p11-kit/pkcs11.h"].map {
            try String(contentsOfFile: "/usr/include/\($0)", encoding: .utf8)
        }.joined(separator: "\n")
        for line in text.split(separator: "\n") where line.hasPrefix("#define") {
            // A value is a number, a shift, an earlier constant, or a bitwise OR of these.
            let words = line.replacing("unsigned long", with: "").split { " \t()".contains($0) }
            let terms = words.dropFirst(2).joined().split(separator: "|").map { term in
                let numbers = term.split(separator: "<<").map { header[String($0)] ?? Self.number($0) }
                return numbers.count == 2
                    ? numbers[1].flatMap { bits in numbers[0].map { $0 << bits } } : numbers[0]
            }
            guard !terms.isEmpty, !terms.contains(nil) else { continue }
            header[String(words[1])] = terms.compactMap { $0 }.reduce(0, |)
        }
        self.header = header.merging(Self.corrections) { $1 }
    }

    private static func number(_ text: Substring) -> UInt64? {
        let digits = text.replacing("UL", with: "").replacing("_", with: "")
        return digits.hasPrefix("0x") ? UInt64(digits.dropFirst(2), radix: 16) : UInt64(digits)
    }

    /// The standard's constants by their full names. Vendor constants are indented further.
    private func constants() throws -> [String: UInt64] {
        var constants: [String: UInt64] = [:]
        var family = ""
        for file in ["PKCS11Constants.swift", "PKCS11Mechanisms.swift"] {
            let url = Repository.root.appending(path: "Sources/Core/ClusterModel/\(file)")
            for line in try String(contentsOf: url, encoding: .utf8).split(separator: "\n") {
                if let match = line.prefixMatch(of: /package enum (CK.)/) { family = "\(match.1)_" }
                guard line.hasPrefix("    @inlinable package static var") else { continue }
                let match = try #require(line.firstMatch(of: /var (\w+): UInt64 \{ (\w+) \}/), "\(line)")
                let number = try #require(Self.number(match.2))
                constants[family + match.1] = number
            }
        }
        return constants
    }

    private func expectInHeader(_ name: String, _ number: UInt64) {
        #expect(header[name] == number || header[name] == nil && Self.newer.contains(name), "\(name)")
    }

    @Test func constantsMatchTheHeader() throws {
        let constants = try constants()
        #expect(constants["CKA_UNWRAP_TEMPLATE"] == CKA.UNWRAP_TEMPLATE)
        #expect(constants["CKM_AES_ECB"] == CKM.AES_ECB)
        for (name, number) in constants { expectInHeader(name, number) }
    }

    @Test func namesMatchTheHeader() {
        for family in Self.families {
            for number in family.names.keys { expectInHeader(family.name(of: number) ?? "", number) }
        }
    }

    @Test func everyConstantHasItsOwnName() throws {
        for (name, number) in try constants() where !name.hasSuffix("_VENDOR_DEFINED") {
            guard let family = Self.families.first(where: { name.hasPrefix($0.prefix) }) else { continue }
            let listed = family.name(of: number)
            #expect(listed == name)
        }
    }

    @Test func vendorNumbersHaveNoName() {
        #expect(CKR.name(of: CKR.Primus.wrongPIN) == nil)
        #expect(CKM.name(of: CKM.Luna.aesKeyWrap) == nil)
    }
}
