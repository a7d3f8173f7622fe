import ClusterModel
import Glibc
import JournalFile
import OperationWire
import RingLink
import Synchronization
import TokenHostLink

// The policy and the object lists are journal files, so following them costs only the size of each change.

/// The key policy that the node has published. Until the file is readable, no key is usable.
final class KeyPolicyFile: Sendable {
    private struct State {
        var policy = KeyPolicy()
        var access = ApplicationAccess()
    }

    private struct List {
        var journal: JournalReader<PublishedObjectList> = JournalReader()
        /// The encoded list with and without its private objects. Both are dropped when the journal changes.
        var whole: [UInt8]?
        var publicPart: [UInt8]?
    }

    private static let refreshNanoseconds: Int64 = 100_000_000
    /// How long to wait for a key that the caller may have learned of from a node that is ahead of this one.
    private static let lagNanoseconds: Int64 = 100_000_000
    private static let pollMicroseconds: UInt32 = 5_000

    private let path: String
    private let state = UnfairMutex(State())
    private let lists: Mutex<[SlotNumber: List]> = Mutex([:])
    private let listChanges: Mutex<[SlotNumber: JournalReader<ObjectListChanges>]> = Mutex([:])
    private let reloading: Mutex<JournalReader<KeyPolicy>> = Mutex(JournalReader())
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
        let recent: ObjectListChanges? = listChanges.withLock { journals in
            var journal: JournalReader<ObjectListChanges> =
                journals.removeValue(forKey: slot) ?? JournalReader()
            guard journal.update(from: file).isCurrent else { return nil }
            journals[slot] = journal
            return journal.value
        }
        return recent?.changes(after: index, isPublic: isPublic)?.encoded ?? []
    }

    /// The object list of a partition, which the node writes next to the policy.
    func objectList(of slot: SlotNumber) -> [UInt8]? {
        withList(of: slot) { list in
            list.whole = list.whole ?? (try? list.journal.value?.encode())
            return list.whole
        }
    }

    /// The object list of a partition without its private objects.
    func publicObjectList(of slot: SlotNumber) -> [UInt8]? {
        withList(of: slot) { list in
            if list.publicPart == nil, var part = list.journal.value {
                part.content.keys = KeyTable(part.content.keys.filter { !$0.flags.contains(.isPrivate) })
                list.publicPart = try? part.encode()
            }
            return list.publicPart
        }
    }

    /// Nil if the list cannot be read.
    private func withList(of slot: SlotNumber, _ body: (inout List) -> [UInt8]?) -> [UInt8]? {
        lists.withLock { lists in
            var list: List = lists.removeValue(forKey: slot) ?? List()
            let outcome: JournalOutcome = list.journal.update(
                from: directory + ObjectListHeader.fileName(slot))
            guard outcome.isCurrent else { return nil }
            if outcome == .changed { (list.whole, list.publicPart) = (nil, nil) }
            defer { lists[slot] = list }
            return body(&list)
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
        reloading.withLock { journal in
            guard journal.update(from: path) == .changed, let policy = journal.value else { return }
            let old: State = state.withLock { $0 }
            guard
                let access = policy.access == old.policy.access
                    ? old.access : try? ApplicationAccess(decoding: policy.access)
            else { return }
            state.withLock { $0 = State(policy: policy, access: access) }
            loaded.store(policy.appliedIndex, ordering: .releasing)
        }
        return state.withLock { $0.policy }
    }
}
