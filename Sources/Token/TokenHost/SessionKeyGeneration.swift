import ClusterModel
import Glibc
import OperationWire
import PKCS11
import TokenOperations

// Generates a session key together with its package. The key is generated as extractable, wrapped, and given the
// requested attributes before the client receives a handle. If the HSM rejects any step, that key is destroyed and a
// new one is generated exactly as requested, without a package. If the HSM only fails, or lacks the cluster's keys, the
// request is deferred, so that the provider can ask another.

/// What is known about packaging keys of one mechanism and template on this HSM.
struct PackagingSupport {
    /// The HSM's default for CKA_EXTRACTABLE.
    var isExtractableByDefault: Bool?
    /// The HSM has restored such a package.
    var isVerified = false
    /// How the HSM has rejected packaging, and until when it is not attempted again.
    var rejection: (failure: EndpointFailure, until: HostInstant)?
}

extension DataService {
    /// Discards what is cached for packaging while the HSM is drained or faulty. A fault may have damaged the wrapped
    /// intermediate keys, and no other HSM could then restore the session keys that it generates after its repair.
    func invalidatePackagingIfWithdrawn() {
        guard policy?.current.transportKeys[endpoint.rawValue] == nil else {
            return wasPackageDestination.store(true, ordering: .relaxed)
        }
        guard packaging.look({ !$0.isEmpty }) else { return }
        packaging.change { $0 = [:] }
        packagingEpoch.add(1, ordering: .relaxed)
    }
}

extension DataWorker {

    private static let destinationLimit = 8
    private static let supportEntries = 1_024
    private static let packagingRetryMilliseconds: Int64 = 10_000
    /// How many transient errors one request tolerates.
    private static let transientAttempts = 3
    /// Attributes that would prevent the steps after generation if they were false.
    private static let locks = [CKA.MODIFIABLE, CKA.DESTROYABLE]
    /// Attributes whose defaults differ between HSMs, so the package records them.
    private static let defaulted =
        [CKA.CLASS, CKA.KEY_TYPE, CKA.PRIVATE, CKA.SENSITIVE, CKA.MODIFIABLE]
        + Array(CKA.ENCRYPT...CKA.DERIVE)
    /// Attributes that unwrapping loses or changes.
    private static let historical = [
        CKA.LOCAL, CKA.ALWAYS_SENSITIVE, CKA.KEY_GEN_MECHANISM, CKA.VALUE_LEN,
        CKA.MODULUS_BITS,
        CKA.CHECK_VALUE,
    ]
    /// The components of a public key.
    private static let publicComponents =
        [CKA.VALUE] + ApplicationKey.Kind.publicComponents + [CKA.PRIME, CKA.SUBPRIME, CKA.BASE]
    /// Not allowed in a template for unwrapping.
    private static let generationOnly = Set(
        historical + publicComponents + [CKA.PRIME_BITS, CKA.SUB_PRIME_BITS, CKA.VALUE_BITS])

    func generatePackaged(
        _ generation: KeyGeneration, mayDefer: Bool, session: UInt64, _ client: DataClient
    ) throws -> OperationReply.Body {
        func generateWithoutPackage() throws -> OperationReply.Body {
            try make(generation.operation, session: session, client)
        }
        guard let destinations = destinations() else {
            return mayDefer ? .none : try generateWithoutPackage()
        }
        let kind = generation.kind(under: templateDefaults)
        var support = service.packaging.look { $0[kind] } ?? PackagingSupport()
        let isPossible =
            !destinations.isEmpty && support.rejection.map { $0.until <= HostInstant.now } != false
        switch isPossible ? try prepareStorageKey() : .unavailable() {
        case .pending where mayDefer, .elsewhere where mayDefer: return .none
        case .pending, .elsewhere, .unavailable: return try generateWithoutPackage()
        case .ready: break
        }
        defer {
            service.packaging.change { known in
                if known.count >= Self.supportEntries { known = [:] }
                known[kind] = support
            }
        }
        let earlier = support.rejection.take()?.failure
        var failures: [EndpointFailure] = []
        while true {
            do {
                return try generate(generation, for: destinations, &support, session: session, client)
            } catch {
                guard !isRecoverable(error), error as? DataRefusal != DataRefusal(.deviceMemory) else {
                    throw error
                }
                drop()
                let failure = Self.failure(error)
                failures.append(failure)
                // An ambiguous error is a fault if packaging has worked before, or if the error changes.
                var evidence = ErrorEvidence(failure)
                if evidence == .ambiguous, support.isVerified || failure != failures[0] {
                    evidence = .transient
                }
                switch evidence {
                case .transient:
                    guard failures.count >= Self.transientAttempts else { continue }
                    guard mayDefer else { return try generateWithoutPackage() }
                    guard stillWorks() else { throw error }
                    return .none
                case .ambiguous where failure != earlier && failures.count < ErrorEvidence.repetitions:
                    continue
                case .ambiguous, .rejection:
                    // Throws if the request itself is invalid.
                    let body = try generateWithoutPackage()
                    support.rejection = (
                        failure, HostInstant.now.adding(milliseconds: Self.packagingRetryMilliseconds)
                    )
                    return body
                }
            }
        }
    }

