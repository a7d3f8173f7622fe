import ClusterSimulator
import TestSelection
import Testing

// A generator with a blind spot finds nothing there: what the seeds are meant to do has to happen.

@Suite(.enabled(if: TestSelection.longSimulations)) struct CoverageTests {
    /// Runs seeds with every fault until nothing is missing, or so many that something must be wrong. That each fault
    /// also happens while each other one is active, and what succeeds rarely, takes more seeds, which Tests/release
    /// runs.
    @Test func everyFaultHappensAndEveryChangeSucceeds() {
        let wanted = WantedOutcomes.usual
        var faults = FaultCoverage()
        var outcomes: [String: Int] = [:]
        var seed: UInt64 = 0
        repeat {
            seed += 1
            var options = SimulationOptions(seed: seed)
            options.everyFault = true
            let report = Simulation(options).run()
            #expect(report.violation == nil, "hsmcluster-simulator --every-fault --seed \(seed) --trace")
            faults.add(report.faults)
            outcomes.merge(report.coverage) { $0 + $1 }
        } while seed < 80 && !(faults.missingFaults.isEmpty && wanted.allSatisfy { outcomes[$0] != nil })
        #expect(faults.missingFaults == [])
        #expect(wanted.filter { outcomes[$0] == nil } == [])
    }

    @Test func corruptionAndDamageAreFoundAndUndone() {
        var missing: Set = [
            "corrupt HSM out of service", "damaged replica replaced", "failed copy destroyed",
            "key restored from a backup",
        ]
        for seed in 1...300 as ClosedRange<UInt64> where !missing.isEmpty {
            missing.subtract(SimulationTests.run(seed).coverage.keys)
        }
        #expect(missing.isEmpty)
    }

    @Test func theSeedsTogetherDoWhatTheyAreMeantTo() {
        // Orphans and requests that outlive their deadline are rare: runs that are known to have them.
        var coverage = SimulationTests.run(8, seconds: 60).coverage
        for seed in [12, 261, 356, 384, 1026] as [UInt64] {
            coverage.merge(SimulationTests.run(seed).coverage) { $0 + $1 }
        }
        for seed in Array(101...130) + Array(201...230) as [UInt64] {
            coverage.merge(SimulationTests.run(seed).coverage) { $0 + $1 }
        }
        let wanted = [
            "call destroy", "call export", "call generate", "call import", "call log in", "call scan",
            "call transport key", "call verify", "client gives up", "crash",
            "add key store: key store", "generate: key", "generate: noQuorum", "generate: pending",
            "key activated", "leader elected", "log compacted", "snapshot installed",
            "start finishes an installation", "transfer: done", "operator corrects PIN", "orphan",
            "read: catalog", "retry login: done", "single routes", "disk rolled back",
            "move key: done", "delete key: done", "undelete key: done", "handles renumbered",
            "stale handle read", "key used during partial failures", "provider call: sessionKeyStream",
            "provider failure: wrongResults",
        ]
        #expect(wanted.filter { coverage[$0] == nil } == [])
    }
}
