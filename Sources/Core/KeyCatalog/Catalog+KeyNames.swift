import ClusterModel

// What people call their keys: any master key has a comment, and the factory key of a supplier's cards a label.

extension Catalog {
    func demandBounds(comment: String) throws(CatalogRefusal) {
        guard comment.utf8.count <= CatalogLimits.commentBytes, isPrintable(comment) else {
            throw .outOfBounds("the comment must have at most \(CatalogLimits.commentBytes) printable bytes")
        }
    }

    mutating func changeComment(
        of operation: OperationID, to comment: String, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        guard var key = keys[operation], key.application == nil else { throw .operationUnknown(operation) }
        try demandBounds(comment: comment)
        guard key.comment != comment else { return .done }
        key.comment = comment
        store(key, &changes)
        return .done
    }

    /// A supplier's key is called what people call it, and takes no number from master keys.
    mutating func nameFactoryKey(
        _ intent: KeyIntent, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> UInt64 {
        if let refusal = refusal(ofFactoryLabel: intent.label ?? "") { throw refusal }
        return try takeNumbers(&changes)
    }

    /// Why a new supplier's key cannot have this label.
    package func refusal(ofFactoryLabel label: String) -> CatalogRefusal? {
        guard (1...CatalogLimits.nameBytes).contains(label.utf8.count), isPrintable(label),
            KeyLabel.read(label) == .other
        else {
            return .outOfBounds(
                "a supplier's key needs its own label of 1 to \(CatalogLimits.nameBytes) printable bytes")
        }
        let isTaken = masterKeysInOrder.contains { key in
            key.label == label && key.reservesLabel
        }
        return isTaken ? .labelTaken(label) : nil
    }
}

extension Catalog {
    /// Names a key for people.
    /// - Parameter hidesLabel: The reader may not see the labels of the key's partition.
    package func qualifiedName(of key: ManagedKey, hidesLabel: Bool = false) -> String {
        guard key.application != nil, !key.isInternal else { return key.displayName }
        let name =
            hidesLabel || key.applicationLabel.isEmpty ? "key \(key.number)" : key.applicationLabel.quoted
        return "\(name) in partition \(partitions.name(of: key.partition))"
    }

    /// Like `qualifiedName`, but the label of a master key or an internal key is quoted too.
    func quotedName(of key: ManagedKey) -> String {
        key.application == nil || key.isInternal ? key.displayName.quoted : qualifiedName(of: key)
    }

    /// The context of an approval request for a key, whose own text has only the label and the ID.
    func approvalContext(of key: ManagedKey, effect: String?) -> String {
        let place = key.application.map { _ in "in partition \(partitions.name(of: key.partition))" }
        return [place, effect].compactMap(\.self).joined(separator: "; ")
    }
}
