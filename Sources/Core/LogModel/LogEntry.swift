// What the log holds and what must survive a crash (Ongaro & Ousterhout, "In Search of an Understandable
// Consensus Algorithm (Extended Version)", figure 2). Plain values: the machine computes with them, the
// shell writes them down, peers send them to each other.

import ClusterModel
import WireFormat

/// One slot of the replicated log (Raft §5.3). Two entries with the same index and term are the same entry.
package struct LogEntry: Hashable, Sendable {
    /// The term of the leader that created the entry.
    package var term: Term
    /// The entry's position, counted from 1.
    package var index: LogIndex
    /// What the entry says.
    package var payload: Payload
    /// Makes an entry from its parts.
    package init(term: Term, index: LogIndex, payload: Payload) {
        self.term = term
        self.index = index
        self.payload = payload
    }

    /// What the entry is charged against the byte limits of the settings: its command and a flat amount for
    /// everything around it.
    package var byteCount: Int {
        switch payload {
        case .noop: Self.overheadBytes
        case .command(let bytes): Self.overheadBytes + bytes.count
        case .configuration(let configuration): Self.overheadBytes + 8 * configuration.members.count
        }
    }

    private static let overheadBytes = 32
}

/// What a log entry says.
package enum Payload: Hashable, Sendable {
    /// Nothing; a new leader appends one to commit what its predecessors left (Raft §5.4.2, §8).
    case noop
    /// A command of the state machine, opaque to consensus.
    case command([UInt8])
    /// The set of voters and learners from this entry on (Ongaro's dissertation §4.1).
    case configuration(VoterConfiguration)
}

/// Who votes and who only listens. Always sorted, without duplicates, and no node is both.
package struct VoterConfiguration: Hashable, Sendable, Codable {
    /// The nodes that count in elections and commitment, ascending.
    package private(set) var voters: [NodeID]
    /// The nodes that receive the log but never count, ascending (dissertation §4.2.1).
    package private(set) var learners: [NodeID]
    /// Which line of the cluster's history it belongs to: another one begins when an operator goes on without a
    /// majority, or from a backup. Nil is the first line.
    package private(set) var lineage: UInt64?

    /// Sorts and deduplicates; a node named in both lists is a voter.
    package init(voters: [NodeID], learners: [NodeID] = [], lineage: UInt64? = nil) {
        self.lineage = lineage
        let voting = Set(voters)
        self.voters = voting.sorted()
        self.learners = Set(learners).subtracting(voting).sorted()
    }

    /// Decodes and normalizes, so that a list from the wire is sorted like any other.
    package init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        self.init(
            voters: try container.decode([NodeID].self, forKey: .voters),
            learners: try container.decode([NodeID].self, forKey: .learners),
            lineage: try container.decodeIfPresent(UInt64.self, forKey: .lineage))
    }

    private enum CodingKeys: String, CodingKey {
        case voters
        case learners
        case lineage
    }

    /// Voters and learners, ascending.
    package var members: [NodeID] { (voters + learners).sorted() }
    /// Whether the node counts in elections.
    package func isVoter(_ node: NodeID) -> Bool { voters.contains(node) }
    /// Whether the node receives the log.
    package func isMember(_ node: NodeID) -> Bool { voters.contains(node) || learners.contains(node) }

    /// The configuration with the node as a voter; promotes a learner.
    package func addingVoter(_ node: NodeID) -> VoterConfiguration {
        VoterConfiguration(voters: voters + [node], learners: learners, lineage: lineage)
    }
    /// The configuration with the node as a learner; demotes a voter.
    package func addingLearner(_ node: NodeID) -> VoterConfiguration {
        VoterConfiguration(
            voters: voters.filter { $0 != node }, learners: learners + [node], lineage: lineage)
    }
    /// The configuration without the node.
    package func removing(_ node: NodeID) -> VoterConfiguration {
        VoterConfiguration(
            voters: voters.filter { $0 != node }, learners: learners.filter { $0 != node }, lineage: lineage)
    }
}

