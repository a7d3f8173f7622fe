// Takes over one key of any kind: asks for consent if it can have too few replicas, and has the leader copy it.
// The original stays as it is.

import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore
import OperationWire

struct KeyAdoption: Sendable {
    /// What the default partition needs to know of a master key.
    struct Master: Sendable {
        var algorithm: KeyAlgorithm
        var checkValue: String
        var parameters: MasterKeyParameters
    }

    var endpoint: EndpointName
    var name: ForeignObject
    var original: NativeObject
    var partition: Partition
    var allowsSingleReplica: Bool
    var master: Master?
    var isDryRun: Bool = false
    /// As in `ObjectOrder`.
    var comparedBelow: UInt64?
    var adoption: RequestID?

    struct Result: Sendable {
        /// Nil after a dry run.
        var key: ManagedKey?
        var replicas: [EndpointName]
        /// The attributes that applications will see.
        var visible: [ObjectAttribute]
        /// Why it has no further replicas.
        var limit: String?
        var isUnexportable: Bool = false
        /// The HSMs that will make no copy, so that the original itself is the replica. Set only by a dry run.
        var uncopyableOn: [EndpointName] = []
        /// The suspended or compromised keys with which it cannot be compared.
        var uncompared: [UInt64] = []
    }

    /// Throws for a key with a restriction that its replicas would lose, or of a type that they cannot have.
    fileprivate func demandSupport() throws(ManagementError) {
        let attributes: [ObjectAttribute] = original.attributes
        var unsupported: String? = original.unreadTemplates.first.flatMap(CKA.name)
        if attributes.flag(CKA.ALWAYS_AUTHENTICATE) { unsupported = "CKA_ALWAYS_AUTHENTICATE" }
        if let type = attributes.number(CKA.KEY_TYPE), ApplicationKey.Kind(keyType: type) == nil {
            unsupported = "the type \(CKK.name(of: type) ?? "0x" + String(type, radix: 16))"
        }
        guard let unsupported else { return }
        throw ManagementError(
            .hsmPolicy, detail: "The cluster cannot adopt a key with \(unsupported).",
            whatToDo: "Replace it with a key that is created through the cluster, or keep using it directly.")
    }

    /// The original's attributes as the catalog stores them.
    fileprivate func template(isExportable: Bool) -> [ObjectAttribute] {
        let omitted: [UInt64] =
            [CKA.PRIVATE, CKA.SENSITIVE, CKA.TRUSTED, CKA.CHECK_VALUE, CKA.VALUE_LEN]
            + ApplicationKey.Kind.publicComponents + (isExportable ? [] : [CKA.EXTRACTABLE])
        var template: [ObjectAttribute] = original.attributes.filter {
            !$0.isDefault && !omitted.contains($0.type)
        }
        if let label = template.first(where: { $0.type == CKA.LABEL })?.canonical { template.set(label) }
        if !original.unwrapTemplate.isEmpty {
            template.append(
                ObjectAttribute(CKA.UNWRAP_TEMPLATE, (try? original.unwrapTemplate.packed()) ?? []))
        }
        guard let usage = master?.parameters.usage else { return template }
        template.removeAll { (CKA.ENCRYPT...CKA.DERIVE).contains($0.type) }
        return template
            + KeyUsage.attributes.filter { usage.contains($0.use) }.flatMap(\.types).map {
                ObjectAttribute($0, true)
            }
    }
}

extension ServicePart {
    /// Brings this node's catalog up to date. Older nodes and token hosts would lose attributes.
    func prepareMigration() async throws(ManagementError) {
        try await readBarrier()
        let outdated: [NodeID] = await onLoop { $0.snapshot.members(olderThan: NativeRequest.version) }
        guard outdated.isEmpty else {
            throw ManagementError(ClientRefusal.upgradePending(outdated), requestID: nil)
        }
    }

