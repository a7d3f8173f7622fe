import ClusterModel
import Glibc
import OperationWire
import PKCS11
import RingLink
import Synchronization
import TokenHostLink
import TokenOperations

// What a token host keeps for each client: the session objects that it made. Each session of an application
// that makes objects has one session of the module behind it, since that is what their life hangs on (PKCS#11
// v2.40 §5.6, C_CloseSession). Every thread can use them, if necessary by borrowing that session;
// that a client uses only its own is checked here.

/// A session of the module with its token.
final class DataSession {
    var session: Session
    /// Objects that end with it, although the module counts them as another session's.
    private var adopted: [ObjectHandle] = []

    init(_ session: consuming Session) { self.session = session }

    deinit {
        session.cancelOperations()
        for object in adopted { try? session.destroyObject(object) }
    }

    func adopt(_ objects: [ObjectHandle]) { adopted = adopted.filter(\.isValid) + objects }
}

/// Bounds of what one client may keep here.
enum DataLimits {
    /// The most sessions with objects.
    static let sessions = 1_024
    /// The most operations in pieces at once.
    static let streams = 256
    /// The most keys in one digest.
    static let digestedKeys = 1_024
    /// The most session objects.
    static let objects = 16_384
}

/// One client's session objects. Used from any thread.
final class DataClient: Sendable {
    /// The input that the HSM has rejected too slowly for this client.
    let lateRejections: RecentInputKinds = RecentInputKinds(lifetime: .seconds(6))

    /// What is known of a session object.
    struct Owned {
        var handle: ObjectHandle
        /// The session of the application that it belongs to.
        var session: UInt64
        /// CKA_PRIVATE: it goes when the application logs out.
        var isPrivate: Bool
        /// Of a copy of a key of the cluster: what that key may do. Such a copy is for one thing, to become another key
        /// of the cluster; anything else could take it out of the token.
        var rulesOfOriginal: [ObjectAttribute]?
        /// CKA_ALWAYS_AUTHENTICATE.
        var needsAuthentication = false
        /// The value is too weak for a master key.
        var isWeak = false
        /// Read-only attributes such as CKA_LOCAL as of generation. They replace those of an unwrapped copy.
        var history: [ObjectAttribute] = []
        /// The components of a generated public key, which have been read for its package and cannot change.
        var publicComponents: [ObjectAttribute] = []
        /// See `SessionKeyPackage`.
        var sealedPackage: [UInt8]?
        /// The package of the generated key that this is a copy of.
        var packageOfOriginal: [UInt8]?
        /// CKA_UNWRAP_TEMPLATE, packed.
        var unwrapTemplate: [UInt8]?
        /// Set for a carrier: the unwrapping key requires these attributes of the token key that it becomes.
        var requiredAttributes: [ObjectAttribute]?
        var supplied = SuppliedKey()
        var provenance = KeyProvenance()
        var lineage: Lineage?
        /// The client has obtained its fingerprint, which is checked like any result.
        var hasFingerprint = false
        /// The template of a public key, from which another session can create it.
        var publicKey: [WireAttribute]?
        var rules: SessionKeyRules = SessionKeyRules()
        /// The cluster has chosen CKA_SENSITIVE or restored the key, so the HSM may have overridden that attribute.
        var mayBeForcedSensitive: Bool = false
        var expendableUse: ExpendableUse?
        /// The number of the request that created it.
        var request: UInt64?
    }

    private struct OpenStream {
        /// The session of the application that it belongs to.
        var owner: UInt64
        var stream: Monitor<DataStream>
        /// The number of the request that began it.
        var request: UInt64?
    }

    /// Clients name objects by numbers that are never reused. Modules reuse handles, so a stale handle could select
    /// another key.
    private static let lastObjectNumber = Atomic<UInt>(0)

