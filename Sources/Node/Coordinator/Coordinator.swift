import ApplicationGateway
import ClusterConfiguration
import ClusterModel
import ClusterTransport
import Dispatch
import EtcdLog
import Gossip
import KeyCatalog
import LogModel
import Logging
import ManagementModel
import NodeCore
import Storage
import TokenHostLink
import TransportSecurity

// One node with everything it stands on: its stores, its links, its token hosts, and the loop that drives the
// pure machine between them.

/// A running node. All members may be called from any thread.
package final class Coordinator: Sendable {
    private let configuration: NodeConfiguration
    private let loop: NodeLoop
    private let logger: Logger
    private let transport: ClusterTransport
    private let space: DiskSpace
    private let writer: DurableWriter
    private let hosts: EndpointHosts
    private let activity: ActivityRecorder
    private let logStore: LogStore
    private let catalogStore: CatalogStore
    private let publisher: DirectoryPublisher
    private let gateway: ApplicationGateway
    private let ownRings: OwnRings
    private let elections = ElectionCount()
    private let nodes: ClusterNodes
    private let cards: ClusterCards
    private let keys: ClusterKeys
    private let access: ClusterAccess
    private let campaignRunner = SingleRun()
    private let resealingRunner = SingleRun()
    private let catchUpRunner = SingleRun()
    private let firstAdministrator: FirstAdministrator
    private let auditSigner: AuditSigner
    private let certificateWatch: CertificateWatch
    private let clientCertificates: CertificateUseStore
    /// What the node offers to its API; may be asked as soon as the node has been started.
    package let service: ClusterService

    /// Opens the node's state and prepares everything; nothing is sent or answered before `start`.
    ///
    /// - Parameters:
    ///   - configuration: as read from its file.
    ///   - tokenHostProgram: the path of `hsmtokend`.
    ///   - tokenHostSocket: where a service manager starts it; nil for children of this process.
    ///   - etcd: the client for `configuration.etcd`; nil if etcd is not configured.
    /// - Throws: `StorageError`, `RecoveryProblem`, `CatalogRowError`, `TransportSetupError` or `CoordinatorError`,
    ///   each
    ///   saying what to do.
    package init(
        configuration: NodeConfiguration, tokenHostProgram: String, tokenHostSocket: String? = nil,
        etcd: (any EtcdExecutor)?, logger: Logger
    ) throws {
        self.configuration = configuration
        self.logger = logger
        ownRings = OwnRings(stateDirectory: configuration.stateDirectory, node: configuration.node)
        let auditReader = AuditReader()
        auditSigner = AuditSigner(interval: configuration.auditInterval, reader: auditReader)
        firstAdministrator = FirstAdministrator(configuration: configuration, logger: logger)
        let tls = configuration.tls
        certificateWatch = CertificateWatch(
            node: configuration.node,
            files: [tls.certificate, tls.key, tls.authority, tls.passphraseFile].compactMap(\.self),
            logger: logger)
        try StateDirectory.make(configuration.stateDirectory)
        try StoppedNode.requireInForce(configuration.stateDirectory)
        // A node that joins learns from the cluster who votes.
        let voters = configuration.isJoining ? [] : configuration.nodes.map(\.id).sorted()
        let stateDirectory = configuration.stateDirectory
        let reserve = DiskReserve(directory: stateDirectory)
        let stores = try Self.stores(
            configuration, VoterConfiguration(voters: voters, learners: []), reserve)
        let (logStore, catalogStore) = (stores.log, stores.catalogStore)
        self.logStore = logStore
        self.catalogStore = catalogStore
        if stores.completedInstallation {
            logger.info("completed a snapshot installation that was interrupted by a crash")
        }
        for finding in stores.findings { logger.critical("\(finding)") }
        let settings = Self.settings(configuration, voters)
        let start = LogStart(
            settings: settings, controlPlane: stores.recovered.controlPlane(configured: configuration.engine),
            state: stores.recovered, appliedIndex: stores.appliedIndex,
            incarnation: Clock.wallClockMilliseconds, seed: UInt64.random(in: 0 ... .max))
        // The settings above provide both engines.
        guard let log = start.engine() else { preconditionFailure("no engine") }
        let node = Node(
            settings: settings, log: log, controlPlane: start.controlPlane, catalog: stores.catalog,
            appliedIndex: stores.appliedIndex,
            incarnation: Incarnation(start.incarnation), seed: UInt64.random(in: 0 ... .max),
            at: Clock.moment)
        // On the same thread as the links: what arrives is dealt with, and answered, without waking another one.
        let queue = DispatchQueue(
            label: "hsmcluster.node", qos: .userInitiated, target: ClusterTransport.sourceQueue)
        let loop = NodeLoop(
            node: node, etcd: EtcdRuntime(cluster: configuration.cluster, client: etcd),
            access: AccessBoard(configuration),
            audit: AuditSpool(directory: stateDirectory, logger: logger),
            serviceGuard: ServiceGuard(configuration, logger: logger), queue: queue, logger: logger)
        self.loop = loop
        clientCertificates = CertificateUseStore(
            directory: stateDirectory, earlier: loop.audit.certificates, logger: logger)
        let transport = try Self.transport(configuration, node, queue) { event in
            loop.take(event)
        }
        self.transport = transport
        space = DiskSpace(reserve) { isFull in queue.async { loop.take(.storageImpeded(isFull)) } }
        writer = DurableWriter(
            logStore: logStore, catalogStore: catalogStore, space: space,
            onPersisted: { batches in
                let isAlone = batches.count == 1 && batches[0].entries.count == 1
                NodeLoop.release(batches, through: transport, isAlone: isAlone)
                guard let last = batches.last else { return }
                guard !isAlone else { return loop.runHere { $0.take(.persisted(last.token)) } }
                queue.async { loop.take(.persisted(last.token)) }
            },
            onSnapshot: { event in queue.async { loop.take(event) } },
            onFailure: { error in queue.async { loop.halt("\(error)") } })
        activity = ActivityRecorder(loop: loop)
        hosts = EndpointHosts(
            configuration: configuration, program: tokenHostProgram, requestSocket: tokenHostSocket,
            queue: queue,
            logger: logger, activity: activity,
            onState: { endpoint, state in loop.take(state, of: endpoint) },
            onObjects: { endpoint in
                { id, request, caller, done in
                    loop.askForObjects(
                        id, request, of: caller, configuration, through: endpoint, done)
                }
            })
        let gatewaySettings = GatewaySettings(configuration)
        try StateDirectory.make(gatewaySettings.runDirectory, isShared: true)
        let gateway = try ApplicationGateway(settings: gatewaySettings, logger: logger)
        self.gateway = gateway
        publisher = try DirectoryPublisher(configuration: configuration, logger: logger) {
            gateway.directoryChanged()
        }
        let handle = NodeHandle(
            configuration: configuration, loop: loop,
            calls: EndpointCalls(
                loop: loop, keys: publisher.board, rings: ownRings, gateway: gateway, activity: activity,
                logger: logger),
            keyBoard: publisher.board, activity: activity, logger: logger,
            clientCertificates: clientCertificates, validity: { transport.validity })
        cards = ClusterCards(handle: handle)
        keys = ClusterKeys(handle: handle)
        access = ClusterAccess(handle: handle)
        nodes = ClusterNodes(
            handle: handle, elections: elections, rings: ownRings, auditReader: auditReader)
        let parts: [any ServicePart] = [
            nodes, ClusterEndpoints(handle: handle, tokenHostProgram: tokenHostProgram), keys, cards.keyUse,
            cards,
            access, ClusterPartitions(handle: handle), ClusterRecovery(handle: handle),
            ClusterSealing(handle: handle), ClusterMechanisms(handle: handle),
        ]
        var base = ClusterService(node: nodes, access: access)
        base.enforcement = nodes
        service = parts.reduce(into: base) { $1.register(in: &$0) }
    }

    /// Opens the stores; on a full disk, once more with the room of the reserve.
    private static func stores(
        _ configuration: NodeConfiguration, _ voters: VoterConfiguration, _ reserve: DiskReserve
    ) throws -> NodeStores {
        func open() throws -> NodeStores {
            try NodeStores(
                directory: configuration.stateDirectory, cluster: configuration.cluster,
                node: configuration.node, initialConfiguration: voters)
        }
        do {
            return try open()
        } catch StorageError.diskFull(let path) {
            guard reserve.release() else { throw StorageError.diskFull(path: path) }
            return try open()
        }
    }

    private static func settings(_ configuration: NodeConfiguration, _ voters: [NodeID]) -> NodeSettings {
        var settings = NodeSettings(
            id: configuration.node, voters: voters, endpoints: configuration.endpoints.map(\.name))
        settings.nodes = records(of: configuration)
        settings.site = configuration.site
        settings.replicaChecks = configuration.replicaChecks
        settings.proposedIdentity = TokenOwner(
            cluster: configuration.cluster, clusterID: .random(in: 1 ... .max),
            incarnation: Clock.wallClockMilliseconds)
        settings.isWitness = configuration.isWitness
        settings.hasVault = configuration.softwareStore != nil
        for endpoint in configuration.endpoints {
            settings.endpointNodes[endpoint.name] = endpoint.nodes
            settings.endpointSites[endpoint.name] = endpoint.site
            settings.endpointVendors[endpoint.name] = endpoint.effectiveVendor
        }
        settings.hasNewAddresses = configuration.hasNewAddresses
        settings.minimumReplicas = configuration.replicas.minimum
        settings.repairSources = configuration.replicas.sources
        settings.callDeadline = configuration.deadlines.endpointCall
        settings.generationDeadline = configuration.deadlines.generation
        settings.requestDeadline = configuration.deadlines.generation + .seconds(8)
        settings.raft = BuiltinLog.productionSettings
        settings.externalLog = { [cluster = configuration.cluster] in EtcdLog(cluster: cluster, $0) }
        return settings
    }

    static func records(of configuration: NodeConfiguration) -> [NodeRecord] {
        configuration.nodes.map {
            NodeRecord(id: $0.id, peerAddress: "\($0.address)", apiAddress: "\($0.api)")
        }
    }

    private static func transport(
        _ configuration: NodeConfiguration, _ node: Node, _ queue: DispatchQueue,
        onEvent: @escaping @Sendable (TransportEvent) -> Void
    ) throws -> ClusterTransport {
        var settings = TransportSettings()
        settings.jitterSeed = UInt64.random(in: 0 ... .max)
        let listener = configuration.peerListener
        return try ClusterTransport(
            local: configuration.node, clusterName: configuration.cluster,
            listen: .address(host: listener.host, port: UInt16(listener.port)),
            peers: PeerAddress.of(node.peerRecords),
            identity: configuration.identity, lineage: node.lineage, settings: settings,
            delivery: queue,
            onEvent: onEvent)
    }

    /// Begins to take part. `onRole` is called, from the node's queue, with every change of role or leader.
    /// - Throws: `TransportSetupError` when the port for peers cannot be opened.
    package func start(onRole: @escaping @Sendable (RoleSummary) -> Void = { _ in }) throws {
        let (publisher, hosts, activity) = (publisher, hosts, activity)
        let bridge = GatewayBridge(
            transport: transport, loop: loop, publisher: publisher, certificates: clientCertificates)
        let catchUp = catchUpRunner
        loop.queue.sync {
            let (campaigns, resealings) = (campaignRunner, resealingRunner)
            let (ownRings, cards, keys, access) = (ownRings, cards, keys, access)
            let (firstAdministrator, signer) = (firstAdministrator, auditSigner)
            let (auditWriter, auditSender) = (SingleRun(), SingleRun())
            loop.onLook = { node, isTimeForDuties in
                publisher.consider(node)
                hosts.note(rejected: node.catalog.endpoints.filter { $0.value.rejectedBy != nil }.keys)
                guard isTimeForDuties else { return }
                if publisher.isCatchingUp {
                    catchUp.begin {
                        await withCheckedContinuation { done in bridge.synchronize { _ in done.resume() } }
                    }
                }
                let (trail, terms) = (node.catalog.audit, ClusterAccess.EventTerms(node))
                auditWriter.begin { await access.streamAudit(trail) }
                auditSender.begin { await access.submitEvents(terms) }
                guard !node.isWitness else { return }
                activity.flush(node)
                ownRings.keep(node.endpointNames)
                if node.isLeader, node.catalog.runningCampaign != nil {
                    campaigns.begin { await cards.runCampaign() }
                }
                if node.hasToReseal { resealings.begin { await keys.advanceResealing() } }
                signer.consider(node) { await access.signAudit() }
                access.loop.components.prune(node.catalog.access.rules.ceremonies ?? [])
                firstAdministrator.consider(node) { command in
                    await (try? access.change(command, Identifier128.fresh())) != nil
                }
            }
            let stateDirectory = configuration.stateDirectory
            // The node stops all the same when the disk does not take the note; the next start hears it again.
            loop.onOvertaken = { try? StoredLineage.markOvertaken(in: stateDirectory) }
            let elections = elections
            loop.start(
                .init(
                    writer: writer, transport: transport, hosts: hosts, gateway: gateway, publisher: publisher
                )
            ) {
                summary in
                elections.take(summary)
                onRole(summary)
            }
        }
        space.begin()
        try transport.start()
        loop.queue.sync { hosts.begin(loop.snapshot.servedEndpoints) }
        // The gateway must not admit clients by the settings of the previous run.
        loop.queue.sync { publisher.consider(loop.snapshot) }
        publisher.flush()
        try gateway.start(in: bridge)
        nodes.startReporting(through: transport)
    }

    /// Takes renewed certificates up from now on. `reload` has whoever else uses the files read them anew.
    package func followCertificates(reload: @escaping @Sendable () throws -> Void) {
        let (transport, gateway) = (transport, gateway)
        certificateWatch.begin(
            CertificateWatch.Duties(
                reload: {
                    try transport.reloadIdentity()
                    try gateway.reloadIdentity()
                    try reload()
                }, validity: { transport.validity },
                handOver: { [weak self] in
                    guard let self, loop.queue.sync(execute: { self.loop.isLeading }) else { return false }
                    handOverLeadership()
                    return true
                }))
    }

    /// Calls `completion` once, when the node has connected to the cluster or has waited a few seconds for that.
    package func afterConnecting(_ completion: @escaping @Sendable () -> Void) {
        loop.afterConnecting(completion)
    }

    /// False when the node's own queue has not moved for a while: something it must never do blocks it. A
    /// node that has stopped taking part says so, and counts as responsive.
    package var isResponsive: Bool { loop.isResponsive }

    /// Hands leadership over, stops taking part and closes the stores. Token hosts go on, to be found again,
    /// unless `stopTokenHosts`. Blocks for 25 seconds at most.
    package func stop(stopTokenHosts: Bool = false) {
        handOverLeadership()
        gateway.drain()
        transport.stop()
        gateway.stop()
        loop.queue.sync { loop.halt("the node is shutting down", isFailure: false) }
        let flushed = DispatchSemaphore(value: 0)
        DispatchQueue.global().async { [self] in
            writer.flush()
            loop.audit.close()
            clientCertificates.save()
            publisher.flush()
            flushed.signal()
        }
        let isFlushed = flushed.wait(timeout: .now() + .seconds(5)) == .success
        let group = DispatchGroup()
        loop.queue.sync { hosts.stop(killHosts: stopTokenHosts, group) }
        _ = group.wait(timeout: .now() + .seconds(8))
        // Like a crash, this loses nothing that was acknowledged.
        guard isFlushed else {
            return logger.error("stopping although the disk has not completed its writes")
        }
        try? logStore.close()
        try? catalogStore.close()
    }

    // MARK: Handing over

    /// The longest that a stopping leader waits for its successor.
    static let longestHandover = DispatchTimeInterval.seconds(1)

    /// If this node leads, lets another one lead before it goes; an election would take ten times as long. Blocks
    /// for `longestHandover` at most, and must not be called on the node's queue.
    func handOverLeadership() {
        let done = DispatchSemaphore(value: 0)
        let fresh = Identifier128.fresh()
        loop.queue.async {
            guard self.loop.summary.role == .leader, self.loop.haltReason == nil else {
                done.signal()
                return
            }
            _ = self.loop.ask(.transferLeadership(to: nil), fresh: fresh) { _ in done.signal() }
        }
        _ = done.wait(timeout: .now() + Self.longestHandover)
    }
}

extension PeerAddress {
    /// The addresses that can be read; the catalog takes others from nobody but an older version.
    static func of(_ records: [NodeRecord]) -> [PeerAddress] {
        records.compactMap { record in
            guard let address = NetworkAddress(record.peerAddress) else { return nil }
            return PeerAddress(node: record.id, host: address.host, port: UInt16(address.port))
        }
    }
}
