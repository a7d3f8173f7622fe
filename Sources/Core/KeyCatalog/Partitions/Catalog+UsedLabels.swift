import ClusterModel

// A CMS derives wrong card keys if a master key label comes to name another key. Within a partition, a label therefore
// stays with its first key, also after that key has been purged, renamed or moved away. The leader applies this rule
// before it proposes a command, so log entries of earlier versions replay with their original result.

extension ManagedKey {
    /// Bounds the record of a key that is renamed again and again.
    fileprivate static let formerLabelLimit = 16

    /// Its master key label outside slot 1. A key that never became usable has none.
    private var usedLabel: PartitionLabel? {
        guard partition > Partition.defaultSlot, state == .usable || isDestroyed, let application,
            application.kind?.isPair != true, KeyLabel.names(application.template)
        else { return nil }
        return PartitionLabel(partition: partition, label: applicationLabel)
    }

    fileprivate var formerLabels: [PartitionLabel] { owner?.formerLabels ?? [] }

    fileprivate func hasUsed(_ label: PartitionLabel) -> Bool {
        usedLabel == label || formerLabels.contains(label)
    }

    /// Call after a change of label or partition.
    mutating func recordFormerLabel(of previous: ManagedKey) {
        guard let label = previous.usedLabel, !hasUsed(label) else { return }
        let labels = formerLabels + [label]
        owner?.formerLabels = labels
    }
}

extension Catalog {
    /// Why a secret key outside slot 1 must not get the label in this template; nil if it may.
    /// - Parameter key: Nil for a new key.
    package func labelRefusal(for template: [ObjectAttribute], in slot: SlotNumber, key: ManagedKey? = nil)
        -> CatalogRefusal?
    {
        guard slot != Partition.defaultSlot, KeyLabel.names(template) else { return nil }
        let wanted = PartitionLabel(
            partition: slot, label: String(decoding: template.value(CKA.LABEL) ?? [], as: UTF8.self))
        if let key {
            guard !key.hasUsed(wanted) else { return nil }
            guard key.formerLabels.count < ManagedKey.formerLabelLimit else {
                return .objectRefused(.tooLarge)
            }
        }
        // An operator gives recovered keys their lost labels back, and must be able to correct a mix-up among them.
        let isRecovered = key?.wasRecovered == true
        let isUsed = keyIndex.masterLabels.compactMap { keys[$0] }.contains {
            $0.hasUsed(wanted) && !(isRecovered && $0.wasRecovered)
        }
        if isUsed { return .labelTaken(wanted.label) }
        return isRecovered ? nil : lostLabelRefusal(for: template, in: slot)
    }

    /// The same for keys that are to be moved to another partition.
    package func labelRefusal(toMove numbers: [UInt64], to name: String) -> CatalogRefusal? {
        guard let slot = partitions.named(name)?.slot else { return nil }
        let moved = Set(numbers)
        return keyIndex.masterLabels.sorted().compactMap { keys[$0] }
            .filter { $0.hasMasterLabel && moved.contains($0.number) }
            .compactMap { labelRefusal(for: $0.application?.template ?? [], in: slot, key: $0) }.first
    }
}
