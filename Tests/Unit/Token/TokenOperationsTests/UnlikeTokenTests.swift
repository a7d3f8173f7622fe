// Tokens that do less than SoftHSM, or do it otherwise. The tokens here are SoftHSM all the same, told that they lack
// something; real NSS, opencryptoki and TPM tokens are in ClusterTests.

import ClusterModel
import PKCS11
import Testing

@testable import TokenOperations

@Suite struct UnlikeTokenTests {
    /// A token that has no derivation and no AES key wrap.
    private func encryptingBench() throws -> Bench {
        let bench = try Bench()
        bench.endpoint.cache.derivations.withLock { $0 = [.aes: false, .tripleDES: false] }
        bench.endpoint.cache.wrapTrials.withLock { $0 = [.plain: .init(), .padded: .init(), .cbc: .init()] }
        return bench
    }

    @Test func aFailedWrapTrialIsRepeatedLater() throws {
        let bench = try Bench()
        let endpoint = bench.endpoint
        defer { withExtendedLifetime(bench) {} }
        endpoint.cache.wrapTrials.withLock { $0 = [.padded: .init(due: .now + .seconds(600))] }
        #expect(try endpoint.mechanism(for: .padded) == nil)
        endpoint.cache.wrapTrials.withLock { $0 = [.padded: .init(due: .now)] }
        #expect(try endpoint.mechanism(for: .padded) != nil)
        let due = endpoint.cache.wrapTrials.withLock { $0[.padded]?.due }
        #expect(due == nil)
    }

    @Test(arguments: KeyAlgorithm.allCases)
    func aMasterKeyProvesItselfAlikeWhereItEncryptsInsteadOfDeriving(_ algorithm: KeyAlgorithm) throws {
        let (deriving, encrypting) = (try Bench(), try encryptingBench())
        let key = specification(algorithm)
        _ = try deriving.generate(key)
        #expect(try encrypting.transportKey().wraps == [])
        let wrapped = try deriving.export(key, to: encrypting)
        #expect(wrapped.way == .direct)
        #expect(try !encrypting.receive(key, wrapped))
        #expect(try encrypting.proof(key) == deriving.proof(key))
        // It stands there for others, too.
        let third = try Bench()
        _ = try third.receive(key, encrypting.export(key, to: third))
        #expect(try third.proof(key) == deriving.proof(key))
    }

    @Test func cardsGetTheSameKeysFromBothKindsOfTokens() throws {
        let (deriving, encrypting) = (try Bench(), try encryptingBench())
        let key = specification(.aes256)
        _ = try encrypting.generate(key)
        _ = try deriving.receive(key, encrypting.export(key, to: deriving))
        for kind in CardKeyKind.allCases {
            let request = DiversificationRequest(
                method: .ecbEncryptData, input: (0..<32).map { UInt8($0) }, bits: kind.keyBytes * 8,
                kind: kind.cipher)
            let card = CardKey.derived(identity: key.identity, algorithm: .aes256, request, kind)
            let challenge = [UInt8](repeating: 7, count: kind.blockBytes * 2)
            let answers = try [deriving, encrypting].map {
                try $0.endpoint.perform(.computeForCard(card, .encrypt(challenge)))
            }
            #expect(answers[0] == answers[1])
            let derived = try [deriving, encrypting].map {
                try $0.endpoint.perform(
                    .diversify(identity: key.identity, algorithm: .aes256, request, reveals: false))
            }
            #expect(derived[0] == derived[1])
        }
    }

    @Test func softHSMDoesEverythingWithoutBeingTried() throws {
        let bench = try Bench()
        guard case .token(let token) = try bench.endpoint.perform(.inspect) else { throw Bench.Unexpected() }
        #expect(token.profile == .full)
        let wraps = try bench.transportKey().wraps ?? TransportPublicKey.usualWraps
        #expect(wraps.contains(.plain) && wraps.contains(.padded))
        #expect(try bench.objectCount() == 2, "the transport key alone")
    }

    @Test func aPaddingOfItsOwnIsNotTakenForRFC5649() throws {
        let bench = try Bench()
        // Here CKM_AES_KEY_WRAP_PAD is RFC 5649, and CKM_AES_CBC_PAD wraps nothing before version 2.7 though it is
        // listed.
        #expect(try bench.endpoint.mechanism(for: .padded)?.type == MechanismType(0x210A))
        #expect(try bench.endpoint.mechanism(for: .cbc) == nil || ApplicationKeyTests.hasOneStep)
        #expect(try bench.objectCount() == 0)
    }

    @Test func tokensThatRefuseAFormAreGivenTheNextOne() throws {
        func accepted(
            _ forms: UnwrapForms, refusing refusal: ReturnValue, until isRight: (Template) -> Bool
        ) throws -> Template? {
            var seen: Template?
            _ = try forms.unwrap { template throws(PKCS11Error) in
                guard isRight(template) else { throw PKCS11Error(.unwrapKey, refusal) }
                seen = template
                return ObjectHandle(number: 1)
            }
            return seen
        }
        let secret = UnwrapForms(
            Template {
                $0[.keyType] = .aes
                $0[.extractable] = true
            }, secretBytes: 32)
        let opencryptoki = try accepted(secret, refusing: .attributeReadOnly) { $0[.extractable] == nil }
        #expect(opencryptoki?[.keyType] == .aes)
        let luna = try accepted(secret, refusing: .templateIncomplete) { $0[.valueLength] != nil }
        #expect(luna?[.valueLength] == 32)
        let pair = UnwrapForms(
            Template { $0[.keyType] = .ec },
            publicHalf: [ObjectAttribute(CKA.EC_POINT, [4, 1, 9])])
        let point = AttributeKey<[UInt8]>(AttributeType(0xD5A0_DB00))
        let nss = try accepted(pair, refusing: .templateIncomplete) { $0[point] != nil }
        #expect(nss?[point] == [9])
        #expect(throws: PKCS11Error.self) {
            try accepted(secret, refusing: .deviceError) { _ in false }
        }
    }
}
