import ClusterConfiguration
import ClusterModel
import KeyCatalog
import Logging
import ManagementModel
import NodeCore

// Token objects that applications ask for: from a token host's link to the cluster and back. Whatever keeps the cluster
// from doing it is written to the log, since all that PKCS#11 can tell the application is a number.

extension NodeLoop {
    /// How long a token host may take to wrap an object for every endpoint.
    private static let packaging = Duration.seconds(10)

    /// Asks the cluster for an application; `done` is called once. May be called from any thread.
    /// - Parameter endpoint: the one whose token host passes the request on, and has the object that it may name.
    func askForObjects(
        _ id: RequestID, _ request: ObjectRequest, of caller: ApplicationCaller,
        _ configuration: NodeConfiguration,
        through endpoint: EndpointName,
        _ done: @escaping @Sendable (ObjectOutcome) -> Void
    ) {
        guard !id.generatesStorageKey else { return queue.async { self.generateStorageKey(done) } }
        // That name is the cluster's own.
        guard !id.isReserved else {
            return done(
                .refused(returnValue: CKR.FUNCTION_FAILED, reason: "the request id is already in use"))
        }
        let origin = RequestOrigin(caller, id)
        let finish: @Sendable (ObjectOutcome) -> Void = { outcome in
            if case .refused(_, let reason) = outcome {
                self.logger.warning(
                    "rejected an application's token object: \(reason)",
                    metadata: ["request": "\(id)", "what": "\(request.name)", "user": "\(caller.user ?? "")"])
            }
            done(outcome)
        }
        if let rejection = request.rejection(for: caller, configuration) { return finish(rejection) }
        queue.async {
            guard self.catalog.partitions.letsManageKeys(caller) else {
                return finish(
                    .refused(
                        returnValue: CKR.ACTION_PROHIBITED,
                        reason: "the user may not manage keys"))
            }
            guard case .keep(let key, let object) = request else {
                let asked = ClientRequest.objects(request, requestID: id)
                return self.ask(asked, Identifier128.fresh(), origin, finish)
            }
            self.awaitEnrolment {
                // Without a destination, the request would not even reach the leader.
                if self.catalog.importTargets.isEmpty, let variant = KeyVariant(key),
                    let obstacle = self.catalog.policyObstacle(
                        to: KeyShape(variant, isImported: true), minimum: 1,
                        among: self.catalog.presentEndpoints)
                {
                    return finish(ObjectOutcome(.refused(.hsmPolicy(obstacle))))
                }
                let choices: [ApplicationKey] =
                    self.snapshot.supportsChosenProofs ? self.catalog.proofChoices(for: key) : [key]
                self.keep(object, as: choices[...], id, of: caller, on: endpoint, finish)
            }
        }
    }

    /// Imports a session object with the first proof that enough HSMs compute. Runs on the queue.
    private func keep(
        _ object: UInt64, as choices: ArraySlice<ApplicationKey>, _ id: RequestID,
        of caller: ApplicationCaller,
        on endpoint: EndpointName, _ done: @escaping @Sendable (ObjectOutcome) -> Void
    ) {
        let (origin, others): (RequestOrigin, ArraySlice<ApplicationKey>) = (
            RequestOrigin(caller, id), choices.dropFirst()
        )
        package(id, choices[choices.startIndex], object, in: caller.partition, from: endpoint) { packaged in
            switch packaged {
            // One identifier for request and operation: whoever wraps the key again computes the same proof.
            case .success(let imported):
                self.ask(imported, id, origin) { outcome in
                    guard !others.isEmpty, case .refused(_, let reason) = outcome,
                        reason.contains(EndpointFailure.proofReason)
                    else { return done(outcome) }
                    // The log has the failed key under this ID. A repeated request derives the same next one.
                    self.queue.async {
                        self.keep(
                            object, as: others, id.derived(for: "proof"), of: caller, on: endpoint, done)
                    }
                }
            case .failure(let failure) where failure.refusesProof && !others.isEmpty:
                self.keep(object, as: others, id, of: caller, on: endpoint, done)
            case .failure(let failure):
                if failure.isCrash { self.recordCrash("endpoint \(endpoint), key import", by: origin) }
                done(ObjectOutcome(failure))
            }
        }
    }

    /// Where no HSM can export a generated key, a token host creates the storage key and wraps it for all of them.
    private func importStorageKey(_ id: RequestID, _ done: @escaping @Sendable (ObjectOutcome) -> Void) {
        let (targets, operation) = (catalog.importTargets, id.operation(from: Identifier128.fresh()))
        guard let endpoint = targets.map(\.name).first(where: snapshot.isReachable) else {
            return done(
                .refused(returnValue: CKR.DEVICE_ERROR, reason: "no HSM is reachable"))
        }
        var key = ApplicationKey.storageKey
        key.isImported = true
        let packaging = ObjectPackaging(
            object: 0, key: key, challenge: operation.challenge,
            destinations: targets.compactMap(\.transportKey))
        route(endpoint, .hsm(.packageRandomKey(packaging)), via: nil, deadline: Self.packaging) { result in
            guard case .success(.packaged(let packaged)) = result,
                let request = ClientRequest(id, importing: packaging.key, packaged, to: targets)
            else {
                return done(
                    .refused(
                        returnValue: CKR.DEVICE_ERROR,
                        reason: "the storage key was not wrapped"))
            }
            self.queue.async {
                _ = self.ask(request, fresh: operation) { reply in
                    // The key of another token host has reached the log first, and serves this one too.
                    if case .refused(.catalog(.requestConflict)) = reply { return done(.pending) }
                    done(ObjectOutcome(reply))
                }
            }
        }
    }

