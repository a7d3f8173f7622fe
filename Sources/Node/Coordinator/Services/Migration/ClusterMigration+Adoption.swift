// Makes the token objects with one name objects of a partition, unless they are already. A repetition also gives the
// cluster's objects the attributes that they lack.

import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore
import OperationWire

extension ClusterMigration {
    func beginAdoption(_ name: EndpointName, _ request: BeginAdoption, _ requestID: RequestID)
        async throws(ManagementError) -> EndpointStatus
    {
        let partition: Partition = try await partition(
            of: MigrationScope(name, partition: request.partition, .adoption))
        let now: Int64 = Clock.wallClockSeconds
        let adoption: TokenAdoption = TokenAdoption(
            id: requestID, partition: partition.slot, actor: CallContext.origin?.actor,
            allowsSingleReplica: request.allowSingleReplica, at: now)
        var current: TokenAdoption? = await onLoop { $0.catalog.endpoints[name]?.adoption }
        if current?.expiresAt ?? 0 > now { current?.expiresAt = adoption.expiresAt }
        // A resumed adoption needs no second approval.
        if current != adoption {
            _ = try await ask(.change(.hsm(.migration(.beginAdoption(name, adoption)))), requestID: requestID)
        }
        return await endpoints.status(of: name)
    }

    /// The objects with this name that are in the partition or began there. Others belong to other applications.
    func candidates(for name: ForeignObject, in slot: SlotNumber) async throws(ManagementError)
        -> [PartitionObject]
    {
        try await withCatalog { candidates(for: name, in: slot, $0) }
    }

    private func candidates(for name: ForeignObject, in slot: SlotNumber, _ catalog: Catalog)
        -> [PartitionObject]
    {
        names.objects(named: name, in: catalog).filter { object in
            guard
                object.partition == slot
                    || (object.key?.owner ?? object.record?.owner)?.firstPartition == slot
            else {
                return false
            }
            guard !object.isVisible, let key = object.key else {
                // No application looks up a key by an empty name.
                let isUnnamed: Bool = name.hasSecret && name.name == ForeignKey(label: "", identity: [])
                return !isUnnamed || object.key?.adopted != nil
            }
            return key.state == .pending || key.application != nil && key.isRevoked
        }
    }

    /// The object in the partition, or beside the adopted one, that has the name but not the value of a token object.
    private func conflict(
        _ name: ForeignObject, _ matching: ObjectMatching, _ partners: [Int?], in slot: SlotNumber
    )
        -> PartitionObject?
    {
        let adopted: [SlotNumber] = partners.compactMap { $0.map { matching.candidates[$0].partition } }
        let others: [PartitionObject] = matching.candidates.indices.filter { position in
            !partners.contains(position) && matching.candidates[position].answers(to: name)
                && !matching.isSame.contains { $0[position] == true }
        }.map { matching.candidates[$0] }
        return others.first { $0.partition == slot }
            ?? others.first { partners.contains(nil) || adopted.contains($0.partition) }
    }

    func adoptionState(of object: TokenObject, on name: EndpointName, _ partition: Partition)
        async throws(ManagementError) -> TokenObject
    {
        let known: [PartitionObject] = try await candidates(for: object.name, in: partition.slot).filter(
            \.isVisible)
        var result: TokenObject = TokenObject(object.name)
        guard !known.isEmpty else { return result }
        let matching: ObjectMatching = try await match(object.name, on: name, with: known)
        let partners: [Int?] = matching.partners(in: partition.slot)
        if matching.isSame.joined().contains(nil), partners.contains(nil) {
            result.compared = false
        } else {
            result.differsFrom = conflict(object.name, matching, partners, in: partition.slot)?.number
            result.adopted = result.differsFrom == nil && !partners.isEmpty && !partners.contains(nil)
        }
        return result
    }