    private struct State {
        var owners: [UInt64: Monitor<DataSession>] = [:]
        /// That of the newest owner.
        var registry: HandleRegistry?
        var objects: [UInt: Owned] = [:]
        var streams: [StreamNumber: OpenStream] = [:]
        var unwanted = UnwantedRequests()
        var isGone = false
        var login: UserLogin?
        /// Set by the first login. A connection never changes its partition, so its session objects cannot either.
        var partition: SlotNumber?
        var counter: UseCounter?
        /// Reset whenever the login changes.
        var usage: UsageCounter?
        var provider: (version: String, failovers: UInt64, slot: SlotNumber)?
        /// Looked up once for the connection.
        var localAccount: ApplicationPeer?
        /// Its name for a crash record. Reset whenever the login changes.
        var sender: [UInt8]?
        /// The object list that it is reading.
        var objectList: [UInt8] = []
        /// Sessions whose request was rejected for lack of a login.
        var awaitingAuthentication: Set<UInt64> = []
        /// Sessions that may use a CKA_ALWAYS_AUTHENTICATE key once.
        var authenticated: Set<UInt64> = []
    }
    private let shared = Monitor<State>(State())
    private let requests = Atomic<UInt64>(0)
    private let nextLoginCheck = Atomic<Int64>(.min)
    /// The policy index that the last login check reflects.
    private let checkedIndex = Atomic<UInt64>(0)
    private static let loginCheckNanoseconds: Int64 = 100_000_000
    private let peer: RingPeer
    private let notes: RingClientNotes
    private let incarnation: UInt64

    init(_ peer: RingPeer, _ notes: RingClientNotes, incarnation: UInt64) {
        self.incarnation = incarnation
        self.peer = peer
        self.notes = notes
    }

    /// True when this is the node, working for itself: it has looked who asks.
    func isNode(among nodes: Monitor<[UInt64: Int32]>) -> Bool {
        notes.isOwnWork && nodes.look { $0.values.contains(peer.process) }
    }

    /// Counts a request.
    func noteRequest() { requests.add(1, ordering: .relaxed) }

    /// Whose wrong passwords count together: this machine's user, or the certificate with which an application of
    /// another machine has come to the node. That it does not choose itself, unlike its process.
    func account(among nodes: Monitor<[UInt64: Int32]>) -> String {
        guard nodes.look({ $0.values.contains(peer.process) }) else { return "user \(peer.user)" }
        return notes.origin.split(separator: ",", maxSplits: 1).first.map(String.init) ?? ""
    }

    /// Who it is, and what it has here.
    var report: ClientReport {
        shared.look { state in
            ClientReport(
                process: UInt32(bitPattern: peer.process), user: peer.user,
                name: Array((state.login?.claim.name ?? "").utf8),
                requests: requests.load(ordering: .relaxed), sessions: UInt32(clamping: state.owners.count),
                objects: UInt32(clamping: state.objects.count),
                streams: UInt32(clamping: state.streams.count), failovers: notes.failovers,
                origin: notes.origin)
        }
    }

    /// The session that owns what this session of the application makes, opened when it is the first time.
    func owner(
        _ session: UInt64, open: () throws(PKCS11Error) -> DataSession
    ) throws(PKCS11Error) -> Monitor<DataSession> {
        if let owner = shared.look({ $0.owners[session] }) { return owner }
        guard shared.look({ $0.owners.count < DataLimits.sessions && !$0.isGone }) else {
            throw PKCS11Error(.openSession, .sessionCount)
        }
        let opened = Monitor(try open())
        let registry: HandleRegistry = opened.look { $0.session.registry }
        // Another thread may have been quicker; then this one is closed again.
        return shared.change { state in
            if let present = state.owners[session] { return present }
            state.registry = registry
            if !state.isGone { state.owners[session] = opened }
            return opened
        }
    }

    /// The session that owns an object; nil if it has been closed, and the object with it.
    func owner(of owned: Owned) -> Monitor<DataSession>? { existingOwner(owned.session) }

    func existingOwner(_ session: UInt64) -> Monitor<DataSession>? { shared.look { $0.owners[session] } }

    /// Whether its objects can be used only in the sessions that created them.
    var hasHiddenObjects: Bool { shared.look { $0.registry?.hidesSessionObjects == true } }

    /// See `UnwantedRequests.begin`.
    func begin(_ request: OperationRequest) -> UInt64? { shared.change { $0.unwanted.begin(request) } }

    /// Records what a request has created, so that it can be cancelled later.
    func end(_ ticket: UInt64, objects: [ObjectReference], stream: StreamNumber?) -> UnwantedRequests.Running?
    {
        shared.change { state in
            let ended = state.unwanted.end(ticket)
            for case .hostObject(let number, _) in objects {
                state.objects[UInt(number)]?.request = ended?.number
            }
            if let stream { state.streams[stream]?.request = ended?.number }
            return ended
        }
    }

