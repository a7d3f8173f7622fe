// The vault opens sealed master keys, in its own process, for the length of one request. The sealing key is made of the
// passphrase once and kept, in memory that is locked and left out of dumps; when the passphrase's source changes, it is
// made anew. A wrong passphrase is noticed by the store's check before anything is sealed with it: two nodes with
// different passphrases would otherwise make a store that no node can open as a whole. While the passphrase is being
// changed, its source holds the new one on the first line and the former one on the second, and the check tells which
// one a store has.

import ClusterModel
import Diversification
import PKCS11
import Synchronization

/// Carries out what nodes ask about keys of a software key store. May be used from any thread.
package final class SoftwareVault: Sendable {
    /// Where the passphrase comes from.
    package struct Source: Sendable {
        /// Tells the source's present content from another one without reading it; nil where there is no such thing.
        package var fingerprint: @Sendable () -> [UInt64]?
        package var read: @Sendable () throws(EndpointFailure) -> SecretBytes
        /// The bytes as they stand there, be they text or not: stores of the first release are sealed with them.
        package var readStored: @Sendable () throws(EndpointFailure) -> SecretBytes
        package init(
            fingerprint: @escaping @Sendable () -> [UInt64]?,
            read: @escaping @Sendable () throws(EndpointFailure) -> SecretBytes,
            readStored: @escaping @Sendable () throws(EndpointFailure) -> SecretBytes
        ) {
            self.fingerprint = fingerprint
            self.read = read
            self.readStored = readStored
        }
    }

    private struct Cache {
        var fingerprint: [UInt64]?
        var keys: [VaultParameters: LockedBytes] = [:]
    }

    private static let sealingKeyBytes = 32
    private static let saltBytes = 32
    private static let checkValueBytes = 3
    private static let cachedKeys = 4
    private static let checkText = Array("HSMCluster software key store".utf8)

    private let source: Source
    private let cache = Mutex(Cache())

    /// A vault that reads its passphrase when it first needs it.
    package init(_ source: Source) { self.source = source }

    /// Carries one request out. Takes some tens of milliseconds when the sealing key has to be made.
    package func perform(_ request: VaultRequest) throws(EndpointFailure) -> EndpointReply {
        do {
            return try carryOut(request)
        } catch let failure as EndpointFailure {
            throw failure
        } catch {
            throw EndpointFailure(.invalidRequest, detail: "the software key store: \(error)")
        }
    }

    private func carryOut(_ request: VaultRequest) throws -> EndpointReply {
        switch request {
        case .create:
            return .vaultCreated(try create(insteadOf: nil))
        case .renew(let parameters):
            return .vaultCreated(try create(insteadOf: parameters))
        case .opens(let parameters):
            _ = try sealingKey(parameters)
            return .done
        case .reseal(let keys, let former, let following):
            return .resealed(try reseal(keys, former, following))
        case .computeForCard(let key, let computation):
            return .computed(try compute(computation, with: key))
        case .generate(let parameters, let operation, let algorithm):
            var key = try Cipher.random(algorithm.keyBytes)
            defer { key.zero() }
            if algorithm.isTripleDES { TripleDES.setOddParity(&key) }
            return try seal(key, parameters, operation, algorithm)
        case .combine(let parameters, let operation, let ceremony):
            guard (1...CeremonyLimits.components).contains(ceremony.components.count) else {
                throw EndpointFailure(
                    .invalidRequest, detail: "there must be 1 to \(CeremonyLimits.components) components")
            }
            let algorithm = ceremony.algorithm
            var key = try KeyCeremony.combine(ceremony) { try Cipher.encrypt($1, under: $0, algorithm) }
            defer { key.zero() }
            return try seal(key, parameters, operation, algorithm)
        case .package(let parameters, let sealed, let destinations):
            return .combined(try package(parameters, sealed, destinations))
        case .diversify(let parameters, let sealed, let request, let reveals):
            return .derived(try diversify(parameters, sealed, request, reveals: reveals))
        case .verify(let parameters, let sealed):
            return .proof(
                try withKey(sealed, parameters) { try Self.proof(of: $0, sealed.algorithm, sealed.operation) }
            )
        }
    }

    // MARK: Keys

    /// New parameters under the newest passphrase; with `former` ones, only when those have another passphrase.
    private func create(insteadOf former: VaultParameters?) throws -> VaultParameters {
        let source = try source.read()
        let newest = Passphrases.ranges(in: source)[0]
        guard newest.count >= VaultLimits.passphraseBytes else {
            throw EndpointFailure(
                .pinUnavailable,
                detail: "the passphrase of the software key store has \(newest.count) bytes; at least "
                    + "\(VaultLimits.passphraseBytes) are required, and 32 random bytes are recommended (openssl rand -base64 32)"
            )
        }
        if let former {
            try Self.demandBounds(former)
            guard !Self.opens(former, try Self.sealingKey(source, newest, former)) else {
                throw EndpointFailure(
                    .pinUnavailable,
                    detail:
                        "the first line of the passphrase source is the current passphrase; add the "
                        + "new one on a line before it, on every node")
            }
        }
        var parameters = VaultParameters(
            salt: try Cipher.random(Self.saltBytes), logCost: VaultLimits.logCost, blockSize: 8,
            parallelization: 1, check: SealedBytes(nonce: [], ciphertext: []))
        let key = try Self.sealingKey(source, newest, parameters)
        parameters.check = try Cipher.seal(Self.checkText, key, bound: parameters.salt)
        return parameters
    }

    private func reseal(
        _ keys: [SealedKey], _ former: VaultParameters, _ following: VaultParameters
    ) throws -> [SealedKey] {
        guard keys.count <= VaultLimits.resealed else {
            throw EndpointFailure(.invalidRequest, detail: "there are too many keys to be sealed at once")
        }
        let sealingKey = try sealingKey(following)
        return try keys.map { sealed in
            try withKey(sealed, former) { key in
                let value = try Cipher.seal(
                    key, sealingKey, bound: Self.context(sealed.operation, sealed.algorithm))
                return SealedKey(
                    operation: sealed.operation, algorithm: sealed.algorithm, value: value,
                    saltMark: following.saltMark)
            }
        }
    }

    private func seal(
        _ key: [UInt8], _ parameters: VaultParameters, _ operation: OperationID, _ algorithm: KeyAlgorithm
    ) throws -> EndpointReply {
        let value = try Cipher.seal(
            key, try sealingKey(parameters), bound: Self.context(operation, algorithm))
        let sealed = SealedKey(
            operation: operation, algorithm: algorithm, value: value, saltMark: parameters.saltMark)
        return .sealed(sealed, try Self.proof(of: key, algorithm, operation))
    }

    private func package(
        _ parameters: VaultParameters, _ sealed: SealedKey, _ destinations: [TransportPublicKey]
    ) throws -> CombinedKey {
        guard (1...CeremonyLimits.destinations).contains(destinations.count) else {
            throw EndpointFailure(.invalidRequest, detail: "there is no destination, or there are too many")
        }
        return try withKey(sealed, parameters) { key in
            let packages = try destinations.map { try Self.wrap(key, in: [.plain, .direct], for: $0) }
            return CombinedKey(
                keyCheckValue: try Self.checkValue(of: key, sealed.algorithm), packages: packages)
        }
    }

    private func diversify(
        _ parameters: VaultParameters, _ sealed: SealedKey, _ request: DiversificationRequest, reveals: Bool
    ) throws -> DerivedKey {
        let plan = try Self.plan(request, sealed.algorithm)
        return try withKey(sealed, parameters) { key in
            var value = try Self.carryOut(plan, with: key, sealed.algorithm)
            defer { value.zero() }
            let checks = plan.hasKeySize ? try Self.checkValues(of: value, plan.kind) : CheckValues()
            return DerivedKey(
                value: reveals ? SecretValue(moving: &value) : nil, bits: plan.keyBytes * 8,
                keyCheckValue: checks.usual, globalPlatformCheckValue: checks.globalPlatform)
        }
    }

    private static func plan(
        _ request: DiversificationRequest, _ algorithm: KeyAlgorithm
    ) throws(EndpointFailure) -> DiversificationPlan {
        do {
            return try DiversificationPlan(request, master: algorithm)
        } catch {
            throw EndpointFailure(.invalidRequest, detail: "diversify: \(error)")
        }
    }

    /// The derived key, for a caller who zeroes it.
    private static func carryOut(
        _ plan: DiversificationPlan, with key: [UInt8], _ algorithm: KeyAlgorithm
    ) throws(EndpointFailure) -> [UInt8] {
        let run = CodebookRun(plan)
        while true {
            let blocks = run.nextBlocks()
            guard !blocks.isEmpty else { return run.finish() }
            var ciphertext = try Cipher.encrypt(blocks, under: key, algorithm)
            run.take(&ciphertext)
        }
    }

    private func compute(_ computation: CardComputation, with key: VaultCardKey) throws -> [UInt8] {
        guard computation.fits(key.kind) else {
            throw EndpointFailure(
                .invalidRequest, detail: "a card challenge must be a multiple of \(key.kind.blockBytes) bytes"
            )
        }
        switch key {
        case .factory(let factory, let kind):
            return try Cipher.compute(computation, with: factory.bytes(kind), kind)
        case .kept(let parameters, let sealed, let kind):
            guard sealed.algorithm.rawValue == kind.rawValue else {
                throw EndpointFailure(.invalidRequest, detail: "the key is not of type \(kind.rawValue)")
            }
            return try withKey(sealed, parameters) { try Cipher.compute(computation, with: $0, kind) }
        case .derived(let parameters, let sealed, let request, let kind):
            let plan = try Self.plan(request, sealed.algorithm)
            guard plan.kind == kind.cipher, plan.keyBytes == kind.keyBytes else {
                throw EndpointFailure(
                    .invalidRequest, detail: "the derivation does not produce a key of type \(kind.rawValue)")
            }
            return try withKey(sealed, parameters) { master in
                var value = try Self.carryOut(plan, with: master, sealed.algorithm)
                defer { value.zero() }
                return try Cipher.compute(computation, with: value, kind)
            }
        }
    }

    /// The check values of a card's key, in capitals; nil for lengths that no cipher has.
    package struct CheckValues: Hashable, Sendable {
        /// The first three bytes of the encryption of a block of zeros.
        package var usual: String?
        /// Those of a block of ones, as GlobalPlatform has it; AES only.
        package var globalPlatform: String?
        package init(usual: String? = nil, globalPlatform: String? = nil) {
            self.usual = usual
            self.globalPlatform = globalPlatform
        }
    }

    /// The usual check value of a card's key whose bytes are known and, for AES, the one of GlobalPlatform (a block of
    /// ones). Any thread may call this.
    package static func checkValues(of value: [UInt8], _ kind: DerivedKeyKind) throws -> CheckValues {
        let known = KeyAlgorithm.allCases.first {
            $0.keyBytes == value.count && $0.isTripleDES == (kind == .tripleDES)
        }
        guard let algorithm = known else { return CheckValues() }
        let ones = [UInt8](repeating: 1, count: algorithm.blockBytes)
        return CheckValues(
            usual: try checkValue(of: value, algorithm),
            globalPlatform: kind == .aes ? try leading(Cipher.encrypt(ones, under: value, algorithm)) : nil)
    }

    /// Opens a key for the length of a call.
    private func withKey<Result>(
        _ sealed: SealedKey, _ parameters: VaultParameters, _ body: ([UInt8]) throws -> Result
    ) throws -> Result {
        let context = Self.context(sealed.operation, sealed.algorithm)
        guard var key = Cipher.open(sealed.value, try sealingKey(parameters), bound: context) else {
            throw EndpointFailure(
                .vaultLocked, detail: "a key of the software key store is damaged: it cannot be decrypted")
        }
        defer { key.zero() }
        guard key.count == sealed.algorithm.keyBytes else {
            throw EndpointFailure(.vaultLocked, detail: "a key of the software key store has a wrong length")
        }
        return try body(key)
    }

    private static func context(_ operation: OperationID, _ algorithm: KeyAlgorithm) -> [UInt8] {
        operation.bytes + Array(algorithm.rawValue.utf8)
    }

    // MARK: Proofs, as a token computes them (TokenOperations, KeyProofs.swift)

    private static func zeroBlock(under key: [UInt8], _ algorithm: KeyAlgorithm) throws -> [UInt8] {
        let zeros = [UInt8](repeating: 0, count: algorithm.blockBytes)
        return try Cipher.encrypt(zeros, under: key, algorithm)
    }

    package static func checkValue(of key: [UInt8], _ algorithm: KeyAlgorithm) throws -> String {
        leading(try zeroBlock(under: key, algorithm))
    }

    private static func leading(_ block: [UInt8]) -> String {
        var block = block
        defer { block.zero() }
        return Hex.encode(block.prefix(checkValueBytes)).uppercased()
    }

    private static func proof(
        of key: [UInt8], _ algorithm: KeyAlgorithm, _ operation: OperationID
    ) throws -> KeyProof {
        var derived = try Cipher.encrypt(operation.challenge, under: key, algorithm)
        defer { derived.zero() }
        let probe = try Cipher.encrypt([UInt8](repeating: 0, count: 16), under: derived, .aes256)
        return KeyProof(keyCheckValue: try checkValue(of: key, algorithm), probe: Hex.encode(probe))
    }

    // MARK: The sealing key

    private static func demandBounds(_ parameters: VaultParameters) throws(EndpointFailure) {
        guard parameters.isWithinBounds else {
            throw EndpointFailure(.invalidRequest, detail: "the software key store has invalid parameters")
        }
    }

    private func sealingKey(_ parameters: VaultParameters) throws -> LockedBytes {
        try Self.demandBounds(parameters)
        let fingerprint = source.fingerprint()
        let known = cache.withLock { cache -> LockedBytes? in
            if cache.fingerprint != fingerprint { cache.keys = [:] }
            return cache.keys[parameters]
        }
        if let known { return known }
        var (key, refusal): (LockedBytes?, (any Error)?)
        do { key = try Self.openingKey(of: source.read(), parameters) } catch { refusal = error }
        if key == nil { key = try Self.openingKey(of: source.readStored(), parameters) }
        guard let key else {
            throw refusal
                ?? EndpointFailure(
                    .vaultLocked,
                    detail:
                        "this node's passphrase does not match the software key store; use the same "
                        + "passphrase on every node")
        }
        cache.withLock { cache in
            if cache.fingerprint != fingerprint || cache.keys.count >= Self.cachedKeys { cache.keys = [:] }
            cache.fingerprint = fingerprint
            cache.keys[parameters] = key
        }
        return key
    }

    private static func openingKey(
        of source: consuming SecretBytes, _ parameters: VaultParameters
    ) throws -> LockedBytes? {
        for passphrase in Passphrases.ranges(in: source) {
            let key = try sealingKey(source, passphrase, parameters)
            if opens(parameters, key) { return key }
        }
        return nil
    }

    private static func opens(_ parameters: VaultParameters, _ key: LockedBytes) -> Bool {
        Cipher.open(parameters.check, key, bound: parameters.salt) == checkText
    }

    private static func sealingKey(
        _ source: borrowing SecretBytes, _ passphrase: Range<Int>, _ parameters: VaultParameters
    ) throws -> LockedBytes {
        try LockedBytes(count: sealingKeyBytes) { key in
            try source.withUnsafeBytes { bytes throws(EndpointFailure) in
                try Cipher.scrypt(UnsafeRawBufferPointer(rebasing: bytes[passphrase]), parameters, into: key)
            }
        }
    }
}

/// Where the passphrases stand in their source.
enum Passphrases {
    /// The newest one, then the former one, each on a line of its own; last the whole, which was the passphrase for
    /// versions that knew no lines. One line is all three.
    static func ranges(in source: borrowing SecretBytes) -> [Range<Int>] {
        source.withUnsafeBytes { bytes in
            let (newline, carriageReturn) = (UInt8(ascii: "\n"), UInt8(ascii: "\r"))
            var ranges: [Range<Int>] = []
            for line in bytes.indices.split(whereSeparator: { bytes[$0] == newline }).prefix(2) {
                let isDecorated = bytes[line.upperBound - 1] == carriageReturn
                ranges.append(line.lowerBound..<line.upperBound - (isDecorated ? 1 : 0))
            }
            let whole = 0..<bytes.count
            return ranges.contains(whole) ? ranges : ranges + [whole]
        }
    }
}
