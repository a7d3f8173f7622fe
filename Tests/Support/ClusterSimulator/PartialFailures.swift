import ClusterModel
import KeyCatalog
import NodeCore

// Two partial failures at a time, in a cluster that has converged. An application uses the newest key throughout, and
// no use may fail, because one HSM with the key is always spared. Afterwards the cluster must recover by itself.

/// A part that is alive but does not do its job.
enum PartialFailure: String, CaseIterable {
    case slowDisk = "slow disk"
    case stalledDisk = "stalled disk"
    case fullDisk = "full disk"
    case flakyHSM = "flaky HSM"
    case slowHSM = "slow HSM"
    case pausedApplication = "paused application"
    case obsoleteNode = "obsolete node"

    /// The share of calls that a flaky or slow HSM affects.
    private static let affectedShare = 0.2

    /// What an HSM with this failure does to one call.
    func effectOnCall(_ dice: inout Dice) -> (fails: Bool, delay: VirtualTime) {
        guard dice.chance(Self.affectedShare) else { return (false, 0) }
        return self == .flakyHSM ? (true, 0) : (false, 600_000)
    }
}

extension Simulation {
    private static let failureTime: VirtualTime = 12_000_000

    /// - Parameter whyNotDone: What the cluster still lacks for full health.
    func checkPartialFailures(_ core: [Int], until whyNotDone: () -> String?) {
        let voters = core.filter { checker.configuration.isVoter(nodes[$0].id) }
        guard violation == nil, !isHeldBack, voters.count >= 3,
            voters.count == checker.configuration.voters.count,
            checker.catalog.activeKeyStore?.isSoftware == false, partialDice.chance(0.8),
            awaitRecovery(whyNotDone), let key = newestKey(in: checker.catalog),
            let spared = tokens.first(where: { $0.profile == nil && key.verifiedEndpoints.contains($0.name) })
        else { return }
        let application = SimulatedProvider(in: self, nodes: voters, spared: spared.number)
        let failures = (0..<2).map { _ in partialDice.pick(PartialFailure.allCases) }
        // The leader is affected first.
        var intact =
            voters.filter { nodes[$0].node?.isLeader != true }
            + voters.filter { nodes[$0].node?.isLeader == true }
        for failure in failures { begin(failure, &intact, application) }
        count("partial failures")

        let end = now + Self.failureTime
        ask(
            .generate(.init(requestID: freshIdentifier(of: 2, nil), keyStore: nil, algorithm: .aes256)),
            of: intact[0], client: nil)
        if intact.count > voters.count / 2 {
            expectInBackground(.retryLogin(spared.number), of: intact[0], by: end)
        }
        application.useKeys(until: end)
        run(until: end + 3_000_000)

        note("the partial failures end")
        for number in voters {
            (nodes[number].disk.stalledUntil, nodes[number].disk.extraTime) = (0, 0)
            emptyDisk(number)
            start(number)
        }
        for endpoint in tokens.indices { tokens[endpoint].degradation = nil }
        _ = awaitRecovery(whyNotDone)
    }

    private func begin(_ failure: PartialFailure, _ intact: inout [Int], _ application: SimulatedProvider) {
        note("partial failure: \(failure.rawValue)")
        count("partial failure: \(failure.rawValue)")
        switch failure {
        case .slowDisk: nodes[intact.removeLast()].disk.extraTime = 400_000
        case .stalledDisk: nodes[intact.removeLast()].disk.stalledUntil = now + Self.failureTime
        case .fullDisk: nodes[intact.removeLast()].disk.space.isFull = true
        case .flakyHSM, .slowHSM:
            let others = tokens.indices.filter { $0 != application.spared }
            if !others.isEmpty { tokens[partialDice.pick(others)].degradation = failure }
        case .pausedApplication:
            application.pauses.append((partialDice.between(1_000_000, 5_000_000), 3_000_000))
        case .obsoleteNode:
            let number = intact.removeLast()
            crash(number, restartAfter: nil)
            application.obsolete.append(number)
        }
    }

    /// Like `expect`, but as planned events, because the application's calls block meanwhile.
    private func expectInBackground(_ kind: ClientOperation.Kind, of number: Int, by end: VirtualTime) {
        let position = operations.count
        ask(kind, of: number, client: nil)
        func check(_ simulation: Simulation) {
            let operation = simulation.operations[position]
            if case .done = operation.reply { return }
            let pause: VirtualTime = operation.returnedAt == nil ? 0 : 500_000
            guard simulation.now + pause < end else {
                let reply = operation.reply?.brief ?? "nothing"
                return simulation.fail("liveness: node \(number + 1) answered \(kind.brief) with \(reply)")
            }
            guard pause > 0 else { return simulation.plan(after: 50_000, "expectation", check) }
            simulation.plan(after: pause, "expectation") {
                $0.operatorLooks()
                $0.expectInBackground(kind, of: number, by: end)
            }
        }
        check(self)
    }

    private func awaitRecovery(_ whyNotDone: () -> String?) -> Bool {
        let end = now + options.livenessBound.wholeNanoseconds / 1_000
        while violation == nil {
            run(until: now + 500_000)
            // A node may first have tried its wrong PIN after the cluster had converged, and never tries it again.
            correctRejectedPINs()
            checker.compareAll(self)
            guard let reason = whyNotDone() else { return violation == nil }
            if now > end { fail("availability: no recovery from partial failures: \(reason)") }
        }
        return false
    }

    /// What a degraded HSM does to one call.
    func degradation(of endpoint: Int) -> (fails: Bool, delay: VirtualTime) {
        tokens[endpoint].degradation?.effectOnCall(&partialDice) ?? (false, 0)
    }

    /// The newest usable key on the HSMs; with `endpoint`, the newest that this one has.
    func newestKey(in catalog: Catalog, on endpoint: EndpointName? = nil) -> ManagedKey? {
        catalog.keysInOrder.last { key in
            key.state == .usable && !key.isDeleted && key.verifiedEndpoints.contains { $0 == endpoint ?? $0 }
        }
    }
}
