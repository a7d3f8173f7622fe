// Tries each operation that the cluster needs with temporary keys. The profile, `connections check` and
// `connections qualify` all rest on these trials. A rejection is a result; a device or session error ends the run,
// because it says nothing about the policy.

import ClusterModel
import PKCS11

/// One run of the trials.
final class TrialRun {
    private let hsm: TokenOperator
    private var result: Qualification
    private let objects: TrialObjects
    /// How many trials have failed with an ambiguous error.
    private var doubts: Int = 0

    private static let block = [UInt8](repeating: 0, count: 16)
    static let label = "HSMCluster trial"

    init(_ hsm: TokenOperator, listed: EndpointProfile, usesTokenObjects: Bool) {
        self.hsm = hsm
        objects = TrialObjects(hsm, usesTokenObjects: false)
        result = Qualification(profile: listed, usedTokenObjects: usesTokenObjects)
        result.profile.restrictions = []
    }

    func run() throws -> Qualification {
        defer { try? objects.end() }
        result.transportKeys = try hsm.publicHalves().map(\.modulus)
        var key: ObjectHandle?
        // A token that cannot be a target for copies is not expected to have AES.
        try trial("generate a session key", result.profile.level == .keeps ? nil : .noSessionObjects) {
            key = try generate()
        }
        guard let key else {
            result.profile.level = .keeps
            try measureLatency { _ = try hsm.session.randomBytes(1) }
            return result
        }
        try hsm.withTemporary(key) { key in
            try measureLatency { _ = try hsm.session.length(of: AttributeKey<String>.label.type, in: key) }
            try tryDerivation(key)
            try tryTransport()
            try tryAttributes(key)
        }
        try tryStorage()
        return result
    }

    /// A token that was full is tried even without permission to store, because a failure leaves nothing behind.
    private func tryStorage() throws {
        guard result.usedTokenObjects || hsm.cache.wasFull.load(ordering: .relaxed) else { return }
        result.usedTokenObjects = true
        do {
            try tryTokenObjects()
            hsm.cache.wasFull.store(false, ordering: .relaxed)
        } catch let failure as EndpointFailure where failure.isFull {
            (result.usedTokenObjects, result.fullError) = (false, failure.detail)
        }
    }

    @discardableResult
    private func trial(_ name: String, _ restriction: HSMRestriction?, _ body: () throws -> Void) throws
        -> Bool
    {
        let (trial, rejection) = try hsm.trial(name, body)
        let isDoubtful: Bool = rejection?.isDoubtful == true
        if isDoubtful { (result.isDoubtful, doubts) = (true, doubts + 1) }
        result.trials.append(trial)
        if trial.error != nil, let restriction { conclude(restriction, isDoubtful: isDoubtful) }
        return trial.error == nil
    }

    /// Attributes a restriction to the last trial.
    private func conclude(_ restriction: HSMRestriction, isDoubtful: Bool) {
        if isDoubtful {
            result.doubtfulRestrictions = (result.doubtfulRestrictions ?? []) + [restriction.rawValue]
        }
        result.trials[result.trials.count - 1].restriction = restriction.rawValue
        result.profile.restrictions?.append(restriction.rawValue)
    }

    private func measureLatency(_ call: () throws -> Void) throws {
        let times = try (0..<5).map { _ in try ContinuousClock().measure(call) }.sorted()
        result.latencyMicroseconds = Int64(times[times.count / 2] / .microseconds(1))
    }

    private func generate(_ change: (inout Template) -> Void = { _ in }) throws -> ObjectHandle {
        var template = DerivedTemplate.unreadable(.aes)
        template[.valueLength] = 32
        template[.derive] = true
        change(&template)
        return try hsm.session.generateKey(.aesKeyGeneration, template: template)
    }

    private func discard(_ object: ObjectHandle) throws { try hsm.session.destroyObject(object) }

