import ClusterModel
import KeyCatalog
import ManagementModel

// Names keys for people. Every role reads the status, but only some may read labels outside the default partition.

struct KeyNaming {
    let catalog: Catalog
    let showsInventory: Bool

    func name(_ key: ManagedKey) -> String { catalog.qualifiedName(of: key, hidesLabel: label(key) == nil) }

    func summary(_ keys: some Collection<ManagedKey>) -> String {
        let more = keys.count - CatalogLimits.labelsNamed
        return keys.prefix(CatalogLimits.labelsNamed).map(name).joined(separator: ", ")
            + (more > 0 ? " and \(more) more" : "")
    }

    func items(_ keys: some Collection<ManagedKey>) -> [AffectedItem] {
        keys.prefix(CatalogLimits.labelsNamed).map {
            .key(label($0) ?? "\($0.number)", in: catalog.partitions.name(of: $0.partition))
        }
    }

    private func label(_ key: ManagedKey) -> String? {
        guard key.application != nil, !key.isInternal else { return key.displayName }
        let isVisible = showsInventory || key.partition == Partition.defaultSlot
        return isVisible && !key.applicationLabel.isEmpty ? key.applicationLabel : nil
    }
}
