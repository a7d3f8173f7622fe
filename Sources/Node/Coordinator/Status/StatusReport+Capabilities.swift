import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// What follows for the status from the HSMs' capability records.

extension ManagedKey {
    /// The storage key of HSMs that export nothing. It is in no backup, so a later HSM can never get it.
    var isUnexportableStorageKey: Bool {
        requestID.generatesStorageKey && application?.isImported == true && sources.isEmpty
    }
}

extension StatusReport {
    /// Names the keys that an HSM serves without, grouped by cause.
    func addUnsupported(_ keys: KeyList, on name: EndpointName, to list: inout ConditionList) {
        let profile: EndpointProfile = node.catalog.profile(of: name)
        guard node.catalog.takesReplicas(name) else { return }
        if let key = node.catalog.storageKey, key.isUnexportableStorageKey, key.replicas[name] == nil,
            node.catalog.otherPaths(of: name).isEmpty
        {
            list.add(
                .keysUnsupported, .info,
                cause: "\(name) cannot get the storage key, because no HSM can export it",
                remedy: "keep \(key.verifiedEndpoints.listed()), which serve the private data objects",
                affected: [.endpoint(name)])
        }
        var groups: [KeyVariant: [ManagedKey]] = [:]
        // The conditions of sealing explain its own limits.
        for key in keys
        where key.replicas[name] == nil && key.isInInventory && !key.isUnexportable
            && !key.verifiedEndpoints.isEmpty && !node.catalog.lacks(key, on: name)
        {
            if key.sealing == nil || !profile.allows(.import, key.variant) {
                groups[key.variant, default: []].append(key)
            }
        }
        for (variant, keys) in groups.sorted(by: { $0.key.name < $1.key.name }) {
            let cause: String =
                profile.obstacle(to: .import, variant) ?? node.catalog.useObstacle(
                    to: keys[0].shape, on: name) ?? "it has no wrapping mechanism in common with a source"
            list.add(
                .keysUnsupported, .info,
                cause: "\(name) cannot hold \(naming.summary(keys)) (\(variant.name)): \(cause)",
                remedy: "other HSMs serve these keys; see 'hsmcluster endpoints qualify \(name)'",
                affected: [.endpoint(name)] + naming.items(keys))
        }
    }

    /// Set if the audit log cannot be signed, however long one waits.
    var auditKeyCondition: Condition? {
        let (catalog, remedy): (Catalog, String) = (
            node.catalog, "see 'hsmcluster endpoints qualify --key-type p256'"
        )
        if let refusal = catalog.auditKeyRefusal {
            return Condition(
                .auditUnsigned, .warning, "the audit log cannot be signed: \(refusal)", remedy: remedy)
        }
        let variant: KeyVariant = KeyVariant(.ec, size: KeyTypeDescriptor.p256)
        guard catalog.auditKey == nil, !catalog.presentEndpoints.isEmpty,
            !catalog.presentEndpoints.contains(where: { catalog.profile(of: $0).allows(.generate, variant) })
        else { return nil }
        return Condition(
            .auditUnsigned, .notice, "the audit log cannot be signed: no HSM generates P-256 keys",
            remedy: remedy)
    }

    /// The answer if enough HSMs are working, but their capabilities prevent the generation of keys.
    func limitedCreation(_ model: ServiceModel, _ list: inout ConditionList) -> AvailabilityAnswer {
        let (catalog, creatable): (Catalog, [ServiceModel.NewKey]) = (node.catalog, model.creatable)
        let blocked: ServiceModel.NewKey =
            creatable.contains(.generatedMaster) ? .generatedApplication : .generatedMaster
        let (variant, minimum): (KeyVariant, Int) = (blocked.variants[0], model.minimum(for: blocked))
        let cause: String =
            catalog.policyObstacle(
                to: model.shape(of: blocked, variant), minimum: minimum, among: model.writable)
            ?? "too few HSMs in service can hold \(variant.name) keys"
        let isImportable: Bool = creatable.contains(
            blocked.isMasterKey ? .importedMaster : .importedApplication)
        let effect: String =
            isImportable ? "can be imported but not generated" : "can be neither generated nor imported"
        let absent: [EndpointName] = catalog.presentEndpoints.filter { !model.writable.contains($0) }
        // HSMs that only import keys can be an operator's choice.
        let isIntended: Bool =
            !creatable.isEmpty && creatable == model.creatable(on: catalog.presentEndpoints)
        list.add(
            isIntended ? .keyCreationLimited : .keyCreationBlocked,
            isIntended ? .info : creatable.isEmpty ? .critical : .warning,
            cause: "\(blocked.isMasterKey ? "master" : "application") keys \(effect): \(cause)",
            remedy: isIntended || absent.isEmpty
                ? "see 'hsmcluster endpoints qualify'" : "bring back \(absent.listed())",
            causedBy: isIntended ? [] : absent.map(AffectedItem.endpoint))
        return AvailabilityAnswer(
            model.keyCreation,
            "\(blocked.isMasterKey ? "Master" : "Application") keys \(effect) on \(model.writable.listed()).")
    }

    /// A sentence about the key types that the HSMs list, but cannot generate with enough replicas; or nothing.
    func exceptions(to model: ServiceModel) -> String {
        let (catalog, writable): (Catalog, [EndpointName]) = (node.catalog, model.writable)
        let names: [String] = KeyVariant.standard.filter { variant in
            let minimum: Int = model.minimum(
                for: variant.isMasterKey ? .generatedMaster : .generatedApplication)
            return writable.contains { catalog.profile(of: $0).keyTypes.contains(variant.keyType) }
                && catalog.widestReach(of: KeyShape(variant, isImported: false), among: writable).count
                    < minimum
        }.map(\.name)
        return
            (names.isEmpty
            ? "" : " Too few HSMs can replicate generated keys of type \(names.listed(with: "or")).")
            + defaultUseException(to: model)
    }

    /// An outage does not change the default uses, so it can leave too few HSMs that accept them.
    private func defaultUseException(to model: ServiceModel) -> String {
        let minimum: Int = model.minimum(for: .generatedApplication)
        guard !node.catalog.defaultUseLimits(minimum: minimum).includesUsualKey,
            node.catalog.defaultUseLimits(minimum: minimum, among: model.writable).includesUsualKey
        else { return "" }
        return
            " Too few working HSMs accept secret keys that both wrap and decrypt, as those with default uses do;"
            + " name the uses of such keys."
    }
}
