import ClusterModel

// Giving a card the key of another master key. The rules of which key to try are CardTrial's; here stands when an
// update begins and ends, who may take part in it, and the campaigns that prepare updates.

extension Catalog {
    // MARK: Updates

    mutating func beginUpdate(
        _ name: CredentialName, _ time: Int64, _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> CredentialOutcome {
        let (type, old) = try presentCredential(name)
        guard let active = activeMasterKey else { throw .noActiveKey }
        guard active.keyState == .active else { throw .keyState(label: active.label, active.keyState) }
        let target = try binding(type, active.operation, &changes)
        var record = old
        if let next = old.next {
            // Which of its two keys the card has must be known before there can be a third.
            if next == target.number || old.trial.flags.contains(.handedOut) {
                return .credential(view(old, type))
            }
        } else if old.binding == target.number {
            return .credential(view(old, type))
        }
        record.next = target.number
        record.nextCheckValue = []
        return .credential(store(record, type, time, &changes))
    }

    mutating func beginTrial(
        _ name: CredentialName, _ challenge: [UInt8], _ triesLeft: Int?, _ question: [UInt8],
        isManual: Bool = false, _ time: Int64,
        _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> CredentialOutcome {
        let (type, old) = try updatableCredential(name)
        guard challenge.count <= CardTrial.challengeBytes, question.count <= CardTrial.questionBytes else {
            throw .outOfBounds("the challenge is too long")
        }
        guard triesLeft.map(CredentialLimits.triesRange.contains) ?? true else {
            throw .outOfBounds("the retry counter is out of range")
        }
        // The answer got lost on its way: the card takes one answer to a challenge, so giving it again costs no try.
        if old.trial.isOpen(for: question, triesLeft: triesLeft) {
            let choice: KeyChoice = old.trial.flags.contains(.lastWasNext) ? .next : .current
            try demandKeyState(for: old, choice)
            return .trial(try trial(old, type, choice, old.trial.challenge))
        }
        var record = old
        record.trial.learn(triesLeft: triesLeft)
        if searchKey(&record, type, &changes) { _ = store(record, type, time, &changes) }
        let choice = try trial { () throws(TrialRefusal) in
            try record.trial.choice(hasNext: record.next != nil, triesLeft: triesLeft)
        }
        try demandKeyState(for: record, choice, isManual: isManual)
        record.trial.begin(choice, challenge: challenge, question: question, triesLeft: triesLeft)
        record.trial.isManual = isManual
        _ = store(record, type, time, &changes)
        return .trial(try trial(record, type, choice, challenge))
    }

    mutating func reportTrial(
        _ name: CredentialName, _ number: UInt32, _ isAccepted: Bool, _ time: Int64,
        _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> CredentialOutcome {
        let (type, old) = try updatableCredential(name)
        var record = old
        if isAccepted {
            let choice = try trial { () throws(TrialRefusal) in try record.trial.accept(number) }
            if choice == .next, let next = record.next {
                let isReset = record.trial.flags.contains(.isReset)
                record.binding = isReset ? nil : next
                record.next = nil
                record.nextCheckValue = []
                if isReset { record.status.remove(.initiated) } else { record.status.insert(.initiated) }
                record.trial.settle()
                settleTicket(record, &changes)
            }
        } else {
            try trial { () throws(TrialRefusal) in try record.trial.refuse(number) }
        }
        _ = searchKey(&record, type, &changes)
        return .credential(store(record, type, time, &changes))
    }

    mutating func handOut(
        _ name: CredentialName, _ number: UInt32, _ time: Int64, _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> CredentialOutcome {
        let (type, old) = try updatableCredential(name)
        guard old.next != nil else { throw .noUpdate(name) }
        try demandKeyState(for: old, .next, isNewKey: true)
        var record = old
        try trial { () throws(TrialRefusal) in try record.trial.handOut(number) }
        if record != old { _ = store(record, type, time, &changes) }
        return .trial(try trial(record, type, .next, []))
    }

    mutating func noteKey(
        _ name: CredentialName, _ number: UInt32, _ isTaken: Bool, _ time: Int64,
        _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> CredentialOutcome {
        let (type, old) = try updatableCredential(name)
        var record = old
        try trial { () throws(TrialRefusal) in try record.trial.note(number, isTaken: isTaken) }
        return .credential(store(record, type, time, &changes))
    }

    mutating func abandonUpdate(
        _ name: CredentialName, _ time: Int64, _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> CredentialOutcome {
        let (type, old) = try updatableCredential(name)
        guard old.next != nil else { return .credential(view(old, type)) }
        guard !old.trial.flags.contains(.handedOut) else { throw .trial(.handedOut) }
        var record = old
        record.next = nil
        record.nextCheckValue = []
        if old.trial.flags.contains(.isReset) { record.trial.takeBack() }
        dropTicket(record, &changes)
        return .credential(store(record, type, time, &changes))
    }

    mutating func beginReset(
        _ name: CredentialName, _ time: Int64, _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> CredentialOutcome {
        let (type, old) = try anyCredential(name)
        guard old.status.contains(.retired) else {
            throw .outOfBounds("the card \(name) is in use; only a retired card can be reset")
        }
        guard let binding = old.binding, !old.trial.flags.contains(.isReset) else {
            return .credential(view(old, type))
        }
        guard !old.trial.flags.contains(.handedOut) else {
            throw .outOfBounds(
                "an update of the card \(name) is unfinished, so it may have either key")
        }
        var record = old
        // Any binding: what it stands for is the factory key.
        (record.next, record.nextCheckValue) = (binding, [])
        record.trial.beginReset()
        return .credential(store(record, type, time, &changes))
    }

    mutating func allowAgain(
        _ name: CredentialName, _ triesLeft: Int, _ time: Int64, _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> CredentialOutcome {
        let (type, old) = try updatableCredential(name)
        guard CredentialLimits.triesRange.contains(triesLeft) else {
            throw .outOfBounds("the retry counter is out of range")
        }
        var record = old
        try trial { () throws(TrialRefusal) in try record.trial.allowAgain(triesLeft: triesLeft) }
        return .credential(store(record, type, time, &changes))
    }

    private func trial<Value>(_ body: () throws(TrialRefusal) -> Value) throws(CredentialRefusal) -> Value {
        do throws(TrialRefusal) {
            return try body()
        } catch {
            throw .trial(error)
        }
    }

    func trial(
        _ record: CredentialRecord, _ type: CredentialType, _ choice: KeyChoice, _ challenge: [UInt8]
    ) throws(CredentialRefusal) -> CredentialTrial {
        // What a retired card gets back is the published key: a supplier's own one stays in the HSMs.
        let isReset = choice == .next && record.trial.flags.contains(.isReset)
        let number = isReset ? nil : choice == .next ? record.next : record.binding
        let bound = type.asBound(by: number, for: record)
        let source: CardKeySource
        if let number {
            guard let derived = derivation(record, type, binding: number) else { throw .masterKeyUnusable }
            source = derived
        } else if let key = type.supplierKey, !isReset {
            source = .kept(key)
        } else {
            source = .factory(type.factoryKey)
        }
        return CredentialTrial(
            number: record.trial.number, choice: choice, key: source, family: type.family,
            keyKind: bound.keyKind, challenge: challenge,
            checkValue: choice == .next ? record.nextCheckValue : [])
    }

    private func derivation(
        _ record: CredentialRecord, _ type: CredentialType, binding number: UInt32
    ) -> CardKeySource? {
        guard let binding = credentials.binding(number), let key = keys[binding.masterKey]?.master else {
            return nil
        }
        let derivation = type.asBound(by: number, for: record)
            .derivation(of: record.serial, method: binding.method, from: key.algorithm)
        return .derived(key.operation, derivation)
    }

    /// The service's own challenge of the answer that the card is about to be reported on, with the key that it was
    /// given with; nil when another one was given since.
    package func openTrial(
        _ name: CredentialName, number: UInt32
    ) throws(CredentialRefusal) -> CredentialTrial? {
        let (type, record) = try updatableCredential(name)
        guard record.trial.number == number, record.trial.flags.contains(.open) else { return nil }
        let choice: KeyChoice = record.trial.flags.contains(.lastWasNext) ? .next : .current
        return try trial(record, type, choice, record.trial.challenge)
    }

    // MARK: Tickets

    func checkTicket(_ order: CredentialOrder) throws(CredentialRefusal) {
        guard let hash = order.ticketHash else { return }
        guard ticketAllows(order, hash) else { throw .ticketRefused }
    }

    /// Whether a ticket with this hash allows what is ordered.
    package func ticketAllows(_ order: CredentialOrder, _ hash: [UInt8]) -> Bool {
        switch order.command {
        case .beginUpdate(let card), .beginTrial(let card, _, _, _), .handOut(let card, _),
            .releaseUpdate(let card, _), .noteKey(let card, _, _), .recordAlgorithm(let card, _, _):
            isTicket(hash, for: card, at: order.at)
        case .reportTrial(let card, let number, _): isTicket(hash, for: card, reporting: number, at: order.at)
        default: false
        }
    }

    /// Whether a ticket with this hash allows the update of the card at this time. `reporting`: the answer whose
    /// outcome is told; that of the last one may be told again.
    package func isTicket(
        _ hash: [UInt8], for name: CredentialName, reporting number: UInt32? = nil, at time: Int64
    ) -> Bool {
        guard let type = credentials.type(named: name.type), let serial = type.serial(name.serial),
            let ticket = credentials.tickets[
                CredentialRegistry.ticketKey(type: type.number, serial: serial)]
        else { return false }
        guard ticket.hash == hash, time <= ticket.expiresAt else { return false }
        return ticket.settledBy == nil || ticket.settledBy == number
    }

    /// The card of an unused, unexpired ticket.
    package func card(ofTicket hash: [UInt8], at time: Int64) -> CredentialName? {
        guard let ticket = credentials.tickets.values.first(where: { $0.hash == hash }),
            let type = credentials.type(ticket.type)
        else { return nil }
        let name = CredentialName(type: type.name, serial: ticket.serial)
        return isTicket(hash, for: name, at: time) ? name : nil
    }

    mutating func issueTicket(
        _ name: CredentialName, _ hash: [UInt8], _ end: Int64, _ time: Int64, _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> CredentialOutcome {
        let (type, record) = try presentCredential(name)
        guard hash.count == 32, CredentialLimits.times.contains(end), end > time,
            end - time <= CredentialLimits.ticketSeconds
        else {
            throw .outOfBounds(
                "a ticket is valid for at most \(CredentialLimits.ticketSeconds / 86_400) days")
        }
        if record.next == nil, let binding = record.binding.flatMap({ credentials.binding($0) }) {
            guard isOutdated(binding, by: activeMasterKey?.operation) else { throw .upToDate(name) }
        }
        // Now and then those that have ended or were used are removed, so that none stays for ever.
        let key = CredentialRegistry.ticketKey(type: record.type, serial: record.serial)
        if credentials.tickets.count % 1_024 == 1_023 {
            for (old, ticket) in credentials.tickets.sorted(by: { $0.key < $1.key })
            where ticket.expiresAt < time || ticket.settledBy != nil {
                credentials.tickets[old] = nil
                changes.append(Table.updateTickets.deletion(of: old))
            }
        }
        guard credentials.tickets.count < CredentialLimits.tickets || credentials.tickets[key] != nil else {
            throw .outOfBounds("there are \(credentials.tickets.count) unused tickets")
        }
        let ticket = UpdateTicket(type: record.type, serial: record.serial, hash: hash, expiresAt: end)
        credentials.tickets[key] = ticket
        changes.append(Table.updateTickets.row(ticket))
        return .credential(view(record, type))
    }

    private mutating func settleTicket(_ record: CredentialRecord, _ changes: inout [RowChange]) {
        let key = CredentialRegistry.ticketKey(type: record.type, serial: record.serial)
        guard var ticket = credentials.tickets[key], ticket.settledBy == nil else { return }
        ticket.settledBy = record.trial.number
        credentials.tickets[key] = ticket
        changes.append(Table.updateTickets.row(ticket))
    }

    mutating func dropTicket(_ record: CredentialRecord, _ changes: inout [RowChange]) {
        let key = CredentialRegistry.ticketKey(type: record.type, serial: record.serial)
        guard credentials.tickets.removeValue(forKey: key) != nil else { return }
        changes.append(Table.updateTickets.deletion(of: key))
    }

    // MARK: Campaigns

    /// The campaign that the leader works on.
    package var runningCampaign: Campaign? { credentials.campaigns.last { $0.state == .running } }

    mutating func startCampaign(
        _ id: RequestID, _ typeName: String?, _ time: Int64, _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> CredentialOutcome {
        if let known = credentials.campaigns.first(where: { $0.id == id }) { return .campaign(known) }
        if let running = runningCampaign { throw .campaignRunning(running.id) }
        guard let active = activeMasterKey else { throw .noActiveKey }
        guard active.keyState == .active else { throw .keyState(label: active.label, active.keyState) }
        let type = try typeName.map { (name) throws(CredentialRefusal) in try credentialType(name) }
        for type in type.map({ [$0] }) ?? credentials.presentTypes {
            _ = try binding(type, active.operation, &changes)
        }
        let campaign = Campaign(
            id: id, type: type?.number, masterKey: active.operation, state: .running, cursor: nil,
            total: outdatedCount(type: type?.number, active.operation), done: 0, failed: 0, problem: nil,
            startedAt: time, changedAt: time)
        credentials.campaigns.append(campaign)
        credentials.campaigns.sort(by: Campaign.isBefore)
        changes.append(Table.campaigns.row(campaign))
        if credentials.campaigns.count > CredentialLimits.campaigns {
            let oldest = credentials.campaigns.removeFirst()
            changes.append(Table.campaigns.deletion(of: "\(oldest.id)"))
        }
        return .campaign(campaign)
    }

    /// Whether cards of a binding need a new key: theirs comes from another master key than this one, or is of a kind
    /// that their type has left.
    func isOutdated(_ binding: KeyBinding, by masterKey: OperationID?) -> Bool {
        guard binding.masterKey == masterKey, let type = credentials.type(binding.type) else { return true }
        return type.asBound(by: binding.number).keyKind != type.keyKind
    }

    /// How many cards in use have derived keys that a new one of this master key is to replace.
    package func outdatedCount(type: UInt16?, _ masterKey: OperationID?) -> Int {
        credentials.bindings.reduce(0) { sum, binding in
            guard type ?? binding.type == binding.type, isOutdated(binding, by: masterKey) else {
                return sum
            }
            return sum + credentials.directory.inUse(on: binding.number)
        }
    }

    /// The cards that a campaign has not seen yet, at most `limit`, and whether there are more.
    package func campaignPage(
        _ campaign: Campaign, limit: Int
    ) -> (cards: [(record: CredentialRecord, source: CardKeySource)], hasMore: Bool) {
        var filter = CredentialDirectory.Filter()
        filter.type = campaign.type
        filter.bindings = Set(
            credentials.bindings.filter { isOutdated($0, by: campaign.masterKey) }.map { $0.number + 1 })
        let page = credentials.directory.page(after: campaign.cursor, limit: limit, filter)
        let cards = page.records.compactMap { record -> (CredentialRecord, CardKeySource)? in
            guard let type = credentials.type(record.type),
                let binding = credentials.binding(type: record.type, masterKey: campaign.masterKey),
                let source = derivation(record, type, binding: binding.number)
            else { return nil }
            return (record, source)
        }
        return (cards, page.hasMore)
    }

    mutating func advanceCampaign(
        _ step: CampaignStep, _ time: Int64, _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> CredentialOutcome {
        guard let position = credentials.campaigns.firstIndex(where: { $0.id == step.id }) else {
            throw .campaignUnknown(step.id)
        }
        var campaign = credentials.campaigns[position]
        guard step.prepared.count <= CredentialLimits.batch, step.cursor.count <= 255,
            (0...CredentialLimits.batch).contains(step.failed)
        else {
            throw .outOfBounds("the campaign step is too large")
        }
        // Another leader has taken this step already.
        guard campaign.state == .running, campaign.cursor == step.from else { return .campaign(campaign) }
        var records: [CredentialRecord] = []
        for item in step.prepared {
            guard
                var record = credentials.directory.record(type: item.type, serial: item.serial),
                let target = credentials.binding(type: item.type, masterKey: campaign.masterKey),
                !record.status.contains(.retired), record.binding != target.number
            else { continue }
            // What is under way to another key is finished first; the card still shows 'Update needed' then.
            guard record.next == nil || record.next == target.number, item.checkValue.count == 3 else {
                continue
            }
            record.next = target.number
            record.nextCheckValue = item.checkValue
            record.changedAt = time
            records.append(record)
        }
        store(records, &changes)
        campaign.cursor = step.cursor.isEmpty ? campaign.cursor : step.cursor
        campaign.done = min(campaign.done + step.prepared.count, CredentialLimits.credentials)
        campaign.failed = min(campaign.failed + step.failed, CredentialLimits.credentials)
        campaign.problem = campaign.problem ?? step.problem.map { String($0.prefix(200)) }
        campaign.changedAt = time
        if step.isLast { campaign.state = .finished }
        return .campaign(put(campaign, at: position, &changes))
    }

    mutating func cancelCampaign(
        _ id: RequestID, _ time: Int64, _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> CredentialOutcome {
        guard let position = credentials.campaigns.firstIndex(where: { $0.id == id }) else {
            throw .campaignUnknown(id)
        }
        var campaign = credentials.campaigns[position]
        guard campaign.state == .running else { return .campaign(campaign) }
        campaign.state = .cancelled
        campaign.changedAt = time
        return .campaign(put(campaign, at: position, &changes))
    }

    private mutating func put(
        _ campaign: Campaign, at position: Int, _ changes: inout [RowChange]
    ) -> Campaign {
        credentials.campaigns[position] = campaign
        changes.append(Table.campaigns.row(campaign))
        return campaign
    }
}
