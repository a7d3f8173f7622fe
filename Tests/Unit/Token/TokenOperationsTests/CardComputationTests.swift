// Answers to cards' challenges on real SoftHSM tokens.

import ClusterModel
import PKCS11
import Testing

@testable import TokenOperations

@Suite struct CardComputationTests {
    private func compute(_ computation: CardComputation, _ key: CardKey, _ bench: Bench) throws -> String {
        let reply = try bench.endpoint.perform(.computeForCard(key, computation))
        guard case .computed(let bytes) = reply else { throw Bench.Unexpected() }
        return Hex.encode(bytes).uppercased()
    }

    /// The zero key of minidriver cards over one and two blocks: CBC, not ECB.
    @Test func theFactoryKeyAnswersInCBC() throws {
        let bench = try Bench()
        let challenge = try #require(Hex.decode("A892D75601617C5D"))
        let key = CardKey.factory(.zero, .tripleDES)
        #expect(try compute(.encrypt(challenge), key, bench) == "1951EC3EF81BBABB")
        let both = try compute(.encrypt(challenge + challenge), key, bench)
        #expect(both == "1951EC3EF81BBABB71E253E5B43F3EC5")
        let answer = try #require(Hex.decode(both))
        let back = try compute(.decrypt(answer), key, bench)
        #expect(back == Hex.encode(challenge + challenge).uppercased())
    }

    /// A derived key that never left the token answers like the same key in clear.
    @Test(arguments: CardKeyKind.allCases, MasterPermission.allCases)
    func aDerivedKeyAnswersAsItsValueDoes(_ kind: CardKeyKind, _ permission: MasterPermission) throws {
        let bench = try Bench()
        let master = (0..<32).map { UInt8($0 * 7) }
        try bench.plantMaster(master, .aes256, permission, identity: [9])
        var methods = [
            DiversificationRequest(
                method: .sp800108CMAC, input: Array("card 1".utf8), bits: kind.keyBytes * 8,
                kind: kind.cipher,
                parity: kind == .tripleDES ? .odd : .asDerived)
        ]
        methods.append(
            DiversificationRequest(
                method: .ecbEncryptData, input: (0..<32).map { UInt8($0) }, bits: kind.keyBytes * 8,
                kind: kind.cipher))
        for request in methods {
            let derived = try bench.derive(request, .aes256, identity: [9])
            let block = [UInt8](repeating: 0, count: kind.blockBytes)
            let key = CardKey.derived(identity: [9], algorithm: .aes256, request, kind)
            let answer = try compute(.encrypt(block), key, bench)
            let checkValue = try #require(derived.keyCheckValue)
            #expect(answer.hasPrefix(checkValue))
            let bytes = try #require(Hex.decode(answer))
            let isZero = try compute(.decrypt(bytes), key, bench).allSatisfy { $0 == "0" }
            #expect(isZero)
        }
    }

    /// A supplier's factory key is used as it is.
    @Test(arguments: CardKeyKind.allCases)
    func aKeptKeyAnswersAsItsValueDoes(_ kind: CardKeyKind) throws {
        let bench = try Bench()
        let algorithm = try #require(KeyAlgorithm(rawValue: kind.rawValue))
        _ = try bench.plant(FactoryKey.counting.bytes(kind), algorithm.keyType) {
            $0[.id] = [9]
            $0[.label] = "ACME 2026"
            $0[.encrypt] = true
            $0[.decrypt] = true
        }
        let challenge = CardComputation.encrypt((0..<UInt8(kind.blockBytes) * 2).map(\.self))
        let expected = try compute(challenge, .factory(.counting, kind), bench)
        #expect(try compute(challenge, .kept(identity: [9], kind), bench) == expected)
        let answer = try #require(Hex.decode(expected))
        let back = try compute(.decrypt(answer), .kept(identity: [9], kind), bench)
        #expect(back == Hex.encode(challenge.data).uppercased())
    }

    @Test func partsOfBlocksAreRefused() throws {
        let bench = try Bench()
        #expect(throws: EndpointFailure.self) {
            try bench.endpoint.perform(
                .computeForCard(.factory(.zero, .aes128), .encrypt([UInt8](repeating: 0, count: 8))))
        }
    }
}