    /// Ends the stream that a request has begun. Returns its objects, which the caller destroys.
    func cancel(request: UInt64) -> [Owned] {
        let (objects, streams) = shared.change { state in
            state.unwanted.cancel(request: request)
            let objects = state.objects.filter { $0.value.request == request }
            let streams = state.streams.filter { $0.value.request == request }
            for number in objects.keys { state.objects[number] = nil }
            for number in streams.keys { state.streams[number] = nil }
            return (objects, streams)
        }
        withExtendedLifetime(streams) {}
        return Array(objects.values)
    }

    /// Records objects and returns their numbers; nil if there are too many or the client is gone.
    func remember(_ objects: [Owned]) -> [UInt64]? {
        shared.change { state in
            guard !state.isGone, state.objects.count + objects.count <= DataLimits.objects else { return nil }
            return objects.map { owned in
                let number = Self.lastObjectNumber.add(1, ordering: .relaxed).newValue
                state.objects[number] = owned
                return UInt64(number)
            }
        }
    }

    /// Takes an operation in pieces in; false when there are too many, one has this number, or the client is gone.
    func add(_ stream: Monitor<DataStream>, _ number: UInt64, of session: UInt64) -> Bool {
        shared.change { state in
            guard !state.isGone, state.streams.count < DataLimits.streams, state.streams[number] == nil
            else { return false }
            state.streams[number] = OpenStream(owner: session, stream: stream)
            return true
        }
    }

    func stream(_ number: UInt64) -> Monitor<DataStream>? { shared.look { $0.streams[number]?.stream } }

    func removeStream(_ number: UInt64) {
        let removed = shared.change { $0.streams.removeValue(forKey: number) }
        withExtendedLifetime(removed) {}
    }

    /// What the user may do who has logged in; nil for nobody.
    var role: ApplicationUser.Role? { shared.look { $0.login?.role } }
    var grant: UserGrant? { shared.look { $0.login?.grant } }
    var partition: SlotNumber { shared.look { $0.partition } ?? Partition.defaultSlot }
    var usesOlderProvider: Bool { shared.look { $0.login?.claim.isOlderProvider == true } }

    /// Its certificate or local account. Only a node is trusted to state that of another process. Nil if it claims to
    /// be a node and is not known as one: a node can reach the data path before it has connected to the socket, and its
    /// clients must not get the node's own account then.
    func identity(among nodes: Monitor<[UInt64: Int32]>) -> ApplicationPeer? {
        let origin = notes.origin
        if nodes.look({ $0.values.contains(peer.process) }) { return ApplicationPeer(origin: origin) }
        guard origin.isEmpty, !notes.isOwnWork else { return nil }
        if let known = shared.look({ $0.localAccount }) { return known }
        let account = ApplicationPeer.localAccount(id: peer.user, name: peer.accountName)
        shared.change { $0.localAccount = account }
        return account
    }

    /// Whether it is a process of the service's user or of root, and not an application behind a node.
    func isOperator(among nodes: Monitor<[UInt64: Int32]>) -> Bool {
        (peer.user == 0 || peer.user == geteuid()) && !nodes.look { $0.values.contains(peer.process) }
    }

    func caller(among nodes: Monitor<[UInt64: Int32]>) -> ApplicationCaller {
        let isRemote = nodes.look { $0.values.contains(peer.process) }
        // Without the process ID and the port, so that repeated events can be aggregated.
        var parts = notes.origin.split(separator: ",")
        let relay = parts.last?.hasPrefix(" via node ") == true ? String(parts.removeLast()) : ""
        let address = parts.last?.split(separator: " ").last.map {
            $0[..<($0.lastIndex(of: ":") ?? $0.endIndex)]
        }
        let source =
            isRemote ? "\(account(among: nodes)) at \(address ?? "")\(relay)" : "local user \(peer.user)"
        return ApplicationCaller(user: user, partition: partition, source: source)
    }

