import ClusterModel
import KeyCatalog
import NodeCore

// The liveness phase: faults stop, a random majority of the nodes and all endpoints are well from now on, the
// rest of the nodes stay as they are or dead. Within a bound the core has to have a leader, finish every key,
// put every usable key on every endpoint, remove every orphan, and do new work.

extension Simulation {
    /// Links, logins and calls under way need this long, after which the first answer has to be a good one.
    private var settlingTime: VirtualTime { 20_000_000 }

    func checkRegularly() {
        checker.compareAll(self)
        checkOrphansAreReported()
        if isFaulty, dice.chance(0.2) { operatorLooks() }
        plan(after: 1_000_000, "check") { $0.checkRegularly() }
    }

    func heal() {
        note("faults stop")
        isFaulty = false
        var core = nodes.indices.filter { nodes[$0].standing == .part }
        let majority = core.count / 2 + 1
        let size = majority + dice.below(core.count - majority + 1)
        // A change of members that is still on its way may shift the majority as soon as it arrives.
        while core.count > size, membershipQuestions == 0 {
            let position = dice.below(core.count)
            let removed = core.remove(at: position)
            // A member that was last heard to be of an older version holds newer commands back until an operator
            // removes it.
            guard swarm.isUpgrade || !isSound(core) else { continue }
            core.insert(removed, at: position)
            break
        }
        note("the core is \(core.map { $0 + 1 })")
        for number in nodes.indices where !core.contains(number) {
            nodes[number].isGone = true
            crash(number, restartAfter: nil)
        }
        for from in nodes.indices {
            for to in nodes.indices where from != to {
                network.cut[network.slot(from, to)] = false
                network.cloggedUntil[network.slot(from, to)] = 0
            }
        }
        for number in core {
            nodes[number].disk.stalledUntil = 0
            // What waited while it was paused comes first: that the disk is full, say.
            resume(number)
            emptyDisk(number)
            if nodes[number].isOld { upgrade(number) }
            start(number)
            for peer in core where peer > number { tryConnect(number, peer) }
        }
        for endpoint in tokens.indices { bringBack(endpoint) }
        restoreRoutes()
        repairCorruption()
    }

    func converge() {
        let start = now
        let bound = options.livenessBound.wholeNanoseconds / 1_000
        let core = nodes.indices.filter { !nodes[$0].isGone }
        // Late effects of the safety phase still come; what they leave behind has to go as well.
        var waiting = "late effects"
        while violation == nil, now - start < bound {
            run(until: now + 500_000)
            if (now - start) / 500_000 % 4 == 0 { operatorLooks() }
            guard violation == nil, now > max(lastLateEffect, start + settlingTime) else { continue }
            checker.compareAll(self)
            guard violation == nil else { return }
            if let reason = whyNotDone(core) {
                waiting = reason
                continue
            }
            finalRequests(core, by: start + bound + 60_000_000)
            finalTransfer(core, by: start + bound + 120_000_000)
            checkAvailability(core)
            checkPartialFailures(core) { whyNotDone(core) }
            checkCorruptionIsDetected()
            return endWithPartialConnectivity()
        }
        guard violation == nil else { return }
        fail("liveness: after \((now - start) / 1_000_000) s without faults: \(waiting)")
    }

    /// What the core still has to do, or nil.
    private func whyNotDone(_ core: [Int]) -> String? {
        guard let leader = core.first(where: { nodes[$0].node?.isLeader == true }) else {
            return "there is no leader"
        }
        // One from before the faults stopped may wait for its deadline, or still remove a node or drain an endpoint.
        if let operation = operations.first(where: { $0.returnedAt == nil }) {
            return "\(operation.kind.brief) is not answered"
        }
        let catalog = checker.catalog
        if let reason = whyMembersAreNotDone(core) { return reason }
        if let key = catalog.pendingKeys.first { return "\(key.label) is still pending" }
        for token in tokens {
            if catalog.endpoints[token.name] == nil, token.number >= swarm.endpoints { continue }
            guard let endpoint = catalog.endpoints[token.name], endpoint.isEnrolled else {
                // What it can do has to be written down first, which older versions cannot read.
                if token.profile != nil, isHeldBack { continue }
                return "\(token.name) is not enrolled"
            }
            if endpoint.withdrawal != nil, isHeldBack { continue }
            if !endpoint.isInService {
                return "\(token.name) is out of service: \(endpoint.reason ?? "")"
            }
            guard endpoint.isEnrolled, nodes[leader].node?.isReady(token.name) == true else {
                return "the leader cannot use \(token.name)"
            }
            // As long as a software key store is in use, its keys need not be on any token.
            let isInSoftware = catalog.activeKeyStore?.isSoftware == true && catalog.wantedKeyStores.isEmpty
            for key in catalog.keysInOrder
            where key.state == .usable && !(isInSoftware && key.sealed != nil)
                && catalog.canHold(key, on: token.name)
            {
                guard key.replicas[token.name]?.isVerified == true,
                    let identity = key.generated?.identity.bytes, token.objects[identity] != nil
                else {
                    return "\(key.label) has no verified replica on \(token.name)"
                }
                // The cluster leaves equal objects of an application key in place.
                let objects = token.objects[identity] ?? []
                guard objects.count == 1 || key.application != nil && Set(objects.map(\.secret)).count == 1
                else {
                    return "\(key.label) stands on \(token.name) several times"
                }
            }
        }
        if let reason = whySourcesAreMissing(in: catalog) ?? whyDamageRemains(in: catalog) { return reason }
        if let disagreement = gossipDisagreement(core.filter(isMember)) { return disagreement }
        if let orphan = checker.unreportedOrphans.first { return "orphan \(orphan) is not reported" }
        if let orphan = checker.orphanSince.keys.min() { return "orphan \(orphan) still stands" }
        if let orphan = catalog.openOrphans.first { return "orphan \(orphan) is not settled" }
        return nil
    }

