import ClusterModel
import Glibc
import KeyCatalog
import Raft
import Storage

// A program that does to the real stores what a node does to them in its life, and says after each step that it is done
// and what stands now. ProcessCrashTests lets it be killed at every write and every sync.
//
//   storage-crash-driver run DIRECTORY    makes the stores, takes all steps, prints `ack STEP LOG CATALOG` after each
//   storage-crash-driver show DIRECTORY   opens them as a node does, prints `found LOG CATALOG`, and goes on writing
//
// For benchmarks/start, with the stores of a node of any cluster:
//
//   storage-crash-driver fill DIRECTORY CLUSTER ENTRIES   makes the state that so many entries of a log lead to
//   storage-crash-driver open DIRECTORY CLUSTER           opens it; prints how long that took and in how much memory

@main
struct CrashDriver {
    static let voters = VoterConfiguration(voters: [NodeID(1), NodeID(2), NodeID(3)])

    static func main() throws {
        let arguments = CommandLine.arguments
        switch (arguments.dropFirst().first, arguments.count) {
        case ("run", 3):
            var life = try Life(arguments[2])
            try life.run()
        case ("show", 3): try show(arguments[2])
        case ("fill", 5): try Filling.fill(arguments[2], arguments[3], UInt64(arguments[4]) ?? 0)
        case ("open", 4): try Filling.open(arguments[2], arguments[3])
        default: say("usage: storage-crash-driver run|show DIRECTORY, or see benchmarks/start")
        }
    }

    static func say(_ line: String) {
        let bytes = Array((line + "\n").utf8)
        _ = write(STDOUT_FILENO, bytes, bytes.count)
    }

    static func open(_ directory: String) throws -> NodeStores {
        try NodeStores(
            directory: directory, cluster: "crash", node: NodeID(1), initialConfiguration: voters)
    }

    private static func show(_ directory: String) throws {
        let stores = try open(directory)
        for finding in stores.findings { say("damage: \(finding)") }
        let state = stores.recovered
        say("found \(fingerprint(state)) \(fingerprint(stores.catalog, stores.appliedIndex))")
        // It goes on where it stood.
        let last = state.entries.last?.index ?? state.snapshot?.lastIndex ?? .zero
        let term = Term(state.hardState.term.rawValue + 1)
        try stores.log.write(
            hardState: HardState(term: term, votedFor: NodeID(1), commitIndex: state.hardState.commitIndex),
            truncateFrom: nil, entries: [LogEntry(term: term, index: last.next, payload: .noop)])
        try stores.log.close()
        try stores.catalogStore.close()
        let again = try open(directory)
        let end = again.recovered.entries.last
        say(end?.index == last.next && again.recovered.hardState.term == term ? "goes on" : "is stuck")
    }

    static func fingerprint(_ state: RecoveredState) -> String {
        let hard = state.hardState
        let entries = state.entries.map { "\($0.index):\($0.term):\(sum($0.payload))" }
        let vote = hard.votedFor.map { "\($0)" } ?? "-"
        let base = state.snapshot.map { "\($0.lastIndex):\($0.lastTerm)" } ?? "-"
        return "\(hard.term)/\(vote)/\(hard.commitIndex)/\(base)/" + entries.joined(separator: ",")
    }

    static func fingerprint(_ catalog: Catalog, _ applied: LogIndex) -> String {
        "\(applied)/" + catalog.endpoints.keys.sorted().map(\.rawValue).joined(separator: ",")
    }

    private static func sum(_ payload: Payload) -> Int {
        guard case .command(let bytes) = payload else { return -1 }
        return bytes.reduce(0) { ($0 &* 31 &+ Int($1)) & 0xFFFF }
    }
}

/// One life of two stores, step by step; every step but the installation is one transaction.
struct Life {
    private let directory: String
    private var stores: NodeStores
    private var catalog = Catalog()
    private var applied = LogIndex.zero
    private var step = 0