    func adopt(_ request: AdoptObject, on name: EndpointName, _ requestID: RequestID)
        async throws(ManagementError)
        -> TokenObject
    {
        let object: ForeignObject = request.object.name
        let partition: Partition = try await partition(
            of: MigrationScope(name, partition: request.partition ?? Partition.defaultName, .adoption))
        try await withCatalog { catalog throws(ManagementError) in
            try admit(request, on: name, catalog, requestID)
        }
        var (known, comparedBelow): ([PartitionObject], UInt64) = ([], 0)
        while true {
            (known, comparedBelow) = try await withCatalog {
                (candidates(for: object, in: partition.slot, $0), $0.nextObjectNumber)
            }
            // An interrupted request may still be at work.
            guard known.contains(where: { $0.key?.state == .pending }) else { break }
            try await pause()
        }
        let matching: ObjectMatching = try await match(object, on: name, with: known)
        let partners: [Int?] = matching.partners(in: partition.slot)
        try await demandNoConflict(request, on: name, matching, partners, partition)
        var result: TokenObject = request.object
        (result.adopted, result.action, result.differences) = (true, TokenObject.Action.none, [])
        if matching.natives.count > 1 { result.detail = "\(matching.natives.count) objects with this name" }
        for (position, native) in matching.natives.enumerated() {
            if let partner = partners[position] {
                try await update(
                    matching.candidates[partner], from: native, on: name, partition, request, &result)
                continue
            }
            (result.adopted, result.action) = (request.dryRun != true, .create)
            guard !object.hasSecret else {
                try await demandNew(object, on: name, besides: known)
                var adoption: KeyAdoption = KeyAdoption(
                    endpoint: name, name: object, original: native, partition: partition,
                    allowsSingleReplica: request.allowSingleReplica, isDryRun: request.dryRun == true)
                (adoption.comparedBelow, adoption.adoption) = (comparedBelow, request.adoption)
                try await adopt(adoption, requestID, &result)
                continue
            }
            // Objects with one name can also have one value.
            let twins: Int = matching.natives[..<position].count { $0 == native }
            let digest: String = Hex.encode(SHA256.hash(native.attributes.flatMap(\.value)))
            var order: ObjectOrder = objectOrder(
                for: partition, requestID.derived(for: "\(digest) \(twins)"), comparedBelow: comparedBelow)
            order.adoption = request.adoption
            if let created = try await adopt(
                native, on: name, order, partition, isDryRun: request.dryRun == true, &result)
            {
                comparedBelow = created.number + 2
            }
        }
        return result
    }

    private func admit(
        _ request: AdoptObject, on name: EndpointName, _ catalog: Catalog, _ requestID: RequestID
    )
        throws(ManagementError)
    {
        let object: ForeignObject = request.object.name
        guard !requestID.isReserved, !catalog.isOwn(object),
            object.masterLabel == nil || request.partition != nil
        else {
            throw ManagementError(
                .invalidRequest, detail: "This is a master key or an object of a cluster.",
                whatToDo:
                    "Use 'hsmcluster endpoints adopt' or 'hsmcluster master-keys adopt' for master keys.")
        }
        guard request.type != .other else {
            throw ManagementError(
                .hsmPolicy, detail: "The cluster stores only keys, certificates and data objects.",
                whatToDo: "Check that the application works without this object.")
        }
        guard
            request.adoption == nil || !request.allowSingleReplica
                || catalog.endpoints[name]?.adoption?.allowsSingleReplica == true
        else {
            throw .invalid(
                "the token's adoption does not allow single replicas", "Begin it with allowSingleReplica.")
        }
    }

