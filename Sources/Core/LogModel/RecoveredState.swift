import ClusterModel

// The stored log from which an engine starts.

/// What a node finds in its storage when it starts.
package struct RecoveredState: Hashable, Sendable {
    /// Term, vote and commit index; the default for a node that has never run.
    package var hardState: HardState
    /// All entries after the snapshot, contiguous; after index 0 when there is no snapshot.
    package var entries: [LogEntry]
    /// The latest snapshot that was taken or installed.
    package var snapshot: SnapshotMetadata?
    /// Who votes when neither log nor snapshot says so: the same list on every founding node, and a list
    /// without the node itself among the voters on a node that joins later.
    package var initialConfiguration: VoterConfiguration
    /// Makes the state from its parts.
    package init(
        hardState: HardState = HardState(), entries: [LogEntry] = [], snapshot: SnapshotMetadata? = nil,
        initialConfiguration: VoterConfiguration
    ) {
        self.hardState = hardState
        self.entries = entries
        self.snapshot = snapshot
        self.initialConfiguration = initialConfiguration
    }

    /// Where the log ends.
    package var end: LogPosition {
        LogPosition(
            index: entries.last?.index ?? snapshot?.lastIndex ?? .zero,
            term: entries.last?.term ?? snapshot?.lastTerm ?? .zero)
    }

    /// The latest configuration in the log, committed or not.
    package var configuration: VoterConfiguration {
        for entry in entries.reversed() {
            if case .configuration(let configuration) = entry.payload { return configuration }
        }
        return snapshot?.configuration ?? initialConfiguration
    }

    /// Why the state can't be started from, or nil. Check it before making a `Consensus`: storage that lost
    /// entries must be repaired or replaced by an operator, not voted with.
    /// - Parameter appliedIndex: how far the state machine has applied.
    package func problem(appliedIndex: LogIndex) -> RecoveryProblem? {
        var last = snapshot?.lastIndex ?? .zero
        var lastTerm = snapshot?.lastTerm ?? .zero
        for entry in entries {
            guard entry.index == last.next else { return .gap(after: last, next: entry.index) }
            guard entry.term >= lastTerm, entry.term <= hardState.term else {
                return .termOutOfOrder(at: entry.index)
            }
            last = entry.index
            lastTerm = entry.term
        }
        guard hardState.commitIndex <= last else {
            return .commitBeyondLog(commitIndex: hardState.commitIndex, lastIndex: last)
        }
        guard appliedIndex <= last else {
            return .appliedBeyondLog(appliedIndex: appliedIndex, lastIndex: last)
        }
        return nil
    }
}

/// Why recovered state is not what a node can have written.
package enum RecoveryProblem: Error, Hashable, Sendable, CustomStringConvertible {
    /// Entries are missing.
    case gap(after: LogIndex, next: LogIndex)
    /// An entry's term is below its predecessor's or above the term of the hard state.
    case termOutOfOrder(at: LogIndex)
    /// The hard state knows more to be committed than the log holds.
    case commitBeyondLog(commitIndex: LogIndex, lastIndex: LogIndex)
    /// The state machine has applied more than the log holds.
    case appliedBeyondLog(appliedIndex: LogIndex, lastIndex: LogIndex)

    /// What is wrong, and what to do.
    package var description: String {
        let advice = "the log is damaged: start this node with an empty state directory to resynchronize"
        return switch self {
        case .gap(let last, let next): "log entry \(next) follows \(last); \(advice)"
        case .termOutOfOrder(let index): "log entry \(index) has a term out of order; \(advice)"
        case .commitBeyondLog(let commit, let last):
            "entries up to \(commit) are committed but the log ends at \(last); \(advice)"
        case .appliedBeyondLog(let applied, let last):
            "entries up to \(applied) are applied but the log ends at \(last); \(advice)"
        }
    }
}
