// Takes over one key of any kind: finds out where it can have replicas, asks for consent if those are too few, and has
// the leader copy it. The original stays as it is.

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
        /// The endpoints on which the original itself is the replica, if the key cannot be exported.
        var usesOriginalOn: [EndpointName] = []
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

private enum VendorCopy {
    case usable, otherKey
    /// It is the same key, but could not serve all calls.
    case restricted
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

    /// - Parameters:
    ///   - minimum: Replaces the configured number of replicas.
    ///   - refused: The proofs of the earlier attempts that other HSMs have refused.
    func adoptKey(_ adoption: KeyAdoption, minimum: Int? = nil, refused: [UInt64?] = [], requestID: RequestID)
        async throws(ManagementError) -> KeyAdoption.Result
    {
        try adoption.demandSupport()
        try await demandNotDistrusted(adoption)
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
        let (reach, isUnexportable, limit) = try await placement(
            of: adoption, shape, described, needing: required, requestID)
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
        result.isUnexportable = isUnexportable
        for name in isUnexportable ? reach : [] where await refusesCopy(of: adoption.name, on: name) {
            result.usesOriginalOn.append(name)
        }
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
                return try await adoptKey(adoption, minimum: minimum, refused: tried, requestID: next)
            }
            guard adoption.allowsSingleReplica else {
                throw ManagementError(
                    error.code, detail: error.detail,
                    whatToDo: "\(error.whatToDo) \(Self.singleReplicaRemedy)", requestID: requestID)
            }
            return try await adoptKey(adoption, minimum: 1, requestID: next)
        }
    }

    /// A suspended or compromised key must not become active again under another name.
    private func demandNotDistrusted(_ adoption: KeyAdoption) async throws(ManagementError) {
        let attributes: [ObjectAttribute] = adoption.original.attributes
        func mayBeSame(_ key: ManagedKey) -> Bool {
            // Check values can be compared only if one token has computed both.
            guard key.adopted?.endpoint == adoption.endpoint,
                let known = key.application?.template.value(CKA.CHECK_VALUE),
                let found = attributes.value(CKA.CHECK_VALUE)
            else { return true }
            return known == found
        }
        let others: [PartitionObject] = try await withCatalog { catalog in
            catalog.keyIndex.distrusted.sorted().compactMap { catalog.keys[$0] }
                .filter { $0.variant.keyType == attributes.number(CKA.KEY_TYPE) && mayBeSame($0) }
                .map { key in
                    catalog.partitionObjects(of: key).first { $0.key != nil }
                        ?? PartitionObject(number: key.number, partition: key.partition, key: key)
                }
        }
        guard let key = try await sameKey(as: adoption.name, on: adoption.endpoint, among: others) else {
            return
        }
        let state: KeyState = key.lifecycle?.state ?? key.keyState
        throw deny(
            "adopt", of: key.operation,
            ManagementError(
                .keyState, detail: "This is the same key as key \(key.number), which is \(state.rawValue).",
                whatToDo: "Replace it with a new key, or see 'hsmcluster keys history \(key.number)'."))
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
            await call(
                adoption.endpoint,
                .hsm(
                    .describeForeign(
                        adoption.name, challenge: challenge, chosenProof: chosen?.chosenProof,
                        mayChooseProof: chosen == nil,
                        options: DescriptionOptions())),
                within: MigrationLimits.call)
        }
        var result: Result<EndpointReply, EndpointFailure> = await describe(chosen: nil)
        if case .success(.hsm(.foreignKey(let key, _, isExtractable: true))) = result,
            key.proofMechanism == nil
        {
            for choice in try await withCatalog({ $0.proofChoices(for: key) })
            where !refused.contains(choice.provingAttribute) {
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

    /// Whether an HSM is known to refuse a copy of a key under another name. The trial makes a session object.
    func refusesCopy(of object: ForeignObject, on name: EndpointName) async -> Bool {
        guard await onLoop({ !$0.catalog.profile(of: name).has(.noSessionObjects) }) else { return false }
        let trial: HSMRequest = .describeForeign(
            object, challenge: Identifier128.fresh().challenge, chosenProof: nil, mayChooseProof: true,
            options: DescriptionOptions(triesCopy: true))
        guard case .failure(let failure) = await call(name, .hsm(trial), within: MigrationLimits.call) else {
            return false
        }
        return failure.kind == .keyNotExtractable
    }

    /// The endpoints that can have a replica, and why the others cannot.
    private func placement(
        of adoption: KeyAdoption, _ shape: KeyShape, _ described: (key: ApplicationKey, proof: KeyProof)?,
        needing required: Int, _ requestID: RequestID
    ) async throws(ManagementError) -> (reach: [EndpointName], isUnexportable: Bool, limit: String?) {
        let (origin, isWrappable): (EndpointName, Bool) = (
            adoption.endpoint, adoption.original.attributes.isWrappable
        )
        var (reach, others, limit): ([EndpointName], [EndpointName], String) = (
            [], [],
            adoption.original.attributes.flag(CKA.EXTRACTABLE)
                ? "only a trusted key may wrap it" : "it is not extractable"
        )
        let isUnexportable: Bool = try await withCatalog { catalog in
            let present: [EndpointName] = catalog.presentEndpoints.filter(catalog.takesReplicas)
            let exports: Bool = isWrappable && catalog.profile(of: origin).allows(.export, shape.variant)
            reach =
                exports
                ? catalog.spread(of: shape, from: origin, among: present)
                : [origin] + catalog.otherPaths(of: origin)
            others = present.filter { !reach.contains($0) }
            if isWrappable {
                let causes: String? = catalog.policyCauses(for: shape, among: present)
                limit =
                    "it cannot be copied from \(origin) to enough HSMs"
                    + (causes.map { ": \($0.dropLast($0.hasSuffix(".") ? 1 : 0))" } ?? "")
            }
            return !exports
        }
        guard isUnexportable || adoption.master != nil && reach.count < required else {
            return (reach.sorted(), false, reach.count < max(2, required) ? limit : nil)
        }
        for name in others {
            do throws(ManagementError) {
                switch try await vendorCopy(of: adoption, described, on: name, challenge: requestID.challenge)
                {
                case .usable?: reach.append(name)
                case .otherKey?: limit += ", and the object with its name on \(name) is another key"
                case .restricted?: limit += ", and its copy on \(name) has fewer uses"
                case nil: break
                }
            } catch {
                limit += ", and \(name) could not be searched for a copy"
            }
        }
        return (reach.sorted(), isUnexportable, reach.count < max(2, required) ? limit : nil)
    }

    /// What the vendor's tools have copied to an endpoint; nil if that has no object of its name.
    private func vendorCopy(
        of adoption: KeyAdoption, _ described: (key: ApplicationKey, proof: KeyProof)?, on name: EndpointName,
        challenge: [UInt8]
    ) async throws(ManagementError) -> VendorCopy? {
        let original: [ObjectAttribute] = adoption.original.attributes
        // A copy inside that HSM would get the missing uses.
        func rate(_ object: ForeignObject, hasUses: Bool) async -> VendorCopy {
            guard !hasUses else { return .usable }
            return await refusesCopy(of: object, on: name) ? .restricted : .usable
        }
        guard await callable([name]) == [name] else { throw ManagementError(.notEnoughEndpoints, detail: "") }
        if let described {
            let replica: ObjectSpecification = ObjectSpecification(
                identity: challenge, label: ObjectLabel.prefix, key: described.key.forReplicas,
                isExtractable: false)
            let expected: ExpectedProof = ExpectedProof(
                replica: .application(replica), challenge: challenge, proof: described.proof,
                lifetimeMilliseconds: 0)
            let found: [NativeObject] = try await read(adoption.name, on: name, expecting: [expected])
            guard found.map(\.matches) == [[true]] else { return found.isEmpty ? nil : .otherKey }
            let uses: [UInt64] = (described.key.kind?.uses ?? []).filter(original.flag)
            return await rate(adoption.name, hasUses: uses.allSatisfy(found[0].attributes.flag))
        }
        let label: String = DecoratedLabel.plain(adoption.name.name.label)
        let listed: [KeyObject] = await search(name, for: label)
        let found: KeyObject? = try await withCatalog { catalog in
            listed.first { DecoratedLabel.plain($0.label) == label && ClusterKeys.isForeign($0, catalog) }
        }
        guard let found else { return nil }
        let copy: ForeignKey = ForeignKey(label: found.label, identity: found.identity)
        let result = await call(name, .examine(copy), within: DiscoveryLimits.call)
        guard case .success(.examined(let report)) = result else { throw failure(result, name) }
        // An HSM that cannot tell the check value leaves the decision to the key's proof.
        guard
            report.keyCheckValue == nil
                || [report.keyCheckValue, report.substitute].contains(adoption.master?.checkValue)
        else { return .otherKey }
        let uses: KeyUsage = KeyUsage(KeyUsage.attributes.filter { original.flag($0.types[0]) }.map(\.use))
        return await rate(
            ForeignObject(objectClass: CKO.SECRET_KEY, name: copy),
            hasUses: report.usage?.isSuperset(of: uses) != false)
    }

    /// The known objects after a search for a label, which does not wait until a large token has been read.
    func search(_ name: EndpointName, for label: String) async -> [KeyObject] {
        guard case .success(.token(let token)) = await call(name, .inspect, within: DiscoveryLimits.call),
            token.servesHSMRequests == true
        else { return [] }
        var query: InventoryQuery = InventoryQuery(revision: nil)
        query.labels = [label]
        let result = await call(name, .hsm(.inventory(query)), within: DiscoveryLimits.call)
        guard case .success(.hsm(.inventory(let update))) = result else { return [] }
        return update.added
    }
}