    private func tryDerivation(_ key: ObjectHandle) throws {
        let encrypts = try trial("encrypt with AES", nil) {
            _ = try hsm.session.encrypt(Self.block, with: key, using: .aesECB)
        }
        let derives = try trial("derive a key by encryption", .noDerive) {
            try hsm.deriveTemporaryKey(from: key, .aes256)
        }
        hsm.cache.derivations.withLock { $0 = [.aes: derives] }
        if result.profile.level != .keeps {
            result.profile.level = !encrypts ? .copies : derives ? .derives : .encrypts
        }
        guard derives else { return }
        try trial("read a derived key", .noReadableKeys) { _ = try hsm.checkValueByDerivation(key, .aes256) }
    }

    private func tryTransport() throws {
        try trial("import a key in plaintext", .noPlainImport, hsm.createPlaintextKey)
        hsm.cache.wrapsWithSHA256.withLock { $0 = nil }
        hsm.cache.wrapTrials.withLock { $0 = [:] }
        var transport: TokenOperator.TrialTransportKey?
        try trial("generate or find a transport key", .noImport) { transport = try hsm.trialTransportKey() }
        guard let transport else { return }
        defer { hsm.release(transport) }
        let earlierDoubts: Int = doubts
        for hash in OAEPHash.allCases {
            let works = try trial("unwrap with RSA-OAEP and \(hash == .sha1 ? "SHA-1" : "SHA-256")", nil) {
                try hsm.unwrapTemporaryKey(with: transport, hash)
            }
            if works { result.hashes.append(hash) }
        }
        if !result.hashes.contains(.sha1) {
            conclude(result.hashes.isEmpty ? .noImport : .noOAEPWithSHA1, isDoubtful: doubts > earlierDoubts)
        }
        var destination = transport.publicKey
        destination.hashes = result.hashes.isEmpty ? OAEPHash.allCases : result.hashes
        destination.wraps = KeyWrap.allCases
        let exports = try trial("wrap a secret key", .noExport) {
            try generateAndExport(.aes, to: destination)
        }
        if exports {
            try tryPrivateExport(to: destination)
            try tryLargerKey(than: destination)
        }
        result.destination = destination
        result.destination?.wraps = try hsm.wrapsOpened()
        result.profile.keyTypes.sort()
        try trial("create a public object", .alwaysPrivate) {
            var template = WrappingKeyTemplate.publicKey(destination)
            template[.private] = false
            try discard(hsm.session.createObject(template))
        }
    }

    /// Other HSMs have transport keys of the preferred size, even if this one could not generate such a key.
    private func tryLargerKey(than own: TransportPublicKey) throws {
        guard own.modulus.count < TestVectors.modulus.count else { return }
        var destination: TransportPublicKey = own
        (destination.modulus, destination.publicExponent) = (TestVectors.modulus, [1, 0, 1])
        try trial("wrap for an RSA-3072 key", .noLargeWrappingKeys) {
            try generateAndExport(.aes, to: destination)
        }
    }

    private func tryPrivateExport(to destination: TransportPublicKey) throws {
        let hasCurves = result.profile.keyTypes.contains(ApplicationKey.Kind.ec.keyType)
        try trial("wrap a private key", .noPrivateExport) {
            try generateAndExport(hasCurves ? .ec : .rsa, to: destination)
        }
        // Tokens can generate keys of these types without being able to wrap them.
        let listed: [MechanismType] = try hsm.token.mechanisms()
        for kind in ApplicationKey.Kind.allCases
        where kind.needsQualification && listed.contains(MechanismType(UInt(kind.generation))) {
            guard try hsm.rejection({ try generateAndExport(kind, to: destination) }) == nil else { continue }
            result.profile.keyTypes.append(kind.keyType)
        }
    }

