internal import ClusterModel
internal import Failover
internal import Glibc
internal import OperationWire
internal import RingLink
internal import Synchronization

// The directory with indexes, made once for each epoch and never changed. A session keeps the view that it
// used last and asks for another one only when the epoch has moved, so that threads do not meet at a common
// lock.

/// What the provider keeps of a route beside the router's knowledge; lives across directories.
final class Endpoint: Sendable {
    let name: String
    /// How often an operation went elsewhere after it had been tried here.
    let failovers = Atomic<UInt64>(0)
    /// It may hold a login or private objects of the application.
    let needsLogout = Atomic<Bool>(false)
    /// What it still has to be told.
    let untold = Mutex<[Untold]>([])
    /// The probe that is under way.
    let probe = Mutex<Probe?>(nil)

    init(name: String) { self.name = name }
}

/// A harmless request to an endpoint that was ejected. Nobody waits for it.
struct Probe {
    var pending: any PendingReply
    var number: UInt64
    var sentAt: Instant
    var deadline: Instant
}

/// One directory, ready for look-ups. Positions are those of `table.routes`: an HSM has one for each of its nodes.
final class DirectoryView: Sendable {
    let directory: Directory
    let listing: ObjectListing
    let endpoints: [Endpoint]
    let table: RouteTable
    let router: Router
    let routes: [any HostRoute]
    /// Endpoints that a call may go to at all.
    let usable: EndpointSet
    /// When somebody last looked how the hosts are, in nanoseconds of the network's clock.
    let attendedAt = Atomic<Int64>(.min)
    let layouts: MechanismLayouts
    private let mechanisms: [UInt64: MechanismDescription]

    init(
        _ directory: Directory, table: RouteTable, endpoints: [Endpoint], routes: [any HostRoute],
        listing: ObjectListing
    ) {
        self.listing = listing
        self.directory = directory
        self.table = table
        self.endpoints = endpoints
        self.routes = routes
        router = table.router
        usable = table.inService
        var mechanisms: [UInt64: MechanismDescription] = [:]
        for mechanism in directory.allMechanisms where mechanisms[mechanism.type] == nil {
            mechanisms[mechanism.type] = mechanism
        }
        self.mechanisms = mechanisms
        layouts = MechanismLayouts(directory)
    }

    func key(number: UInt64) -> Directory.Key? { directory.keys[number: number] }

    func keys(label: [UInt8]) -> [Directory.Key] {
        // Longer labels are shortened in `Directory.Key.label`.
        guard label.count <= DirectoryLimits.labelBytes else {
            return directory.keys.filter { $0.hasLabel(label) }
        }
        return directory.keys.keys(label: String(decoding: label, as: UTF8.self)).filter {
            $0.hasLabel(label)
        }
    }

    func mechanism(_ type: UInt64) -> MechanismDescription? { mechanisms[type] }

    /// The endpoints that list a mechanism.
    func endpoints(with mechanism: UInt64) -> EndpointSet { table.routes(listing: mechanism) }

    /// The endpoints with a verified replica of a key.
    func holders(of number: UInt64) -> EndpointSet {
        key(number: number).map { table.routes(to: $0) } ?? EndpointSet()
    }

    /// What a token key is called on an endpoint; nil when no verified replica stands there.
    func reference(to number: UInt64, on endpoint: Int) -> ObjectReference? {
        key(number: number).flatMap { table.reference(to: $0, on: endpoint) }
    }
}

extension Directory {
    /// What at least one endpoint has.
    var allMechanisms: [MechanismDescription] { offers.isEmpty ? mechanisms : offers.map { $0.mechanism } }

    var defaultUseLimits: DefaultUseLimits {
        DefaultUseLimits(rawValue: endpoints.reduce(0) { $0 | $1.defaultUseLimits.rawValue })
    }
}

/// Holds the latest view and makes a new one when the epoch has moved.
final class DirectoryKeeper: Sendable {
    private struct State {
        var view: DirectoryView?
        var epoch: UInt64?
        var objects: ObjectList?
        /// The list that was read without a login.
        var publicObjects: ObjectList?
        var endpoints: [String: Endpoint] = [:]
        var listed: RepositionedKeys = RepositionedKeys()
        var listedInPublic: RepositionedKeys = RepositionedKeys()
        /// The slot's objects in the shared directory.
        var shared: DerivedKeys = DerivedKeys()
        /// The private objects of an earlier list with newer public ones.
        var merged: DerivedKeys = DerivedKeys()
    }
    private let transport: any HostTransport
    private let directorySource: any DirectorySource
    private let settings: LibrarySettings
    private let state = Mutex(State())
    private let slot: SlotNumber
    /// Counts the object lists.
    private let installed = Atomic<UInt64>(0)
    /// Spreads processes over equal nodes.
    private let seed: UInt64
    /// The latest view, kept alive by this word: a forked child reads it, and may not touch `state`, whose lock may be
    /// held by a thread that the child does not have.
    private let latest = Atomic<UInt>(0)

    init(environment: Environment, settings: LibrarySettings, slot: SlotNumber) {
        self.slot = slot
        (transport, directorySource) = (environment.transport, environment.directorySource)
        seed = environment.random()
        self.settings = settings
    }

    deinit { publish(nil) }

