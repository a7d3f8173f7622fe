import ClusterModel

// Single routes from a node to an HSM fail while the node, the HSM and all other routes stay up.

extension Simulation {
    func planRouteCut() {
        guard swarm.routeCutPause > 0 else { return }
        plan(after: availabilityDice.between(1, 2 * swarm.routeCutPause), "cut route") { simulation in
            guard simulation.isFaulty else { return }
            simulation.cutRandomRoutes()
            simulation.planRouteCut()
        }
    }

    private func cutRandomRoutes() {
        // Mostly the leader's, because those force relayed calls.
        let leader = nodes.firstIndex { $0.node?.isLeader == true }
        let number = (availabilityDice.chance(0.7) ? leader : nil) ?? availabilityDice.below(nodes.count)
        let endpoints =
            availabilityDice.chance(0.5) ? Array(tokens.indices) : [availabilityDice.below(tokens.count)]
        let length = availabilityDice.between(200_000, 10_000_000)
        fault(.routeCut, for: length)
        for endpoint in endpoints {
            setRoute(number, endpoint, isCut: true)
            plan(after: length, "restore route") { $0.setRoute(number, endpoint, isCut: false) }
        }
    }

    func setRoute(_ number: Int, _ endpoint: Int, isCut: Bool) {
        guard nodes[number].hosts[endpoint].isCutOff != isCut else { return }
        note("node \(nodes[number].id) \(isCut ? "loses" : "regains") its route to \(tokens[endpoint].name)")
        nodes[number].hosts[endpoint].isCutOff = isCut
        interrupt(number, endpoint, .tokenAway)
    }

    func restoreRoutes() {
        for number in nodes.indices {
            for endpoint in tokens.indices { setRoute(number, endpoint, isCut: false) }
        }
    }
}
