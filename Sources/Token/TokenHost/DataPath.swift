import ClusterModel
import DirectChannel
import Glibc
import OperationWire
import PKCS11
import RingLink
import Synchronization
import TokenHostLink

// The way of applications to the module: one hop over shared memory (RingLink), without the node. It has
// threads and sessions of its own, so that the node's rare and long requests and the applications' many short
// ones don't wait for each other. When it can't be set up, the token host goes on serving its node.

/// The data path of one token host. The methods may be called from any thread.
final class DataPath: Sendable {
    private let path: String
    private let log: HostLog
    private let custodian: Custodian
    private let threads: Int
    private let users: [ApplicationUser]
    private let desk: ObjectDesk
    private let endpoint: EndpointName
    private let vendor: String?
    private let policy: KeyPolicyFile?
    let gate: ServiceGate
    private let isLoggedIn = Atomic(false)
    private let shared = Monitor<RingServer?>(nil)
    private let service = Monitor<DataService?>(nil)
    /// The processes of the nodes that are linked, by their links.
    let nodes = Monitor<[UInt64: Int32]>([:])

    init(
        configuration: TokenHostConfiguration, custodian: Custodian, log: HostLog, desk: ObjectDesk
    ) {
        self.desk = desk
        path = configuration.dataSocketPath
        threads = configuration.sessionThreads
        users = configuration.users ?? []
        endpoint = configuration.endpoint
        vendor = configuration.vendor
        policy = configuration.keyPolicyPath.map { KeyPolicyFile(path: $0) }
        gate = ServiceGate(policy: policy, awaitsTerms: configuration.awaitsTerms == true)
        self.custodian = custodian
        self.log = log
    }

    /// Begins to serve. Once.
    /// - Parameter submit: Queues a request for the threads that serve the node.
    func start(submit: @escaping @Sendable (EndpointJob) -> Bool) {
        let incarnation = UInt64.random(in: 1 ... .max)
        let service = DataService(
            custodian: custodian, incarnation: incarnation,
            login: DataLogin(users: UserDirectory(configured: users, policy: policy)), desk: desk,
            nodes: nodes, endpoint: endpoint, vendor: vendor, policy: policy, gate: gate, submit: submit)
        self.service.change { $0 = service }
        do throws(RingServerError) {
            let server = try RingServer(
                settings: RingServerSettings(
                    path: path, workers: threads, incarnation: incarnation), service: service)
            service.saturation.publish(on: server)
            ModuleCalls.observeSlowCalls { [saturation = service.saturation] in saturation.announce() }
            try server.start()
            shared.change { $0 = server }
        } catch {
            log.line("applications can't be served at \(path): \(error)")
        }
    }

    /// Tells applications how the token is.
    func announce(_ state: TokenHostState) {
        let hasLogin = if case .serving(let token, _) = state { token.isLoggedIn } else { false }
        isLoggedIn.store(hasLogin, ordering: .relaxed)
        announceAvailability()
    }

    /// Call regularly, because the terms can expire.
    func announceAvailability() {
        let isServing = isLoggedIn.load(ordering: .relaxed) && gate.isOpen
        shared.look { $0?.announce(isServing ? .serving : .notServing) }
    }

    func impose(_ terms: ServiceTerms) {
        gate.impose(terms)
        shared.look { $0?.announce(policyIndex: terms.policyIndex) }
        announceAvailability()
    }

    /// Counts a request of the node.
    func count(_ request: EndpointRequest, nanoseconds: Int64, failure: EndpointFailure?) {
        guard let kind = request.kind else { return }
        let hasFailed = failure != nil
        service.look { $0 }?.didServeNode(request, as: kind, nanoseconds: nanoseconds, failure: failure)
        shared.look {
            $0?.count(RingDeed(kind: kind.rawValue, hasFailed: hasFailed), nanoseconds: nanoseconds)
        }
    }

    func takeActivity() -> ApplicationActivity? {
        guard let service = service.look({ $0 }) else { return nil }
        if service.clients.all.contains(where: \.usesOlderProvider) { service.activity.noteOlderProvider() }
        return service.activity.take(with: service.receipts.take())
    }

    /// - Parameter reported: The connections that the node already knows.
    func takeUsage(after reported: inout [ApplicationConnection]?) -> HostUsage? {
        guard let service = service.look({ $0 }) else { return nil }
        var usage = service.usage.take()
        let connections = service.clients.all.compactMap { $0.connection(among: nodes) }
        if connections != reported { (usage.connections, reported) = (connections, connections) }
        return usage == HostUsage() ? nil : usage
    }

    func assessCalls() -> CallAssessment? {
        service.look { $0 }?.recentCalls.assess(longest: vitals().longestMilliseconds, at: RingClock.now())
    }

    /// Call regularly: an HSM that is out of service receives no request that would notice it.
    func followPolicy() {
        guard let service = service.look({ $0 }) else { return }
        service.invalidatePackagingIfWithdrawn()
        service.sealingKey.expire()
        service.cleanUpSessions()
        service.enforcesSessionKeyRules()
    }

    /// What its threads are doing.
    func vitals() -> (busy: Int, longestMilliseconds: Int64) {
        guard let vitals = shared.look({ $0?.vitals() }) else { return (0, 0) }
        return (vitals.busy, vitals.longestNanoseconds / 1_000_000)
    }

