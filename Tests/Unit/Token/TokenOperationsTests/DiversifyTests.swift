// Diversification on real SoftHSM tokens: every published vector, with master keys of each set of permissions that a
// CMS may have given them, and what is refused.

import ClusterModel
import PKCS11
import Testing

@testable import TokenOperations

/// What a master key object may do.
enum MasterPermission: String, CaseIterable, Sendable {
    case derive, encrypt, deriveAndSign
}

extension Bench {
    /// A master key object with a known value.
    func plantMaster(
        _ value: [UInt8], _ algorithm: KeyAlgorithm, _ permission: MasterPermission, identity: [UInt8]
    ) throws {
        _ = try plant(value, algorithm.keyType) {
            $0[.id] = identity
            $0[.label] = "CMS MK 4099"
            $0[.extractable] = false
            $0[.derive] = permission != .encrypt
            $0[.encrypt] = permission == .encrypt
            $0[.sign] = permission == .deriveAndSign
        }
    }

    func derive(
        _ request: DiversificationRequest, _ algorithm: KeyAlgorithm, identity: [UInt8], reveals: Bool = true
    ) throws -> DerivedKey {
        let reply = try endpoint.perform(
            .diversify(identity: identity, algorithm: algorithm, request, reveals: reveals))
        guard case .derived(let key) = reply else { throw Unexpected() }
        return key
    }
}

extension DerivedKey {
    /// The value in hexadecimal, for comparison.
    var hexadecimal: String { value.map { Hex.encode($0.bytes()).uppercased() } ?? "" }
}

