import ClusterModel
import PKCS11
import SoftwareVault

// Tries one key variant by sending the token operator the requests that the leader sends for real keys. Placement
// excludes an HSM that has refused, so a capability is refused only if it fails for every form of key that was tried.
// What could not be tried is not refused, and a wrong result is a fault, not a refusal.

/// One run of the trials of a key variant.
final class KeyTrial {
    /// Thrown by a trial whose calls have all succeeded.
    struct WrongResult: Error {
        var detail: String
    }

    let hsm: TokenOperator
    let request: KeyTrialRequest
    let kind: ApplicationKey.Kind
    let objects: TrialObjects
    private let usesTokenObjects: Bool
    private(set) var result: KeyCapabilities
    private(set) var trials: [Qualification.Trial] = []
    /// Why the latest step failed; nil if it has succeeded or returned a wrong result.
    private(set) var rejection: Rejection?
    /// The HSM's own transport key; nil if it can have none.
    private(set) var destination: TransportPublicKey?
    private(set) lazy var sample: SampleKey? = SampleKey(request.variant)
    private(set) var importsSample: Bool = false
    private var generates: Bool = false

    /// Errors that no other use or attribute of the key avoids.
    private static let unsupported: Set<UInt64?> = [
        CKR.MECHANISM_INVALID, CKR.KEY_SIZE_RANGE, CKR.CURVE_NOT_SUPPORTED, CKR.DOMAIN_PARAMS_INVALID,
    ]

    init(_ hsm: TokenOperator, _ request: KeyTrialRequest) throws {
        guard let kind = request.variant.kind else {
            throw EndpointFailure(.invalidRequest, detail: "qualify: this version does not know the key type")
        }
        self.hsm = hsm
        self.request = request
        self.kind = kind
        usesTokenObjects =
            request.usesTokenObjects && !request.profile.has(.noDestroy)
            && !request.profile.has(.invalidation)
        result = request.replication ?? KeyCapabilities(request.variant)
        result.hasUntriedUses = true
        objects = TrialObjects(hsm, usesTokenObjects: usesTokenObjects)
    }

    func run() throws -> HSMReply {
        do {
            let listed: [MechanismType] = try hsm.token.mechanisms()
            result.revision = try hsm.revision(hsm.info(), listed)
            if request.scope == .cleanup {
                noteCrash()
            } else if let key = try tryReplication() {
                if request.scope != .replication {
                    try UseTrials(self, listed: listed, key).run()
                    result.hasUntriedUses = nil
                }
                if request.scope == .all { try tryManagement(of: key) }
                try tryRemoval(of: key)
            }
            if request.variant == .defaultMasterKey, request.scope != .cleanup {
                result.defaults = try DefaultsTrial(hsm, request.profile, destination).run()
                if request.profile.level == .derives, request.profile.keyTypes.contains(CKK.DES3),
                    let destination
                {
                    result.parity = try hsm.unlessRejected { try hsm.measureParity(destination) } ?? nil
                }
            }
        } catch {
            try? objects.end()
            throw error
        }
        try step(Qualification.Trial.cleanup, objects.end)
        return .triedKey(result, trials)
    }

    private func noteCrash() {
        guard let operation = ModuleCalls.filter?.lastCrash else { return }
        var trial: Qualification.Trial = Qualification.Trial(name: "an earlier trial")
        (trial.error, trial.function, trial.isFault) = (operation.crashText, operation.functionName, true)
        trials.append(trial)
    }

    // MARK: Steps

    /// Runs and records one trial. Throws if its failure says nothing about what the HSM allows.
    @discardableResult
    func step(_ name: String, _ body: () throws -> Void) throws -> Bool {
        var trial: Qualification.Trial = Qualification.Trial(name: name)
        do {
            (trial, rejection) = try hsm.trial(name, body)
        } catch let wrong as WrongResult {
            (trial.error, trial.isFault, rejection) = (wrong.detail, true, nil)
        }
        // Somebody has destroyed the key.
        if let failure = rejection?.failure, failure.kind == .keyNotFound { throw failure }
        if [.wrongPrivateKey, .wrongWrapping].contains(rejection?.failure) { trial.isFault = true }
        trials.append(trial)
        return trial.error == nil
    }

