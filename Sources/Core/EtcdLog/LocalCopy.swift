import ClusterModel
import LogModel
import NodeCore

// A node writes the entries that etcd has committed to its own disk before it applies them. It can therefore restart
// without etcd, and it notices when etcd has lost entries.

struct LocalCopy: Sendable {
    /// The last entry reported to the node, and the membership at that entry.
    private(set) var applied: SnapshotMetadata
    private(set) var configurationIndex: LogIndex
    private(set) var unapplied: [LogEntry]
    private(set) var hardState: HardState
    private var durableIndex = LogIndex.zero
    private var compactedIndex: LogIndex
    private let initialEnd: LogIndex
    private var writes: [(token: PersistToken, index: LogIndex)] = []
    private var lastToken: UInt64 = 0
    private var compaction: CompactionSchedule

    init(_ start: LogStart) {
        let state = start.state
        applied =
            state.snapshot
            ?? SnapshotMetadata(lastIndex: .zero, lastTerm: .zero, configuration: state.initialConfiguration)
        configurationIndex = applied.lastIndex
        compactedIndex = applied.lastIndex
        initialEnd = state.end.index
        hardState = state.hardState
        compaction = CompactionSchedule(start.settings)
        unapplied = state.committedEntries(on: start.controlPlane)
        durableIndex = start.appliedIndex
        _ = takeDurable()
        hardState.commitIndex = max(hardState.commitIndex, end.index)
        // Should the cluster return to Raft before this node has caught up, it may have voted there before.
        if isEmpty { hardState.rejoin = .demotion }
    }

    var end: LogPosition {
        unapplied.last.map { LogPosition(index: $0.index, term: $0.term) } ?? LogPosition(applied)
    }
    var highest: LogPosition {
        LogPosition(index: max(end.index, initialEnd), term: max(end.term, hardState.term))
    }
    var isEmpty: Bool { end.index == .zero }
    /// The first write records which engine the disk belongs to.
    var hasWritten: Bool { lastToken > 0 }
    var isSettled: Bool { writes.isEmpty && unapplied.isEmpty }

    mutating func append(_ entries: [LogEntry]) -> NodeEffects.Write {
        unapplied += entries
        advanceHardState()
        lastToken += 1
        let token = PersistToken(rawValue: lastToken)
        writes.append((token, end.index))
        return NodeEffects.Write(token: token, hardState: hardState, entries: entries)
    }

    private mutating func advanceHardState() {
        if end.term > hardState.term { (hardState.term, hardState.votedFor) = (end.term, nil) }
        hardState.commitIndex = max(hardState.commitIndex, end.index)
    }

    /// Call when the copy is known to be complete. Returns a write if it was marked as damaged.
    mutating func markRepaired() -> NodeEffects.Write? {
        guard hardState.rejoin != nil || hardState.lostEnd != nil else { return nil }
        (hardState.rejoin, hardState.lostEnd) = (nil, nil)
        return append([])
    }

    mutating func persisted(_ token: PersistToken) {
        if let write = writes.last(where: { $0.token <= token }) {
            durableIndex = max(durableIndex, write.index)
        }
        writes.removeAll { $0.token <= token }
    }

    mutating func takeDurable() -> [LogEntry] {
        let entries = Array(unapplied.prefix { $0.index <= durableIndex })
        unapplied.removeFirst(entries.count)
        for entry in entries {
            compaction.applied(entry)
            (applied.lastIndex, applied.lastTerm) = (entry.index, entry.term)
            if case .configuration(let members) = entry.payload {
                (applied.configuration, configurationIndex) = (members, entry.index)
            }
        }
        return entries
    }

    mutating func beginCompaction() -> SnapshotMetadata? {
        guard compaction.isDue(applied: applied.lastIndex, last: compactedIndex) else { return nil }
        compaction.begin(applied)
        return applied
    }

    mutating func compacted(_ metadata: SnapshotMetadata) {
        if compaction.finish(metadata) { compactedIndex = metadata.lastIndex }
    }

    mutating func installed(_ metadata: SnapshotMetadata) {
        applied = metadata
        configurationIndex = metadata.lastIndex
        compactedIndex = metadata.lastIndex
        compaction.reset()
        advanceHardState()
    }
}
