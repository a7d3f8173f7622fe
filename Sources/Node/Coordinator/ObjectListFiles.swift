import ClusterModel
import JournalFile
import KeyCatalog
import OperationWire
import TokenHostLink

// Moves the partitions' objects from the shared directory into files that only the service's user can read.

struct ObjectListFiles {
    private struct List {
        /// With the replica positions of the directory.
        var keys: KeyTable = []
        /// How many replicas each endpoint has, by its position in the directory.
        var replicaCounts: [UInt32: Int] = [:]
        /// The positions of the endpoints that `entries` refer to.
        var holders: [UInt32] = []
        var entries: KeyTable = []
        var recent: ObjectListChanges = ObjectListChanges()
        /// The sum of the hashes of `entries`.
        var entryHashes: UInt64 = 0
        var encoder: DirectoryEncoder = DirectoryEncoder()
        /// Nil while the file is out of date.
        var digest: UInt64?

        mutating func apply(_ changes: [UInt64: Directory.Key?]) {
            for (number, key) in changes {
                for replica in keys[number: number]?.replicas ?? [] {
                    replicaCounts[replica.endpoint, default: 0] -= 1
                }
                for replica in key?.replicas ?? [] { replicaCounts[replica.endpoint, default: 0] += 1 }
                keys.set(key, at: number)
            }
            // Nodes can know different endpoints, but they agree on those that hold replicas.
            let current = replicaCounts.filter { $0.value > 0 }.keys.sorted()
            var numbers = Set(changes.keys)
            if current != holders {
                numbers.formUnion(keys.map(\.number))
                (holders, digest) = (current, nil)
            }
            let positions: [Int?] = (0...(current.last ?? 0)).map { current.firstIndex(of: $0) }
            for number in numbers.sorted() {
                let key: Directory.Key? = keys[number: number]?.moving(to: positions)
                let (old, new) = (Self.encoded(entries[number: number]), Self.encoded(key))
                guard (new == nil ? nil : key) != entries[number: number] else { continue }
                entries.set(new == nil ? nil : key, at: number)
                recent.record(number, from: old, to: new)
                entryHashes &+= Self.hash(new) &- Self.hash(old)
                digest = nil
            }
        }

        private static func encoded(_ key: Directory.Key?) -> ObjectListChanges.Entry? {
            guard let key, let bytes = try? key.encoded(endpointCount: DirectoryLimits.endpoints) else {
                return nil
            }
            return ObjectListChanges.Entry(bytes, isPrivate: key.flags.contains(.isPrivate))
        }

        /// With FNV-1a, small changes to two entries could cancel each other in a sum.
        private static func hash(_ entry: ObjectListChanges.Entry?) -> UInt64 {
            entry.map { SHA256.hash($0.bytes).prefix(8).reduce(0) { $0 << 8 | UInt64($1) } } ?? 0
        }

        /// The digest that nodes before `CatalogCommand.listDigestVersion` compute, from all entries.
        mutating func formerDigest(of content: Directory) throws -> UInt64 {
            // The first 24 bytes include the checksum of the rest.
            FNV1a.hash(try encoder.encode(content)[0].prefix(24))
        }

        func digest(of content: Directory) -> UInt64 {
            var writer: ByteWriter = ByteWriter()
            writer.write(content.epoch)
            writer.write(entryHashes)
            for endpoint in content.endpoints { writer.write(endpoint.name) }
            return FNV1a.hash(writer.bytes)
        }
    }

    private typealias Files = (
        list: JournalWriter<PublishedObjectList>, changes: JournalWriter<ObjectListChanges>
    )

    private let runDirectory: String
    private var lists: [SlotNumber: List] = [:]
    private var journals: [SlotNumber: Files] = [:]
    private var usesFormerDigests: Bool = false
    /// The objects that everybody may see: those of the default partition, and those of the others.
    private var shared: (keys: KeyTable, partitionObjects: KeyTable) = ([], [])

    init(runDirectory: String) { self.runDirectory = runDirectory }

    private func path(_ slot: SlotNumber) -> String { "\(runDirectory)/\(ObjectListHeader.fileName(slot))" }

    private func changesPath(_ slot: SlotNumber) -> String {
        "\(runDirectory)/\(ObjectListChanges.fileName(slot))"
    }

