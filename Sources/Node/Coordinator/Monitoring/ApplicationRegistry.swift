import ClusterModel
import ManagementModel

// Merges the connections of all token hosts into one entry for each process and partition, and keeps errors beyond
// the end of a connection.

struct ApplicationRegistry: Sendable {
    static let errorLimit = 5
    static let failingLimit = 1_024
    /// A script that fails in a loop is a new process each time.
    static let failingLimitOfMachine = 16

    private struct Failing {
        var connection: ApplicationConnection
        /// Newest first.
        var errors: [(call: FailedCall, user: String?, at: Int64)] = []

        var latest: Int64 { errors.first?.at ?? 0 }
    }

    private(set) var nodes: [NodeID: NodeApplications] = [:]
    /// By `ApplicationConnection.id`. An entry ends an hour after its last error.
    private var failing: [String: Failing] = [:]

    mutating func update(_ applications: NodeApplications?, of node: NodeID) { nodes[node] = applications }

    mutating func record(_ failure: HostUsage.Failure, at now: Int64) {
        let (connection, stated) = (failure.connection, failure.call)
        let call = FailedCall(
            function: stated.function, returnValue: stated.returnValue, reason: stated.reason)
        if failing[connection.id] == nil {
            let own = failing.filter {
                $0.value.connection.client == connection.client
                    && $0.value.connection.address == connection.address
            }
            let full =
                own.count >= Self.failingLimitOfMachine
                ? own : failing.count >= Self.failingLimit ? failing : [:]
            if let oldest = full.min(by: { $0.value.latest < $1.value.latest }) { failing[oldest.key] = nil }
        }
        var entry = failing[connection.id] ?? Failing(connection: connection)
        if connection.user != nil { entry.connection = connection }
        let errors =
            [(call: call, user: connection.user, at: now - Int64(stated.ageSeconds))]
            + entry.errors.filter { $0.call != call }
        entry.errors = Array(errors.sorted { $0.at > $1.at }.prefix(Self.errorLimit))
        failing[connection.id] = entry
    }

    mutating func prune(at now: Int64) {
        failing = failing.filter { $0.value.latest > now - UsageHistory.keptSeconds }
    }

    /// One connection of each machine that is listed.
    var machines: [String: ApplicationConnection] {
        let all = nodes.values.flatMap { $0.connections.values.joined() } + failing.values.map(\.connection)
        return Dictionary(all.lazy.map { ($0.machine, $0) }) { first, _ in first }
    }

    /// In the order of their IDs.
    func list(partitions: [SlotNumber: String]) -> [ApplicationInfo] {
        var parts:
            [(connection: ApplicationConnection, route: ApplicationRoute?, errors: [ApplicationError])] = []
        for (node, applications) in nodes.sorted(by: { $0.key < $1.key }) {
            for (endpoint, connections) in applications.connections.sorted(by: { $0.key < $1.key }) {
                parts += connections.map {
                    ($0, ApplicationRoute(node: node, endpoint: EndpointName(endpoint)), [])
                }
            }
        }
        parts += failing.values.map {
            ($0.connection, nil, $0.errors.map { ApplicationError($0.call, by: $0.user, at: $0.at) })
        }
        // A provider logs in only on the routes that it uses.
        let slots = Dictionary(
            parts.compactMap { part in part.connection.partition.map { (part.connection.processID, $0) } },
            uniquingKeysWith: min)
        let certificates = Dictionary(
            nodes.values.flatMap { $0.certificates.map { ($0, $1) } }, uniquingKeysWith: max)
        var entries: [String: ApplicationInfo] = [:]
        for part in parts {
            var connection = part.connection
            connection.partition = connection.partition ?? slots[connection.processID]
            var entry =
                entries[connection.id]
                ?? ApplicationInfo(id: connection.id, client: connection.client, process: connection.process)
            entry.address = connection.address
            entry.user = entry.user ?? connection.user
            entry.partition = connection.partition.flatMap { partitions[$0] }
            entry.providerVersion = entry.providerVersion ?? connection.providerVersion
            entry.certificateExpiresAt = certificates[connection.machine].map {
                Timestamp.text(secondsSince1970: $0)
            }
            entry.failovers = max(entry.failovers, connection.failovers)
            entry.lastErrors = Array(
                (entry.lastErrors + part.errors).sorted { $0.at > $1.at }.prefix(Self.errorLimit))
            if let route = part.route, !entry.routes.contains(route) { entry.routes.append(route) }
            entry.connected = !entry.routes.isEmpty
            entries[connection.id] = entry
        }
        return entries.values.sorted { $0.id < $1.id }
    }
}

extension ApplicationConnection {
    fileprivate var processID: String { "\(machine), process \(process)" }
    fileprivate var id: String { processID + (partition.map { ", slot \($0)" } ?? "") }
}