    func generateStorageKey(_ done: @escaping @Sendable (ObjectOutcome) -> Void) {
        let id = catalog.storageKeyRequest
        let finish: @Sendable (ObjectOutcome) -> Void = { outcome in
            if case .refused(_, let reason) = outcome {
                self.logger.warning(
                    "cannot generate the storage key, which private data objects and session key failover need: \(reason)"
                )
            }
            done(outcome)
        }
        _ = ask(.objects(.generate(.storageKey), requestID: id), fresh: Identifier128.fresh()) { reply in
            if case .refused(.hsmPolicy) = reply {
                return self.queue.async { self.awaitEnrolment { self.importStorageKey(id, finish) } }
            }
            finish(ObjectOutcome(reply))
        }
    }

    private func ask(
        _ request: ClientRequest, _ fresh: Identifier128, _ origin: RequestOrigin,
        _ done: @escaping @Sendable (ObjectOutcome) -> Void
    ) {
        _ = ask(request, fresh: fresh, origin: origin) { reply in
            // Not CKR_ATTRIBUTE_VALUE_INVALID, which would make a CMS try the same key under the next label.
            if case .importObject = request, case .refused(.catalog(.outOfBounds(let reason))) = reply {
                return done(.refused(returnValue: CKR.ACTION_PROHIBITED, reason: reason))
            }
            // Not CKR_MECHANISM_INVALID, which would make the provider try every other HSM.
            if case .importObject = request, case .refused(.catalog(.objectRefused(.mechanism))) = reply {
                return done(
                    .refused(
                        returnValue: CKR.ACTION_PROHIBITED,
                        reason:
                            "too few HSMs can hold replicas of such a key; see 'hsmcluster endpoints qualify'"
                    ))
            }
            if case .refused(.generationFailed(_, EndpointFailure.crashLimitReason)) = reply {
                self.recordCrash("key creation", by: origin)
            }
            done(ObjectOutcome(reply))
        }
    }

    /// The token host knows only that a node sent the request.
    private func recordCrash(_ subject: String, by origin: RequestOrigin) {
        audit.record(.crash(subject, by: origin.actor, from: origin.source))
    }

    /// Has the token host that holds a session object wrap it for every endpoint. Runs on the queue, and calls back on
    /// it.
    private func package(
        _ id: RequestID, _ key: ApplicationKey, _ object: UInt64, in slot: SlotNumber,
        from endpoint: EndpointName,
        _ done: @escaping @Sendable (Result<ClientRequest, EndpointFailure>) -> Void
    ) {
        let targets = snapshot.catalog.importTargets
        var replica = key.forReplicas
        // Only in the default partition does the label select the proof of a master key.
        if slot != Partition.defaultSlot { replica.template.removeAll { $0.type == CKA.LABEL } }
        let packaging = ObjectPackaging(
            object: object, key: replica, challenge: id.challenge,
            destinations: targets.compactMap(\.transportKey))
        // After this failure, the provider asks another HSM. One has computed the value that the template has.
        let needsCheckValue: Bool =
            key.template.value(CKA.CHECK_VALUE)?.isEmpty == false
            || snapshot.commonVersion < KeyProof.substituteVersion
        call(endpoint, .packageObject(packaging), deadline: Self.packaging) { result in
            let imported = result.flatMap { reply -> Result<ClientRequest, EndpointFailure> in
                guard case .packaged(let packaged) = reply,
                    let request = ClientRequest(id, importing: key, packaged, to: targets)
                else { return .failure(EndpointFailure(.invalidRequest, detail: "unexpected response")) }
                guard needsCheckValue, KeyProof.isSubstitute(packaged.proof.keyCheckValue) else {
                    return .success(request)
                }
                let detail: String =
                    "the HSM cannot tell the check value of this master key, which is required if the template has "
                    + "one, or until all nodes are upgraded"
                return .failure(EndpointFailure(.keyNotExtractable, detail: detail))
            }
            self.queue.async { done(imported) }
        }
    }
}

extension RequestOrigin {
    fileprivate init(_ caller: ApplicationCaller, _ id: RequestID) {
        self.init(actor: caller.actor, roles: [], requestID: id)
        (partition, source) = (caller.partition, caller.source)
    }
}

extension PartitionRegistry {
    /// Repeats the token host's check, because an older one knows only the users in node.yaml.
    fileprivate func letsManageKeys(_ caller: ApplicationCaller) -> Bool {
        guard let name = caller.user else { return !requiresLogin }
        guard let user = users[name] else { return !removedUsers.contains(name) }
        return user.role == .user && user.isDisabled != true && user.partition == caller.partition
    }
}