    init(_ directory: String) throws {
        self.directory = directory
        stores = try CrashDriver.open(directory)
        try acknowledge()
    }

    mutating func run() throws {
        try write(HardState(term: Term(1), votedFor: NodeID(1)))
        try write(nil, [entry(1, 1, []), entry(2, 1), entry(3, 1)])
        try apply(through: 2, term: 1)
        try write(nil, [entry(4, 1, [UInt8](repeating: 0x5A, count: 9_000)), entry(5, 1)])
        try write(HardState(term: Term(1), votedFor: NodeID(1), commitIndex: LogIndex(3)))
        try write(
            HardState(term: Term(2), commitIndex: LogIndex(3)), [entry(5, 2), entry(6, 2)], truncateFrom: 5)
        try apply(through: 5, term: 2)
        _ = try stores.catalogStore.makeDurable()
        try stores.log.compact(through: snapshot(4, 1))
        try acknowledge()
        try write(HardState(term: Term(3), votedFor: NodeID(2), commitIndex: LogIndex(5)))
        try write(nil, (7...20).map { entry($0, 3) })
        try apply(through: 20, term: 3)
        try install(40, 4)
        try write(
            HardState(term: Term(4), votedFor: nil, commitIndex: LogIndex(40)), [entry(41, 4)])
        try reopen()
        try write(HardState(term: Term(5), votedFor: NodeID(3), commitIndex: LogIndex(41)), [entry(42, 5)])
        try apply(through: 42, term: 5)
    }

    private mutating func acknowledge() throws {
        let state = try stores.log.recover(initialConfiguration: CrashDriver.voters)
        let (log, rows) = (CrashDriver.fingerprint(state), CrashDriver.fingerprint(catalog, applied))
        CrashDriver.say("ack \(step) \(log) \(rows)")
        step += 1
    }

    private func entry(_ index: UInt64, _ term: UInt64, _ bytes: [UInt8]? = nil) -> LogEntry {
        LogEntry(
            term: Term(term), index: LogIndex(index),
            payload: .command(bytes ?? Array("entry \(index) of \(term)".utf8)))
    }

    private func snapshot(_ index: UInt64, _ term: UInt64) -> SnapshotMetadata {
        SnapshotMetadata(lastIndex: LogIndex(index), lastTerm: Term(term), configuration: CrashDriver.voters)
    }

    private mutating func write(
        _ hardState: HardState?, _ entries: [LogEntry] = [], truncateFrom: UInt64? = nil
    ) throws {
        try stores.log.write(
            hardState: hardState, truncateFrom: truncateFrom.map { LogIndex($0) }, entries: entries)
        try acknowledge()
    }

    /// One endpoint more for each entry.
    private func grown(through last: UInt64, _ changes: inout [RowChange]) -> Catalog {
        var grown = catalog
        for index in (applied.rawValue + 1)...last {
            _ = grown.apply(
                .registerEndpoint(EndpointName("e\(index)")), term: Term(1), index: LogIndex(index),
                changes: &changes)
        }
        return grown
    }

    private mutating func apply(through last: UInt64, term: UInt64) throws {
        var changes: [RowChange] = []
        catalog = grown(through: last, &changes)
        try stores.catalogStore.apply(changes, appliedIndex: LogIndex(last), appliedTerm: Term(term))
        applied = LogIndex(last)
        try acknowledge()
    }

    /// Two transactions, the second of which a start completes.
    private mutating func install(_ last: UInt64, _ term: UInt64) throws {
        var changes: [RowChange] = []
        catalog = grown(through: last, &changes)
        try stores.catalogStore.replace(with: catalog.allRows, snapshot: snapshot(last, term))
        try stores.log.install(snapshot(last, term))
        applied = LogIndex(last)
        try acknowledge()
    }

    /// Closing brings the write-ahead logs into the databases.
    private mutating func reopen() throws {
        try stores.log.close()
        try stores.catalogStore.close()
        stores = try CrashDriver.open(directory)
        try acknowledge()
    }
}