    /// Its name for a crash record; empty for a node.
    func sender(among nodes: Monitor<[UInt64: Int32]>) -> [UInt8] {
        if let known = shared.look({ $0.sender }) { return known }
        let caller = caller(among: nodes)
        let encoded = isNode(among: nodes) ? [] : CrashRecord.encode(caller)
        // A node can reach the data path before it has connected to the socket.
        let claimsNode = notes.isOwnWork || !notes.origin.isEmpty
        guard !claimsNode || nodes.look({ $0.values.contains(peer.process) }) else { return encoded }
        shared.change { if $0.login?.claim.name == caller.user { $0.sender = encoded } }
        return encoded
    }

    func counter(_ make: () -> UseCounter) -> UseCounter {
        if let known = shared.look({ $0.counter }) { return known }
        let made = make()
        shared.change { $0.counter = made }
        return made
    }

    /// - Parameter slot: Its partition until it has logged in.
    func counter(in log: UsageLog, defaultSlot slot: @autoclosure () -> SlotNumber) -> UsageCounter {
        if let known = shared.look({ $0.usage }) { return known }
        let slot = slot()
        return shared.change { state in
            let counter = log.counter(
                for: ApplicationCaller(user: state.login?.grant?.name, partition: state.partition ?? slot))
            state.usage = counter
            return counter
        }
    }

    func note(_ report: ProviderReport) {
        shared.change { $0.provider = (report.version, report.failovers, report.slot) }
    }

    /// Its entry in the application list; nil for a node's own connection, and before the first request.
    func connection(among nodes: Monitor<[UInt64: Int32]>) -> ApplicationConnection? {
        guard requests.load(ordering: .relaxed) > 0 else { return nil }
        var connection =
            nodes.look { $0.values.contains(peer.process) }
            ? ApplicationConnection(origin: notes.origin)
            : ApplicationConnection(
                client: "user \(peer.user)", address: nil, process: UInt32(bitPattern: peer.process))
        let (user, partition, provider) = shared.look { ($0.login?.grant?.name, $0.partition, $0.provider) }
        connection?.user = user
        connection?.partition = partition ?? provider?.slot
        connection?.providerVersion = provider?.version
        connection?.failovers = max(provider?.failovers ?? 0, notes.failovers)
        return connection
    }

    /// One page of `list`, or of the list that was passed with the first page.
    func page(_ page: Int, of list: [UInt8]?) -> [UInt8] {
        shared.change { state in
            let (whole, size) = (list ?? state.objectList, ObjectListHeader.pageBytes)
            let bytes = Array(whole.dropFirst(page * size).prefix(size))
            state.objectList = bytes.count < size ? [] : whole
            return bytes
        }
    }

    /// Applies changes to the user. If the login is no longer valid, all sessions end with their objects.
    func checkLogin(in users: UserDirectory) {
        let now = RingClock.now()
        let index = users.policy?.loadedIndex ?? 0
        guard
            now >= nextLoginCheck.load(ordering: .acquiring)
                || index != checkedIndex.load(ordering: .acquiring),
            let login = shared.look({ $0.login })
        else { return }
        var current = users.candidates(for: login.claim).first { $0.passwordHash == login.passwordHash }
        // The user may have been disabled and enabled again since the client's last request.
        if let grant = login.grant, users.role(of: grant, in: login.claim.slot) == nil { current = nil }
        let hasEnded = shared.change { state in
            guard state.login?.passwordHash == login.passwordHash, state.login?.claim.name == login.claim.name
            else { return false }
            state.login = current
            return current == nil
        }
        if hasEnded {
            _ = logOut()
            forgetObjects()
        }
        nextLoginCheck.store(now + Self.loginCheckNanoseconds, ordering: .releasing)
        checkedIndex.store(index, ordering: .releasing)
    }

    /// False if the connection belongs to another partition.
    func logIn(_ login: UserLogin, session: UInt64) -> Bool {
        // Group 0 is left to clients that have not logged in, so that no partition's load delays a login.
        defer { notes.join(group: Int(partition)) }
        return shared.change { state in
            guard state.partition ?? login.claim.slot == login.claim.slot else { return false }
            (state.login, state.partition, state.counter, state.sender) = (login, login.claim.slot, nil, nil)
            state.usage = nil
            if state.authenticated.count > DataLimits.sessions { state.authenticated = [] }
            state.authenticated.formUnion(state.awaitingAuthentication)
            state.awaitingAuthentication = []
            if session != 0 { state.authenticated.insert(session) }
            return true
        }
    }

