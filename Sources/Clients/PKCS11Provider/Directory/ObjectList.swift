internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// Reads a partition's objects, or the changes to them, from a token host whenever the directory announces a new digest.
// A search waits for the current list. Other calls use the previous one while one thread fetches it. Without a login,
// the list has only public objects, and only if the client's certificate or local account belongs to the partition.

struct ObjectList {
    var header: ObjectListHeader
    /// Nil if the client does not belong to the partition.
    var content: Directory?
    /// That of `ObjectListChanges`; nil until the first changes are applied.
    var checksum: UInt64?

    /// Nil if the changes do not lead from this list to their node's.
    func applying(_ changes: ObjectListChanges) -> ObjectList? {
        guard let content,
            let result = changes.applied(
                to: content, checksum: checksum ?? ObjectListChanges.checksum(of: content))
        else { return nil }
        return ObjectList(header: changes.header, content: result.list, checksum: result.checksum)
    }
}

/// What a view knows of its slot's objects.
struct ObjectListing {
    /// The list that needs a login is missing or out of date.
    var lacksObjects: Bool
    /// So are the public objects.
    var lacksPublicObjects = false
    /// The view's objects come from an earlier login, and cannot be updated without one.
    var hidesPublicObjects = false

    static let complete = ObjectListing(lacksObjects: false)
}

extension ObjectListHeader {
    /// Whether the list is the one that the directory announces, or a later one.
    func isCurrent(for slot: SlotNumber, in directory: Directory) -> Bool {
        digest == directory.slot(slot)?.digest || applied > Directory.applied(in: directory.epoch)
    }
}

extension Library {
    private static let listRetryNanoseconds: Int64 = 1_000_000_000

    func needsObjectList(_ view: DirectoryView) -> Bool {
        view.listing.lacksObjects && (view.listing.lacksPublicObjects || mayUsePrivate(in: view))
    }

    /// Tries once, unless another thread is doing so or an attempt has just failed.
    func updateObjectsIfDue(_ view: DirectoryView) {
        guard needsObjectList(view) else { return }
        _ = nextListAttempt.withLockIfAvailable { next in
            guard clock.now().nanoseconds >= next else { return }
            if (try? fetchObjects(view)) != true {
                next = clock.now().nanoseconds + Self.listRetryNanoseconds
            }
        }
    }

    /// Tries until the deadline of a call. False if the list may be out of date.
    @discardableResult func updateObjects() throws(Refusal) -> Bool {
        let start = clock.now()
        while let view = directories.view(), needsObjectList(view) {
            let result: Result<Bool, Refusal> = nextListAttempt.withLock { _ in
                guard let view = directories.view(), needsObjectList(view) else { return .success(true) }
                do throws(Refusal) { return .success(try fetchObjects(view)) } catch {
                    return .failure(error)
                }
            }
            if case .success(true) = result { return true }
            if case .failure(let error) = result, error == .notLoggedIn { throw error }
            // Older token hosts show nothing without a login. This is not remembered, because they may be upgraded.
            if case .failure(let error) = result, error == .unsupported, !mayUsePrivate(in: view) {
                return true
            }
            guard clock.now() < start + .milliseconds(Int64(view.directory.deadlineMilliseconds)) else {
                return false
            }
            clock.sleep(nanoseconds: 10 * CallLimits.pollPause.lowerBound.wholeNanoseconds)
        }
        return true
    }

    /// Asks token hosts until one has the current list. That of a node that is behind is used meanwhile.
    private func fetchObjects(_ view: DirectoryView) throws(Refusal) -> Bool {
        var call: ProviderCall = ProviderCall(view: view)
        let isPublic: Bool = !mayUsePrivate(in: view)
        var plan: ObjectListPlan = ObjectListPlan(
            library: self, view: view, isPublic: isPublic, known: directories.objectList(isPublic: isPublic))
        do throws(CallError) {
            _ = try run(&call, &plan)
            return true
        } catch {
            guard error.failure == .unsuitable, error.reply == nil else { throw Refusal(error, in: view) }
            return false
        }
    }
}

