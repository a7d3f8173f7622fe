import ClusterModel

// History that a rollback has lost may have given labels to master keys that cards now depend on. No master key is
// created until the highest such label is known, from a search of every HSM or from an operator. The leader applies
// these rules before it proposes a key, so they do not affect how log entries replay.

/// What is known about the labels that lost history may have allocated.
package struct LostLabels: Hashable, Sendable, Codable {
    /// The endpoint names of the tokens that were enrolled at the rollback, by `EndpointRecord.tokenIdentity`. Nil once
    /// no search is needed.
    package var unsearchedTokens: [String: EndpointName]?
    /// Keys of a software key store leave no trace on the HSMs, so only an operator can account for them.
    package var mayIncludeSoftwareKeys = false
    package var reserved = ReservedLabels()
    /// Application keys may have been lost. The HSMs do not record their labels or partitions, so only an operator can
    /// tell which of them were the master keys of a CMS outside slot 1.
    var mayIncludeApplicationKeys = false
    /// What operators have stated for other slots, by the slot's number.
    var partitions: [String: PartitionLabels] = [:]
}

/// Label numbers that no new key may have, in each of the two ranges of `KeyLabel.Reading`.
package struct ReservedLabels: Hashable, Sendable, Codable {
    package var highestGenerated: UInt64 = 0
    package var nextCopied: UInt64 = 0

    package init() {}

    /// Reserves this label and all lower ones in its range.
    package mutating func include(_ label: KeyLabel.Reading) {
        switch label {
        case .generated(let number): highestGenerated = max(highestGenerated, number)
        case .copied(let number): nextCopied = max(nextCopied, number + 1)
        case .ambiguous, .other: break
        }
    }

    package func contains(_ label: KeyLabel.Reading) -> Bool {
        switch label {
        case .generated(let number): number <= highestGenerated
        case .copied(let number): number < nextCopied
        case .ambiguous, .other: false
        }
    }
}

extension EndpointRecord {
    /// Identifies the enrolled token with its contents: zeroization keeps the serial number but not the transport key.
    package var tokenIdentity: String? { serialNumber.map { "\($0)/\(transportKey?.fingerprint ?? "")" } }
}

extension Catalog {
    package var reservedLabels: ReservedLabels { recovery.settings?.lostLabels?.reserved ?? ReservedLabels() }

    /// Whether a new key in slot 1 must not get this label. A CMS imports the same key under a low label again, so a
    /// reservation in the generated range keeps only generated keys from the low range.
    package func isReserved(_ label: String, forImport: Bool) -> Bool {
        let reading = KeyLabel.read(label, counters.numbering)
        if case .copied = reading, !forImport, reservedLabels.highestGenerated > 0 { return true }
        return reservedLabels.contains(reading)
    }

    /// Whether the HSMs have yet to be searched for labels that a rollback has lost.
    package var needsLabelSearch: Bool { recovery.settings?.lostLabels?.unsearchedTokens != nil }

    /// The HSMs that the search needs but that have since been zeroized, refilled or removed.
    package var unsearchableEndpoints: [EndpointName] {
        let intact = endpoints.values.filter { $0.takesPart && $0.standing?.ownership.isZeroized != true }
            .compactMap(\.tokenIdentity)
        let needed = recovery.settings?.lostLabels?.unsearchedTokens ?? [:]
        return needed.filter { !intact.contains($0.key) }.values.sorted()
    }

    /// Why no master key may be created in this kind of key store; nil if one may.
    package func lostLabelsRefusal(isSoftware: Bool) -> RecoveryRefusal? {
        let lost = unsearchableEndpoints
        let cause: String
        var advice =
            "Give the highest label that was ever used with 'hsmcluster master-keys reserve-labels LABEL'."
        if isSoftware {
            guard hasUnnotedRecovery || recovery.settings?.lostLabels?.mayIncludeSoftwareKeys == true else {
                return nil
            }
            cause = "keys of a software key store cannot be searched for"
        } else if !lost.isEmpty {
            cause = "the former contents of \(Self.summary(lost.map(\.rawValue))) cannot be searched"
        } else {
            guard hasUnnotedRecovery || needsLabelSearch else { return nil }
            cause = "not every HSM has been searched for them"
            advice = "Make every HSM reachable, or g" + advice.dropFirst()
        }
        return RecoveryRefusal(
            kind: .conflict,
            detail: "No master key can be created: the rollback may have lost labels, and \(cause).",
            advice: advice)
    }

