import ApplicationGateway
import ClusterConfiguration
import ClusterModel
import Dispatch
import Logging
import ManagementModel
import NodeCore
import OperationWire
import Synchronization
import TokenHostLink

// The one place that decides whether this node may serve. The token hosts, the gateway, the API and the readiness check
// follow it. A bad disk or a lost quorum alone is no reason to stop: the node must know that it has missed something,
// or the administrator must have set a limit.

/// Confined to the node's queue, except for `outage`.
final class ServiceGuard: @unchecked Sendable {
    // Safe: `published` has a lock, and all other variables are touched only on the node's queue, which is serial.

    private struct Published {
        var outage: ServiceOutage?
        var validUntil: Int64?
    }

    private let logger: Logger
    private let file: WithdrawalFile
    private let published: Mutex<Published>
    private var saved: WithdrawalFile.Content?
    private var lease: QuorumLease
    /// A removal notice is not in the log. It is kept until a leader treats this node as a member again.
    private var wasRemoved = false
    private var lineage: UInt64?
    /// The applied index when the gateway was last seen to have enforced all revoked certificates.
    private var gatewayIndex: UInt64 = 0
    private var announced: ServiceOutage?
    /// What applications are told.
    private(set) var policy: NodeCondition.Policy?

    init(_ configuration: NodeConfiguration, logger: Logger) {
        let lease = QuorumLease(limit: configuration.keyProtection.maxStaleness)
        self.logger = logger
        self.lease = lease
        file = WithdrawalFile(stateDirectory: configuration.stateDirectory, logger: logger)
        published = Mutex(Published(validUntil: lease.validUntil))
    }

    /// Why the node must not serve now. May be read from any thread.
    var outage: ServiceOutage? {
        let state = published.withLock { $0 }
        return state.outage ?? (state.validUntil.map { ServiceTerms.now >= $0 } == true ? .unconfirmed : nil)
    }

    /// Call before the node's first event.
    func restore(_ node: inout Node) {
        guard let content = file.saved else { return }
        node.restoreWithdrawals(
            lineage: content.lineage, due: content.due, enforcedByAll: content.enforcedByAll)
        (saved, lineage, wasRemoved) = (content, content.lineage, content.isRemoved)
    }

    /// Call with every tick.
    /// - Parameter failure: Why the node has stopped following the log, if it has.
    func update(_ node: inout Node, failure: ServiceOutage?, _ outside: NodeLoop.Outside) {
        let withdrawals = node.withdrawals
        let (written, applied) = (outside.publisher.policy.writtenIndex, node.appliedIndex.rawValue)
        if lineage != withdrawals.lineage {
            (lineage, wasRemoved, policy) = (withdrawals.lineage, false, nil)
        }
        if node.isRemoved { wasRemoved = true }

        // Following every policy would notify all applications and token hosts of each new key.
        var enforced = policy?.enforced ?? written
        if enforced < withdrawals.latest || written < enforced { enforced = written }
        policy = NodeCondition.Policy(enforced: enforced, required: withdrawals.due)

        let isCatchingUp = outside.publisher.policy.isCatchingUp
        if !isCatchingUp {
            lease.advance(applied: node.appliedIndex, withdrawal: withdrawals.applied, policyIndex: written)
        }
        // After a restart, the policy on file can be ahead of the catalog, which token hosts do not need.
        let ofHosts: ServiceOutage? =
            failure ?? (wasRemoved ? .removed : enforced < withdrawals.due ? .behind : nil)
        let ofNode: ServiceOutage? = ofHosts ?? (applied < withdrawals.due ? .behind : nil)
        let validUntil = lease.validUntil
        published.withLock { $0 = Published(outage: ofNode, validUntil: validUntil) }
        outside.hosts.impose(
            ServiceTerms(policyIndex: enforced, isSuspended: ofHosts != nil, validUntil: validUntil))
        announce(to: outside.gateway, node.settings)

        let hosts = outside.hosts.acknowledged
        if outside.gateway.hasEnforcedRevocations { gatewayIndex = applied }
        node.confirmWithdrawals(
            through: isCatchingUp ? 0 : min(hosts?.policyIndex ?? 0, applied, gatewayIndex),
            hasStopped: wasRemoved && hosts?.isSuspended == true)
        let content = WithdrawalFile.Content(
            lineage: withdrawals.lineage, due: withdrawals.due,
            enforcedByAll: min(node.enforcedByAll, withdrawals.latest), isRemoved: wasRemoved)
        if content != saved { file.save(content) }
        saved = content
    }

    /// Asks a quorum for its commit index, to renew the lease or to find out that an outage has no cause any more.
    func consultQuorum(through loop: NodeLoop, latestWithdrawal: UInt64) {
        let now = ServiceTerms.now
        if let request = lease.overdueRead(at: now) { loop.cancel(request) }
        guard lease.validUntil != nil || announced != nil, !loop.lacksQuorum, !loop.isRemoved,
            lease.beginRead(at: now)
        else { return }
        let request = loop.ask(.confirmRead, fresh: .fresh()) { [self] reply in
            loop.queue.async { [self] in
                guard case .committed(let index) = reply else {
                    return lease.readEnded(nil, at: ServiceTerms.now)
                }
                lease.readEnded(index, at: ServiceTerms.now)
                wasRemoved = loop.isRemoved
                if index.rawValue < latestWithdrawal { loop.forgetWithdrawals(after: index) }
            }
        }
        lease.readStarted(request)
    }

    private func announce(to gateway: ApplicationGateway, _ node: NodeSettings) {
        let current = outage
        guard current != announced else { return }
        announced = current
        // A witness always rejects applications.
        guard !node.isWitness else { return }
        let reason = current?.description(of: node.id)
        // A relayed call is authorized by the token host that executes it.
        gateway.rejectApplications(reason, exceptLocal: current == .behind || current == .unconfirmed)
        guard let reason else { return logger.info("this node serves applications again") }
        logger.warning("this node serves no applications: \(reason)")
    }
}
