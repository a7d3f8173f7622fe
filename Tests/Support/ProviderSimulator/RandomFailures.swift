import ClusterModel

// One application runs a series of random scenarios under random failures. Unlike the test that crosses them all, this
// varies the cluster and the timing, lets failures overlap, and keeps what the provider has learned between calls.

extension ModelApplication {
    private static let scenariosPerSeed = 16

    /// - Parameter count: Is given a name for each scenario that has run, and for each failure that has begun.
    package static func runRandomFailures(
        seed: UInt64, planted: Planted = Planted(), trace: ((String) -> Void)? = nil,
        count: (String) -> Void = { _ in }
    ) -> CallMonitor {
        let random = RandomSource(seed: seed)
        let cluster = StaticCluster(
            hsmCount: random.pick([1, 2, 2, 3, 3, 4]), nodeCount: random.pick([2, 3]))
        let application = ModelApplication(
            in: cluster, seed: random.next(), latency: 200...random.pick([1_000, 20_000]), planted: planted,
            trace: trace)
        application.monitor.note("\(cluster.layout)")
        var followsFailure = false
        for _ in 0..<scenariosPerSeed where application.monitor.violation == nil {
            let scenario = random.pick(random.pick([Scenario.short, Scenario.allCases]))
            let failures = (0..<random.pick([1, 1, 1, 2, 3])).map { _ in
                InjectedFailure(
                    random.pick(FailureKind.allCases),
                    random.pick([.route, .route, .hsm, .hsm, .everywhere]),
                    atRequest: Int(random.number(in: 0...Int64(scenario.requestCount(hsmCount: 2) - 1))))
            }
            let requests = application.run(scenario, under: failures, followsFailure: followsFailure).requests
            count("provider call: \(scenario)")
            for failure in failures where failure.request < requests {
                count("provider failure: \(failure.kind)")
            }
            followsFailure = random.number(in: 1...5) == 1
            if !followsFailure { application.recover() }
        }
        return application.monitor
    }
}
