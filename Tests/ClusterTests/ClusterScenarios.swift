import TestSelection
import Testing

// The scenarios run one after the other: each has a dozen processes, and elections on a crowded machine would
// tell nothing. They are grouped by what goes wrong; each test's name is the promise that it checks.

/// All cluster tests. The time limit is four times the longest test, for slow machines. A test cannot extend it,
/// because the shortest limit applies.
@Suite(
    .enabled(if: TestSelection.clusters, "run it with: Tests/run --filter NAME"), .serialized,
    .timeLimit(.minutes(8)), SharedThings())
struct ClusterScenarios {}
