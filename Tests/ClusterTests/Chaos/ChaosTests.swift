import Foundation
import Testing

// Rounds of faults against real processes under a load of generates and linearizable reads. Among the other tests
// a few rounds are enough; Tests/chaos runs as many as one likes, each twenty with a cluster of their own, since
// tokens get slow with many objects.

extension ClusterScenarios {
    @Suite struct ChaosTests {
        private static func setting(_ name: String) -> UInt64? {
            ProcessInfo.processInfo.environment[name].flatMap { UInt64($0) }
        }

        @Test func nothingAcknowledgedIsLostAndEveryHistoryIsLinearizable() async throws {
            try await run(onEtcd: false, usualRounds: 8)
        }

        @Test(.enabled(if: ProcessInfo.processInfo.environment["HSMCLUSTER_CHAOS_ROUNDS"] != nil))
        func historiesOnEtcdAreLinearizable() async throws {
            try await run(onEtcd: true, usualRounds: 2)
        }

        private func run(onEtcd: Bool, usualRounds: UInt64) async throws {
            let first = Int(Self.setting("HSMCLUSTER_CHAOS_FIRST") ?? 1) - 1
            let count = Int(Self.setting("HSMCLUSTER_CHAOS_ROUNDS") ?? usualRounds)
            let plan = onEtcd ? ChaosPlan.roundsOnEtcd : ChaosPlan.rounds
            let rounds = plan(first + count, Self.setting("HSMCLUSTER_CHAOS_SEED") ?? 1).dropFirst(first)
            var chaos: ChaosCluster?
            defer { chaos?.stop() }
            try await withCluster(
                firstKey: false,
                prepare: {
                    if onEtcd { try await $0.up("--no-start", "--control-plane", "etcd") }
                    chaos = try ChaosCluster($0)
                },
                { cluster in
                    let chaos = try #require(chaos)
                    let load = ChaosLoad(cluster: cluster)
                    try await load.beginWithStore("HSM Keystore")
                    try await chaos.converge()
                    async let working: Void = load.run()
                    do {
                        for (index, round) in rounds.enumerated() {
                            let count = load.recorded.catalog.count
                            print(
                                "chaos: round \(first + index + 1): \(round.faults), \(count) answers so far")
                            try await chaos.carryOut(round)
                            try await chaos.converge()
                            chaos.checkTerms()
                            #expect(
                                load.recorded.catalog.check() == .linearizable, "round \(first + index + 1)")
                        }
                    } catch {
                        load.stop()
                        throw error
                    }
                    load.stop()
                    try await working
                    try await chaos.checkTokens()
                    let keys = try await load.finalRead()
                    let history = load.recorded
                    #expect(history.catalog.check() == .linearizable)
                    let usable = keys.filter { $0.state == .active }
                    #expect(usable.allSatisfy { $0.replicas.filter(\.verified).count >= 2 })
                    print(
                        "chaos: \(rounds.count) rounds, \(history.catalog.count) answers, "
                            + "\(usable.count) usable keys, \(history.refusedForGood) refused for good")
                })
        }

        @Test func sameSeedGivesTheSamePlan() {
            #expect(ChaosPlan.rounds(200, seed: 7) == ChaosPlan.rounds(200, seed: 7))
            #expect(ChaosPlan.rounds(200, seed: 7) != ChaosPlan.rounds(200, seed: 8))
        }
    }
}