/// The part of a node's state that must be durable before it answers anyone (Raft figure 2, "persistent
/// state"). The commit index is a convenience: it lets a restarted node apply what it knew to be committed.
package struct HardState: Hashable, Sendable, Codable {
    /// The latest term the node has seen.
    package var term: Term
    /// Whom the node voted for in that term.
    package var votedFor: NodeID?
    /// A lower bound of what is committed.
    package var commitIndex: LogIndex
    /// How far the log reached before damage cut it short; nil when it reaches that far.
    package var lostEnd: LogPosition?
    /// How far a node that has forgotten its votes is on the way back; nil for all others.
    package var rejoin: Rejoin?
    /// The engine that this disk belongs to; nil if the cluster has only ever used the built-in one.
    package var controlPlane: ControlPlane?
    /// Makes a hard state; without arguments that of a node that has never run.
    package init(
        term: Term = .zero, votedFor: NodeID? = nil, commitIndex: LogIndex = .zero,
        lostEnd: LogPosition? = nil, rejoin: Rejoin? = nil
    ) {
        self.term = term
        self.votedFor = votedFor
        self.commitIndex = commitIndex
        self.lostEnd = lostEnd
        self.rejoin = rejoin
    }
}

/// The end of a log. The greater one is the more up to date (Raft §5.4.1): the later term, then the longer log.
package struct LogPosition: Hashable, Comparable, Sendable, Codable {
    /// The last entry.
    package var index: LogIndex
    package var term: Term
    /// Makes a position from its parts.
    package init(index: LogIndex, term: Term) {
        self.index = index
        self.term = term
    }
    /// Orders positions by how up to date a log is that ends there.
    package static func < (left: Self, right: Self) -> Bool {
        (left.term, left.index) < (right.term, right.index)
    }
}

/// The way back of a node that has lost its hard state.
package enum Rejoin: Hashable, Sendable, Codable {
    /// It takes no part at all until the others have committed a configuration in which it does not vote.
    case demotion
    /// They have, at or before the index. It takes entries, gives votes once it has those up to the index, and is in
    /// order once a later one makes it a voter.
    case promotion(after: LogIndex)
}

/// What a snapshot replaces: every entry up to and including `lastIndex` (Raft §7).
package struct SnapshotMetadata: Hashable, Sendable, Codable {
    /// The last entry that the snapshot includes.
    package var lastIndex: LogIndex
    /// The term of that entry.
    package var lastTerm: Term
    /// The configuration in force at that entry.
    package var configuration: VoterConfiguration
    /// Makes the description from its parts.
    package init(lastIndex: LogIndex, lastTerm: Term, configuration: VoterConfiguration) {
        self.lastIndex = lastIndex
        self.lastTerm = lastTerm
        self.configuration = configuration
    }
}

extension LogIndex {
    /// The position `count` further on.
    package func advanced(by count: Int) -> LogIndex { LogIndex(rawValue + UInt64(count)) }
    /// How many positions lie from this one up to `other`; zero when `other` is not further on.
    package func distance(to other: LogIndex) -> Int { other <= self ? 0 : Int(other.rawValue - rawValue) }
}

extension Payload: CBORCoded {
    package func write(to output: inout CBORWriter) throws {
        switch self {
        case .noop: output.enumeration("noop")
        case .command(let bytes):
            output.enumeration("command", values: 1)
            output.key("_0")
            output.bytes(bytes)
        case .configuration(let configuration):
            output.enumeration("configuration", values: 1)
            output.key("_0")
            try output.value(configuration)
        }
    }

    package init(_ item: CBORItem) throws(CBORError) {
        let (name, values) = try item.enumeration()
        switch name {
        case "noop": self = .noop
        case "command": self = .command(try values.field("_0").byteString())
        case "configuration": self = .configuration(try values.field("_0").value())
        default: throw .otherShape
        }
    }
}