    private func demandNoConflict(
        _ request: AdoptObject, on name: EndpointName, _ matching: ObjectMatching, _ partners: [Int?],
        _ partition: Partition
    ) async throws(ManagementError) {
        let object: ForeignObject = request.object.name
        guard !matching.natives.isEmpty else {
            throw ManagementError(
                .foreignKeyUnknown,
                detail: "\(name) has no such object labelled '\(request.label.quotable)'.",
                whatToDo: "If the application has just deleted or renamed it, repeat the command."
            )
        }
        if object.hasSecret, partners.contains(nil) {
            guard matching.natives.count == 1 else {
                throw ManagementError(
                    .keyAmbiguous,
                    detail: "\(matching.natives.count) keys on \(name) have this label and CKA_ID.",
                    whatToDo: "Give each of them its own label or CKA_ID with the vendor's tools.")
            }
            // Adoption would make a key active again that the cluster has destroyed while it was not.
            if let revoked = matching.isSame[0].firstIndex(of: true),
                let key = matching.candidates[revoked].key
            {
                throw deny(
                    "adopt", of: key.operation, .keyState(request.label, key.lifecycle?.state ?? key.keyState)
                )
            }
            if let unknown = matching.isSame[0].firstIndex(of: nil) {
                throw ManagementError(
                    .hsmPolicy,
                    detail:
                        "\(name) refuses every computation that would show whether this is key \(matching.candidates[unknown].number)."
                )
            }
        }
        guard let other = conflict(object, matching, partners, in: partition.slot) else { return }
        if let key = other.key { await noticeReplacement(of: key, on: name) }
        if let key = other.key, other.isMasterKey {
            let report: ForeignKeyReport = try await examine(object, on: name)
            throw labelConflict(with: key, on: name, checkValue: report.identifyingValue ?? "(none)", nil)
        }
        guard request.allowSameName != true || other.partition == partition.slot || !partners.contains(nil)
        else { return }
        // The remedies name the cluster's object by its number, so they cannot affect the object on the HSM. Moving a
        // renewed certificate would take its private key away from the application.
        let remedy: String =
            other.key != nil
            ? """
            To keep the cluster's key, move it to a partition that the application does not use with \
            'hsmcluster keys move \(other.number) --to PARTITION'. Then repeat the command with --allow-same-name.
            """
            : object.objectClass == CKO.DATA
                ? "If the cluster's copy is outdated, remove it with 'hsmcluster keys destroy \(other.number)' and repeat the command."
                : """
                If its private key was also replaced, follow the advice for that key. Otherwise, remove the cluster's \
                copy with 'hsmcluster keys destroy \(other.number)' if it is outdated. Then repeat the command with \
                --allow-same-name.
                """
        let place: String = try await withCatalog { $0.partitions.name(of: other.partition) }
        throw ManagementError(
            .keyAmbiguous,
            detail:
                "Object \(other.number) in partition \(place) has this label and CKA_ID, but the object on \(name) has another value.",
            whatToDo: remedy)
    }

    /// A second record of a key would escape the state of the first, and its later compromise.
    private func demandNew(_ object: ForeignObject, on name: EndpointName, besides known: [PartitionObject])
        async throws(ManagementError)
    {
        let compared: Set<UInt64> = Set(known.map(\.number))
        let others: [PartitionObject] = try await withCatalog { catalog in
            names.objects(named: object, in: catalog).filter {
                !compared.contains($0.number)
                    && ($0.isVisible ? $0.answers(to: object) : $0.key?.isRevoked == true)
            }
        }
        // Two applications can have keys with one name, which need not be comparable.
        let possible: [(key: ManagedKey, isProved: Bool)] = try await possibleKeys(
            for: object, on: name, among: others)
        guard let key = possible.first(where: { $0.isProved || $0.key.isRevoked })?.key else { return }
        let state: KeyState = key.isRevoked ? key.lifecycle?.state ?? key.keyState : key.keyState
        guard state == .active else {
            throw deny("adopt", of: key.operation, .keyState(object.name.label, state))
        }
        let place: String = try await withCatalog { $0.partitions.name(of: key.partition) }
        throw ManagementError(
            .keyAmbiguous, detail: "This key is already key \(key.number) in partition \(place).",
            whatToDo:
                "Repeat the command with --partition \(place), or move the key with 'hsmcluster keys move'."
        )
    }

    private func examine(_ object: ForeignObject, on name: EndpointName) async throws(ManagementError)
        -> ForeignKeyReport
    {
        let result = await callPatiently(name, .examine(object.name))
        guard case .success(.examined(let report)) = result else { throw failure(result, name) }
        return report
    }

