import ClusterModel
import KeyCatalog
import Raft
import WireFormat

// What a node keeps on its disk beside the catalog's rows: hard state, snapshots' descriptions, payloads of entries.
// A checksum comes first there, but a value that an older or newer version wrote passes it.

enum StoredValuesTarget: FuzzTarget {
    static let longestInput = 4096

    static func check(_ input: [UInt8]) {
        let bytes = Array(input.dropFirst())
        if let marker = OwnerMarker(bytes: bytes) { precondition(marker.bytes == bytes) }
        let parts = try? BackupEnvelope.open(BackupEnvelope.seal(bytes))
        precondition(parts.map { ($0.manifest.isEmpty ? [] : $0.manifest + [0x0A]) + $0.content } == bytes)
        switch (input.first ?? 0) % 4 {
        case 0: _ = checkedDecoding(HardState.self, bytes)
        case 1: _ = checkedDecoding(SnapshotMetadata.self, bytes)
        case 2: _ = checkedDecoding(Payload.self, bytes)
        default: _ = checkedDecoding(Membership.self, bytes)
        }
    }

    static func seeds() throws -> [Seed] {
        let voters = VoterConfiguration(voters: [NodeID(1), NodeID(2), NodeID(3)], learners: [NodeID(4)])
        let states: [(String, HardState)] = [
            ("fresh", HardState()),
            ("voted", HardState(term: Term(7), votedFor: NodeID(2), commitIndex: LogIndex(90))),
            (
                "damaged",
                HardState(
                    term: Term(7), commitIndex: LogIndex(90),
                    lostEnd: LogPosition(index: LogIndex(99), term: Term(6)))
            ),
            ("demotion", HardState(rejoin: .demotion)),
            ("promotion", HardState(term: Term(8), rejoin: .promotion(after: LogIndex(120)))),
        ]
        let payloads: [(String, Payload)] = [
            ("noop", .noop), ("command", .command([1, 2, 3])), ("configuration", .configuration(voters)),
        ]
        let snapshot = SnapshotMetadata(lastIndex: LogIndex(9), lastTerm: Term(2), configuration: voters)
        var catalog = CatalogScenario.catalog
        var changes: [RowChange] = []
        catalog.apply(
            Membership(voters: [NodeID(1), NodeID(2), NodeID(3)], learners: [], index: LogIndex(2)),
            changes: &changes)
        return try states.map { try seed($0, after: [0], $1) } + [seed("snapshot", after: [1], snapshot)]
            + payloads.map { try seed($0, after: [2], encoded: try CBOREncoder.encode($1)) } + [
                seed("members", after: [3], catalog.membership)
            ]
    }
}
