import Dispatch
import EtcdLog
import LogModel
import NodeCore

// Connects a node to etcd. It executes the engine's calls and, while the cluster uses the built-in engine, checks
// whether a migration would work. It does nothing unless etcd is configured.

final class EtcdRuntime: Sendable {
    private let cluster: String
    private let client: (any EtcdExecutor)?
    private static let checkPeriod = DispatchTimeInterval.seconds(2)

    init(cluster: String, client: (any EtcdExecutor)?) {
        self.cluster = cluster
        self.client = client
    }

    var unreachableEndpoints: [String] { client?.unreachableEndpoints ?? [] }
    var certificateEnds: [String: Int64] { client?.certificateEnds ?? [:] }

    func execute(_ calls: [any LogCall], for loop: NodeLoop) {
        for case let call as EtcdCall in calls {
            let id = call.id
            let deliver: EtcdExecutor.Completion = { response in
                loop.queue.async { loop.take(.logCallCompleted(EtcdResult(id: id, response: response))) }
            }
            if let client {
                client.execute(call.request, deliver)
            } else {
                let reason =
                    "the cluster uses etcd, but node.yaml has no controlPlane.etcd. Add it and restart the node"
                deliver(.failed(EtcdFailure(reason, isTransient: false)))
            }
        }
    }

    /// Runs on the node's queue, and repeats until the node stops.
    func check(_ loop: NodeLoop) {
        guard let client, loop.haltReason == nil else { return }
        let next: @Sendable () -> Void = {
            DispatchQueue.global().asyncAfter(deadline: .now() + Self.checkPeriod) {
                client.reloadCredentials()
                loop.queue.async { self.check(loop) }
            }
        }
        client.checkEndpoints()
        if loop.snapshot.migrationTarget == nil {
            loop.take(.migrationTargetChecked(.unusable(reason: "etcd has not been checked yet")))
        }
        let (controlPlane, lineage) = (loop.snapshot.controlPlane, loop.snapshot.lineage ?? 0)
        guard controlPlane.engine == .builtin else {
            // Valid for a migration back to etcd that follows before the next check.
            if loop.summary.leader != nil { loop.take(.migrationTargetChecked(.ready(client.target))) }
            return next()
        }
        client.execute(.transaction(EtcdProbe.transaction)) { response in
            let problem: String? =
                switch response {
                case .transaction(_, _, let values):
                    EtcdProbe.problem(
                        in: values, cluster: self.cluster, lineage: lineage, controlPlane: controlPlane)
                case .failed(let failure): failure.reason
                default: "unexpected response from etcd"
                }
            let target: MigrationTarget = problem.map { .unusable(reason: $0) } ?? .ready(client.target)
            loop.queue.async { loop.take(.migrationTargetChecked(target)) }
            next()
        }
    }
}
