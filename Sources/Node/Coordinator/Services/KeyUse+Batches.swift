import ClusterModel
import Diversification
import Failover
import ManagementModel
import OperationWire

// Derives the keys of cards over the rings, singly or in a batch of the API or a campaign.

/// The key of one card.
struct CardDerivation: Sendable {
    var master: String
    var request: DiversificationRequest
    var reveals: Bool = false
    /// Set if the cluster has chosen the master key, which the label must then name.
    var masterKey: OperationID?
    /// The registered card that the cluster updates.
    var card: CredentialName?
}

extension KeyUse {
    typealias DerivationResult = Result<DerivedKey, ManagementError>

    /// Groups of a batch that were sent together.
    private struct Round: Sendable {
        var groups: [[Int]]
        var results: [Int: DerivationResult] = [:]
        /// Those of the groups that the HSMs have computed or have been late with, and after how long.
        var measured: [[Int]] = []
        var time: Duration = .zero
        var wasLate: Bool = false
    }

    /// What is left for the long way when the short one has used the time up.
    private static let leastTime: Duration = .milliseconds(100)
    /// Keeps the HSMs at work while the next round is prepared.
    private static let roundsAtOnce: Int = 2

    /// Uses the rings, or else the control socket, which also knows keys that are sealed or new and explains an error.
    func derive(_ item: CardDerivation, within patience: Duration) async throws(ManagementError) -> DerivedKey
    {
        let end: Instant = Clock.moment.now + patience
        if let part = handle.keyBoard.view?.diversification([item], within: patience) {
            let outcome = await handle.calls.perform(part.call, with: part.key, part.operation)
            if case .failure(let error) = outcome, error.failure == .crashedHosts { throw .crashedHosts }
            if let error = Self.failedCheck(in: outcome) { throw error }
            if let key = Self.keys(in: outcome, count: 1)?.first { return key }
        }
        let patience: Duration = max(end - Clock.moment.now, Self.leastTime)
        let node = await onLoop { $0.snapshot }
        let usable: UsableKey =
            if let operation = item.masterKey {
                try await masterKey(operation, node)
            } else {
                try await usableKey(labelled: item.master, node.catalog)
            }
        return try await derive(
            item.request, from: usable, reveals: item.reveals, for: item.card, node, within: patience)
    }

    /// The results in the order of the items.
    /// - Parameter parallel: The most requests that are in progress at once.
    func derive(_ items: [CardDerivation], parallel: Int, within patience: Duration) async
        -> [DerivationResult]
    {
        let (end, slots): (Instant, Int) = (Clock.moment.now + patience, parallel / Self.roundsAtOnce)
        let view: KeyView? = handle.keyBoard.view
        var groups: DerivationGroups = DerivationGroups(items.map { view?.kind(of: $0) })
        var results: [Int: DerivationResult] = [:]
        func note(_ round: Round) {
            groups.note(round.measured, after: round.time, wasLate: round.wasLate)
            results.merge(round.results) { _, new in new }
        }
        await CrashedHosts.$current.withValue(CrashedHosts()) {
            // The groups run on all HSMs at once. If their kind of item crashes the module, they would crash every
            // token host before the first crash is known, so one item goes ahead. Half of the time is kept for the
            // others.
            let kept: Duration = items.count > 1 ? patience / 2 : .zero
            note(await perform(groups.take(slots: 1), of: items, slots: 1, until: end - kept))
            await withTaskGroup(of: Round.self) { rounds in
                for number in 0... {
                    if number >= Self.roundsAtOnce, let round = await rounds.next() { note(round) }
                    let next: [[Int]] = groups.take(slots: slots)
                    guard !next.isEmpty else { break }
                    rounds.addTask { await perform(next, of: items, slots: slots, until: end) }
                }
                for await round in rounds { note(round) }
            }
        }
        let late: ManagementError = ManagementError(
            .timeout, detail: "The request timed out before this item was processed.")
        return items.indices.map { results[$0] ?? .failure(late) }
    }

