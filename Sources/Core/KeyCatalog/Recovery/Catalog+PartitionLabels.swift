import ClusterModel

// Outside slot 1, the master keys of a CMS are application keys, and their labels exist only in the catalog. After a
// rollback, a partition that has master keys gets no new one until an operator has given its highest label. The same
// holds for every partition if application keys may be lost. Like those for slot 1, these rules are applied by the
// leader before it proposes a key.

/// What operators have stated about the master key labels of one partition.
struct PartitionLabels: Hashable, Sendable, Codable {
    /// The highest reserved number, from `KeyLabel.position`.
    var highest: UInt64?
    /// Whether the last statement is newer than the last rollback.
    var isCurrent = false
}

extension LostLabels {
    mutating func doubtPartitions(including slots: [SlotNumber] = []) {
        for slot in Array(partitions.keys) + slots.map({ "\($0)" }) {
            partitions[slot, default: PartitionLabels()].isCurrent = false
        }
    }
}

extension KeyLabel {
    /// A partition has no numbering of its own. Read as hexadecimal, decimal labels keep their order too.
    fileprivate static func position(of label: String) -> UInt64? {
        switch read(label, .hexadecimal) {
        case .copied(let number), .generated(let number): number
        case .ambiguous, .other: nil
        }
    }
}

extension Catalog {
    /// Why no master key may be created in a partition other than the default one; nil if one may.
    private func lostLabelsRefusal(in slot: SlotNumber) -> RecoveryRefusal? {
        let lost = recovery.settings?.lostLabels ?? LostLabels()
        let isKnown =
            lost.partitions["\(slot)"]?.isCurrent ?? !(lost.mayIncludeApplicationKeys || needsLabelSearch)
        guard hasUnnotedRecovery || !isKnown else { return nil }
        let name = partitions.name(of: slot)
        return RecoveryRefusal(
            kind: .conflict,
            detail: "No master key can be created in partition \(name): the rollback may have lost labels, "
                + "and reserve-labels has not been run for it.",
            advice: "Give the highest label that was ever used there with "
                + "'hsmcluster master-keys reserve-labels LABEL --partition \(name)'.")
    }

    /// The same for the first such partition that is known to have master keys.
    package var partitionLabelsRefusal: RecoveryRefusal? {
        partitionsWithMasterKeys.lazy.compactMap(lostLabelsRefusal(in:)).first
    }

    /// Rejects a label that a key may have had before a rollback.
    package func lostLabelRefusal(for template: [ObjectAttribute], in slot: SlotNumber) -> CatalogRefusal? {
        guard slot != Partition.defaultSlot, KeyLabel.names(template) else { return nil }
        if let refusal = lostLabelsRefusal(in: slot) { return .recovery(refusal) }
        let label = String(decoding: template.value(CKA.LABEL) ?? [], as: UTF8.self)
        guard let highest = recovery.settings?.lostLabels?.partitions["\(slot)"]?.highest else { return nil }
        return KeyLabel.position(of: label).map { $0 <= highest } == true ? .labelTaken(label) : nil
    }

    /// An operator states the highest label that was ever used in a partition.
    mutating func reserveLabels(through label: String, in name: String, _ changes: inout [RowChange])
        throws(CatalogRefusal)
    {
        guard let slot = partitions.named(name)?.slot else { throw .partition(.unknown(cut(name))) }
        guard slot != Partition.defaultSlot else { return try reserveLabels(through: label, &changes) }
        let position = KeyLabel.position(of: label)
        guard position != nil || label == Partition.noMasterKeyLabel else {
            throw .outOfBounds("\(cut(label)) is not a master key label")
        }
        let former = recovery.settings?.lostLabels?.partitions["\(slot)"]
        let higher = partitionMasterKeys.last { key in
            key.partition == slot
                && position.map { KeyLabel.position(of: key.applicationLabel) ?? 0 > $0 } ?? true
        }
        // A repeated request may find keys that were created after the first one.
        if let higher, former?.isCurrent != true {
            throw .rule(
                .conflict, "Partition \(name) has \(higher.applicationLabel).", "Give the highest label.")
        }
        let stated = PartitionLabels(
            highest: [former?.highest, position].compactMap(\.self).max(), isCurrent: true)
        updateLostLabels(&changes) { $0.partitions["\(slot)"] = stated }
    }

    var partitionsWithMasterKeys: [SlotNumber] { Set(partitionMasterKeys.map(\.partition)).sorted() }

    private var partitionMasterKeys: [ManagedKey] {
        keyIndex.masterLabels.sorted().compactMap { keys[$0] }.filter {
            $0.hasMasterLabel && $0.partition > Partition.defaultSlot
        }
    }
}