    /// Lets the next login count for this session. Older providers respond to CKR_USER_NOT_LOGGED_IN with a login that
    /// names no session, and then repeat the request.
    func awaitAuthentication(for session: UInt64) {
        shared.change { state in
            if state.awaitingAuthentication.count < DataLimits.sessions {
                state.awaitingAuthentication.insert(session)
            }
        }
    }

    /// Whether the password was presented for this session since the last call.
    func consumeAuthentication(of session: UInt64) -> Bool {
        shared.change { $0.authenticated.remove(session) != nil }
    }

    /// Nobody is logged in any more, and what is under way has ended. Returns the private objects, which the caller
    /// destroys.
    func logOut() -> [Owned] {
        let (ended, streams) = shared.change { state in
            (state.login, state.counter, state.sender, state.objectList) = (nil, nil, nil, [])
            state.usage = nil
            state.authenticated = []
            let ended = state.objects.filter(\.value.isPrivate)
            for number in ended.keys { state.objects[number] = nil }
            defer { state.streams = [:] }
            return (ended, state.streams)
        }
        withExtendedLifetime(streams) {}
        return Array(ended.values)
    }

    /// The token has lost all sessions, and with them all objects.
    func forgetObjects() {
        let owners = shared.change { state in
            state.objects = [:]
            defer { state.owners = [:] }
            return state.owners
        }
        withExtendedLifetime(owners) {}
    }

    /// Whom the application has logged in as.
    var user: String? {
        shared.look { $0.login?.claim.name }
    }

    func owned(_ object: UInt) -> Owned? { shared.look { $0.objects[object] } }
    /// Nil for an object from before a restart, whose number another object may have by now.
    func owned(_ reference: ObjectReference) -> Owned? {
        if case .hostObject(let number, incarnation) = reference { owned(UInt(number)) } else { nil }
    }
    func forget(_ object: UInt) { shared.change { $0.objects[object] = nil } }
    func noteFingerprint(of object: UInt) { shared.change { $0.objects[object]?.hasFingerprint = true } }
    func noteChanges(_ changes: [WireAttribute], of object: UInt, leaving use: ExpendableUse?) {
        shared.change { state in
            state.objects[object]?.publicKey?.removeAll { old in changes.contains { $0.type == old.type } }
            state.objects[object]?.publicKey? += changes
            state.objects[object]?.rules.apply(changes.flattened)
            state.objects[object]?.expendableUse = use
        }
    }
    func setPackage(_ sealed: [UInt8], of object: UInt) {
        shared.change { $0.objects[object]?.sealedPackage = sealed }
    }

    /// Closes a session of the application, also for the earlier requests that have not finished.
    func close(_ session: UInt64, by request: UInt64) {
        shared.change { $0.unwanted.close(session: session, by: request) }
        release(session)
    }

    /// Closes the module's session behind a session of the application; its objects are gone with it.
    func release(_ session: UInt64) {
        let owner = shared.change { state in
            state.objects = state.objects.filter { $0.value.session != session }
            let streams = state.streams.filter { $0.value.owner == session }
            state.streams = state.streams.filter { $0.value.owner != session }
            return (state.owners.removeValue(forKey: session), streams)
        }
        withExtendedLifetime(owner) {}
    }

    /// Closes everything, for good.
    func close() {
        let owners = shared.change { state in
            state.isGone = true
            state.objects = [:]
            defer {
                state.owners = [:]
                state.streams = [:]
            }
            return (state.owners, state.streams)
        }
        withExtendedLifetime(owners) {}
    }
}

final class DataClients: Sendable {
    private let shared = Monitor<[UInt64: DataClient]>([:])
    func add(_ number: UInt64, _ peer: RingPeer, _ notes: RingClientNotes, incarnation: UInt64) {
        shared.change { $0[number] = DataClient(peer, notes, incarnation: incarnation) }
    }
    func remove(_ number: UInt64) -> DataClient? { shared.change { $0.removeValue(forKey: number) } }
    func find(_ number: UInt64) -> DataClient? { shared.look { $0[number] } }
    /// The token has lost all sessions.
    func forgetObjects() {
        for client in shared.look({ Array($0.values) }) { client.forgetObjects() }
    }
    /// In the order in which they connected.
    var all: [DataClient] { shared.look { clients in clients.sorted { $0.key < $1.key }.map(\.value) } }
}