    /// Divides the changes between the lists and the shared directory. Returns whether a file is now out of date.
    /// An entry beyond the limits of the format is left out.
    /// - Parameter hasOlderNodes: A provider compares the digests of different nodes, so all must compute them alike.
    mutating func apply(_ changes: DirectoryChanges, to directory: Directory, hasOlderNodes: Bool) -> Bool {
        if changes.isComplete { (lists, shared) = ([:], ([], [])) }
        if hasOlderNodes != usesFormerDigests {
            usesFormerDigests = hasOlderNodes
            for slot in Array(lists.keys) {
                lists[slot]?.digest = nil
                lists[slot]?.encoder = DirectoryEncoder()
            }
        }
        for slot in directory.slots.map(\.number) {
            let own = changes.entries.filter {
                $0.value?.partition == slot || lists[slot]?.keys[number: $0.key] != nil
            }
            lists[slot, default: List()].apply(own.mapValues { $0?.partition == slot ? $0 : nil })
        }
        let before: (keys: KeyTable, partitionObjects: KeyTable) = shared
        for (number, key) in changes.entries.sorted(by: { $0.key < $1.key }) {
            let visible: Directory.Key? = key.flatMap { Self.isShared($0, in: directory) ? $0 : nil }
            let isDefault: Bool = key?.partition == Partition.defaultSlot
            shared.keys.set(isDefault ? visible : nil, at: number)
            shared.partitionObjects.set(isDefault ? nil : visible, at: number)
        }
        return shared != before || lists.values.contains { $0.digest == nil }
    }

    /// False if the object needs a login, or cannot be encoded.
    private static func isShared(_ key: Directory.Key, in directory: Directory) -> Bool {
        let (isDefault, count): (Bool, Int) = (
            key.partition == Partition.defaultSlot, directory.endpoints.count
        )
        let isVisible: Bool =
            directory.slot(key.partition).map { $0.listsPublicObjects && !key.flags.contains(.isPrivate) }
            ?? isDefault
        guard isVisible else { return false }
        let entry: Directory.Key? = isDefault ? key : try? Directory.Key(carrying: key, endpointCount: count)
        return (try? entry?.encoded(endpointCount: count)) != nil
    }

    /// Writes the lists that have changed, and completes the directory with their digests and its objects.
    mutating func write(_ directory: inout Directory) throws {
        for (index, slot) in directory.slots.enumerated() {
            directory.slots[index].digest = try lists[slot.number]?.digest ?? write(slot, of: directory)
        }
        (directory.keys, directory.partitionObjects) = shared
        for slot in journals.keys where directory.slot(slot) == nil {
            for file in [path(slot), changesPath(slot)] { try SystemFile.remove(file, durably: false) }
            journals[slot] = nil
        }
    }

    private mutating func write(_ slot: Directory.Slot, of directory: Directory) throws -> UInt64 {
        var list: List = lists.removeValue(forKey: slot.number) ?? List()
        defer { lists[slot.number] = list }
        let holders = list.holders.map {
            Directory.Endpoint(name: directory.endpoints[Int($0)].name, service: .out, socketPath: "")
        }
        var content: Directory = Directory(
            epoch: slot.digest, clusterName: "", tokenLabel: "", tokenSerialNumber: "", endpoints: holders,
            mechanisms: [], keys: [])
        content.keys = list.entries
        let header = ObjectListHeader(
            digest: usesFormerDigests ? try list.formerDigest(of: content) : list.digest(of: content),
            applied: Directory.applied(in: directory.epoch))
        list.recent.complete(header, endpoints: holders.map(\.name))
        var files: Files =
            journals.removeValue(forKey: slot.number)
            ?? (JournalWriter(path: path(slot.number)), JournalWriter(path: changesPath(slot.number)))
        defer { journals[slot.number] = files }
        try files.changes.write(list.recent)
        try files.list.write(PublishedObjectList(header: header, content: content))
        list.digest = header.digest
        return header.digest
    }

    /// Reassembles the directory from the files of a previous run.
    func joined(_ shared: Directory) -> Directory {
        var whole = shared
        whole.partitionObjects = []
        for (index, slot) in shared.slots.enumerated() {
            guard let list = JournalReader<PublishedObjectList>.read(path(slot.number))?.content else {
                continue
            }
            whole.slots[index].digest = list.epoch
            // The shared directory has objects of no other partition.
            if slot.number == Partition.defaultSlot {
                whole.keys = KeyTable(whole.keys.filter { $0.partition != slot.number })
            }
            let positions: [Int?] = list.positions(in: shared.endpoints)
            for var key in list.keys.map({ $0.moving(to: positions) }) {
                key.partition = slot.number
                whole.keys.insert(key)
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
