import ClusterSimulator
import TestSelection
import Testing

// That the checkers find what is planted. Here the bugs that any build can plant, the ones that are found within a few
// seeds; `Tests/planted-bugs` has all of them, and their table.

@Suite struct PlantedBugTests {
    @Test(
        .enabled(if: TestSelection.longSimulations),
        arguments: [
            .droppedWrite, .lostHardState, .earlySend, .ignoredTruncation, .rowsWithoutIndex, .lyingSync,
            .unfinishedInstallation, .uncheckedPIN, .skippedProof,
        ] as [PlantedBug])
    func aPlantedBugIsFound(bug: PlantedBug) {
        let isFound = (1...200 as ClosedRange<UInt64>).contains { seed in
            var options = SimulationOptions(seed: seed)
            options.bug = bug
            return Simulation(options).run().violation != nil
        }
        #expect(isFound, "hsmcluster-simulator --plant \(bug.rawValue) --seeds 200")
    }

    @Test func bugsInTheNodesOwnCodeNeedABuildThatHasThem() {
        #expect(PlantedBug.allCases.allSatisfy { $0.isAvailable || $0.isInNodes })
        #expect(PlantedBug.allCases.count { $0.isInNodes } >= 25)
    }
}
