internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import Glibc
internal import OperationWire
internal import RingLink
internal import Synchronization

// C_Initialize, C_Finalize and fork (PKCS#11 v2.40 §5.4, §6.6.1): a child process is not initialized, whatever its
// parent was, and may initialize anew. The parent's locks may be held by threads that the child does not have, so the
// child never touches them: it makes a library object of its own and leaves the other one alone.

/// The state of one slot between C_Initialize and C_Finalize.
final class Library: Sendable {
    let environment: Environment
    let settings: LibrarySettings
    let directories: DirectoryKeeper
    let sessions = HandleTable<Session>(limit: ProviderLimits.sessions)
    let objects = HandleTable<SessionObject>(limit: ProviderLimits.sessionObjects)
    let login: LoginKeeper
    let slot: SlotNumber
    let slots: SlotTable
    /// See Slots.swift.
    private let isRoot: Bool
    /// Locked while the object list is fetched; see ObjectList.swift.
    let nextListAttempt = Mutex<Int64>(.min)
    /// Public keys of the cluster as session objects, by their numbers; see TokenObjects.swift.
    let publicKeys = Mutex<[UInt64: SessionObject]>([:])
    /// When the conditions of the routes are read next; see Attendance.swift.
    let routesDueAt: Atomic<Int64> = Atomic(.min)
    let requestNumbers = Atomic<UInt64>(1)
    /// Replies that came too late; see Tidying.swift.
    let lateReplies = Mutex<[LateReply]>([])
    let hasLate = Atomic<Bool>(false)
    let unconfirmed = UnconfirmedRequests()
    let replayBudget = ReplayBudget()
    let pendingLogout = PendingLogout()
    let backgroundLogins: BackgroundLogins = BackgroundLogins()
    let checkSelector: CheckSelector = CheckSelector()
    let readKeys = ReadKeys()
    let generations = Mutex(GenerationHistory())
    let unfinished = UnfinishedRequests()
    let failures = FailureReports()
    /// CKA_CHECK_VALUE of keys of the cluster, by their numbers; see CheckValues.swift.
    let checkValues = Mutex<[UInt64: [UInt8]]>([:])
    private let process: pid_t
    private let forkGuard = ForkGuard()
    private let phase = Atomic<Int>(Phase.running)

    private enum Phase {
        static let running = 1
        static let finished = 2
    }

    init(
        environment: Environment, settings: LibrarySettings, slot: SlotNumber, slots: SlotTable,
        isRoot: Bool = false
    ) {
        self.isRoot = isRoot
        self.slot = slot
        self.slots = slots
        login = LoginKeeper(slot: slot)
        self.environment = environment
        self.settings = settings
        directories = DirectoryKeeper(environment: environment, settings: settings, slot: slot)
        process = getpid()
    }

    var transport: any HostTransport { environment.transport }
    var directorySource: any DirectorySource { environment.directorySource }
    var clock: any CallClock { environment.clock }

    /// The address of the library object in use, 0 before the first C_Initialize.
    private static let current = Atomic<UInt>(0)

    /// The initialized library of this process.
    static func entered() throws(Refusal) -> Library {
        guard let library = latest(), library.isRunning else { throw .notInitialized }
        return library
    }

    private static func latest() -> Library? {
        guard let address = UnsafeRawPointer(bitPattern: current.load(ordering: .acquiring)) else {
            return nil
        }
        return Unmanaged<Library>.fromOpaque(address).takeUnretainedValue()
    }

    /// The directory that this process's parent worked with, if it had initialized the library.
    static var inheritedDirectory: Directory? {
        guard let library = latest(), library.process != getpid() else { return nil }
        return library.directories.inheritance
    }

    private var isRunning: Bool {
        phase.load(ordering: .acquiring) == Phase.running && (forkGuard?.isParent ?? (process == getpid()))
    }

    /// C_Initialize. The object of an earlier time is freed only now: a thread that is still leaving it holds it
    /// itself. One that came from a parent process is left alone.
    static func start(
        _ settings: LibrarySettings, environment: @escaping EnvironmentFactory
    ) throws(Refusal) {
        let before = current.load(ordering: .acquiring)
        if let library = latest(), library.isRunning { throw Refusal(CKR_CRYPTOKI_ALREADY_INITIALIZED) }
        if let library = latest(), library.process != getpid() { RingClock.forgetCalls() }
        let library = Library(
            environment: try environment(inheritedDirectory), settings: settings, slot: Partition.defaultSlot,
            slots: SlotTable(makeEnvironment: environment), isRoot: true)
        let address = Unmanaged.passRetained(library).toOpaque()
        let (exchanged, _) = current.compareExchange(
            expected: before, desired: UInt(bitPattern: address), ordering: .acquiringAndReleasing)
        guard !exchanged else {
            guard let old = UnsafeRawPointer(bitPattern: before) else { return }
            let retired = Unmanaged<Library>.fromOpaque(old)
            if retired.takeUnretainedValue().process == getpid() { retired.release() }
            return
        }
        library.transport.close()
        Unmanaged<Library>.fromOpaque(address).release()
        throw Refusal(CKR_CRYPTOKI_ALREADY_INITIALIZED)
    }

