import ClusterModel
import Dispatch
import ManagementModel
import Synchronization
import TokenHostLink
import WireFormat

// Collects what this node's token hosts and its peers report, so that every node can describe the whole cluster without
// a quorum. Encoding and decoding stay off the node's queue.

final class ClusterMonitor: Sendable {
    /// A peer or token host that has been silent for this long is unknown.
    private static let lifetime = Duration.seconds(4)
    private static let reportsBetweenLists = 10
    /// Token hosts and peers report at their own pace, so a single second would fluctuate.
    private static let loadFrames = 3
    private static let undecodedLimit = 32

    /// What the monitor needs of the catalog. It is renewed every second.
    struct Context: Sendable {
        var peers: [NodeID] = []
        /// The peers that serve applications.
        var fullMembers: [NodeID] = []
        var endpoints: [EndpointName] = []
        var partitions: [SlotNumber: String] = [:]
    }

    private struct Host {
        var connections: [ApplicationConnection] = []
        var outstanding = 0
        var calls: CallAssessment
        var heardAt = ContinuousClock.now
    }

    private struct State {
        var context = Context()
        var hosts: [EndpointName: Host] = [:]
        var peers: [NodeID: (report: NodeReport, heardAt: ContinuousClock.Instant)] = [:]
        var next = NodeReport()
        var reports = 0
        var reportedAt = ContinuousClock.now
        var history = UsageHistory()
        var applications = ApplicationRegistry()
        /// This node's own calls since its start.
        var totals: [UsageName: CallCounts] = [:]
        var totalNames = UsageNames()

        var missingNodes: [NodeID] { context.fullMembers.filter { peers[$0] == nil } }

        mutating func take(_ report: NodeReport, of node: NodeID, isOwn: Bool) {
            if let list = report.applications { applications.update(list, of: node) }
            for failure in report.failures {
                applications.record(failure, at: min(max(report.sentAt, 0), Clock.wallClockSeconds))
            }
            for calls in report.calls {
                for sample in calls.samples { take(sample, on: calls.endpoint, isOwn: isOwn) }
            }
        }

        private mutating func take(_ sample: UsageSample, on endpoint: EndpointName, isOwn: Bool) {
            history.add(sample.calls, to: UsageName(by: .endpoint, name: endpoint.rawValue))
            var calls = sample.calls
            calls.errors &+= sample.rejections
            history.add(calls, to: .cluster)
            var names = [
                UsageName(
                    by: .application, name: sample.caller.map { $0.user ?? "(no login)" } ?? "(cluster)")
            ]
            if let partition = sample.caller.flatMap({ context.partitions[$0.partition] }) {
                names.append(UsageName(by: .partition, name: partition))
            }
            for name in names {
                history.add(calls, to: name)
                if isOwn { totals[totalNames.admit(name), default: CallCounts()].add(calls) }
            }
        }
    }

    let queue = DispatchQueue(label: "hsmcluster.monitor")
    private let node: NodeID
    private let state = Mutex(State())
    private let undecoded = Atomic(0)

    init(node: NodeID) { self.node = node }

    // MARK: Input

    func record(_ vitals: TokenHostVitals, of endpoint: EndpointName) {
        func located(_ connection: ApplicationConnection) -> ApplicationConnection {
            var connection = connection
            // As the gateway names the same process when it relays its calls.
            if connection.address == nil, !connection.client.contains(" on node ") {
                connection.client += " on node \(node)"
            }
            return connection
        }
        let usage = vitals.usage ?? HostUsage()
        state.withLock { state in
            state.hosts[endpoint] = Host(
                connections: usage.connections?.map(located) ?? state.hosts[endpoint]?.connections ?? [],
                outstanding: vitals.busyThreads, calls: vitals.calls ?? CallAssessment())
            if !usage.samples.isEmpty {
                state.next.calls.append(.init(endpoint: endpoint, samples: usage.samples))
            }
            state.next.failures += usage.failures.map {
                HostUsage.Failure($0.call, on: located($0.connection))
            }
        }
    }

    func receive(_ payload: [UInt8], from peer: NodeID) {
        guard undecoded.load(ordering: .relaxed) < Self.undecodedLimit else { return }
        undecoded.add(1, ordering: .relaxed)
        queue.async { [self] in
            defer { undecoded.subtract(1, ordering: .relaxed) }
            guard let report = try? CBORDecoder.decode(NodeReport.self, from: payload) else { return }
            state.withLock { state in
                // A peer that has returned needs this node's applications.
                if state.peers[peer] == nil { state.reports = 0 }
                state.peers[peer] = (report, .now)
                state.take(report, of: peer, isOwn: false)
            }
        }
    }

