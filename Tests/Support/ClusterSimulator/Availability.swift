import ClusterModel
import KeyCatalog
import NodeCore
import Raft

// Availability under a fault that is not repaired. Once the cluster has converged, it loses all but one route to each
// HSM, or a follower's disk is rolled back. The safety checks keep running.
//
// Rollbacks are injected only here. Combined with an election, an unnoticed one is outside Raft's fault model.

extension Simulation {
    func checkAvailability(_ core: [Int]) {
        let voters = core.filter { checker.configuration.isVoter(nodes[$0].id) }
        guard violation == nil, voters.count > 1, !isHeldBack,
            checker.catalog.activeKeyStore?.isSoftware == false
        else { return }
        if availabilityDice.chance(0.3) { checkSingleRoutes(voters) }
        if violation == nil, voters.count == checker.configuration.voters.count, voters.count >= 3,
            availabilityDice.chance(0.4)
        {
            checkRollback(voters)
        }
    }

    /// Every endpoint stays in service and reachable from every node, and keys are generated.
    private func checkSingleRoutes(_ voters: [Int]) {
        var kept: [EndpointName] = []
        for token in tokens where checker.catalog.endpoints[token.name]?.isInService == true {
            let able = voters.filter { nodes[$0].node?.isReady(token.name) == true }
            guard !able.isEmpty else { continue }
            let keeper = availabilityDice.pick(able)
            for number in nodes.indices where number != keeper { setRoute(number, token.number, isCut: true) }
            kept.append(token.name)
        }
        // Longer than the grace period after which an endpoint leaves service.
        run(until: now + 5_000_000)
        for name in kept {
            if checker.catalog.endpoints[name]?.isInService != true {
                fail("availability: \(name) left service although a node can use it")
            }
            for number in voters where nodes[number].node?.isReachable(name) != true {
                fail("availability: node \(number + 1) has no route to \(name)")
            }
        }
        generateKey(through: availabilityDice.pick(voters))
        count("single routes")
        restoreRoutes()
    }

    /// The follower catches up, and leadership does not change.
    private func checkRollback(_ voters: [Int]) {
        run(until: now + 2_000_000)
        guard let leader = voters.first(where: { nodes[$0].node?.isLeader == true }) else { return }
        let (number, term) = (availabilityDice.pick(voters.filter { $0 != leader }), checker.latestLeader)
        crash(number, restartAfter: nil)
        var image = nodes[number].disk
        start(number)
        generateKey(through: leader)
        run(until: now + 2_000_000)
        guard violation == nil, checker.latestLeader == term else { return }
        note("the disk of node \(number + 1) is rolled back to entry \(image.lastIndex)")
        crash(number, restartAfter: nil)
        image.incarnation = nodes[number].disk.incarnation
        image.lost.add(nodes[number].disk)
        nodes[number].disk = image
        start(number)
        let (wanted, end) = (checker.applied, now + 60_000_000)
        func hasCaughtUp() -> Bool {
            nodes[number].node.map { $0.appliedIndex >= wanted && !$0.raft.isUnderRepair } ?? false
        }
        while violation == nil, now < end, !hasCaughtUp() { run(until: now + 200_000) }
        if !hasCaughtUp() { fail("availability: node \(number + 1) stays behind after a rollback") }
        if checker.latestLeader != term { fail("availability: a rollback of a follower changed the leader") }
        count("disk rolled back")
        // Until all its links are up again.
        run(until: now + 1_000_000)
    }

    private func generateKey(through number: Int) {
        expect(of: number, by: now + 30_000_000) {
            .generate(
                ClientRequest.GenerateKey(
                    requestID: $0.freshIdentifier(of: 2, nil), keyStore: nil, algorithm: .aes256)
            )
        }
    }
}