extension ClientRequest {
    /// Brings a key in that a token host has wrapped; nil unless there is a package for each endpoint.
    init?(
        _ id: RequestID, importing key: ApplicationKey, _ packaged: PackagedObject,
        to targets: [EndpointRecord]
    ) {
        guard packaged.packages.count == targets.count else { return nil }
        var kept = key
        kept.publicAttributes = packaged.attributes
        let packages = zip(targets, packaged.packages).map { ImportKey.Package(endpoint: $0.name, key: $1) }
        var request: ImportKey = ImportKey(
            requestID: id, keyStore: nil, algorithm: key.masterAlgorithm ?? .aes256,
            keyCheckValue: packaged.proof.keyCheckValue, packages: packages)
        request.probe = packaged.proof.probe
        self = .importObject(request, kept)
    }
}

extension ObjectRequest {
    /// What is asked for, for logs.
    fileprivate var name: String {
        switch self {
        case .generate(let key): "generate by mechanism \(key.mechanism)"
        case .create: "create"
        case .change(let number, _): "change \(number)"
        case .destroy(let number): "destroy \(number)"
        case .keep: "import"
        }
    }
}

extension ObjectOutcome {
    init(_ reply: ClientReply) {
        switch reply {
        case .key(let key): self = .done(key.hasPublicHalf ? [key.publicNumber, key.number] : [key.handle])
        case .object(let object): self = .done([object.number])
        case .done: self = .done([])
        case .refused(.pending): self = .pending
        case .refused(let refusal): self = Self.refused(refusal)
        case .keyStore, .catalog, .credentials, .credentialAnswer, .access, .audit, .committed:
            self = .refused(returnValue: CKR.FUNCTION_FAILED, reason: "unexpected response type")
        }
    }

    init(_ failure: EndpointFailure) {
        let value =
            switch failure.kind {
            case .keyNotExtractable: CKR.KEY_UNEXTRACTABLE
            case .mechanismMissing where failure.detail.contains(KeyWrap.lengthReason):
                CKR.ATTRIBUTE_VALUE_INVALID
            case .keyMismatch where failure.detail.hasPrefix(ObjectPackaging.lengthReason):
                CKR.ATTRIBUTE_VALUE_INVALID
            // The provider asks another HSM after either of these. The function tells a failed proof from a missing
            // key wrap, because released nodes and token hosts could not decode a further kind of failure.
            case .mechanismMissing where failure.refusesProof: CKR.MECHANISM_INVALID
            case .mechanismMissing: CKR.KEY_UNEXTRACTABLE
            case .returnValue: failure.returnValue ?? CKR.DEVICE_ERROR
            default: CKR.DEVICE_ERROR
            }
        self = .refused(returnValue: value, reason: failure.detail)
    }

    private static func refused(_ refusal: ClientRefusal) -> ObjectOutcome {
        let value =
            switch refusal {
            case .catalog(let refusal): number(refusal)
            case .overloaded: CKR.DEVICE_MEMORY
            case .generationFailed(_, let reason) where reason.hasPrefix(EndpointFailure.fullReason):
                CKR.DEVICE_MEMORY
            case .generationFailed(_, let reason) where reason.contains(KeyWrap.lengthReason):
                CKR.ATTRIBUTE_VALUE_INVALID
            case .generationFailed(_, let reason) where ImportObjection.isObjection(reason):
                CKR.ACTION_PROHIBITED
            case .generationFailed(_, let reason):
                EndpointFailure.refusedValue(in: reason) ?? CKR.DEVICE_ERROR
            case .hsmPolicy: CKR.ACTION_PROHIBITED
            default: CKR.DEVICE_ERROR
            }
        return .refused(returnValue: value, reason: ManagementError(refusal, requestID: nil).detail)
    }

    private static func number(_ refusal: CatalogRefusal) -> UInt64 {
        switch refusal {
        case .objectUnknown: CKR.OBJECT_HANDLE_INVALID
        case .partition(.permissionAdded): ObjectProblem.readOnly.returnValue
        case .tooManyObjects, .partition(.quotaExceeded): CKR.DEVICE_MEMORY
        // Attributes that never change are rejected before the leader is asked, so the object itself is protected.
        case .objectRefused(.readOnly): CKR.ACTION_PROHIBITED
        case .objectRefused(let problem): problem.returnValue
        // Whoever numbers master keys looks again, and takes the next number.
        case .labelTaken, .labelAmbiguous: CKR.ATTRIBUTE_VALUE_INVALID
        case .recovery(let refusal):
            refusal.kind == .readOnly ? CKR.TOKEN_WRITE_PROTECTED : CKR.ACTION_PROHIBITED
        case .keyStoreUnfit: CKR.TOKEN_WRITE_PROTECTED
        case .access: CKR.ACTION_PROHIBITED
        default: CKR.FUNCTION_FAILED
        }
    }
}

extension ManagedKey {
    /// True for a pair that an application had generated.
    var hasPublicHalf: Bool { application?.publicTemplate != nil }
}