    func forget(_ peer: NodeID) {
        queue.async { [self] in
            state.withLock {
                $0.peers[peer] = nil
                $0.applications.update(nil, of: peer)
            }
        }
    }

    func update(_ context: Context) { state.withLock { $0.context = context } }
    func update(_ observation: NodeObservation) { state.withLock { $0.next.observation = observation } }

    /// Ends a second, and returns the report for the peers.
    func advance(certificates: CertificateUseStore) -> (report: NodeReport, peers: [NodeID]) {
        state.withLock { state in
            let now = ContinuousClock.now
            for (peer, heard) in state.peers where now - heard.heardAt > Self.lifetime { forget(peer) }
            var report = exchange(&state.next, with: NodeReport())
            state.next.observation = report.observation
            report.sentAt = Clock.wallClockSeconds
            var own = NodeApplications()
            for (endpoint, host) in state.hosts where now - host.heardAt < Self.lifetime {
                own.connections[endpoint.rawValue] = Array(
                    host.connections.prefix(NodeApplications.connectionLimit / state.hosts.count))
                if host.outstanding > 0 { report.outstanding[endpoint.rawValue] = host.outstanding }
            }
            // Also for the peers' applications, because the node that sees a certificate may only relay.
            own.certificates = state.applications.machines.compactMapValues { connection in
                connection.address.flatMap { certificates.expiry(of: connection.client, at: $0) }
            }
            if own != state.applications.nodes[node] || state.reports % Self.reportsBetweenLists == 0 {
                report.applications = own
            }
            state.take(report, of: node, isOwn: true)
            state.peers[node] = (report, now)
            state.applications.prune(at: Clock.wallClockSeconds)
            state.history.advance(by: (now - state.reportedAt) / .seconds(1), to: Clock.wallClockSeconds)
            state.reports += 1
            state.reportedAt = now
            return (report, state.context.peers)
        }
    }

    // MARK: Output

    var peerObservations: [NodeID: NodeObservation] {
        state.withLock { $0.peers }.filter { $0.key != node && .now - $0.value.heardAt < Self.lifetime }
            .compactMapValues(\.report.observation)
    }

    /// What the token hosts that still report conclude from their latest calls.
    var assessments: [EndpointName: CallAssessment] {
        state.withLock { $0.hosts }.filter { .now - $0.value.heardAt < Self.lifetime }.mapValues(\.calls)
    }

    var load: LoadReport {
        state.withLock { state in
            let endpoints = state.context.endpoints.map { endpoint in
                let name = UsageName(by: .endpoint, name: endpoint.rawValue)
                return LoadReport.Endpoint(
                    endpoint, state.history.recent(name, frames: Self.loadFrames),
                    outstanding: state.peers.values.reduce(0) {
                        $0 &+ ($1.report.outstanding[endpoint.rawValue] ?? 0)
                    },
                    failures: state.history.latestErrors(name))
            }
            return LoadReport(endpoints: endpoints, missingNodes: state.missingNodes)
        }
    }

    var totals: [UsageSeries.Dimension: [String: LatencyHistogram]] {
        state.withLock { $0.totals }.reduce(into: [:]) {
            $0[$1.key.by, default: [:]][$1.key.name] = LatencyHistogram($1.value)
        }
    }

    func usage(after time: Int64) -> UsageReport {
        let (history, missing) = state.withLock { ($0.history, $0.missingNodes) }
        return UsageReport(series: history.series(after: time), missingNodes: missing)
    }

    func applications(_ query: ApplicationQuery) -> ApplicationList {
        let (registry, partitions, missing) = state.withLock {
            ($0.applications, $0.context.partitions, $0.missingNodes)
        }
        let found = registry.list(partitions: partitions).filter { entry in
            guard entry.id > query.after ?? "", query.user == nil || query.user == entry.user else {
                return false
            }
            return query.partition == nil || query.partition == entry.partition
        }
        var list = ApplicationList(applications: Array(found.prefix(query.limit)), missingNodes: missing)
        if found.count > query.limit { list.next = list.applications.last?.id }
        return list
    }
}