    private static func failure(_ error: any Error) -> EndpointFailure {
        switch error {
        // The transport key or the storage key has vanished, as on an HSM that is being emptied.
        case let failure as EndpointFailure where failure.kind == .keyNotFound:
            EndpointFailure(.tokenNotFound, detail: failure.detail)
        case let refusal as DataRefusal where refusal == .keyHandle:
            EndpointFailure(.tokenNotFound, detail: "package: no storage key")
        case let failure as EndpointFailure: failure
        case let error as PKCS11Error: EndpointFailure(error, during: "package")
        default: EndpointFailure(.mechanismMissing, detail: "package: \(error)")
        }
    }

    /// This endpoint and the first others by name, so that any two packages have destinations in common. Empty if this
    /// endpoint takes no packages, and nil if it has ceased to, as while it is drained or refilled.
    func destinations() -> [String: TransportPublicKey]? {
        let name = service.endpoint.rawValue
        guard let file = service.policy else { return [:] }
        var all = file.current.transportKeys
        if all[name] == nil { all = file.reload().transportKeys }
        guard all[name] != nil else {
            return !all.isEmpty && service.wasPackageDestination.load(ordering: .relaxed) ? nil : [:]
        }
        let first = all.keys.sorted().prefix(Self.destinationLimit - 1)
        return all.filter { $0.key == name || first.contains($0.key) }
    }

    private func generate(
        _ generation: KeyGeneration, for destinations: [String: TransportPublicKey],
        _ support: inout PackagingSupport, session: UInt64, _ client: DataClient
    ) throws -> OperationReply.Body {
        let owner = try owner(session, client)
        var made: CreatedObjects = CreatedObjects(handles: [])
        var handles: [ObjectHandle] { made.handles }
        func discard() {
            destroy(handles, in: owner)
            made.handles = []
        }
        defer { discard() }

        var unlocked = generation
        unlocked.template.removeAll { Self.locks.contains($0.type) }
        unlocked.publicTemplate?.removeAll { Self.locks.contains($0.type) }
        let last = generation.templates.count - 1
        let requested = try DataTranslation.template(generation.template)[.extractable]
        if requested == nil, support.isExtractableByDefault == nil {
            made = try run(owner, maker(unlocked.operation, client))
            support.isExtractableByDefault =
                try ownSession().session.attribute(.extractable, of: handles[last]) == true
            if support.isExtractableByDefault == false { discard() }
        }
        let isExtractable = requested ?? support.isExtractableByDefault ?? false
        if handles.isEmpty {
            unlocked.template.removeAll { $0.type == CKA.EXTRACTABLE }
            unlocked.template.append(WireAttribute(CKA.EXTRACTABLE, bytes: [1]))
            made = try run(owner, maker(unlocked.operation, client))
        }

        var contents = try generation.templates.enumerated().map { index, template in
            try describe(handles[index], requested: template.flattened, isPublicKey: index < last, client)
        }
        contents[last].template.set(ObjectAttribute(CKA.EXTRACTABLE, isExtractable))
        // Without another destination, the key cannot get to an HSM that would give it the use.
        let withheld: ExpendableUse? =
            made.expendableUse?.isWithheld == true && destinations.count > 1 ? made.expendableUse : nil
        if let withheld { contents[last].template.set(ObjectAttribute(withheld.type, true)) }
        var use: ExpendableUse? = withheld ?? contents[last].defaultUse
        if !isExtractable, made.hasAddedInsensitivity(at: last) {
            contents[last].template.set(ObjectAttribute(CKA.SENSITIVE, false))
        }
        contents[last].history.append(ObjectAttribute(CKA.NEVER_EXTRACTABLE, !isExtractable))
        contents[last].publicHalf = contents[0].template.filter { $0.type == CKA.EC_POINT }
        contents[last].wrapped = try tokenOperator().wrapSessionKey(
            handles[last], secretBytes: contents[last].secretBytes, for: destinations,
            epoch: service.packagingEpoch.load(ordering: .relaxed))
        contents[last].compactIfLarge()
        let sealed = try contents.map { try seal($0) }

        let isLocked = contents.contains { content in
            Self.locks.contains { content.template.value($0) == [0] }
        }
        // On an HSM without C_SetAttributeValue, the key gets its final attributes by being restored.
        func restrict() throws -> Bool {
            try isExtractable
                || unlessPolicyRefuses {
                    try run(owner) {
                        try $0.session.setAttributes(Template { $0[.extractable] = false }, of: handles[last])
                    }
                } != nil
        }
        if try isLocked || !support.isVerified || !restrict() {
            // The provider gives up the original after an error, so restoring must be known to work.
            discard()
            for content in contents {
                let restored: CreatedObjects = try instantiate(content, in: owner)
                made.handles += restored.handles
                use = restored.expendableUse
            }
            support.isVerified = true
        }
        guard try isExtractable || ownSession().session.attribute(.extractable, of: handles[last]) == false
        else {
            throw DataRefusal(.functionFailed)
        }
        var records = contents.indices.map {
            contents[$0].record(handles[$0], session: session, sealed: sealed[$0], expendableUse: use)
        }
        if last > 0 {
            records[0].publicComponents = contents[0].template.filter {
                Self.publicComponents.contains($0.type)
            }
        }
        made.handles = []
        return .packaged(
            try register(records, in: owner, client), incarnation: service.incarnation, packages: sealed)
    }