    mutating func beginLabelSearch(_ changes: inout [RowChange]) {
        var tokens = recovery.settings?.lostLabels?.unsearchedTokens ?? [:]
        for name in presentEndpoints {
            if let identity = endpoints[name]?.tokenIdentity { tokens[identity] = name }
        }
        let mayIncludeSoftwareKeys = softwareKeyStore != nil || keyStores.isEmpty
        // No search reveals that a known key was renamed or moved to become a partition's master key.
        let slots = partitionsWithMasterKeys
        updateLostLabels(&changes) {
            $0.unsearchedTokens = tokens
            $0.mayIncludeSoftwareKeys = $0.mayIncludeSoftwareKeys || mayIncludeSoftwareKeys
            $0.doubtPartitions(including: slots)
        }
    }

    mutating func finishLabelSearch(
        _ found: ReservedLabels, foundApplicationKeys: Bool, _ changes: inout [RowChange]
    ) {
        updateLostLabels(&changes) {
            $0.unsearchedTokens = nil
            if foundApplicationKeys { $0.mayIncludeApplicationKeys = true }
            $0.reserved.highestGenerated = max($0.reserved.highestGenerated, found.highestGenerated)
            $0.reserved.nextCopied = max($0.reserved.nextCopied, found.nextCopied)
        }
    }

    /// An operator states that at most `count` master keys are newer than the backup.
    mutating func skipLabels(_ count: UInt16, _ changes: inout [RowChange]) {
        var reserved = reservedLabels
        if count > 0 {
            let last = max(counters.lastLabelNumber, reserved.highestGenerated)
            counters.lastLabelNumber = min(last &+ UInt64(count), UInt64(Int64.max))
            reserved.highestGenerated = counters.lastLabelNumber
            let next = max(counters.nextCopiedNumber ?? 0, reserved.nextCopied)
            reserved.nextCopied = min(next + UInt64(count), KeyLabel.firstBeyondCopied)
        }
        updateLostLabels(&changes) {
            $0.mayIncludeApplicationKeys =
                $0.mayIncludeApplicationKeys || $0.unsearchedTokens != nil || count > 0
            ($0.reserved, $0.unsearchedTokens, $0.mayIncludeSoftwareKeys) = (reserved, nil, false)
            $0.doubtPartitions()
        }
    }

    /// An operator states the highest label that was ever used.
    mutating func reserveLabels(through label: String, _ changes: inout [RowChange]) throws(CatalogRefusal) {
        let reading = KeyLabel.read(label, counters.numbering)
        let (number, isCopied): (UInt64, Bool)
        switch reading {
        case .copied(let read): (number, isCopied) = (read, true)
        case .generated(let read): (number, isCopied) = (read, false)
        case .ambiguous: throw .labelAmbiguous(cut(label))
        case .other: throw .outOfBounds("\(cut(label)) is not a master key label")
        }
        guard number < ApplicationObjectLimits.firstNumber - 2 else {
            throw .outOfBounds("the label's number is too large")
        }
        let known = masterKeysInOrder.filter { $0.isFactoryKey != true && $0.reservesLabel }
        let higher = known.filter { $0.number > number }
        // A repeated request may find keys that were created after the first one.
        if !reservedLabels.contains(reading),
            let key = higher.last(where: { ($0.number < KeyLabel.firstBeyondCopied) == isCopied })
        {
            throw .rule(.conflict, "\(key.label) is higher than \(label).", "Give the highest label.")
        }
        updateLostLabels(&changes) {
            $0.reserved.include(reading)
            if isCopied { $0.mayIncludeSoftwareKeys = false }
            // A label in the range of software keys says nothing about a cluster that also uses the other range.
            if !isCopied || higher.isEmpty, $0.unsearchedTokens.take() != nil {
                $0.mayIncludeApplicationKeys = true
            }
        }
    }

    mutating func updateLostLabels(_ changes: inout [RowChange], _ change: (inout LostLabels) -> Void) {
        updateSettings(&changes) { settings in
            var labels = settings.lostLabels ?? LostLabels()
            change(&labels)
            settings.lostLabels = labels
        }
    }

    // MARK: Two keys under one label

    /// The labels under which an endpoint holds a key other than the cluster's, in order.
    package func labelConflicts(on name: EndpointName) -> [String] {
        recovery.settings?.labelConflicts?[name.rawValue] ?? []
    }

    mutating func recordLabelConflicts(
        _ labels: [String], on name: EndpointName, _ changes: inout [RowChange]
    ) {
        updateSettings(&changes) { settings in
            var conflicts = settings.labelConflicts ?? [:]
            conflicts[name.rawValue] = labels.isEmpty ? nil : labels
            settings.labelConflicts = conflicts
        }
    }
}
