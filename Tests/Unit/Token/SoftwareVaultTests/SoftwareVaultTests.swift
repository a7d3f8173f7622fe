// The vault against published values (RFC 7914, NIST vectors by way of AN10922), wrong passphrases, and changed
// ciphertexts.

import ClusterModel
import Diversification
import Foundation
import PKCS11
import Synchronization
import Testing

@testable import SoftwareVault

/// A passphrase that a test can change.
private final class Passphrase: Sendable {
    private let text: Mutex<String>
    private let generation = Mutex<UInt64>(0)
    let reads = Mutex(0)

    init(_ text: String) { self.text = Mutex(text) }

    func change(_ text: String) {
        self.text.withLock { $0 = text }
        generation.withLock { $0 += 1 }
    }

    /// - Parameters:
    ///   - mark: Stands in front of it in the source.
    ///   - isText: Whether the source can be read as text.
    func source(mark: String = "", isText: Bool = true) -> SoftwareVault.Source {
        .init(
            fingerprint: { [self.generation.withLock { $0 }] },
            read: { () throws(EndpointFailure) -> SecretBytes in
                self.reads.withLock { $0 += 1 }
                guard isText else { throw EndpointFailure(.pinUnavailable, detail: "not UTF-8") }
                return try self.secret(mark: "")
            }, readStored: { () throws(EndpointFailure) -> SecretBytes in try self.secret(mark: mark) })
    }

    private func secret(mark: String) throws(EndpointFailure) -> SecretBytes {
        var bytes = Array((mark + text.withLock { $0 }).utf8)
        guard let secret = SecretBytes(moving: &bytes) else {
            throw EndpointFailure(.pinUnavailable, detail: "too long")
        }
        return secret
    }
}

private struct UnexpectedReply: Error { var reply: EndpointReply }

extension SoftwareVault {
    fileprivate func made() throws -> VaultParameters {
        guard case .vaultCreated(let parameters) = try perform(.create) else {
            throw EndpointFailure(.busy, detail: "")
        }
        return parameters
    }

    fileprivate func sealed(_ request: VaultRequest) throws -> (key: SealedKey, proof: KeyProof) {
        let reply = try perform(request)
        guard case .sealed(let key, let proof) = reply else { throw UnexpectedReply(reply: reply) }
        return (key, proof)
    }
}

private let operation = OperationID(high: 1, low: 2)

