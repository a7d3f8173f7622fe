import ClusterModel
import ClusterTransport
import Dispatch
import KeyCatalog
import LogModel
import NodeCore
import WireFormat

// Sends this node's report to its peers every second.

extension ClusterNodes {
    /// Repeats for as long as the transport exists.
    func startReporting(through transport: ClusterTransport, examination: SingleRun = SingleRun()) {
        let monitor = loop.monitor
        // It reads the disk, which must not delay the report.
        examination.begin {
            let status = await report()
            monitor.update(ClusterMonitor.Context(status.node))
            monitor.update(status.ownObservation)
        }
        // The pause lets the examination finish as a rule, so that peers get a current one.
        monitor.queue.asyncAfter(deadline: .now() + .milliseconds(50)) { [weak transport] in
            let (report, peers) = monitor.advance(certificates: handle.clientCertificates)
            guard let payload = try? CBOREncoder.encode(report) else { return }
            for peer in peers {
                _ = transport?.send(Frame(kind: NodeReport.frameKind, payload: payload), to: peer)
            }
        }
        monitor.queue.asyncAfter(deadline: .now() + .seconds(1)) { [weak transport] in
            if let transport { startReporting(through: transport, examination: examination) }
        }
    }
}

extension ClusterMonitor.Context {
    fileprivate init(_ node: Node) {
        let peers = node.log.configuration.members.filter { $0 != node.settings.id }.sorted()
        self.init(
            peers: peers, fullMembers: peers.filter { !node.isWitness($0) },
            endpoints: node.catalog.presentEndpoints,
            partitions: node.catalog.partitions.all.reduce(into: [:]) { $0[$1.slot] = $1.name })
    }
}