    private func perform(_ groups: [[Int]], of items: [CardDerivation], slots: Int, until end: Instant) async
        -> Round
    {
        var round: Round = Round(groups: groups)
        var start: Instant = Clock.moment.now
        guard start < end else { return round }
        await send(&round, of: items, within: min(end - start, API.hsmTimeLimit))
        // The cards of a late group have not had a try of their own.
        if groups.contains(where: { $0.count > 1 }) { start = Clock.moment.now }
        // Sealed keys, and whatever an endpoint did not answer, take their own ways.
        var rest: ArraySlice<Int> = groups.joined().filter { round.results[$0] == nil }[...]
        while !rest.isEmpty, start < end {
            let left: Duration = max(min(end, start + API.hsmTimeLimit) - Clock.moment.now, Self.leastTime)
            await withTaskGroup(of: (Int, DerivationResult).self) { tasks in
                for place in rest.prefix(slots) {
                    tasks.addTask {
                        let result: DerivationResult = await .catching { () async throws(ManagementError) in
                            try await derive(items[place], within: left)
                        }
                        return (place, result)
                    }
                }
                for await (place, result) in tasks { round.results[place] = result }
            }
            (rest, start) = (rest.dropFirst(slots), Clock.moment.now)
        }
        return round
    }

    private func send(_ round: inout Round, of items: [CardDerivation], within limit: Duration) async {
        guard let view = handle.keyBoard.view else { return }
        let sent: [(places: [Int], part: EndpointCalls.Part)] = round.groups.compactMap { places in
            view.diversification(places.map { items[$0] }, within: limit).map { (places, $0) }
        }
        let start: Instant = Clock.moment.now
        let outcomes = await handle.calls.performTogether(sent.map(\.part))
        round.time = Clock.moment.now - start
        round.wasLate = round.time >= limit / 2
        for (places, outcome) in zip(sent.map(\.places), outcomes) {
            let keys: [DerivedKey]? = Self.keys(in: outcome, count: places.count)
            for (place, key) in zip(places, keys ?? []) { round.results[place] = .success(key) }
            if keys != nil || round.wasLate { round.measured.append(places) }
            // The second HSM may have time for single cards.
            if case .failure(let error) = outcome, error.failure == .confirmationOverdue, places.count > 1 {
                continue
            }
            if let error = Self.failedCheck(in: outcome) {
                for place in places { round.results[place] = .failure(error) }
            }
        }
    }

    private static func keys(in outcome: EndpointCalls.Outcome<OperationReply>, count: Int) -> [DerivedKey]? {
        guard case .success(let reply) = outcome, case .derived(let keys) = reply.body, keys.count == count
        else { return nil }
        return keys
    }

    /// A result that has not passed its check is not computed in another way, which might reach only a faulty HSM.
    private static func failedCheck(in outcome: EndpointCalls.Outcome<OperationReply>) -> ManagementError? {
        guard case .failure(let error) = outcome, error.failure != .unconfirmed else { return nil }
        return ManagementError(.derivationFailed, ofCheck: error.failure)
    }
}

extension KeyView {
    /// Nil also if the item has no plan, because its rejection would be that of its whole group.
    fileprivate func kind(of item: CardDerivation) -> DerivationGroups.Kind? {
        guard let master = master(item.master),
            let plan = try? DiversificationPlan(item.request, master: master.algorithm)
        else { return nil }
        let staysInside: Bool = !item.reveals && plan.fitsInside
        let macs: Int = master.key.flags.contains(.sign) ? plan.messages?.count ?? 0 : 0
        return DerivationGroups.Kind(
            master: item.master, method: item.request.method.rawValue, reveals: item.reveals,
            computations: staysInside ? 1 : macs)
    }

    /// Who can derive these cards' keys, all from one master key, and how; nil when nobody can directly.
    fileprivate func diversification(_ items: [CardDerivation], within time: Duration) -> EndpointCalls.Part?
    {
        guard let first = items.first, let master = master(first.master), !master.key.replicas.isEmpty,
            items.allSatisfy({ $0.masterKey == nil || $0.masterKey == master.key.identity?.operation })
        else { return nil }
        var call: NodeCall = call(with: master.key, within: time)
        call.cards = items.map(\.card)
        let requests: [DiversificationRequest] = items.map(\.request)
        return EndpointCalls.Part(
            call: call, key: .listed(master.key, usedBy: .api()), isDivisible: items.count > 1
        ) { key in
            let identity: [UInt8] = if case .clusterKey(_, let identifier)? = key { identifier } else { [] }
            return .diversify(
                identity: identity, algorithm: master.algorithm, requests, reveals: first.reveals)
        }
    }
}