    /// The package of a new object, without the wrapped key.
    private func describe(
        _ handle: ObjectHandle, requested: [ObjectAttribute], isPublicKey: Bool, _ client: DataClient
    ) throws -> SessionKeyPackage {
        let types = Self.defaulted + Self.historical + (isPublicKey ? Self.publicComponents : [])
        let actual = try attributes(handle, types).compactMap { result in
            result.value.map { ObjectAttribute(result.type, $0) }
        }
        let grant = client.grant
        var content = SessionKeyPackage(
            user: grant?.name, partition: client.partition, revision: grant?.revision,
            createdAt: UInt64(clamping: time(nil)),
            template: requested.filter { !Self.generationOnly.contains($0.type) },
            history: actual.filter { Self.historical.contains($0.type) })
        if !isPublicKey, requested.value(CKA.SENSITIVE) == nil { content.omitsSensitivity = true }
        for attribute in actual where !Self.historical.contains(attribute.type) && !attribute.value.isEmpty {
            // The HSM's policy can override the template, but the locks were not part of it.
            if Self.locks.contains(attribute.type), requested.value(attribute.type) != nil { continue }
            content.template.set(attribute)
        }
        if actual.number(CKA.CLASS) == CKO.SECRET_KEY {
            let kind = actual.number(CKA.KEY_TYPE).flatMap { ApplicationKey.Kind(keyType: $0) }
            // Single DES is no type of token key, and has no CKA_VALUE_LEN.
            let fixedBytes: Int? = actual.number(CKA.KEY_TYPE) == CKK.DES ? 8 : kind?.fixedBytes
            let expendable: UInt64 = TemplateDefaults.expendableUse(wraps: requested.flag(CKA.WRAP))
            if requested.value(expendable) == nil { content.expendableUse = expendable }
            content.secretBytes = fixedBytes ?? Int(clamping: actual.number(CKA.VALUE_LEN) ?? 0)
        }
        return content
    }
}

extension KeyGeneration {
    /// Equal for generations that differ only in the names of the keys.
    fileprivate func kind(under defaults: TemplateDefaults?) -> Int {
        var hasher = Hasher()
        hasher.combine(defaults)
        hasher.combine(mechanism)
        for template in templates {
            hasher.combine(template.filter { $0.type != CKA.LABEL && $0.type != CKA.ID })
        }
        return hasher.finalize()
    }
}
