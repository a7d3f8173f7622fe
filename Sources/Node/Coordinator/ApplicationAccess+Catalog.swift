import ClusterConfiguration
import ClusterModel
import KeyCatalog
import ManagementModel
import OperationWire

// What the key policy and the directory say about users, partitions and the history of keys.

extension ApplicationAccess {
    init(_ catalog: Catalog, _ configuration: NodeConfiguration) {
        self.init()
        let registry = catalog.partitions
        users = registry.users.values.sorted { $0.name < $1.name }
        // An older token host ignores `localAccount`. A name that no certificate has makes it reject the user instead.
        for index in users.indices where users[index].localAccount != nil {
            users[index].certificate = users[index].certificate ?? "(none)"
        }
        removedUsers = registry.removedUsers
        revision = users.isEmpty ? nil : registry.revision
        requiresLogin = registry.requiresLogin
        hidesDefaultPartition = registry.hidesDefaultPartition
        rejectsOlderProviders = registry.publicDirectory == false
        if configuration.keyProtection.restrictsMasterKeys { masterKeyUsers = configuration.revealers }
        // Copies of a value can be forged, so the oldest object counts.
        let moved = catalog.objectIndex.moved.compactMap { catalog.objects[$0] }
        for object in moved.sorted(by: { $0.number > $1.number }) {
            guard let sealed = object.attributes.value(CKA.sealedValue) else { continue }
            movedData[Self.name(ofSealed: sealed)] = object.owner
        }
    }

}

extension ApplicationUser {
    init(_ configured: NodeConfiguration.User) {
        self.init(name: configured.name, role: configured.role, passwordHash: configured.passwordHash)
    }
}

extension ManagedKey {
    /// CKA_LOCAL, CKA_ALWAYS_SENSITIVE and CKA_NEVER_EXTRACTABLE. A key that can be replicated has been extractable.
    var historyFlags: Directory.Key.Flags {
        if adopted != nil {
            let original: [ObjectAttribute] = requestedAttributes
            let flags: [(UInt64, Directory.Key.Flags)] = [
                (CKA.LOCAL, .local), (CKA.ALWAYS_SENSITIVE, .alwaysSensitive),
                (CKA.NEVER_EXTRACTABLE, .neverExtractable),
            ]
            return Directory.Key.Flags(flags.filter { original.flag($0.0) }.map(\.1))
        }
        guard importedCheckValue == nil, generated?.endpoint != .vault else {
            return application?.isLocalCopy == true ? .local : []
        }
        return isSingleReplica ? [.local, .alwaysSensitive, .neverExtractable] : [.local, .alwaysSensitive]
    }

    /// The rules that do not come from its template.
    func partitionRules(in registry: PartitionRegistry) -> [ObjectAttribute] {
        guard application != nil else { return [ObjectAttribute(CKA.masterKeyRule, true)] }
        var rules: [ObjectAttribute] = []
        if partition != Partition.defaultSlot {
            rules.append(ObjectAttribute(CKA.partitionRule, number: UInt64(partition)))
        }
        if isExportable(in: registry) { rules.append(ObjectAttribute(CKA.EXTRACTABLE, true)) }
        if historyFlags.contains(.local) { rules.append(ObjectAttribute(CKA.LOCAL, true)) }
        return rules
    }
}

extension PartitionRegistry {
    /// Set while the default partition is visible to other partitions without an administrator having decided that.
    var directoryCondition: Condition? {
        guard all.count > 1, publicDirectory == nil, hasOlderProvider else { return nil }
        return Condition(
            .accessOpen, .warning,
            "an older provider has logged in, so all applications can read the labels and public attributes of the "
                + "default partition's keys",
            remedy: "upgrade the providers, then run "
                + "'hsmcluster partitions change default --public-directory false'")
    }
}