    private func adopt(_ requested: KeyAdoption, _ requestID: RequestID, _ result: inout TokenObject)
        async throws(ManagementError)
    {
        var adoption: KeyAdoption = requested
        if adoption.name.masterLabel != nil {
            if adoption.partition.slot == Partition.defaultSlot {
                adoption.master = try await masterKey(of: adoption, requestID)
            }
            try await withCatalog { catalog throws(ManagementError) in
                let refusal: CatalogRefusal? = catalog.labelRefusal(
                    for: adoption.original.attributes, in: adoption.partition.slot)
                if let refusal { throw ManagementError(refusal, requestID: requestID) }
            }
        }
        let adopted: KeyAdoption.Result = try await adoptKey(adoption, requestID: requestID)
        result.replicas = adopted.replicas
        var holders: [EndpointName] = adopted.uncopyableOn
        if let key = adopted.key { holders = try await originalHolders(of: key, among: adopted.replicas) }
        let uncompared: String = adopted.uncompared.map(String.init).joined(separator: ", ")
        let details: [String] = [
            adoption.master.map { KeyProof.text(ofCheckValue: $0.checkValue) }, adopted.limit,
            Self.advice(onOriginalsAt: holders),
            uncompared.isEmpty
                ? nil
                : "make sure that it is none of these suspended or compromised keys, with which it cannot be compared: \(uncompared)",
        ].compactMap(\.self)
        result.detail = details.isEmpty ? nil : details.joined(separator: "; ")
        result.differences = AttributeComparison(adoption.original, adopted.visible).differences(
            of: nil, isMasterKey: adoption.master != nil, isUnexportable: adopted.isUnexportable,
            in: adoption.partition, for: .adoption)
    }

    private static func advice(onOriginalsAt holders: [EndpointName]) -> String? {
        holders.isEmpty
            ? nil : "the cluster uses the original on \(holders.listed()), which cannot be copied, so keep it"
    }

    private func masterKey(of adoption: KeyAdoption, _ requestID: RequestID) async throws(ManagementError)
        -> KeyAdoption.Master
    {
        let report: ForeignKeyReport = try await examine(adoption.name, on: adoption.endpoint)
        var algorithm: KeyAlgorithm? = report.algorithm
        // This measures a length that the token does not report.
        if algorithm == nil {
            algorithm = try await describe(adoption, challenge: requestID.challenge).key.masterAlgorithm
        }
        guard let algorithm, let checkValue = report.identifyingValue else {
            throw ManagementError(
                .unknownAlgorithm,
                detail:
                    "The key has a master key's label, but its token does not show it to be an AES or triple DES key of a known length.",
                whatToDo:
                    "Adopt it with 'hsmcluster master-keys adopt --type', or adopt the token into another partition."
            )
        }
        let needsStore: Bool = try await withCatalog { catalog throws(ManagementError) in
            if KeyLabel.read(adoption.name.name.label, catalog.counters.numbering) == .ambiguous {
                throw ManagementError(
                    CatalogRefusal.labelAmbiguous(adoption.name.name.label), requestID: requestID)
            }
            if let store = catalog.activeKeyStore, store.isSoftware {
                throw ManagementError(CatalogRefusal.keyStoreUnfit(store.name), requestID: requestID)
            }
            return catalog.keyStores.isEmpty
        }
        if needsStore, !adoption.isDryRun {
            // Any application's first master key creates this store too, so it needs no approval. If a concurrent
            // request has created it, this one fails harmlessly.
            let id: RequestID = requestID.derived(for: "first key store")
            await CallContext.$origin.withValue(nil) {
                _ = try? await ask(
                    .addKeyStore(
                        name: KeyStore.defaultName, minimumReplicas: nil, software: nil, requestID: id),
                    requestID: id)
            }
        }
        return KeyAdoption.Master(
            algorithm: algorithm, checkValue: checkValue, parameters: MasterKeyParameters())
    }

    /// Adopts a certificate, a public key or a data object. Returns nil after a dry run.
    private func adopt(
        _ native: NativeObject, on name: EndpointName, _ order: ObjectOrder, _ partition: Partition,
        isDryRun: Bool,
        _ result: inout TokenObject
    ) async throws(ManagementError) -> ApplicationObject? {
        if let type = native.unreadTemplates.first.flatMap(CKA.name) {
            throw ManagementError(
                .hsmPolicy, detail: "The cluster cannot adopt a key with \(type).",
                whatToDo: "Keep using it directly.")
        }
        let objectClass: UInt64? = native.attributes.number(CKA.CLASS)
        var attributes: [ObjectAttribute] = native.attributes.filter {
            !$0.isDefault && ($0.type != CKA.TRUSTED || objectClass == CKO.CERTIFICATE)
        }
        if let label = attributes.first(where: { $0.type == CKA.LABEL })?.canonical { attributes.set(label) }
        result.differences? += AttributeComparison(native, attributes).differences(
            of: nil, isMasterKey: false, in: partition, for: .adoption)
        if let problem = ApplicationObject.problem(attributes.filter { $0.type != CKA.PRIVATE }) {
            throw ManagementError(CatalogRefusal.objectRefused(problem), requestID: nil)
        }
        guard !isDryRun else { return nil }
        if objectClass == CKO.DATA {
            // Without the attribute, a data object would count as private.
            attributes =
                attributes.flag(CKA.PRIVATE)
                ? try await sealed(attributes, in: partition.slot)
                : attributes + [ObjectAttribute(CKA.PRIVATE, false)]
        }
        let reply: ClientReply = try await ask(
            .change(.hsm(.migration(.adoptObject(attributes, order, from: name)))), requestID: nil)
        guard case .object(let object) = reply else { throw unexpected(nil) }
        return object
    }