    /// C_Finalize.
    func finish() throws(Refusal) {
        let (exchanged, _) = phase.compareExchange(
            expected: Phase.running, desired: Phase.finished, ordering: .acquiringAndReleasing)
        guard exchanged else { throw .notInitialized }
        let others = slots.libraries.withLock { libraries in
            defer { libraries = [:] }
            return libraries
        }
        for other in others.values { try? other.finish() }
        reportFailures()
        closeAllSessions(tellHosts: true)
        finishLogout()
        if !others.values.contains(where: { $0.transport === transport }) { transport.close() }
    }

    // MARK: Sessions

    func session(_ handle: CK_SESSION_HANDLE) throws(Refusal) -> Session {
        guard let session = sessions[UInt64(handle)] else { throw .sessionHandle }
        return session
    }

    func openSession(readWrite: Bool) throws(Refusal) -> UInt64 {
        let handle = Self.next(slots.nextSession) {
            slots.owners[$0] != nil || (Self.latest() ?? self).sessions[$0] != nil
        }
        guard sessions.insert(Session(handle: handle, isReadWrite: readWrite), at: handle) else {
            throw Refusal(CKR_SESSION_COUNT)
        }
        if !isRoot { _ = slots.owners.insert(self, at: handle) }
        return handle
    }

    /// Closes a session: its objects are destroyed, its operations given up. The last one logs out (§5.6).
    func closeSession(_ handle: UInt64) throws(Refusal) {
        guard let session = sessions.remove(handle) else { throw .sessionHandle }
        discard(session, tellHosts: true)
        if sessions.count == 0 { logOutEverywhere() }
    }

    func closeAllSessions(tellHosts: Bool) {
        for (handle, _) in sessions.all() {
            guard let session = sessions.remove(handle) else { continue }
            discard(session, tellHosts: tellHosts)
        }
        logOutEverywhere()
    }

    private func discard(_ session: Session, tellHosts: Bool) {
        if !isRoot { _ = slots.owners.remove(session.handle) }
        if objects.count > 0 {
            let owned = objects.all().filter { $0.1.owner == session.handle }
            for (handle, _) in owned { _ = objects.remove(handle) }
            for (_, object) in owned where tellHosts && object.dependsOnLostSource {
                if let view = directories.view() { placeDependents(of: .session(object), in: view) }
            }
            retainSources(ofClosedSession: session.handle)
            // The token hosts destroy them with the session.
            for (_, object) in owned { _ = object.removeCopies() }
        }
        session.state.withLock { $0 = SessionState() }
        let touched = session.touched.withLock { $0 }
        guard tellHosts, !touched.isEmpty, let view = directories.view() else { return }
        for (index, endpoint) in view.endpoints.enumerated() where touched.contains(endpoint.name) {
            tell(.closeSession, session: session.handle, to: index, of: view)
        }
    }

    /// The view that a session works with.
    func view(_ state: inout SessionState) throws(Refusal) -> DirectoryView {
        let epoch = directories.epoch()
        if let view = state.view, state.epoch == epoch, !needsObjectList(view) { return view }
        updateObjectsIfDue(try anyView())
        let view = try anyView()
        state.view = view
        state.epoch = epoch
        return view
    }

    func anyView() throws(Refusal) -> DirectoryView {
        guard let view = directories.view() else { throw Refusal(CKR_TOKEN_NOT_PRESENT) }
        return view
    }

    // MARK: Objects

    func addObject(owner: UInt64, recipe: Recipe) throws(Refusal) -> SessionObject {
        let first = ProviderLimits.firstSessionObject
        let handle = first + Self.next(slots.nextObject) { objects[first + $0] != nil }
        let object = SessionObject(handle: handle, owner: owner, recipe: recipe)
        guard objects.insert(object, at: handle) else {
            throw Refusal(CKR_DEVICE_MEMORY, "the application has too many session objects")
        }
        return object
    }

    /// Finds a key for use; private ones only after login.
    func source(
        _ handle: CK_OBJECT_HANDLE, in view: DirectoryView, otherwise: Refusal = .keyHandle
    ) throws(Refusal) -> KeySource {
        let handle = number(of: handle)
        if handle >= ProviderLimits.firstSessionObject {
            guard let object = objects[handle] else { throw otherwise }
            return .session(object)
        }
        guard let key = view.key(number: handle) else { throw otherwise }
        guard !key.flags.contains(.isPrivate) || mayUsePrivate(in: view) else { throw otherwise }
        return .token(handle)
    }

    func mayUsePrivate(in view: DirectoryView) -> Bool {
        login.isLoggedIn || !view.directory.loginRequired
    }
}

extension Recipe {
    /// Overwrites key material that the application gave.
    mutating func wipe() {
        guard case .create(var template) = self else { return }
        self = .generated(template: [])
        template.wipe()
    }
}