/// Reads all pages from one token host, because those of different hosts may belong to different lists.
private struct ObjectListPlan: CallPlan {
    let library: Library
    let view: DirectoryView
    let isPublic: Bool
    let known: ObjectList?
    /// The routes that have no usable changes to `known`.
    var sendsWholeList: EndpointSet = EndpointSet()
    /// What each route has sent before its request in flight.
    var pages: [Int: [UInt8]] = [:]
    /// The routes whose last request has not succeeded, so that they begin again.
    var uncertain: EndpointSet = EndpointSet()
    var mostBytes: [Int: Int] = [:]

    func subject(of call: ProviderCall) -> (operation: Operation, keys: [KeySource]) {
        (.listObjects(page: 0), [])
    }

    private func changesPage(on route: Int) -> UInt32? {
        guard let known, known.content != nil, !sendsWholeList.contains(route) else { return nil }
        return ObjectListChanges.page(after: known.header.applied)
    }

    mutating func request(on route: Int, with keys: [ObjectReference], at now: Instant) -> Operation {
        if uncertain.contains(route) { pages[route] = nil }
        uncertain.insert(route)
        let page: UInt32 =
            changesPage(on: route) ?? UInt32((pages[route]?.count ?? 0) / ObjectListHeader.pageBytes)
        return isPublic ? .listPublicObjects(slot: library.slot, page: page) : .listObjects(page: page)
    }

    mutating func progress(after reply: OperationReply, on route: Int, isCompared: Bool, at now: Instant)
        throws(CallError) -> AttemptProgress
    {
        var bytes: [UInt8] = pages.removeValue(forKey: route) ?? []
        guard case .bytes(let page) = reply.body, bytes.count < DirectoryLimits.fileBytes else {
            throw CallError(.deviceError)
        }
        bytes += page
        uncertain.remove(route)
        if changesPage(on: route) != nil { return progress(afterChanges: page, on: route) }
        guard page.count != ObjectListHeader.pageBytes else {
            let known: Int = mostBytes[route] ?? 0
            (pages[route], mostBytes[route]) = (bytes, max(known, bytes.count))
            return .advanced(isNew: bytes.count > known, usedHSM: false)
        }
        let content: Directory? = try? Directory(decoding: Array(bytes.dropFirst(ObjectListHeader.bytes)))
        guard let header = try? ObjectListHeader(of: bytes),
            content != nil || isPublic && bytes.count == ObjectListHeader.bytes
        else { throw CallError(.deviceError) }
        return install(ObjectList(header: header, content: content), from: route)
    }

    private mutating func progress(afterChanges page: [UInt8], on route: Int) -> AttemptProgress {
        if let known, let changes = try? ObjectListChanges(decoding: page) {
            if let list = known.applying(changes) { return install(list, from: route) }
            let isBehind: Bool =
                changes.header.applied < known.header.applied
                && !changes.header.isCurrent(for: library.slot, in: view.directory)
            if isBehind { return otherNodes(than: route) }
        }
        sendsWholeList.insert(route)
        return .advanced(isNew: true, usedHSM: false)
    }

    private func install(_ list: ObjectList, from route: Int) -> AttemptProgress {
        let isCurrent: Bool = list.header.isCurrent(for: library.slot, in: view.directory)
        library.directories.install(list, isPublic: isPublic, isCurrent: isCurrent)
        return isCurrent ? .result(nil) : otherNodes(than: route)
    }

    private func otherNodes(than route: Int) -> AttemptProgress {
        // All token hosts of a node read the same file, and a node without a working one is not worth waiting for.
        let others: EndpointSet = view.router.healthy(among: view.usable).subset {
            view.table.routes[$0].name.node != view.table.routes[route].name.node
        }
        return .inadequate(EndpointSet.all.subtracting(others), isOptional: true)
    }
}