    /// The latest directory, for a child process.
    var inheritance: Directory? {
        UnsafeRawPointer(bitPattern: latest.load(ordering: .acquiring)).map {
            Unmanaged<DirectoryView>.fromOpaque($0).takeUnretainedValue().directory
        }
    }

    private func publish(_ view: DirectoryView?) {
        let new = view.map { UInt(bitPattern: Unmanaged.passRetained($0).toOpaque()) } ?? 0
        let old = latest.exchange(new, ordering: .acquiringAndReleasing)
        if let old = UnsafeRawPointer(bitPattern: old) { Unmanaged<DirectoryView>.fromOpaque(old).release() }
    }

    /// The epoch now; a view of it need not be fetched again.
    func epoch() -> UInt64 { directorySource.epoch() &+ installed.load(ordering: .acquiring) << 32 }

    /// Unlike `view()`, it never waits for a node.
    var knownView: DirectoryView? { state.withLockIfAvailable { $0.view } ?? nil }

    var hasObjectList: Bool { state.withLock { $0.objects != nil } }

    func objectList(isPublic: Bool) -> ObjectList? {
        state.withLock { isPublic ? $0.publicObjects : $0.objects }
    }

    /// Uses a list from now on, unless it is older than the one in use.
    func install(_ list: ObjectList, isPublic: Bool, isCurrent: Bool) {
        state.withLock { state in
            let last = isPublic ? state.publicObjects : state.objects
            guard isCurrent || last.map({ $0.header.applied < list.header.applied }) ?? true else { return }
            if isPublic { state.publicObjects = list } else { state.objects = list }
            installed.add(1, ordering: .releasing)
        }
    }

    /// Replaces the shared objects with those of the slot.
    private func addObjects(to directory: inout Directory, _ state: inout State) -> ObjectListing {
        if slot != Partition.defaultSlot {
            let all: KeyTable = directory.partitionObjects
            directory.keys = state.shared.table(from: [all]) { number in
                all[number: number].flatMap { $0.partition == slot ? $0 : nil }
            }
        }
        guard let description = directory.slot(slot) else {
            (state.objects, state.publicObjects) = (nil, nil)
            return .complete
        }
        let hasNewLineage = state.view?.directory.lineage.map { $0 != directory.lineage ?? $0 } ?? false
        // The index of a list from another lineage says nothing about its age.
        if hasNewLineage {
            state.objects?.header.applied = 0
            state.publicObjects?.header.applied = 0
        }
        // When the first partition is created, running applications keep their keys until they have read the list.
        if !hasNewLineage, let last = state.view?.directory, last.slot(slot) == nil, !last.keys.isEmpty {
            state.objects = ObjectList(
                header: .init(digest: 0, applied: Directory.applied(in: last.epoch)), content: last)
        }
        var listed: KeyTable = []
        if let content = state.objects?.content {
            listed = state.listed.table(of: content, for: directory.endpoints)
        }
        if state.objects?.header.isCurrent(for: slot, in: directory) == true {
            directory.keys = listed
            return .complete
        }
        // Public objects can be kept current without a login.
        var listing = ObjectListing(lacksObjects: true)
        var newer: KeyTable? = directory.keys
        if !description.listsPublicObjects {
            let list = state.publicObjects
            let isCurrent = list?.header.isCurrent(for: slot, in: directory) == true
            let isNewer = isCurrent || (list?.header.applied ?? 0) >= (state.objects?.header.applied ?? 0)
            newer = (isNewer ? list?.content : nil).map {
                state.listedInPublic.table(of: $0, for: directory.endpoints)
            }
            listing.lacksPublicObjects = !isCurrent
            listing.hidesPublicObjects = list?.content == nil
        }
        guard let newer else {
            directory.keys = listed
            return listing
        }
        directory.keys = state.merged.table(from: [listed, newer]) { number in
            if let key = newer[number: number], !key.flags.contains(.isPrivate) { return key }
            return listed[number: number].flatMap { $0.flags.contains(.isPrivate) ? $0 : nil }
        }
        return listing
    }

    /// The view of the latest directory. A directory that cannot be read leaves the last one in use.
    func view() -> DirectoryView? {
        let epoch = epoch()
        return state.withLock { state in
            if state.epoch == epoch, let view = state.view { return view }
            guard var directory = directorySource.directory() else { return state.view }
            directory.deadlineMilliseconds = settings.deadlineMilliseconds ?? directory.deadlineMilliseconds
            directory.hedgeMilliseconds = settings.hedgeMilliseconds ?? directory.hedgeMilliseconds
            let listing = addObjects(to: &directory, &state)
            let table = RouteTable(
                directory, localNode: directorySource.localNode, seed: seed, processors: Processors.count,
                after: state.view?.table, overrides: settings.failures)
            let endpoints = table.routes.map { route in
                let name = route.name.description
                if let known = state.endpoints[name] { return known }
                let endpoint = Endpoint(name: name)
                state.endpoints[name] = endpoint
                return endpoint
            }
            let view = DirectoryView(
                directory, table: table, endpoints: endpoints,
                routes: table.routes.map { transport.route($0, to: directory.endpoints[$0.endpoint]) },
                listing: listing)
            state.view = view
            state.epoch = epoch
            publish(view)
            return view
        }
    }
}
