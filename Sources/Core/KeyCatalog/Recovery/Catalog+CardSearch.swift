import ClusterModel

// A card may have received a new key after the point to which the cluster was rolled back. Every card therefore counts
// as unconfirmed again, which reserves its last try. When it rejects the recorded key, newer master keys are tried,
// newest first, within the same limit on wrong answers.

/// The search for one card's key.
struct CardSearch: Hashable, Sendable, Codable {
    /// The binding that was recorded before the search.
    var original: UInt32?
    var tried: [OperationID] = []
}

extension Catalog {
    mutating func doubtCards(_ changes: inout [RowChange]) {
        var filter = CredentialDirectory.Filter()
        filter.includesRetired = true
        var doubted: [CredentialRecord] = []
        forEachCard(filter) { card in
            var record = card
            record.trial.doubt()
            if record != card { doubted.append(record) }
        }
        store(doubted, &changes)
    }

    /// Moves an unconfirmed card that has rejected its recorded keys on to the next candidate.
    /// - Returns: Whether the record has changed and must be stored.
    mutating func searchKey(
        _ record: inout CredentialRecord, _ type: CredentialType, _ changes: inout [RowChange]
    ) -> Bool {
        let binding = record.binding
        advanceSearch(&record, type, &changes)
        return record.binding != binding
    }

    private mutating func advanceSearch(
        _ record: inout CredentialRecord, _ type: CredentialType, _ changes: inout [RowChange]
    ) {
        guard let rollback = recovery.settings?.rollback, record.registeredAt <= rollback.at else { return }
        let rowKey = Hex.encode(record.key)
        func save(_ search: CardSearch?) {
            guard recovery.cardSearches[rowKey] != search else { return }
            recovery.cardSearches[rowKey] = search
            changes.append(Table.cardSearches.row(rowKey, search))
        }
        let flags = record.trial.flags
        guard !flags.contains(.proven) else { return save(nil) }
        let mayHaveNext = record.next != nil && flags.contains(.handedOut) && !flags.contains(.nextRefused)
        // A rejected telephone response normally leaves the key in place, but here that would waste the only spare try.
        let wasRejected =
            flags.contains(.currentRefused)
            || record.trial.isManual && flags.isDisjoint(with: [.open, .lastWasNext])
        guard wasRejected, !mayHaveNext, !flags.contains(.isReset) else { return }

        var search = recovery.cardSearches[rowKey] ?? CardSearch(original: record.binding)
        let rejected = [record.binding, flags.contains(.handedOut) ? record.next : nil]
        search.tried = Set(search.tried + rejected.compactMap { masterKey(boundBy: $0)?.operation }).sorted()
        let candidates = masterKeysInOrder.filter { isCandidate($0, in: search) }
        guard flags.contains(.currentRefused) || !candidates.isEmpty else { return }
        save(search)
        guard let next = candidates.max(by: { $0.order < $1.order }),
            let bound = try? binding(type, next.operation, &changes)
        else { return record.rebind(to: search.original) }
        record.rebind(to: bound.number)
        record.trial.continueWithAnotherKey()
    }

    /// Throws if the state of a master key forbids this step for a card.
    func demandKeyState(
        for record: CredentialRecord, _ choice: KeyChoice, isNewKey: Bool = false, isManual: Bool = false
    )
        throws(CredentialRefusal)
    {
        if choice == .next, record.trial.flags.contains(.isReset) { return }
        let supplierKey = credentials.type(record.type)?.supplierKey.flatMap { keys[$0] }
        guard let key = masterKey(boundBy: choice == .next ? record.next : record.binding) ?? supplierKey
        else {
            return
        }
        let isLeaving =
            record.trial.flags.contains(.isReset) || masterKey(boundBy: record.next)?.keyState == .active
        switch key.keyState {
        case .active: return
        case .deactivated where !isNewKey: return
        // An interrupted update must end before the card can be given another key.
        case .compromised
        where !isNewKey && !isManual && (isLeaving || record.trial.flags.contains(.handedOut)): return
        default: throw .keyState(label: key.label, key.keyState)
        }
    }

    /// The cards in use that have, or may have, a key that comes from this master key or supplier key.
    package func dependentCards(of operation: OperationID) -> Int {
        var count = credentials.count(on: operation)
        var updating = CredentialDirectory.Filter()
        updating.isUnderWay = true
        forEachCard(updating) { card in
            guard card.trial.flags.contains(.handedOut),
                masterKey(boundBy: card.binding)?.operation != operation,
                masterKey(boundBy: card.next)?.operation == operation
            else { return }
            count += 1
        }
        for type in credentials.presentTypes where type.supplierKey == operation {
            var unissued = CredentialDirectory.Filter()
            (unissued.type, unissued.bindings) = (type.number, [0])
            forEachCard(unissued) { _ in count += 1 }
        }
        return count
    }

    /// The cards in use that may have been updated to this master key in history that a rollback has lost, and have
    /// neither confirmed another key nor rejected this one since.
    func unconfirmedCards(thatMayHave key: ManagedKey) -> Int {
        // A key that was found on the HSMs has no attempts, and bears the time of its recovery.
        guard let rollback = recovery.settings?.rollback, key.isFactoryKey != true,
            key.order >= rollback.firstCurrentKey ?? 0,
            key.createdAt <= rollback.at || key.attempts.isEmpty && key.sealed == nil
        else { return 0 }
        var count = 0
        forEachCard(CredentialDirectory.Filter()) { card in
            guard card.registeredAt <= rollback.at, !card.trial.flags.contains(.proven) else { return }
            let search = recovery.cardSearches[Hex.encode(card.key)] ?? CardSearch(original: card.binding)
            if isCandidate(key, in: search) { count += 1 }
        }
        return count
    }

    private func isCandidate(_ key: ManagedKey, in search: CardSearch) -> Bool {
        key.state == .usable && !key.isDeleted && key.isFactoryKey != true
            && !search.tried.contains(key.operation)
            && masterKey(boundBy: search.original).map { key.order > $0.order } ?? true
    }

    private func masterKey(boundBy number: UInt32?) -> ManagedKey? {
        number.flatMap { credentials.binding($0) }.flatMap { keys[$0.masterKey] }
    }

    func forEachCard(_ filter: CredentialDirectory.Filter, _ body: (CredentialRecord) -> Void) {
        var cursor: [UInt8]?
        repeat {
            let page = credentials.directory.page(after: cursor, limit: CredentialLimits.batch, filter)
            for record in page.records { body(record) }
            cursor = page.hasMore ? page.records.last?.key : nil
        } while cursor != nil
    }
}

extension CredentialRecord {
    fileprivate mutating func rebind(to number: UInt32?) {
        binding = number
        if number == nil { status.remove(.initiated) } else { status.insert(.initiated) }
        if next == number { (next, nextCheckValue) = (nil, []) }
    }
}

extension CardTrial {
    fileprivate mutating func doubt() {
        flags.subtract([.proven, .accepted])
        isManual = false
        // Both of the card's possible keys may be wrong now, so they share the allowance of wrong answers.
        guard flags.contains(.handedOut) else { return }
        flags.remove(.nextRefused)
        (currentAnswers, nextAnswers) = (max(currentAnswers, 1), max(nextAnswers, 1))
    }

    fileprivate mutating func continueWithAnotherKey() {
        forgetRefusals()
        isManual = false
        (currentAnswers, nextAnswers) = (UInt8(clamping: Int(currentAnswers) + Int(nextAnswers)), 0)
    }
}
