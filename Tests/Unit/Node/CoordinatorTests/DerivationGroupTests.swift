import Testing

@testable import Coordinator

@Suite struct DerivationGroupTests {
    private typealias Kind = DerivationGroups.Kind

    private let macs: Kind = Kind(master: "A", method: "kdf3", reveals: false, computations: 1)
    private let blocks: Kind = Kind(master: "B", method: "kdf3", reveals: false, computations: 0)

    /// A batch of MACs whose first card has taken `time`.
    private func measured(_ time: Duration) -> DerivationGroups {
        var groups: DerivationGroups = DerivationGroups(Array(repeating: macs, count: 200))
        let first: [[Int]] = groups.take(slots: 1)
        groups.note(first, after: time, wasLate: false)
        return groups
    }

    @Test(arguments: [(0, 16, 4), (15, 16, 4), (50, 5, 4), (100, 2, 8), (400, 1, 16)])
    func groupsEndBeforeTheyAreLate(milliseconds: Int, size: Int, count: Int) {
        var groups: DerivationGroups = measured(.milliseconds(milliseconds))
        #expect(groups.take(slots: 16).map(\.count) == Array(repeating: size, count: count))
    }

    @Test func onlyALateRoundShrinksTheGroups() {
        var groups: DerivationGroups = measured(.milliseconds(1))
        let round: [[Int]] = groups.take(slots: 4)
        groups.note(round, after: .seconds(2), wasLate: false)
        #expect(groups.take(slots: 4).map(\.count) == [16])
        groups.note(round, after: .seconds(3), wasLate: true)
        #expect(groups.take(slots: 4).map(\.count) == [1, 1, 1, 1])
    }

    @Test func itemsOfUnknownCostGoAlone() {
        var groups: DerivationGroups = DerivationGroups([blocks, macs, blocks, nil, macs, blocks, nil])
        #expect(groups.take(slots: 1) == [[0]])
        #expect(groups.take(slots: 16) == [[1], [2, 5], [3], [4], [6]])
        #expect(groups.take(slots: 16).isEmpty)
    }

    @Test func aRoundHasOneGroupOfSharedBlocks() {
        var groups: DerivationGroups = DerivationGroups(Array(repeating: blocks, count: 20))
        #expect(groups.take(slots: 16) == [Array(0..<16)])
        #expect(groups.take(slots: 16) == [Array(16..<20)])
    }
}