    /// Takes no more requests.
    func stop() { shared.look { $0?.stop() } }

    /// Waits until all threads have ended; false when `end` comes first.
    func waitUntilStopped(_ end: HostInstant) -> Bool {
        guard let server = shared.look({ $0 }) else { return true }
        let left = max(0, end.milliseconds(since: HostInstant.now))
        return server.waitUntilStopped(until: RingClock.now() + left * 1_000_000)
    }
}

/// Serves requests of applications.
final class DataService: RingService {
    let custodian: Custodian
    let incarnation: UInt64
    let login: DataLogin
    let clients = DataClients()
    let activity = ActivityLog()
    let usage = UsageLog()
    let recentCalls = RecentCalls()
    let saturation = Saturation()
    let loadShedding = LoadShedding()
    let desk: ObjectDesk
    let nodes: Monitor<[UInt64: Int32]>
    let endpoint: EndpointName
    /// Whose definitions of vendor mechanisms apply.
    let vendor: String?
    /// Nil if an older node started this token host.
    let policy: KeyPolicyFile?
    private let gate: ServiceGate
    let storageKeyRequest: Monitor<StorageKeyRequest> = Monitor(StorageKeyRequest())
    let receipts: ResultReceipts
    let proofs: ReplicaProofs
    /// Saves searches. An entry counts only while `HandleRegistry` holds it valid, and is verified at each use.
    let handles: UnfairMutex<[ObjectReference: ObjectHandle]> = UnfairMutex([:])
    /// The public keys for verifying signatures, by the private key's CKA_ID; nil if the last attempt to read one has
    /// failed. An entry ends when the policy has another public value for the key, and when a signature is invalid.
    let verificationKeys: UnfairMutex<[[UInt8]: VerificationKey?]> = UnfairMutex([:])
    let sealingKey: SealingKeyCache = SealingKeyCache()
    let sessionCleanup: SessionCleanup = SessionCleanup()
    /// Counts the signatures that only the HSM can verify, for their sample.
    let signatures = Atomic<UInt64>(0)
    /// Until this time of `RingClock`, device errors are not blamed on the input.
    let unreliableUntil = Atomic<Int64>(.min)
    /// The input that the HSM has rejected, and whose test with valid input it has failed and not passed since.
    let rejectedValidInput: RecentInputKinds = RecentInputKinds(lifetime: .seconds(30))
    let packaging = Monitor<[Int: PackagingSupport]>([:])
    /// The endpoint has been a destination for packages since this process started.
    let wasPackageDestination = Atomic(false)
    /// See `enforcesSessionKeyRules`.
    let hasSeenOtherMakes: Atomic<Bool> = Atomic(false)
    /// Counts the invalidations of `packaging`.
    let packagingEpoch = Atomic<UInt64>(0)

    init(
        custodian: Custodian, incarnation: UInt64, login: DataLogin, desk: ObjectDesk,
        nodes: Monitor<[UInt64: Int32]>, endpoint: EndpointName, vendor: String?, policy: KeyPolicyFile?,
        gate: ServiceGate, submit: @escaping @Sendable (EndpointJob) -> Bool
    ) {
        self.gate = gate
        self.endpoint = endpoint
        self.vendor = vendor
        receipts = ResultReceipts(endpoint: endpoint)
        proofs = ReplicaProofs(receipts: receipts, saturation: saturation, submit: submit)
        self.policy = policy
        self.nodes = nodes
        self.login = login
        self.desk = desk
        self.custodian = custodian
        self.incarnation = incarnation
    }

    func cleanUpSessions() {
        if let token = try? custodian.dataToken() { sessionCleanup.start(on: token, of: clients) }
    }

    /// The socket's mode admits the group as well. Its members have to log in, so there must be somebody to log in as.
    func mayConnect(_ peer: RingPeer) -> Bool {
        peer.user == geteuid() || peer.user == 0 || login.isRequired
    }

    /// A node connects for each application that it serves over the network.
    func connectionLimit(of peer: RingPeer) -> Int {
        nodes.look { $0.values.contains(peer.process) }
            ? Self.connectionsOfNode : RingLimits.connectionsOfProcess
    }

    /// Half of all, so that those of this machine find room.
    private static let connectionsOfNode = RingLimits.connections / 2

    func connected(_ client: UInt64, _ peer: RingPeer, _ notes: RingClientNotes) {
        clients.add(client, peer, notes, incarnation: incarnation)
    }

    func disconnected(_ client: UInt64) {
        guard let gone = clients.remove(client) else { return }
        // Closing sessions calls the module, which may take its time; not on this thread.
        try? OwnedThread.start { gone.close() }
    }

    /// Only a node authenticates connections. Without users, a token host admits everybody, and so no remote client.
    func makeChannel(on socket: ChannelSocket, parameters: UnsafeRawBufferPointer, from peer: RingPeer)
        -> (any HostChannel)?
    {
        guard login.isRequired, nodes.look({ $0.values.contains(peer.process) }) else { return nil }
        return DirectChannel(on: socket, parameters: parameters)
    }

    func makeWorker() -> any RingWorker { GatedWorker(DataWorker(self), behind: gate) }
}