    func adoptKey(_ adoption: KeyAdoption, requestID: RequestID) async throws(ManagementError)
        -> KeyAdoption.Result
    {
        try adoption.demandSupport()
        // OpenSSL computes the public side of a pair's proof.
        if adoption.name.objectClass == CKO.SECRET_KEY {
            try await demandKnownAnswers(
                of: adoption.endpoint, age: adoption.master == nil ? MigrationLimits.testAge : .zero)
        }
        let uncompared: [UInt64] = try await demandNotDistrusted(adoption)
        var result: KeyAdoption.Result = try await attempt(adoption, requestID: requestID)
        result.uncompared = uncompared
        return result
    }

    /// - Parameters:
    ///   - minimum: Replaces the configured number of replicas.
    ///   - refused: The proofs of the earlier attempts that other HSMs have refused.
    private func attempt(
        _ adoption: KeyAdoption, minimum: Int? = nil, refused: [UInt64?] = [], requestID: RequestID
    ) async throws(ManagementError) -> KeyAdoption.Result {
        var described: (key: ApplicationKey, proof: KeyProof)?
        if adoption.master == nil {
            described = try await describe(adoption, challenge: requestID.challenge, refused: refused)
        }
        let variant: KeyVariant? =
            adoption.master.map { KeyVariant(master: $0.algorithm) }
            ?? described.flatMap { KeyVariant($0.key) }
        let shape: KeyShape = KeyShape(
            variant ?? KeyVariant(.aes, size: nil), isImported: false, application: described?.key)
        let required: Int = try await withCatalog {
            minimum ?? (adoption.master == nil ? nil : $0.activeKeyStore?.minimumReplicas)
                ?? configuration.replicas.minimum
        }
        let placement: KeyPlacement = try await placement(
            of: adoption, shape, described, needing: required, requestID)
        let (reach, isUnexportable, limit): ([EndpointName], Bool, String?) = (
            placement.reach, placement.isUnexportable, placement.limit
        )
        guard reach.count >= required || adoption.allowsSingleReplica else {
            throw ManagementError(
                .hsmPolicy,
                detail:
                    "The key cannot have \(required) replicas, because \(limit ?? "there are too few HSMs").",
                whatToDo: (isUnexportable
                    ? "Copy it to another HSM with the vendor's tools, under the same label and CKA_ID. "
                    : "")
                    + Self.singleReplicaRemedy)
        }
        var source: ManagedKey.AdoptedFrom = ManagedKey.AdoptedFrom(
            endpoint: adoption.endpoint, object: adoption.name.name)
        source.holders = isUnexportable ? reach : nil
        let template: [ObjectAttribute] = adoption.template(
            isExportable: !isUnexportable && adoption.master == nil && adoption.partition.allowsExport)
        var result: KeyAdoption.Result = KeyAdoption.Result(replicas: reach, visible: template, limit: limit)
        (result.isUnexportable, result.uncopyableOn) = (isUnexportable, placement.uncopyableOn)
        result.visible += [ObjectAttribute(CKA.PRIVATE, true), ObjectAttribute(CKA.SENSITIVE, true)]
        result.visible += adoption.original.attributes.filter {
            ApplicationKey.Kind.publicComponents.contains($0.type)
        }
        let request: ClientRequest
        var order: ObjectOrder = objectOrder(
            for: adoption.partition, requestID, comparedBelow: adoption.comparedBelow)
        (order.minimumReplicas, order.adoption) = (min(required, reach.count), adoption.adoption)
        if let master = adoption.master {
            for type in CKA.MODIFIABLE...CKA.DESTROYABLE { result.visible.set(ObjectAttribute(type, false)) }
            if reach.count < required { source.minimumReplicas = reach.count }
            var uses: KeyUsage = KeyUsage(permittedBy: template)
            if uses.isDisjoint(with: [.derive, .encrypt]) { uses.insert(.derive) }
            var key: ClientRequest.AdoptKey = ClientRequest.AdoptKey(
                requestID: requestID, algorithm: master.algorithm,
                parameters: master.parameters.defaulting(to: uses),
                source: source, keyCheckValue: master.checkValue)
            key.template = template
            request = .adoptKey(key)
        } else if var key = described?.key, let proof = described?.proof {
            key.template =
                template + key.template.filter { $0.type == CKA.VALUE_LEN || $0.type == CKA.CHECK_VALUE }
            if let problem = key.problem {
                throw ManagementError(CatalogRefusal.objectRefused(problem), requestID: requestID)
            }
            request = .change(.hsm(.adoptObject(key, order, source, keyCheckValue: proof.keyCheckValue)))
        } else {
            throw unexpected(requestID)
        }
        guard !adoption.isDryRun else { return result }
        do throws(ManagementError) {
            result.key = try await ask(request, requestID: requestID, for: \.key)
            result.replicas = result.key?.verifiedEndpoints ?? []
            return result
        } catch {
            // The records may not have known what the other HSMs refuse. The next request ID is derived, so that a
            // repeated request finds that attempt too.
            guard error.code == .generationFailed, order.minimumReplicas > 1, let key = described?.key else {
                throw error
            }
            let (next, tried): (RequestID, [UInt64?]) = (
                requestID.derived(for: "adoption"), refused + [key.provingAttribute]
            )
            if error.detail.contains(EndpointFailure.proofReason), !refused.contains(key.provingAttribute),
                key.proofChoices.contains(where: { !tried.contains($0.provingAttribute) })
            {
                return try await attempt(adoption, minimum: minimum, refused: tried, requestID: next)
            }
            guard adoption.allowsSingleReplica else {
                throw ManagementError(
                    error.code, detail: error.detail,
                    whatToDo: "\(error.whatToDo) \(Self.singleReplicaRemedy)", requestID: requestID)
            }
            return try await attempt(adoption, minimum: 1, requestID: next)
        }
    }