private func component(_ value: String, _ check: String) throws -> KeyComponent {
    var bytes = try #require(Hex.decode(value))
    return KeyComponent(value: SecretValue(moving: &bytes), checkValue: try #require(Hex.decode(check)))
}

private func failure(_ body: () throws -> Void) -> EndpointFailure? {
    do {
        try body()
        return nil
    } catch {
        return error as? EndpointFailure
    }
}

@Suite struct SoftwareVaultTests {
    private let passphrase = Passphrase("correct horse battery staple")
    private var vault: SoftwareVault { SoftwareVault(passphrase.source()) }

    @Test func scryptIsTheOneOfRFC7914() throws {
        // §12, the vector with N = 16384.
        let parameters = VaultParameters(
            salt: Array("SodiumChloride".utf8), logCost: 14, blockSize: 8, parallelization: 1,
            check: SealedBytes(nonce: [], ciphertext: []))
        let key = try LockedBytes(count: 64) { output in
            try Array("pleaseletmein".utf8).withUnsafeBytes {
                try Cipher.scrypt($0, parameters, into: output)
            }
        }
        let expected =
            "7023bdcb3afd7348461c06cd81fd38ebfda8fbba904f8e3ea9b543f6545da1f2"
            + "d5432955613f0fcf62d49705242a9af9e61e85dc0d651e40dfcf017b45575887"
        #expect(key.withBytes { Hex.encode(Array($0)) } == expected)
    }

    @Test(arguments: KeyAlgorithm.allCases)
    func aKeyOpensWithTheSamePassphraseAndProvesItself(algorithm: KeyAlgorithm) throws {
        let parameters = try vault.made()
        let made = try vault.sealed(.generate(parameters, operation: operation, algorithm))
        #expect(made.key.value.ciphertext.count == algorithm.keyBytes + 16)
        // Another process with the same passphrase.
        guard case .proof(let proof) = try vault.perform(.verify(parameters, made.key)) else {
            Issue.record("no proof")
            return
        }
        #expect(proof == made.proof && proof.keyCheckValue.utf8.count == 6)
        let other = try vault.sealed(.generate(parameters, operation: operation, algorithm))
        #expect(other.key.value != made.key.value && other.proof != made.proof)
    }

    @Test func componentsGiveThePublishedKeys() throws {
        let parameters = try vault.made()
        let ceremony = KeyComponents(
            algorithm: .aes128,
            components: [
                try component("0F0E0D0C0B0A09080706050403020100", "E53113"),
                try component("0F1F2F3F4F5F6F7F8F9FAFBFCFDFEFFF", "2AE161"),
            ], destinations: [])
        let made = try vault.sealed(.combine(parameters, operation: operation, ceremony))
        #expect(made.proof.keyCheckValue == "FDE4FB")
        let request = DiversificationRequest(
            method: .an10922, input: try #require(Hex.decode("04782E21801D803042F54E585020416275")))
        let reply = try vault.perform(.diversify(parameters, made.key, request, reveals: true))
        guard case .derived(let derived) = reply else { throw UnexpectedReply(reply: reply) }
        #expect(
            derived.value.map { Hex.encode($0.bytes()).uppercased() } == "A8DD63A3B89D54B37CA802473FDA9175")
        guard
            case .derived(let hidden) = try vault.perform(
                .diversify(parameters, made.key, request, reveals: false))
        else { return }
        #expect(hidden.value == nil && hidden.keyCheckValue == derived.keyCheckValue)

        let card = KeyComponents(
            algorithm: .desEDE2, components: [try component("404142434445464748494A4B4C4D4E4F", "8BAF47")],
            destinations: [])
        let cardKey = try vault.sealed(.combine(parameters, operation: operation, card))
        let set = DiversificationRequest(
            method: .visa2, input: try #require(Hex.decode("00010203040506070809")))
        guard
            case .derived(let first) = try vault.perform(
                .diversify(parameters, cardKey.key, set, reveals: true))
        else { return }
        #expect(first.value.map { Hex.encode($0.bytes()).uppercased() } == "8510FC973208218CA86888BCEC203635")
        #expect(first.keyCheckValue == "2BE598")
    }

    @Test func aWrongComponentIsRefused() throws {
        let parameters = try vault.made()
        let ceremony = KeyComponents(
            algorithm: .aes128, components: [try component("0F0E0D0C0B0A09080706050403020100", "000000")],
            destinations: [])
        let refused = failure { _ = try vault.perform(.combine(parameters, operation: operation, ceremony)) }
        #expect(refused?.kind == .componentRefused)
    }

    @Test func aWrongPassphraseIsNoticedBeforeAnythingIsSealed() throws {
        let parameters = try vault.made()
        let made = try vault.sealed(.generate(parameters, operation: operation, .aes256))
        let stranger = SoftwareVault(Passphrase("another passphrase").source())
        for request in [
            VaultRequest.generate(parameters, operation: operation, .aes256), .verify(parameters, made.key),
        ] {
            #expect(failure { _ = try stranger.perform(request) }?.kind == .vaultLocked)
        }
        // The same process, once somebody has changed the file.
        let vault = vault
        _ = try vault.perform(.verify(parameters, made.key))
        passphrase.change("another passphrase")
        #expect(failure { _ = try vault.perform(.verify(parameters, made.key)) }?.kind == .vaultLocked)
        passphrase.change("correct horse battery staple")
        _ = try vault.perform(.verify(parameters, made.key))
    }

    @Test func thePassphraseIsReadOnceAsLongAsItsSourceStays() throws {
        let vault = vault
        let parameters = try vault.made()
        for _ in 0..<5 { _ = try vault.perform(.generate(parameters, operation: operation, .aes128)) }
        #expect(passphrase.reads.withLock { $0 } == 2)
    }

    @Test func cardsGetTheAnswersThatTheirKeysGive() throws {
        let parameters = try vault.made()
        let zeroKey = VaultCardKey.factory(.zero, .tripleDES)
        func computed(_ computation: CardComputation, _ key: VaultCardKey) throws -> String {
            let reply = try vault.perform(.computeForCard(key, computation))
            guard case .computed(let bytes) = reply else { throw UnexpectedReply(reply: reply) }
            return Hex.encode(bytes).uppercased()
        }
        // The minidriver's factory key; CBC over two blocks (computed with another implementation).
        let challenge = try #require(Hex.decode("A892D75601617C5D"))
        #expect(try computed(.encrypt(challenge), zeroKey) == "1951EC3EF81BBABB")
        #expect(
            try computed(.encrypt(challenge + challenge), zeroKey) == "1951EC3EF81BBABB71E253E5B43F3EC5")
        let answer = try #require(Hex.decode("1951EC3EF81BBABB71E253E5B43F3EC5"))
        #expect(try computed(.decrypt(answer), zeroKey) == "A892D75601617C5DA892D75601617C5D")
        // A derived key answers as the key itself would.
        let ceremony = KeyComponents(
            algorithm: .aes128, components: [try component("00112233445566778899AABBCCDDEEFF", "FDE4FB")],
            destinations: [])
        let made = try vault.sealed(.combine(parameters, operation: operation, ceremony))
        // A supplier's factory key answers by itself.
        let kept = VaultCardKey.kept(parameters, made.key, .aes128)
        #expect(try computed(.encrypt([UInt8](repeating: 0, count: 16)), kept).hasPrefix("FDE4FB"))
        let request = DiversificationRequest(
            method: .an10922, input: try #require(Hex.decode("04782E21801D803042F54E585020416275")))
        let derived = VaultCardKey.derived(parameters, made.key, request, .aes128)
        let block = [UInt8](repeating: 0, count: 16)
        let reply = try vault.perform(.diversify(parameters, made.key, request, reveals: false))
        guard case .derived(let key) = reply else { throw UnexpectedReply(reply: reply) }
        #expect(try computed(.encrypt(block), derived).hasPrefix(try #require(key.keyCheckValue)))
        for (key, length) in [(zeroKey, 7), (zeroKey, 0), (zeroKey, 72), (derived, 8)] {
            let data = [UInt8](repeating: 0, count: length)
            #expect(
                failure { _ = try vault.perform(.computeForCard(key, .encrypt(data))) }?.kind
                    == .invalidRequest)
        }
        let wrongKind = VaultCardKey.derived(parameters, made.key, request, .tripleDES)
        #expect(
            failure { _ = try vault.perform(.computeForCard(wrongKind, .encrypt(challenge))) }?.kind
                == .invalidRequest)
    }

    /// The file holds the new passphrase above the old one while one takes the other's place.
    @Test func keysAreSealedUnderANewPassphraseAndOpenWithItAlone() throws {
        let vault = vault
        let parameters = try vault.made()
        let made = try vault.sealed(.generate(parameters, operation: operation, .desEDE3))
        // Nobody has written a new one yet.
        #expect(failure { _ = try vault.perform(.renew(parameters)) }?.kind == .pinUnavailable)
        passphrase.change("a new passphrase, and long\r\ncorrect horse battery staple")
        let reply = try vault.perform(.renew(parameters))
        guard case .vaultCreated(let following) = reply else { throw UnexpectedReply(reply: reply) }
        #expect(try vault.perform(.opens(parameters)) == .done)
        #expect(try vault.perform(.opens(following)) == .done)
        let resealing = try vault.perform(.reseal([made.key], from: parameters, to: following))
        guard case .resealed(let keys) = resealing, let key = keys.first else {
            throw UnexpectedReply(reply: resealing)
        }
        #expect(key.saltMark == following.saltMark && made.key.saltMark == parameters.saltMark)
        passphrase.change("a new passphrase, and long")
        #expect(try vault.perform(.verify(following, key)) == .proof(made.proof))
        #expect(failure { _ = try vault.perform(.verify(parameters, made.key)) }?.kind == .vaultLocked)
    }

    /// The first release took a byte order mark for a part of the passphrase.
    @Test func aStoreWhosePassphraseHadAByteOrderMarkStillOpens() throws {
        let parameters = try SoftwareVault(Passphrase("\u{FEFF}correct horse battery staple").source()).made()
        let later = SoftwareVault(passphrase.source(mark: "\u{FEFF}"))
        #expect(try later.perform(.opens(parameters)) == .done)
        #expect(failure { _ = try vault.perform(.opens(parameters)) }?.kind == .vaultLocked)
        // A new store is made with the passphrase alone.
        #expect(try vault.perform(.opens(try later.made())) == .done)
    }

    /// The first release took any bytes.
    @Test func aStoreWhosePassphraseIsNoTextStillOpens() throws {
        let parameters = try vault.made()
        let later = SoftwareVault(passphrase.source(isText: false))
        #expect(try later.perform(.opens(parameters)) == .done)
        #expect(failure { _ = try later.perform(.create) }?.kind == .pinUnavailable)
        let stranger = SoftwareVault(Passphrase("another passphrase").source(isText: false))
        #expect(failure { _ = try stranger.perform(.opens(parameters)) }?.detail == "not UTF-8")
    }

    @Test func shortPassphrasesMakeNoStore() throws {
        let short = SoftwareVault(Passphrase("short").source())
        #expect(failure { _ = try short.perform(.create) }?.kind == .pinUnavailable)
    }

    @Test func aChangedOrExchangedKeyDoesNotOpen() throws {
        let vault = vault
        let parameters = try vault.made()
        let made = try vault.sealed(.generate(parameters, operation: operation, .aes256))
        for index in made.key.value.ciphertext.indices {
            var changed = made.key
            changed.value.ciphertext[index] ^= 1
            #expect(failure { _ = try vault.perform(.verify(parameters, changed)) }?.kind == .vaultLocked)
        }
        var exchanged = made.key
        exchanged.operation = OperationID(high: 1, low: 3)
        #expect(failure { _ = try vault.perform(.verify(parameters, exchanged)) }?.kind == .vaultLocked)
        exchanged = made.key
        exchanged.algorithm = .aes192
        #expect(failure { _ = try vault.perform(.verify(parameters, exchanged)) }?.kind == .vaultLocked)
        var weak = parameters
        weak.logCost = 1
        #expect(failure { _ = try vault.perform(.verify(weak, made.key)) }?.kind == .invalidRequest)
    }

    @Test func keysAreWrappedForStrongTransportKeysOnly() throws {
        let vault = vault
        let parameters = try vault.made()
        let made = try vault.sealed(.generate(parameters, operation: operation, .aes256))
        let modulus = [UInt8](repeating: 0xFF, count: 256)
        let good = TransportPublicKey(modulus: modulus, publicExponent: [1, 0, 1])
        guard
            case .combined(let packages) = try vault.perform(
                .package(parameters, made.key, destinations: [good]))
        else { return }
        #expect(packages.keyCheckValue == made.proof.keyCheckValue)
        #expect(packages.packages.map(\.encryptedKey.count) == [40])
        #expect(packages.packages.map(\.encryptedWrappingKey.count) == [256])
        for weak in [
            TransportPublicKey(modulus: Array(modulus.prefix(128)), publicExponent: [1, 0, 1]),
            TransportPublicKey(modulus: modulus, publicExponent: [3]),
            TransportPublicKey(modulus: [], publicExponent: [1, 0, 1]),
        ] {
            let refused = failure {
                _ = try vault.perform(.package(parameters, made.key, destinations: [weak]))
            }
            #expect(refused?.kind == .invalidRequest)
        }
    }
}
