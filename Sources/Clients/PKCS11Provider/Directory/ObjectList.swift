internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// Reads a partition's objects from a token host whenever the directory announces a new digest for them. A search waits
// for the current list. Other calls use the previous one while one thread fetches it. Without a login, the
// list has only public objects, and only if the client's certificate or local account belongs to the partition.

struct ObjectList {
    var header: ObjectListHeader
    /// Nil if the client does not belong to the partition.
    var content: Directory?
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
            clock.sleep(nanoseconds: 10 * ProviderLimits.clusterPauseNanoseconds.first)
        }
        return true
    }

    /// Asks token hosts until one has the current list. That of a node that is behind is used meanwhile.
    private func fetchObjects(_ view: DirectoryView) throws(Refusal) -> Bool {
        let isPublic = !mayUsePrivate(in: view)
        var behind = EndpointSet()
        while !view.usable.subtracting(behind).isEmpty {
            var (bytes, page, host): ([UInt8], UInt32, Int?) = ([], 0, nil)
            repeat {
                let done = try perform(
                    session: 0, in: view, sources: [], only: host, excluding: behind,
                    check: CallCheck(isOptional: !behind.isEmpty && host == nil)
                ) { [slot] _ in
                    isPublic ? .listPublicObjects(slot: slot, page: page) : .listObjects(page: page)
                }
                guard case .bytes(let part) = done.reply.body, bytes.count < DirectoryLimits.fileBytes else {
                    throw .device
                }
                bytes += part
                (page, host) = (page + 1, done.endpoint)
            } while bytes.count == Int(page) * ObjectListHeader.pageBytes
            let content = try? Directory(decoding: Array(bytes.dropFirst(ObjectListHeader.bytes)))
            guard let host, let header = try? ObjectListHeader(of: bytes),
                content != nil || isPublic && bytes.count == ObjectListHeader.bytes
            else { throw .device }
            let isCurrent = header.isCurrent(for: slot, in: view.directory)
            directories.install(
                ObjectList(header: header, content: content), isPublic: isPublic, isCurrent: isCurrent)
            if isCurrent { return true }
            // All token hosts of a node read the same file.
            for position in view.usable
            where view.table.routes[position].name.node == view.table.routes[host].name.node {
                behind.insert(position)
            }
            // The node with the current list may have no working token host. It is not worth waiting for.
            behind = behind.union(view.usable.subtracting(view.router.healthy(among: view.usable)))
        }
        return false
    }
}
