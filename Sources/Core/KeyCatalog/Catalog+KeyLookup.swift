// Resolves the name that an operator gives for a key: a number, an operation ID or a label.

import ClusterModel

/// What a name may refer to.
package enum KeyScope: Hashable, Sendable {
    /// Master keys and factory keys, in any state.
    case masterKeys
    /// All keys. A key in use takes precedence over destroyed keys with its label.
    case keys
    /// All keys. A key that can be undeleted takes precedence.
    case deletedKeys
    /// The keys and other objects that applications see. A key takes precedence over its certificate.
    case inventory
}

/// A key or other object that has a given name.
package struct NameMatch: Hashable, Sendable {
    package var number: UInt64
    package var partition: SlotNumber
    /// Nil for a certificate, a public key or a data object.
    package var key: ManagedKey?
}

package enum KeyLookupError: Error, Hashable, Sendable {
    /// `excluded` have the name, but are in another partition or outside the scope.
    case unknown(excluded: [NameMatch])
    case ambiguous([NameMatch])
}

extension Catalog {
    /// Numbers and operation IDs are unique in the cluster. They take precedence over labels, which applications
    /// choose, so that no application can redirect or block a command for another key.
    ///
    /// A label is resolved within one partition. If `slot` is nil, that is the default partition for a master key's
    /// label, and otherwise the only partition that has the label. Destroyed keys count, so that a repeated command
    /// cannot move on to a key in another partition.
    package func resolve(_ name: String, in slot: SlotNumber?, among scope: KeyScope) throws(KeyLookupError)
        -> NameMatch
    {
        let number = UInt64(name).flatMap { String($0) == name ? $0 : nil }
        let operation = OperationID(name)
        let identified = matches(in: scope) {
            $0.number == number || $0.operation == operation
        } object: {
            $0.number == number
        }
        let selected = identified.filter { slot ?? $0.partition == $0.partition }
        // A destroyed object leaves no record, but its number must not then be read as a label.
        let first = ApplicationObjectLimits.firstNumber
        let isAllocated = number.map { $0 >= first && $0 < counters.nextObjectNumber ?? first } ?? false
        if !selected.isEmpty || isAllocated { return try scope.choose(from: selected, of: identified) }

        let labelled = matches(in: scope) {
            $0.displayName == name
        } object: {
            $0.attributes.value(CKA.LABEL) == Array(name.utf8)
        }
        let isMasterLabel =
            scope == .masterKeys || KeyLabel.read(name) != .other
            || labelled.contains { $0.key?.master != nil }
        let partition = slot ?? (isMasterLabel ? Partition.defaultSlot : labelled.first?.partition)
        let inPartition = labelled.filter { $0.partition == partition }
        guard slot != nil || isMasterLabel || inPartition.count == labelled.count else {
            throw .ambiguous(labelled)
        }
        return try scope.choose(from: inPartition, of: identified + labelled)
    }

    private func matches(
        in scope: KeyScope, key isKey: (ManagedKey) -> Bool, object isObject: (ApplicationObject) -> Bool
    ) -> [NameMatch] {
        var found = keys.values.filter { ($0.application == nil || $0.isOrWasUsable) && isKey($0) }.map {
            NameMatch(number: $0.number, partition: $0.partition, key: $0)
        }
        if scope == .inventory {
            found += otherObjects.filter(isObject).map {
                NameMatch(number: $0.number, partition: $0.partition)
            }
        }
        return found.sorted { $0.number < $1.number }
    }

    /// Certificates, public keys and data objects, including the public half of a pair whose private key was destroyed.
    package var otherObjects: [ApplicationObject] {
        objects.values
            + keys.values.compactMap { key in
                guard !key.isShown, key.isPublicHalfShown, let application = key.application else {
                    return nil
                }
                var half = ApplicationObject(
                    number: key.publicNumber, requestID: key.requestID,
                    attributes: application.publicAttributes + (application.publicTemplate ?? []),
                    createdAt: key.createdAt)
                half.owner = key.owner
                return half
            }
    }
}

extension KeyScope {
    fileprivate func choose(from candidates: [NameMatch], of all: [NameMatch]) throws(KeyLookupError)
        -> NameMatch
    {
        func keys(where isWanted: (ManagedKey) -> Bool) -> [NameMatch] {
            candidates.filter {
                guard let key = $0.key, self != .masterKeys || key.application == nil else { return false }
                return isWanted(key)
            }
        }
        var found: [NameMatch]
        if self == .inventory {
            found = keys(where: \.isInInventory)
            if found.isEmpty, candidates.contains(where: { $0.key == nil }) {
                // Destroyed keys count, so that a repeated command does not move on to the key's certificate.
                found = candidates
            }
        } else {
            found = keys { $0.state == .usable && $0.isDeleted == (self == .deletedKeys) }
            if found.isEmpty { found = keys(where: \.isOrWasUsable) }
            if found.isEmpty { found = keys { _ in true } }
        }
        guard let match = found.first else { throw .unknown(excluded: all) }
        guard found.count == 1 else { throw .ambiguous(found) }
        return match
    }
}

extension ManagedKey {
    package var isInInventory: Bool { state == .usable && !isDeleted && !isInternal }

    /// A quarantined key may have been usable before the rollback.
    fileprivate var isOrWasUsable: Bool { state == .usable || isDestroyed || isQuarantined }
}
