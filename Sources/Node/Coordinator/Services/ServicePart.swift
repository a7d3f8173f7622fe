import ClusterConfiguration
import ClusterModel
import Dispatch
import Foundation
import KeyCatalog
import Logging
import ManagementModel
import NodeCore
import OperationWire
import Synchronization
import TransportSecurity

// What the services for the API have in common: their calls become requests to the pure node, and its answers become
// the values of the API.

/// A running node as its services see it. Safe to use from any thread.
struct NodeHandle: Sendable {
    let configuration: NodeConfiguration
    let loop: NodeLoop
    let calls: EndpointCalls
    let keyBoard: KeyBoard
    let activity: ActivityRecorder
    let logger: Logger
    let clientCertificates: CertificateUseStore
    /// When this node's certificate ends, and what vouches for it.
    let validity: @Sendable () -> CertificateValidity
    let knownAnswers: RecentKnownAnswers = RecentKnownAnswers()
}

/// Implements the operations on one topic.
protocol ServicePart: Sendable {
    var handle: NodeHandle { get }

    func register(in service: inout ClusterService)
}

extension ServicePart {
    var configuration: NodeConfiguration { handle.configuration }
    var loop: NodeLoop { handle.loop }
    var logger: Logger { handle.logger }

    /// This node as it is now, as a report for people.
    func report() async -> StatusReport {
        let (node, health, haltReason) = await onLoop { ($0.snapshot, $0.health, $0.haltReason) }
        return StatusReport(
            configuration: configuration, node: node, health: health, haltReason: haltReason,
            expiries: expiries(in: node.catalog), unreachableEtcdEndpoints: loop.etcd.unreachableEndpoints,
            outage: loop.serviceGuard.outage, peers: haltReason == nil ? loop.monitor.peerObservations : [:],
            outcomes: CallOutcomes(node.routeStatuses(calls: loop.monitor.assessments)))
    }

    /// Waits until this node has applied everything that was committed before the call. If its catalog is stalled, the
    /// leader responds instead, and the node has not reached the returned index yet.
    @discardableResult
    func readBarrier() async throws(ManagementError) -> LogIndex {
        try await ask(.confirmRead, requestID: nil, for: \.committed)
    }

    /// This node once it has applied everything that was committed before the call.
    func currentNode() async throws(ManagementError) -> Node {
        try await node(reaching: try await readBarrier())
    }

    /// This node once it has applied the entry at `index`.
    func node(reaching index: LogIndex) async throws(ManagementError) -> Node {
        // Repeats only while the catalog is stalled.
        for _ in 0..<250 {
            let node = await onLoop { $0.snapshot }
            if node.appliedIndex >= index { return node }
            // The client then tries another node.
            if node.health.isStorageImpeded, node.hasHealthyPeer { break }
            try? await Task.sleep(for: .milliseconds(20))
        }
        throw ManagementError(.notReady, detail: "This node is still catching up with the leader.")
    }

    func catalogView() async throws(ManagementError) -> CatalogView {
        try await ask(.readCatalog, requestID: nil, for: \.catalog)
    }

    func ask(
        _ request: ClientRequest, requestID: RequestID?, fresh: Identifier128 = Identifier128.fresh()
    ) async throws(ManagementError) -> ClientReply {
        if request.isWrite { RequestWrites.current?.note() }
        let reply = await reply(to: request, fresh)
        if case .refused(let refusal) = reply { throw ManagementError(refusal, requestID: requestID) }
        if request.isWrite { RequestWrites.current?.noteCommit() }
        return reply
    }

    private func reply(to request: ClientRequest, _ fresh: Identifier128) async -> ClientReply {
        let (origin, trace) = (CallContext.origin, CallContext.trace)
        let pending = Mutex<ClientRequestID?>(nil)
        let isAlone = loop.requestsUnderWay.add(1, ordering: .relaxed).oldValue == 0
        defer { loop.requestsUnderWay.subtract(1, ordering: .relaxed) }
        return await withTaskCancellationHandler {
            await withCheckedContinuation { (continuation: CheckedContinuation<ClientReply, Never>) in
                let begin = { @Sendable (loop: NodeLoop) in
                    let id = loop.ask(request, fresh: fresh, origin: origin, trace: trace) {
                        continuation.resume(returning: $0)
                    }
                    pending.withLock { $0 = id }
                    if Task.isCancelled { loop.cancel(id) }
                }
                if isAlone { loop.runHere(begin) } else { loop.queue.async { begin(self.loop) } }
            }
        } onCancel: {
            loop.queue.async {
                guard let id = pending.withLock({ $0 }) else { return }
                self.loop.cancel(id)
            }
        }
    }

    func onLoop<Value: Sendable>(_ body: @escaping @Sendable (NodeLoop) -> Value) async -> Value {
        await withCheckedContinuation { continuation in
            loop.queue.async { continuation.resume(returning: body(self.loop)) }
        }
    }

    /// For what makes a thread wait (files, child processes) or work for long: all requests share a few threads.
    static func onOwnThread<Value: Sendable>(_ body: @escaping @Sendable () -> Value) async -> Value {
        await withCheckedContinuation { continuation in
            Thread.detachNewThread { continuation.resume(returning: body()) }
        }
    }

    /// Calls an endpoint through the token host of `node`, or over the best route when that is nil.
    func call(
        _ name: EndpointName, _ request: EndpointRequest, by caller: KeyCaller = .cluster,
        via node: NodeID? = nil, within deadline: Duration
    ) async -> Result<EndpointReply, EndpointFailure> {
        await withCheckedContinuation { continuation in
            loop.queue.async {
                self.loop.route(name, request, by: caller, via: node, deadline: deadline) {
                    continuation.resume(returning: $0)
                }
            }
        }
    }

    /// The endpoints that this node can call now: those in service first, and its own before those of peers.
    func reachable(_ node: Node) -> [EndpointName] {
        let all = node.allEndpointNames.filter(node.isReachable)
        let names = all.filter(node.isReady) + all.filter { !node.isReady($0) }
        let serving = Set(node.catalog.endpointsInService)
        return names.filter { serving.contains($0) } + names.filter { !serving.contains($0) }
    }
}
