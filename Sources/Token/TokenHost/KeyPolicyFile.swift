import ClusterModel
import Glibc
import OperationWire
import RingLink
import Synchronization
import TokenHostLink

// The node replaces the file by renaming, so a reader sees a complete policy and detects a new one with stat(2).

/// The key policy that the node has published. Until the file is readable, no key is usable.
final class KeyPolicyFile: Sendable {
    private struct State {
        var policy = KeyPolicy()
        var access = ApplicationAccess()
        var fingerprint: [UInt64]?
    }

    private static let refreshNanoseconds: Int64 = 100_000_000
    /// How long to wait for a key that the caller may have learned of from a node that is ahead of this one.
    private static let lagNanoseconds: Int64 = 100_000_000
    private static let pollMicroseconds: UInt32 = 5_000

    private let path: String
    private let state = UnfairMutex(State())
    private let lists = Mutex<[SlotNumber: (fingerprint: [UInt64]?, bytes: [UInt8])]>([:])
    /// Each is valid while its header is that of the partition's object list.
    private let publicLists = Mutex<[SlotNumber: [UInt8]]>([:])
    private let reloading: Mutex<KeyPolicyDecoder> = Mutex(KeyPolicyDecoder())
    private let nextRefresh = Atomic<Int64>(.min)
    private let required = Atomic<UInt64>(0)
    private let loaded = Atomic<UInt64>(0)

    init(path: String) { self.path = path }

    /// The log index of the policy in memory.
    var loadedIndex: UInt64 { loaded.load(ordering: .acquiring) }

    /// Sets the log index that the policy must have reached.
    func require(_ index: UInt64) { required.store(index, ordering: .releasing) }

    /// Reads the file if the policy is older than required; false if it still is.
    func loadRequired() -> Bool {
        let index = required.load(ordering: .acquiring)
        return loadedIndex >= index || reload().appliedIndex >= index
    }

    /// The policy, at most `refreshNanoseconds` old.
    var current: KeyPolicy {
        RingClock.now() < nextRefresh.load(ordering: .relaxed) ? state.withLock { $0.policy } : reload()
    }

    /// The users and partitions, as recent as `current`.
    var access: ApplicationAccess {
        if RingClock.now() >= nextRefresh.load(ordering: .relaxed) { _ = reload() }
        return state.withLock { $0.access }
    }

    private var directory: Substring { path[...(path.lastIndex(of: "/") ?? path.startIndex)] }

    /// The encoded changes to a partition's object list after a log index; empty if they are not known.
    func objectChanges(of slot: SlotNumber, after index: UInt64, isPublic: Bool) -> [UInt8] {
        let file: String = directory + ObjectListChanges.fileName(slot)
        let recent: ObjectListChanges? = try? ObjectListChanges(
            decoding: SystemFile.read(file, bound: ObjectListHeader.pageBytes))
        return recent?.changes(after: index, isPublic: isPublic)?.encoded ?? []
    }

    /// The object list of a partition, which the node writes next to the policy.
    func objectList(of slot: SlotNumber) -> [UInt8]? {
        let file = directory + ObjectListHeader.fileName(slot)
        let fingerprint = SystemFile.fingerprint(String(file))
        return lists.withLock { lists in
            if let known = lists[slot], known.fingerprint == fingerprint { return known.bytes }
            lists[slot] = (try? SystemFile.read(String(file), bound: DirectoryLimits.fileBytes)).map {
                (fingerprint, $0)
            }
            return lists[slot]?.bytes
        }
    }

    /// The object list of a partition without its private objects.
    func publicObjectList(of slot: SlotNumber) -> [UInt8]? {
        publicLists.withLock { lists -> [UInt8]? in
            guard let whole = objectList(of: slot), whole.count > ObjectListHeader.bytes else {
                lists[slot] = nil
                return nil
            }
            let header = Array(whole.prefix(ObjectListHeader.bytes))
            if let known = lists[slot], known.starts(with: header) { return known }
            guard var content = try? Directory(decoding: Array(whole.dropFirst(header.count))) else {
                return nil
            }
            content.keys.removeAll { $0.flags.contains(.isPrivate) }
            lists[slot] = (try? content.encode()).map { header + $0 }
            return lists[slot]
        }
    }

    /// Looks a value up, and waits briefly for a newer policy if it is missing.
    func wait<Value>(for value: (KeyPolicy) -> Value?) -> Value? {
        if let found = value(current) { return found }
        let end = RingClock.now() + Self.lagNanoseconds
        while true {
            if let found = value(reload()) { return found }
            guard RingClock.now() < end else { return nil }
            usleep(Self.pollMicroseconds)
        }
    }

    /// Reads the file if it has changed. Other threads keep using the previous policy meanwhile.
    func reload() -> KeyPolicy {
        nextRefresh.store(RingClock.now() + Self.refreshNanoseconds, ordering: .relaxed)
        reloading.withLock { decoder in
            let fingerprint = SystemFile.fingerprint(path)
            guard state.withLock({ $0.fingerprint != fingerprint }),
                let policy = try? decoder.decode(
                    SystemFile.read(path, bound: DirectoryLimits.fileBytes)),
                let access = try? ApplicationAccess(decoding: policy.access)
            else { return }
            state.withLock { $0 = State(policy: policy, access: access, fingerprint: fingerprint) }
            loaded.store(policy.appliedIndex, ordering: .releasing)
        }
        return state.withLock { $0.policy }
    }
}