    private func generateAndExport(_ kind: ApplicationKey.Kind, to destination: TransportPublicKey) throws {
        let variant: KeyVariant =
            kind.isPair
            ? KeyVariant(kind, size: kind.descriptor.variants.first?.size) : KeyVariant(master: .aes256)
        let key: TrialKey = TrialKey(
            variant: variant, kind: kind, identity: objects.newIdentity(),
            uses: [kind.descriptor.proof.uses[0]],
            isExtractable: true)
        defer { objects.destroy(key.identity) }
        _ = try hsm.carryOut(.generate(key.replica))
        _ = try hsm.carryOut(.exportKey(key.replica.reference, destination: destination))
    }

    private func tryAttributes(_ key: ObjectHandle) throws {
        try trial("create an unmodifiable key", .alwaysModifiable) {
            try discard(generate { $0[.modifiable] = false })
        }
        try trial("copy a key", .noCopy) {
            try discard(hsm.session.copyObject(key, changing: Template { $0[.label] = Self.label }))
        }
        try trial("create a key that wraps and decrypts", .noWrapWithDecrypt) {
            try discard(generate { ($0[.derive], $0[.wrap], $0[.decrypt]) = (false, true, true) })
        }
        let identity = try hsm.session.randomBytes(16)
        try trial("use a CKA_ID twice", .uniqueID) {
            try hsm.withTemporary(try generate { $0[.id] = identity }) { _ in
                try discard(generate { $0[.id] = identity })
            }
        }
    }

    /// Storing can also fail because of another process, so only an explicit refusal counts as a restriction.
    @discardableResult
    private func storageTrial(_ name: String, _ restriction: HSMRestriction, _ body: () throws -> Void) throws
        -> Bool
    {
        var failure: PKCS11Error?
        let works = try trial(name, restriction) {
            failure = nil
            do { try body() } catch {
                failure = error as? PKCS11Error
                throw error
            }
        }
        guard let failure else { return works }
        guard failure.returnValue.isVendorDefined || EndpointFailure(failure, during: name).isPolicyRefusal
        else { throw failure }
        return false
    }

    private func tryTokenObjects() throws {
        let identity = try hsm.session.randomBytes(16)
        func store(isExtractable: Bool) throws -> ObjectHandle {
            try hsm.detectingFullToken(during: "store a key") {
                try generate {
                    $0[.token] = true
                    $0[.label] = Self.label
                    $0[.id] = identity
                    $0[.extractable] = isExtractable
                }
            }
        }
        // Another path to the same store may be running its trials, and cleaning up, at the same time.
        func destroy(_ key: ObjectHandle) throws {
            do { try hsm.session.destroyObject(key) } catch  where error.returnValue == .objectHandleInvalid {
            }
        }
        // Keys of earlier runs go first, so that a token that destroys nothing does not collect more of them.
        let leftovers = try hsm.session.findTokenObjects(
            matching: Template {
                $0[.objectClass] = .secretKey
                $0[.token] = true
                $0[.label] = Self.label
            }, limit: ObjectLimits.duplicates
        ).filter { $0.identity[.label].map(DecoratedLabel.plain) == Self.label }
        if !leftovers.isEmpty,
            try !storageTrial(
                "destroy the key of an earlier trial", .noDestroy, { try leftovers.forEach(destroy) }),
            try result.profile.has(.noExport)
                || leftovers.contains(where: { try hsm.session.attribute(.extractable, of: $0) == true })
        {
            return
        }
        var key: ObjectHandle?
        if !result.profile.has(.noExport) {
            try storageTrial("store an extractable key", .noExtractableTokenKeys) {
                key = try store(isExtractable: true)
            }
        }
        guard !result.profile.has(.noDestroy) else { return }
        if key == nil {
            try storageTrial("store a key", .noTokenKeys) { key = try store(isExtractable: false) }
        }
        guard let key, try storageTrial("destroy a stored key", .noDestroy, { try destroy(key) }) else {
            return
        }
        try storageTrial("reuse the CKA_ID of a destroyed key", .invalidation) {
            try destroy(store(isExtractable: false))
        }
    }
}
