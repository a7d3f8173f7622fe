import ClusterModel
import KeyCatalog
import OperationWire
import TokenHostLink

// Moves the partitions' objects from the shared directory into files that only the service's user can read.

struct ObjectListFiles {
    private struct List {
        var keys: [UInt64: Directory.Key] = [:]
        /// How many replicas each endpoint has, by its position in the directory.
        var replicaCounts: [UInt32: Int] = [:]
        /// The positions of the endpoints that `entries` refer to.
        var holders: [UInt32] = []
        var entries = EncodedEntries()
        var recent: ObjectListChanges = ObjectListChanges()
        /// Nil while the file is out of date.
        var digest: UInt64?

        mutating func apply(_ changes: [UInt64: Directory.Key?]) {
            var wasPrivate: [UInt64: Bool] = [:]
            for (number, key) in changes {
                wasPrivate[number] = keys[number]?.flags.contains(.isPrivate)
                for replica in keys[number]?.replicas ?? [] {
                    replicaCounts[replica.endpoint, default: 0] -= 1
                }
                for replica in key?.replicas ?? [] { replicaCounts[replica.endpoint, default: 0] += 1 }
                keys[number] = key
            }
            // Nodes can know different endpoints, but they agree on those that hold replicas.
            let current = replicaCounts.filter { $0.value > 0 }.keys.sorted()
            var numbers = Set(changes.keys)
            if current != holders {
                numbers.formUnion(keys.keys)
                (holders, digest) = (current, nil)
            }
            for number in numbers.sorted() {
                var key = keys[number]
                key?.replicas = (keys[number]?.replicas ?? []).map {
                    .init(
                        endpoint: UInt32(current.firstIndex(of: $0.endpoint) ?? 0), identifier: $0.identifier)
                }
                let (old, new): ([UInt8]?, [UInt8]?) = (
                    entries[number], try? key?.encoded(endpointCount: current.count)
                )
                guard entries.set(new, at: number) else { continue }
                let isPrivate: Bool = key?.flags.contains(.isPrivate) == true
                recent.record(
                    number, from: old.map { .init($0, isPrivate: wasPrivate[number] ?? isPrivate) },
                    to: new.map { .init($0, isPrivate: isPrivate) })
                digest = nil
            }
        }
    }

    private let runDirectory: String
    private var lists: [SlotNumber: List] = [:]
    private var written: Set<SlotNumber> = []
    /// The entries that everybody may see.
    var shared = EncodedEntries()

    init(runDirectory: String) { self.runDirectory = runDirectory }

    private func path(_ slot: SlotNumber) -> String { "\(runDirectory)/\(ObjectListHeader.fileName(slot))" }

    private func changesPath(_ slot: SlotNumber) -> String {
        "\(runDirectory)/\(ObjectListChanges.fileName(slot))"
    }

    /// Divides the changes between the lists and the shared directory. Returns whether a file is now out of date.
    /// An entry beyond the limits of the format is left out.
    mutating func apply(_ changes: DirectoryChanges, to directory: Directory) -> Bool {
        if changes.isComplete { (lists, shared) = ([:], EncodedEntries()) }
        for slot in directory.slots.map(\.number) {
            let own = changes.entries.filter {
                $0.value?.partition == slot || lists[slot]?.keys[$0.key] != nil
            }
            lists[slot, default: List()].apply(own.mapValues { $0?.partition == slot ? $0 : nil })
        }
        var hasChanged = lists.values.contains { $0.digest == nil }
        for (number, key) in changes.entries.sorted(by: { $0.key < $1.key }) {
            let entry = try? key.flatMap { try Self.sharedEntry(for: $0, in: directory) }?
                .encoded(endpointCount: directory.endpoints.count)
            if shared.set(entry, at: number) { hasChanged = true }
        }
        return hasChanged
    }

    /// Nil if the object needs a login.
    private static func sharedEntry(for key: Directory.Key, in directory: Directory) throws -> Directory.Key?
    {
        let isDefault = key.partition == Partition.defaultSlot
        guard let slot = directory.slot(key.partition) else { return isDefault ? key : nil }
        guard slot.listsPublicObjects, !key.flags.contains(.isPrivate) else { return nil }
        return isDefault ? key : try Directory.Key(carrying: key, endpointCount: directory.endpoints.count)
    }

    /// Writes the lists that have changed, and puts the digests of all into the directory.
    mutating func write(_ directory: inout Directory) throws {
        for (index, slot) in directory.slots.enumerated() {
            directory.slots[index].digest = try lists[slot.number]?.digest ?? write(slot, of: directory)
        }
        for slot in written where directory.slot(slot) == nil {
            for file in [path(slot), changesPath(slot)] { try SystemFile.remove(file, durably: false) }
            written.remove(slot)
        }
    }

    private mutating func write(_ slot: Directory.Slot, of directory: Directory) throws -> UInt64 {
        let holders = (lists[slot.number]?.holders ?? []).map {
            Directory.Endpoint(name: directory.endpoints[Int($0)].name, service: .out, socketPath: "")
        }
        let body = try Directory(
            epoch: slot.digest, clusterName: "", tokenLabel: "", tokenSerialNumber: "", endpoints: holders,
            mechanisms: [], keys: []
        ).encode(with: &lists[slot.number, default: List()].entries)
        // The first 24 bytes include the checksum of the rest.
        let header = ObjectListHeader(
            digest: FNV1a.hash(body[0].prefix(24)), applied: Directory.applied(in: directory.epoch))
        lists[slot.number]?.recent.complete(header, endpoints: holders.map(\.name))
        try SystemFile.replace(changesPath(slot.number), with: [lists[slot.number]?.recent.encoded ?? []])
        try SystemFile.replace(path(slot.number), with: [header.encoded] + body)
        lists[slot.number]?.digest = header.digest
        written.insert(slot.number)
        return header.digest
    }

    /// Reassembles the directory from the files of a previous run.
    func joined(_ shared: Directory) -> Directory {
        var whole = shared
        whole.partitionObjects = []
        for (index, slot) in shared.slots.enumerated() {
            guard let bytes = try? SystemFile.read(path(slot.number), bound: DirectoryLimits.fileBytes),
                let list = try? Directory(decoding: Array(bytes.dropFirst(ObjectListHeader.bytes)))
            else { continue }
            whole.slots[index].digest = list.epoch
            whole.keys.removeAll { $0.partition == slot.number }
            for var key in list.keys(for: shared.endpoints) {
                key.partition = slot.number
                whole.keys.append(key)
            }
        }
        return whole
    }
}

extension PartitionRegistry {
    /// The partitions that have object lists. The digest starts from the revision, so that after a change of users,
    /// providers read the list again and find out whether their login is still valid.
    func slots(cluster: String) -> [Directory.Slot] {
        all.filter { $0.slot != Partition.defaultSlot || hidesDefaultPartition }.map {
            Directory.Slot(
                number: $0.slot, tokenLabel: $0.label(cluster: cluster),
                serialNumber: $0.serialNumber(cluster: cluster), digest: revision,
                listsPublicObjects: $0.listsPublicObjects)
        }
    }
}

extension Partition {
    func label(cluster: String) -> String { tokenLabel ?? DirectoryPublisher.label(cluster) }

    func serialNumber(cluster: String) -> String {
        DirectoryPublisher.serialNumber(slot == Self.defaultSlot ? cluster : "\(slot)/\(cluster)")
    }
}
