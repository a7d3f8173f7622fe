import ClusterConfiguration
import ClusterModel
import KeyCatalog
import LogModel
import ManagementModel
import NodeCore

// Migration between the engines, and the control plane's part of the status.

extension ClusterNodes {
    /// Returns when the new engine serves reads. Repeating the request waits for a migration in progress.
    package func migrate(_ request: MigrateControlPlane, requestID: RequestID) async throws(ManagementError)
        -> ControlPlaneStatus
    {
        let engine: ControlPlane.Engine = request.to == .etcd ? .etcd : .builtin
        func hasSwitched() async -> Bool { await onLoop { $0.snapshot.controlPlane.engine } == engine }
        // Both read the catalog, because this node may not have heard of an earlier migration yet.
        if await hasSwitched() { try await waitForNewEngine(requestID) } else { try await readBarrier() }
        let (current, checked) = await onLoop { ($0.snapshot.controlPlane, $0.snapshot.migrationTarget) }
        guard current.engine != engine else { return await report().controlPlane }
        let migration = Migration(
            to: engine, epoch: current.epoch + 1,
            target: engine == .etcd ? try target(checked, requestID) : nil)
        do throws(ManagementError) {
            _ = try await ask(.change(.migrate(migration)), requestID: requestID)
        } catch {
            // The leader can fail after the commit.
            guard await hasSwitched() else { throw error }
        }
        try await waitForNewEngine(requestID)
        return await report().controlPlane
    }

    private func waitForNewEngine(_ requestID: RequestID) async throws(ManagementError) {
        let deadline = ContinuousClock.now + .seconds(15)
        while (try? await readBarrier()) == nil {
            guard ContinuousClock.now < deadline, (try? await Task.sleep(for: .milliseconds(200))) != nil
            else {
                let reason = await report().controlPlane.etcd?.error ?? "no leader has been elected yet"
                throw ManagementError(
                    .timeout,
                    detail: "The migration is committed, but the new engine is unavailable: \(reason).",
                    whatToDo: "It continues automatically. Repeat the command to wait for it.",
                    requestID: requestID)
            }
        }
    }

    private func target(_ checked: MigrationTarget?, _ requestID: RequestID) throws(ManagementError) -> String
    {
        let reason: String
        switch checked {
        case .ready(let target): return target
        case .unusable(let cause): reason = "cannot use etcd: \(cause)"
        case nil: reason = "was started without controlPlane.etcd in node.yaml"
        }
        throw ManagementError(
            ClientRefusal.migrationBlocked("node \(configuration.node) \(reason)"), requestID: requestID)
    }
}

extension StatusReport {
    var controlPlane: ControlPlaneStatus {
        let isOnEtcd = node.controlPlane.engine == .etcd
        var etcd = configuration.etcd.map {
            ControlPlaneStatus.Etcd(endpoints: $0.endpoints, prefix: $0.prefix)
        }
        etcd?.error = node.log.condition.outage
        etcd?.unreachable = unreachableEtcdEndpoints
        if !isOnEtcd, case .unusable(let reason) = node.migrationTarget { etcd?.error = reason }
        return ControlPlaneStatus(
            engine: isOnEtcd ? .etcd : .builtin, available: haltReason == nil && node.log.leader != nil,
            etcd: etcd)
    }

    func addControlPlaneConditions(to list: inout ConditionList) {
        guard let etcd = controlPlane.etcd else { return }
        let id = node.settings.id
        if node.controlPlane.engine == .etcd {
            for member in etcd.unreachable where etcd.error == nil {
                list.add(
                    .etcdProblem, cause: "node \(id) cannot use the etcd member \(member)",
                    remedy: "check the member and its address", affected: [.node(id)])
            }
        } else if let error = etcd.error {
            list.add(
                .etcdProblem, cause: "node \(id) could not migrate to its configured etcd: \(error)",
                remedy: "check etcd, and controlPlane in node.yaml", affected: [.node(id)])
        } else {
            list.add(
                .configuration, cause: "etcd is configured but not in use",
                remedy:
                    "run 'hsmcluster control-plane migrate --to etcd', or remove controlPlane from node.yaml")
        }
    }
}