    /// Gives a key replicas again, as after the hand-over of its only HSM. Returns the first ones.
    private func replicate(_ key: ManagedKey, from native: NativeObject, on name: EndpointName)
        async throws(ManagementError) -> [EndpointName]
    {
        var source: ManagedKey.AdoptedFrom = ManagedKey.AdoptedFrom(
            endpoint: name, object: ForeignObject(native.attributes).name)
        let exports: Bool = try await withCatalog { $0.profile(of: name).allows(.export, key.variant) }
        if !exports || !native.attributes.isWrappable { source.holders = [name] }
        _ = try await ask(.change(.hsm(.migration(.setOriginal(key.operation, source)))), requestID: nil)
        try await readBarrier()
        let end: ContinuousClock.Instant = .now + MigrationLimits.call
        while .now < end {
            let replicas: [EndpointName] = await onLoop {
                $0.catalog.keys[key.operation]?.verifiedEndpoints ?? []
            }
            guard replicas.isEmpty else { return replicas }
            try await pause()
        }
        throw ManagementError(
            .generationFailed,
            detail: "This is key \(key.number), which has no replica, and \(name) has not created one.",
            whatToDo: "See 'hsmcluster status', and repeat the command.")
    }

    private func update(
        _ known: PartitionObject, from native: NativeObject, on name: EndpointName, _ partition: Partition,
        _ request: AdoptObject, _ result: inout TokenObject
    ) async throws(ManagementError) {
        result.replicas = known.key?.verifiedEndpoints
        // The application has renamed it in the cluster, or an operator has moved it.
        guard known.partition == partition.slot, known.answers(to: request.object.name) else {
            return result.detail =
                "it is now object \(known.number), under another name or in another partition"
        }
        var remaining: [EndpointName] = known.key?.verifiedEndpoints ?? []
        if let key = known.key, try await hasLostOriginal(key, on: name) {
            remaining.removeAll { $0 == name }
            result.replicas = remaining
            if request.dryRun != true { try await dropLostReplica(of: key, on: name) }
        }
        if let key = known.key, key.state == .usable, key.sealed == nil, remaining.isEmpty {
            result.action = .create
            result.replicas =
                request.dryRun == true ? [name] : try await replicate(key, from: native, on: name)
            result.adopted = request.dryRun != true
        }
        if let key = known.key, let replicas = result.replicas {
            let current: ManagedKey = await onLoop { $0.catalog.keys[key.operation] ?? key }
            result.detail =
                Self.advice(onOriginalsAt: try await originalHolders(of: current, among: replicas))
                ?? result.detail
        }
        var object: PartitionObject = known
        let wanted: [ObjectAttribute] = AttributeComparison(native, known.attributes).unequalTypes.map {
            type in
            let absent: ObjectAttribute = ObjectAttribute(type, [])
            return native.attributes.first { $0.type == type }
                ?? (absent.isFlag ? ObjectAttribute(type, ObjectAttribute(type, true).isDefault) : absent)
        }
        let changes: [ObjectAttribute] = try await withCatalog { catalog in
            known.key.map { catalog.updatable(wanted, of: $0) } ?? known.record.map {
                catalog.updatable(wanted, of: $0)
            } ?? []
        }
        if !changes.isEmpty {
            if result.action != .create { result.action = .update }
            for change in changes { object.attributes.set(change) }
            let command: MigrationCommand =
                known.key.map { .updateKey($0.operation, changes, from: name) }
                ?? .updateObject(number: known.number, changes, from: name)
            if request.dryRun != true {
                _ = try await ask(.change(.hsm(.migration(command))), requestID: nil)
            }
        }
        result.differences? += differences(native, object, partition, .adoption)
    }
}
