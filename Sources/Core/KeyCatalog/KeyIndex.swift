import ClusterModel

// Answers the questions about all keys that come up with every generation, without a pass over all keys. It is derived
// from the key records and is not stored.

package struct KeyIndex: Sendable {
    package private(set) var journal: ChangeJournal<OperationID> = ChangeJournal()
    private(set) var masterKeys: Set<OperationID> = []
    /// Application keys that have or had the label of a master key.
    private(set) var masterLabels: Set<OperationID> = []
    /// The adopted keys that have no source.
    package private(set) var dependentOnOriginals: Set<OperationID> = []
    /// The keys that are suspended or compromised, or were compromised when they were destroyed.
    package private(set) var distrusted: Set<OperationID> = []
    /// How many keys applications can see at least one half of.
    private(set) var shown = 0
    /// Those keys by their numbers, except the cluster's own.
    private(set) var shownKeys: [UInt64: OperationID] = [:]
    /// Counts the changes that have withdrawn access to a key, since this catalog was loaded.
    private(set) var restrictions: UInt64 = 0
    private(set) var occupancy: [SlotNumber: (keys: Int, objects: Int)] = [:]

    mutating func replace(_ old: ManagedKey?, with new: ManagedKey, row: [UInt8]) {
        journal.record(new.operation, content: row)
        if let old { count(old, by: -1) }
        if old?.isReduced(in: new) == true { restrictions += 1 }
        count(new, by: 1)
        if new.dependsOnOriginals {
            dependentOnOriginals.insert(new.operation)
        } else if old?.adopted != nil {
            dependentOnOriginals.remove(new.operation)
        }
        if new.lifecycle?.state == .compromised || new.keyState == .suspended {
            distrusted.insert(new.operation)
        } else if old?.lifecycle != nil {
            distrusted.remove(new.operation)
        }
        masterKeys.remove(new.operation)
        masterLabels.remove(new.operation)
        if let application = new.application {
            if KeyLabel.names(application.template) || new.owner?.formerLabels != nil {
                masterLabels.insert(new.operation)
            }
        } else {
            masterKeys.insert(new.operation)
        }
    }

    private mutating func count(_ key: ManagedKey, by change: Int) {
        if key.isShown || key.isPublicHalfShown {
            shown += change
            if key.application != nil, !key.isInternal {
                shownKeys[key.number] = change > 0 ? key.operation : nil
            }
        }
        if key.occupiesQuota {
            occupancy[key.partition, default: (0, 0)].keys += change
        } else if key.isPublicHalfShown {
            occupancy[key.partition, default: (0, 0)].objects += change
        }
    }
}

/// Catalogs with the same keys are equal, whatever the order of their changes.
extension KeyIndex: Hashable {
    package static func == (left: KeyIndex, right: KeyIndex) -> Bool {
        (left.masterKeys, left.masterLabels, left.shown) == (
            right.masterKeys, right.masterLabels, right.shown
        )
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(shown) }
}
