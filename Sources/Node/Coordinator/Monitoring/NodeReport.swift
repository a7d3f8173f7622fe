import ClusterModel
import ManagementModel
import NodeCore
import TokenHostLink

// What each node sends to its peers every second. It is only displayed, never stored, and decides nothing. Older nodes
// skip the frame.

struct NodeReport: Sendable, Codable {
    static let frameKind: UInt16 = 31

    struct Calls: Sendable, Codable {
        var endpoint: EndpointName
        var samples: [UsageSample]
    }

    /// In seconds since 1970. A stalled link can deliver a report much later.
    var sentAt: Int64 = 0
    /// Nil until the node has examined itself once.
    var observation: NodeObservation?
    /// Since the previous report.
    var calls: [Calls] = []
    var failures: [HostUsage.Failure] = []
    /// The calls in progress, by endpoint name.
    var outstanding: [String: Int] = [:]
    /// Nil if unchanged. It is repeated now and then, because a frame can be lost.
    var applications: NodeApplications?
}

/// What only the node itself can know.
struct NodeObservation: Sendable, Codable {
    /// The peers that it hears.
    var links: [NodeID]
    var servesApplications: Bool
    var backupAt: Int64?
    var conditions: [Condition]
    /// It has a passphrase for the software key store.
    var hasVault: Bool
    var outcomes: CallOutcomes
}

/// What the latest calls on a node's token hosts have shown. An idle endpoint is in no list.
struct CallOutcomes: Sendable, Codable {
    let failing: [EndpointName: String]
    let succeeding: [EndpointName]
    let creationFailures: [EndpointName: CreationFailure]

    init(_ routes: [EndpointName: RouteStatus]) {
        failing = routes.compactMapValues(\.calls.failure)
        succeeding = routes.filter(\.value.calls.hasSucceeded).map(\.key)
        creationFailures = routes.compactMapValues(\.calls.creationFailure)
    }
}

struct NodeApplications: Hashable, Sendable, Codable {
    /// Keeps a report far below the size limit of a frame.
    static let connectionLimit = 8_192

    /// By endpoint name.
    var connections: [String: [ApplicationConnection]] = [:]
    /// When certificates expire, by `ApplicationConnection.machine`.
    var certificates: [String: Int64] = [:]
}

extension ApplicationConnection {
    var machine: String { "\(client) at \(address ?? "local")" }
}