    func refuse(_ capability: Capability, because rejection: Rejection?) {
        guard let rejection else { return }
        result.refusals.append(KeyCapabilities.Refusal(capability, reason: rejection.reason))
        if rejection.isDoubtful { result.isDoubtful = true }
    }

    func newKey(_ uses: [UInt64], isExtractable: Bool = false) -> TrialKey {
        TrialKey(
            variant: request.variant, kind: kind, identity: objects.newIdentity(), uses: uses,
            isExtractable: isExtractable)
    }

    /// Sends a request that creates a replica, and verifies the replica. Nil if either fails.
    func create(_ key: TrialKey, _ name: String, by request: EndpointRequest) throws -> TrialKey? {
        guard try step("\(name) (\(key.form))", { _ = try hsm.carryOut(request) }) else { return nil }
        var key: TrialKey = key
        let isProved: Bool = try step("\(name) (\(key.form)): proof") {
            let reply: EndpointReply = try hsm.carryOut(
                .verify(key.replica.reference, challenge: key.challenge))
            try compare(reply, with: key)
            key.proof = key.proof ?? reply.keyProof
            if case .objectProof(_, let attributes) = reply { key.publicAttributes = attributes }
        }
        if !isProved { discard(key) }
        return isProved ? key : nil
    }

    func compare(_ reply: EndpointReply, with key: TrialKey) throws {
        guard let expected = key.proof, reply.keyProof?.matches(expected) != true else { return }
        throw WrongResult(detail: "the replica has another proof than the original key")
    }

    /// Imports another replica of the key, verifies it and destroys it.
    @discardableResult
    func copy(_ key: TrialKey, _ name: String, from wrapped: WrappedKey) throws -> Bool {
        var copy: TrialKey = key
        (copy.identity, copy.isExtractable) = (objects.newIdentity(), false)
        let created: TrialKey? = try create(copy, name, by: .importKey(copy.replica, wrapped))
        discard(created)
        return created != nil
    }

    func discard(_ key: TrialKey?) {
        if let key { objects.destroy(key.identity) }
    }

    /// A further key. Import is preferred, because the generation of an RSA key is slow.
    func obtainKey(_ uses: [UInt64]) throws -> TrialKey? {
        try importsSample ? importSample(as: newKey(uses)) : generates ? generate(newKey(uses)) : nil
    }

    func export(_ key: TrialKey, for destination: TransportPublicKey) throws -> WrappedKey {
        let reply: EndpointReply = try hsm.carryOut(
            .exportKey(key.replica.reference, destination: destination))
        guard case .wrapped(let wrapped) = reply else {
            throw WrongResult(detail: "no wrapped key was returned")
        }
        return wrapped
    }

    /// The sample, wrapped for the HSM; nil if there is no sample or no suitable key wrap.
    func wrappedSample() throws -> WrappedKey? {
        guard let destination, var value = sample?.value else { return nil }
        let wrapped: WrappedKey =
            try request.variant.isMasterKey
            ? SoftwareVault.wrap(value, in: [.plain, .direct], for: destination)
            : hsm.wrapInSoftware(SecretValue(moving: &value), isPair: kind.isPair, for: destination)
        return wrapped.isUndeliverable ? nil : wrapped
    }

    // MARK: Replication

    /// The uses that each lead to another proof, the most usual first. An HSM may forbid a use or a combination.
    var forms: [[UInt64]] {
        guard request.variant.isMasterKey else { return kind.descriptor.proof.uses.map { [$0] } }
        let encrypting: [[UInt64]] = [[CKA.DERIVE, CKA.ENCRYPT], [CKA.ENCRYPT]]
        return request.profile.has(.noReadableKeys)
            ? encrypting + [[CKA.DERIVE]] : [[CKA.DERIVE]] + encrypting
    }

    private var isSource: Bool { request.profile.allows(.export, request.variant) }