    private static var singleReplicaRemedy: String {
        "To use it without redundancy, repeat the command with --allow-single-replica."
    }

    /// The operation equals the request, because a key's proof depends on it.
    func objectOrder(for partition: Partition, _ requestID: RequestID, comparedBelow: UInt64?) -> ObjectOrder
    {
        var order: ObjectOrder = ObjectOrder(
            requestID: requestID, operation: requestID, minimumReplicas: configuration.replicas.minimum,
            repairSources: configuration.replicas.sources, createdAt: Clock.wallClockSeconds)
        order.owner = ObjectOwner(partition: partition.slot, creator: CallContext.origin?.actor)
        (order.version, order.comparedBelow) = (NativeRequest.version, comparedBelow)
        return order
    }

    /// An extractable secret key gets the proof that the most HSMs are known to compute, among those that its own HSM
    /// computes and that are not `refused`.
    func describe(_ adoption: KeyAdoption, challenge: [UInt8], refused: [UInt64?] = [])
        async throws(ManagementError) -> (key: ApplicationKey, proof: KeyProof)
    {
        func describe(chosen: ApplicationKey?) async -> Result<EndpointReply, EndpointFailure> {
            await callPatiently(
                adoption.endpoint,
                .hsm(
                    .describeForeign(
                        adoption.name, challenge: challenge, chosenProof: chosen?.chosenProof,
                        mayChooseProof: chosen == nil,
                        options: DescriptionOptions(proofMechanism: chosen?.proofMechanism))))
        }
        var result: Result<EndpointReply, EndpointFailure> = await describe(chosen: nil)
        if case .success(.hsm(.foreignKey(let key, _, isExtractable: true))) = result,
            key.proofMechanism == nil
        {
            // Only a replica that arrives wrapped is free of its original's CKA_ALLOWED_MECHANISMS.
            let choices: [ApplicationKey] = try await withCatalog { catalog in
                let staysRestricted: Bool =
                    key.template.value(CKA.ALLOWED_MECHANISMS) != nil && !KeyLabel.names(key.template)
                    && KeyVariant(key).map { catalog.profile(of: adoption.endpoint).allows(.export, $0) }
                        == false
                return staysRestricted ? key.permittedProofs : catalog.proofChoices(for: key)
            }
            for choice in choices where !refused.contains(choice.provingAttribute) {
                if choice == key { break }
                let other: Result<EndpointReply, EndpointFailure> = await describe(chosen: choice)
                if case .failure(let failure) = other, failure.mayBeRefusal { continue }
                result = other
                break
            }
        }
        guard case .success(.hsm(.foreignKey(let key, let proof, _))) = result else {
            throw failure(result, adoption.endpoint)
        }
        return (key, proof)
    }
}
