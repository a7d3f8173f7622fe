// The words that stand for states in JSON. They are open: a newer node may send a word that an older client
// has never heard of, and the client shows it instead of failing. The known words are constants.

/// A node's role in consensus (Raft §5.1).
package struct NodeRole: RawRepresentable, Hashable, Sendable, Codable, CustomStringConvertible {
    /// The word in JSON.
    package var rawValue: String
    /// Wraps a word.
    package init(rawValue: String) { self.rawValue = rawValue }
    /// Leads its term.
    package static let leader = NodeRole(rawValue: "leader")
    /// Follows a leader, or waits for one.
    package static let follower = NodeRole(rawValue: "follower")
    /// Stands for election.
    package static let candidate = NodeRole(rawValue: "candidate")
    /// The answering node cannot tell.
    package static let unknown = NodeRole(rawValue: "unknown")
    package var description: String { rawValue }
}

/// Whether a node takes part in consensus.
package struct NodeMembership: RawRepresentable, Hashable, Sendable, Codable, CustomStringConvertible {
    /// The word in JSON.
    package var rawValue: String
    /// Wraps a word.
    package init(rawValue: String) { self.rawValue = rawValue }
    /// Counts in elections and commitment.
    package static let voter = NodeMembership(rawValue: "voter")
    /// Receives the log and may be promoted.
    package static let learner = NodeMembership(rawValue: "learner")
    /// Was a member and is none any more.
    package static let removed = NodeMembership(rawValue: "removed")
    /// Has not been added yet.
    package static let none = NodeMembership(rawValue: "none")
    package var description: String { rawValue }
}

/// A member's liveness as gossip sees it (SWIM §4).
package struct MemberState: RawRepresentable, Hashable, Sendable, Codable, CustomStringConvertible {
    /// The word in JSON.
    package var rawValue: String
    /// Wraps a word.
    package init(rawValue: String) { self.rawValue = rawValue }
    /// Answers pings.
    package static let alive = MemberState(rawValue: "alive")
    /// Has missed pings and may still refute it.
    package static let suspect = MemberState(rawValue: "suspect")
    /// Taken for failed.
    package static let dead = MemberState(rawValue: "dead")
    /// Never heard of.
    package static let unknown = MemberState(rawValue: "unknown")
    package var description: String { rawValue }
}

/// What state an endpoint is in, for the cluster or as one node observes it.
package struct EndpointState: RawRepresentable, Hashable, Sendable, Codable, CustomStringConvertible {
    /// The word in JSON.
    package var rawValue: String
    /// Wraps a word.
    package init(rawValue: String) { self.rawValue = rawValue }
    /// Usable.
    package static let inService = EndpointState(rawValue: "in service")
    /// Reachable, but taken out of the view.
    package static let outOfService = EndpointState(rawValue: "out of service")
    /// The token host, the module or the token does not answer.
    package static let unreachable = EndpointState(rawValue: "unreachable")
    /// The token rejected the PIN; it is not tried again until an operator says so.
    package static let credentialError = EndpointState(rawValue: "credential error")
    /// The token host is being started.
    package static let starting = EndpointState(rawValue: "starting")
    /// New, and being given the master keys before it serves.
    package static let receivingKeys = EndpointState(rawValue: "receiving keys")
    /// Taken out of service by an operator.
    package static let drained = EndpointState(rawValue: "drained")
    /// Taken out of service for wrong results, until an operator enables it.
    package static let faulty = EndpointState(rawValue: "faulty")
    /// It passes its health checks, but all recent calls have failed.
    package static let failing = EndpointState(rawValue: "failing")
    /// Taken out of the cluster by an operator.
    package static let removed = EndpointState(rawValue: "removed")
    /// No reachable node observes it.
    package static let unknown = EndpointState(rawValue: "unknown")
    package var description: String { rawValue }
}

/// How far the generation of a master key has come.
package struct MasterKeyState: RawRepresentable, Hashable, Sendable, Codable, CustomStringConvertible {
    /// The word in JSON.
    package var rawValue: String
    /// Wraps a word.
    package init(rawValue: String) { self.rawValue = rawValue }
    /// A label is bound; the key is not usable yet.
    package static let pending = MasterKeyState(rawValue: "pending")
    /// Activated: usable, irrevocably. (Which key is *the* active one, `active` tells.)
    package static let active = MasterKeyState(rawValue: "active")
    /// Given up; the label number is not used again.
    package static let failed = MasterKeyState(rawValue: "failed")
    package var description: String { rawValue }
}