    /// Returns a key for the remaining trials, if the HSM can have one.
    private func tryReplication() throws -> TrialKey? {
        if request.profile.level != .keeps { try step("find the transport key", findDestination) }
        guard request.replication == nil else {
            let imported: TrialKey? = try firstKey(importSample).key
            importsSample = imported != nil
            return imported
        }
        let generated: Outcome = try firstKey(generate)
        generates = generated.key != nil
        // A token that exchanges no keys may only lack session objects.
        let isConclusive: Bool =
            usesTokenObjects || request.profile.level != .keeps
            || Self.unsupported.contains(generated.rejection?.failure.returnValue)
        if !generates, isConclusive { refuse(.generate, because: generated.rejection) }
        let imported: Outcome = try firstKey(importSample)
        importsSample = imported.key != nil
        var importRejection: Rejection? = importsSample ? nil : imported.rejection
        let source: Outcome = generates ? generated : imported
        if generates { discard(imported.key) }
        // The HSM may accept only its own encoding of a private key.
        if let key = source.key, let wrapped = try tryExport(of: key, source.rejection),
            !importsSample || request.scope == .all
        {
            try copy(key, "import an exported key", from: wrapped)
            if !importsSample {
                importRejection = rejection
            } else if rejection?.failure.showsWrongKey == true {
                // It has imported the same kind of key from software, so its export is at fault. An HSM that damages
                // everything it wraps may have no usable wrap for that sample, and fails the backup trial instead.
                trials[trials.count - 1].isFault = true
            }
        }
        if kind.isPair, destination?.opensPrivateKeys == false {
            let reason: String = "it has no mechanism for unwrapping private keys"
            result.refusals.append(KeyCapabilities.Refusal(.import, reason: reason))
        } else {
            refuse(.import, because: importRejection)
        }
        return source.key
    }

    private func findDestination() throws {
        let transport: TokenOperator.TrialTransportKey = try hsm.trialTransportKey()
        if !transport.temporaries.isEmpty { hsm.standInTransportKey = transport }
        var key: TransportPublicKey = transport.publicKey
        let hashes: [OAEPHash] = try OAEPHash.allCases.filter { hash in
            try hsm.rejection { try hsm.unwrapTemporaryKey(with: transport, hash) } == nil
        }
        (key.hashes, key.wraps) = (hashes.isEmpty ? OAEPHash.allCases : hashes, try hsm.wrapsOpened())
        destination = key
    }

    private typealias Outcome = (key: TrialKey?, rejection: Rejection?)

    /// The first form of key that can be created, and why the first of all could not.
    private func firstKey(_ create: (TrialKey) throws -> TrialKey?) throws -> Outcome {
        var first: Rejection?
        for isExtractable in isSource ? [true, false] : [false] {
            for uses in forms {
                rejection = nil
                let before: Int = trials.count
                if let key = try create(newKey(uses, isExtractable: isExtractable)) { return (key, first) }
                guard let rejection else { return (nil, nil) }
                first = first ?? rejection
                if rejection.isDoubtful { first?.isDoubtful = true }
                let hasReachedProof: Bool = trials.count > before + 1
                if !hasReachedProof, Self.unsupported.contains(rejection.failure.returnValue) {
                    return (nil, first)
                }
            }
        }
        return (nil, first)
    }

    private func generate(_ key: TrialKey) throws -> TrialKey? {
        try create(key, "generate", by: .generate(key.replica))
    }

    private func importSample(as key: TrialKey) throws -> TrialKey? {
        guard let wrapped = try wrappedSample(), let sample else { return nil }
        var key: TrialKey = key
        key.expect(sample)
        return try create(key, "import", by: .importKey(key.replica, wrapped))
    }

    /// - Parameter creation: Why no extractable key could be created, if so.
    private func tryExport(of key: TrialKey, _ creation: Rejection?) throws -> WrappedKey? {
        guard isSource, let destination else { return nil }
        var wrapped: WrappedKey?
        if key.isExtractable {
            try step("export") { wrapped = try export(key, for: destination.forReplicas) }
        }
        refuse(.export, because: key.isExtractable ? rejection : creation)
        return wrapped
    }

    private func tryRemoval(of key: TrialKey) throws {
        if key.isExtractable {
            try step("restrict") { _ = try hsm.carryOut(.restrict(identity: key.identity)) }
        }
        try step("destroy") {
            _ = try hsm.carryOut(.destroy(identity: key.identity, label: TrialObjects.label))
        }
    }
}
