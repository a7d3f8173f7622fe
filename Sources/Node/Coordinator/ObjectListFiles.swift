import ClusterModel
import KeyCatalog
import OperationWire
import TokenHostLink

// Moves the partitions' objects from the shared directory into files that only the service's user can read.

struct ObjectListFiles {
    private struct Written {
        var list: Directory
        var digest: UInt64
    }

    private let runDirectory: String
    private var written: [SlotNumber: Written] = [:]

    init(runDirectory: String) { self.runDirectory = runDirectory }

    private func path(_ slot: SlotNumber) -> String { "\(runDirectory)/\(ObjectListHeader.fileName(slot))" }

    /// Writes the lists that have changed, and leaves in the directory what everybody may see.
    mutating func separate(from directory: inout Directory) throws {
        let groups = directory.slots.isEmpty ? [:] : Dictionary(grouping: directory.keys, by: \.partition)
        for (index, slot) in directory.slots.enumerated() {
            var list = Directory(
                epoch: slot.digest, clusterName: "", tokenLabel: "", tokenSerialNumber: "",
                endpoints: directory.endpoints,
                mechanisms: [], keys: groups[slot.number] ?? [])
            // Nodes can know different endpoints, but they agree on those that hold replicas.
            let holders = Set(list.keys.lazy.flatMap(\.replicas).map(\.endpoint)).sorted().map {
                Directory.Endpoint(name: directory.endpoints[Int($0)].name, service: .out, socketPath: "")
            }
            (list.keys, list.endpoints) = (list.keys(for: holders), holders)
            directory.slots[index].digest = try write(
                list, slot.number, applied: Directory.applied(in: directory.epoch))
        }
        for slot in written.keys where directory.slot(slot) == nil {
            try SystemFile.remove(path(slot), durably: false)
            written[slot] = nil
        }
        let hidesPrivate = directory.slot(Partition.defaultSlot) != nil
        directory.keys.removeAll {
            $0.partition != Partition.defaultSlot || hidesPrivate && $0.flags.contains(.isPrivate)
        }
    }

    private mutating func write(_ list: Directory, _ slot: SlotNumber, applied: UInt64) throws -> UInt64 {
        if let known = written[slot], known.list == list { return known.digest }
        let body = try list.encode()
        let header = ObjectListHeader(digest: body.withUnsafeBytes { FNV1a.hash($0) }, applied: applied)
        try SystemFile.write(header.encoded + body, to: path(slot) + ".new", durably: false)
        try SystemFile.rename(path(slot) + ".new", to: path(slot), durably: false)
        written[slot] = Written(list: list, digest: header.digest)
        return header.digest
    }

    /// Reverses `separate` for the files of a previous run.
    func joined(_ shared: Directory) -> Directory {
        var whole = shared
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
                serialNumber: $0.serialNumber(cluster: cluster), digest: revision)
        }
    }
}

extension Partition {
    func label(cluster: String) -> String { tokenLabel ?? DirectoryPublisher.label(cluster) }

    func serialNumber(cluster: String) -> String {
        DirectoryPublisher.serialNumber(slot == Self.defaultSlot ? cluster : "\(slot)/\(cluster)")
    }
}