    /// A lost member of an older version holds newer commands back, until an operator removes it.
    var isHeldBack: Bool {
        swarm.isUpgrade && nodes.indices.contains { nodes[$0].isGone && isMember($0) }
    }

    func isMember(_ number: Int) -> Bool { checker.configuration.isMember(nodes[number].id) }

    private func whyMembersAreNotDone(_ core: [Int]) -> String? {
        let configuration = checker.configuration
        for number in core {
            let id = nodes[number].id
            guard configuration.isMember(id) else {
                // A node that is out has to know it.
                let isUnaware = checker.wasMember.contains(id) && nodes[number].node?.isRemoved == false
                if isUnaware { return "node \(id) does not know that it was removed" }
                continue
            }
            if nodes[number].node?.appliedIndex != checker.applied { return "node \(id) lags behind" }
            if let health = nodes[number].node?.health, health != .healthy {
                return "node \(id) reports '\(health.rawValue)'"
            }
            let isVoter =
                configuration.isVoter(id) || checker.catalog.membership?.demoted?.contains(id) == true
            if isVoter, nodes[number].node?.raft.isUnderRepair == true {
                return "node \(id) has not got back what its disk lost"
            }
        }
        return nil
    }

    private func finalRequests(_ core: [Int], by end: VirtualTime) {
        if let number = core.first(where: isMember) { finishFrontEnd(number, by: end) }
        for number in core where isMember(number) {
            if checker.catalog.activeKeyStore == nil {
                expect(of: number, by: end) {
                    .addKeyStore(name: "last", isSoftware: false, $0.freshIdentifier(of: 1, nil))
                }
            }
            // Tokens make no keys for a software store, which is in use at the end only where a newer one is held back.
            if checker.catalog.activeKeyStore?.isSoftware != true {
                expect(of: number, by: end) {
                    .generate(
                        ClientRequest.GenerateKey(
                            requestID: $0.freshIdentifier(of: 2, nil), keyStore: nil, algorithm: .aes256))
                }
            }
            expect(of: number, by: end) { _ in .read }
        }
        finishCards(by: end)
    }

    /// Leadership goes where it is told to.
    private func finalTransfer(_ core: [Int], by end: VirtualTime) {
        let core = core.filter { checker.configuration.isVoter(nodes[$0].id) }
        guard core.count > 1 else { return }
        let target = nodes[dice.pick(core)].id
        // A request from before the faults stopped may still be on its way, and remove the target in between.
        expect(of: dice.pick(core), by: end) { simulation in
            .transferLeadership(to: simulation.checker.configuration.isVoter(target) ? target : nil)
        }
    }

    /// Asks until the answer is a success. What was wrong before the faults stopped may still be noticed for a
    /// while after (an endpoint goes out of service, its token host logs in again), but not for long.
    func expect(
        of number: Int, by end: VirtualTime, _ kind: (Simulation) -> ClientOperation.Kind
    ) {
        var last = "nothing"
        while violation == nil, now < end {
            let position = operations.count
            ask(kind(self), of: number, client: nil)
            while violation == nil, now < end, operations[position].returnedAt == nil {
                run(until: now + 50_000)
            }
            switch operations[position].reply {
            case .key, .catalog, .keyStore, .done: return
            case let reply: last = "\(operations[position].kind.brief) with \(reply?.brief ?? "nothing")"
            }
            run(until: now + 500_000)
            operatorLooks()
        }
        guard violation == nil else { return }
        fail("liveness: node \(number + 1) answered \(last)")
    }
}
