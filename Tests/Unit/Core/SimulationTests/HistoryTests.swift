import NodeCore
import TestSelection
import Testing

@testable import ClusterSimulator

// What clients were told is judged as a whole at the end of every run. These tests leave that judgement alone with
// the answers, without the checks that know the log, and see to it that it finds what it is there for.

@Suite struct HistoryTests {
    private func simulation(_ seed: UInt64, stale: Bool = false) -> Simulation {
        var options = SimulationOptions(seed: seed)
        options.judgesAnswers = false
        options.answersStale = stale
        // A follower takes a while to lag.
        if stale { options.safetyPhase = .seconds(40) }
        return Simulation(options)
    }

    @Test(.enabled(if: TestSelection.longSimulations)) func everyHistoryIsDecidedAndLegal() {
        for seed in UInt64(31)...50 {
            let report = simulation(seed).run()
            #expect(report.violation == nil, "seed \(seed)")
            #expect(report.coverage["history judged"] == 1, "seed \(seed)")
            #expect(report.coverage["history undecided"] == nil, "seed \(seed)")
        }
    }

    /// A read goes to the leader, which confirms that it leads; here it is answered by whoever lags most.
    @Test(.enabled(if: TestSelection.longSimulations)) func readsAnsweredByAStaleFollowerAreFound() {
        let found = (UInt64(1)...6).filter {
            simulation($0, stale: true).run().violation?.hasPrefix("history: no order explains") == true
        }
        #expect(found.count >= 2, "only with seeds \(found)")
    }

    @Test func mangledAnswersAreFound() throws {
        let simulation = simulation(31)
        #expect(simulation.run().violation == nil)
        #expect(simulation.clientHistory.check() == .linearizable)
        let last = try #require(
            simulation.operations.lastIndex {
                if case .catalog(let view)? = $0.reply { !view.keys.isEmpty } else { false }
            })
        guard case .catalog(let view)? = simulation.operations[last].reply else { return }
        let mangled: [(inout CatalogView) -> Void] = [
            { $0.keys.removeLast() }, { $0.keys.removeAll() }, { $0.keys[0].number += 1_000_000 },
            { $0.keys[0].state = .pending }, { $0.keyStores.removeAll() },
        ]
        for (number, change) in mangled.enumerated() {
            var other = view
            change(&other)
            simulation.operations[last].reply = .catalog(other)
            let verdict = simulation.clientHistory.check()
            guard case .illegal = verdict else {
                Issue.record("change \(number) was taken for \(verdict)")
                continue
            }
        }
    }
}