@Suite struct DiversifyTests {
    @Test(arguments: MasterPermission.allCases)
    func everyPublishedVectorComesOutOnAToken(_ permission: MasterPermission) throws {
        let bench = try Bench()
        for (number, vector) in PublishedVector.all.enumerated() {
            let identity = [UInt8(number)]
            let master = try #require(Hex.decode(vector.master))
            try bench.plantMaster(master, vector.algorithm, permission, identity: identity)
            let derived = try bench.derive(vector.request, vector.algorithm, identity: identity)
            if !vector.key.isEmpty { #expect(derived.hexadecimal == vector.key, "\(vector.name)") }
            if let expected = vector.checkValue {
                #expect(derived.keyCheckValue == expected, "\(vector.name)")
            }
            // Without the right to see the key, the same check values and nothing else.
            let hidden = try bench.derive(
                vector.request, vector.algorithm, identity: identity, reveals: false)
            #expect(hidden.value == nil)
            #expect(hidden.keyCheckValue == derived.keyCheckValue, "\(vector.name)")
            #expect(hidden.globalPlatformCheckValue == derived.globalPlatformCheckValue)
        }
    }

    /// The blocks of all of them are encrypted together, though some need more rounds than others.
    @Test(arguments: MasterPermission.allCases, [true, false])
    func manyKeysAtOnceAreWhatTheyAreOneByOne(_ permission: MasterPermission, reveals: Bool) throws {
        let bench = try Bench()
        try bench.plantMaster(Array(0x10...0x1F), .aes128, permission, identity: [1])
        var requests = [1, 15, 16, 31].map {
            DiversificationRequest(method: .an10922, input: [UInt8](repeating: 7, count: $0))
        }
        requests += [(16, 128), (32, 192), (32, 256)].map {
            DiversificationRequest(
                method: .ecbEncryptData, input: [UInt8](repeating: 9, count: $0.0), bits: $0.1)
        }
        requests.insert(DiversificationRequest(method: .sp800108CMAC, input: Array(0..<60), bits: 160), at: 2)
        let together = try bench.endpoint.diversify(
            identity: [1], algorithm: .aes128, requests, reveals: reveals)
        let single = try requests.map {
            try bench.derive($0, .aes128, identity: [1], reveals: reveals)
        }
        #expect(together == single)
        #expect(Set(together.map(\.hexadecimal)).count == (reveals ? requests.count : 1))
    }

    @Test func theShortInputOfAN10922IsNotPlainCMAC() throws {
        // What a plain CMAC of constant and input would give; a trap that implementations have fallen into.
        let bench = try Bench()
        let vector = try #require(PublishedVector.an10922.last)
        let master = try #require(Hex.decode(vector.master))
        for permission in MasterPermission.allCases {
            let identity = Array(permission.rawValue.utf8)
            try bench.plantMaster(master, .aes128, permission, identity: identity)
            let plain = DiversificationRequest(method: .sp800108CMAC, input: vector.request.input)
            // SP 800-108 with the counter 01 is exactly that CMAC.
            #expect(
                try bench.derive(plain, .aes128, identity: identity).hexadecimal
                    == "721E2C01E81AF85D815633969CEA2607")
            #expect(
                try bench.derive(vector.request, .aes128, identity: identity).hexadecimal == vector.key)
        }
    }

    @Test func encryptedDataIsWhatTheTokensOwnMechanismGives() throws {
        let bench = try Bench()
        try bench.plantMaster(
            Array(0x40...0x4F), .desEDE2, .derive, identity: [1])
        try bench.plantMaster([UInt8](repeating: 0, count: 16), .aes128, .derive, identity: [2])
        // The check value of a zero block is its encryption: 3DES 40…4F gives 8BAF47, AES of zeros 66E94B (both
        // published).
        let des = DiversificationRequest(method: .ecbEncryptData, input: [UInt8](repeating: 0, count: 16))
        #expect(try bench.derive(des, .desEDE2, identity: [1]).hexadecimal.hasPrefix("8BAF47"))
        let aes = DiversificationRequest(
            method: .ecbEncryptData, input: [UInt8](repeating: 0, count: 32), bits: 192)
        let derived = try bench.derive(aes, .aes128, identity: [2])
        #expect(derived.hexadecimal == "66E94BD4EF8A2C3B884CFA59CA342B2E66E94BD4EF8A2C3B")
        #expect(derived.bits == 192)
    }

    @Test func bothCheckValuesOfAnAESKeyAreTold() throws {
        let bench = try Bench()
        try bench.plantMaster([UInt8](repeating: 0, count: 16), .aes128, .derive, identity: [1])
        // The derived key is E(0…0) under the zero key; its check values were computed with another implementation.
        let request = DiversificationRequest(method: .ecbEncryptData, input: [UInt8](repeating: 0, count: 16))
        let derived = try bench.derive(request, .aes128, identity: [1], reveals: false)
        #expect(derived.keyCheckValue == "AB4B36")
        #expect(derived.globalPlatformCheckValue == "7D8361")
    }

    @Test func aKeyOfNoCiphersSizeHasNoCheckValue() throws {
        let bench = try Bench()
        try bench.plantMaster([UInt8](repeating: 1, count: 16), .aes128, .derive, identity: [1])
        let request = DiversificationRequest(method: .sp800108CMAC, input: [1], bits: 160)
        let derived = try bench.derive(request, .aes128, identity: [1])
        #expect(derived.keyCheckValue == nil)
        #expect(derived.value?.count == 20)
    }

    @Test func derivingLeavesNothingOnTheToken() throws {
        let bench = try Bench()
        try bench.plantMaster([UInt8](repeating: 1, count: 16), .aes128, .derive, identity: [1])
        let count = try bench.objectCount()
        for reveals in [true, false] {
            for method in [DiversificationMethod.an10922, .ecbEncryptData, .sp800108CMAC] {
                let request = DiversificationRequest(method: method, input: [UInt8](repeating: 2, count: 16))
                _ = try bench.derive(request, .aes128, identity: [1], reveals: reveals)
            }
        }
        #expect(try bench.objectCount() == count)
    }

    @Test func whatCannotBeDerivedIsRefusedBeforeTheKeyIsTouched() throws {
        let bench = try Bench()
        let wrong = DiversificationRequest(method: .an10922, input: [])
        let failure = bench.failure(
            of: .diversify(identity: [9], algorithm: .aes128, wrong, reveals: false))
        #expect(failure?.kind == .invalidRequest)
        #expect(failure?.detail.contains("the input has 0 bytes; it must have 1 to 31") == true)
        let right = DiversificationRequest(method: .an10922, input: [1])
        #expect(
            bench.failure(of: .diversify(identity: [9], algorithm: .aes128, right, reveals: false))?.kind
                == .keyNotFound)
    }

    @Test func aKeyThatMayDoNothingUsefulSaysSo() throws {
        let bench = try Bench()
        _ = try bench.plant([UInt8](repeating: 1, count: 16), .aes) {
            $0[.id] = [1]
            $0[.derive] = false
            $0[.sign] = true
        }
        // What a token can sign, it derives; the rest it cannot.
        let signed = DiversificationRequest(method: .sp800108CMAC, input: [1])
        #expect(try bench.derive(signed, .aes128, identity: [1]).value?.count == 16)
        let encrypted = DiversificationRequest(method: .an10922, input: [1])
        #expect(
            bench.failure(of: .diversify(identity: [1], algorithm: .aes128, encrypted, reveals: true))?.kind
                == .mechanismMissing)
    }
}
