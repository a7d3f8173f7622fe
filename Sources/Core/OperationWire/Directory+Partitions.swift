import ClusterModel

// Every application can read the directory, so it names the partitions but omits their objects, except the public ones
// of a partition that lists them. All are in one object list per partition, which token hosts serve after a login.
// Older providers skip the entries that carry slots and objects, because they look like keys without replicas.

extension Directory {
    /// A partition that has an object list.
    package struct Slot: Hashable, Sendable {
        package var number: SlotNumber
        package var tokenLabel: String
        package var serialNumber: String
        /// Changes with the object list and the users. Equal on nodes that have the same catalog.
        package var digest: UInt64
        /// Whether the directory has its public objects.
        package var listsPublicObjects: Bool

        package init(
            number: SlotNumber, tokenLabel: String, serialNumber: String, digest: UInt64,
            listsPublicObjects: Bool = false
        ) {
            self.number = number
            self.tokenLabel = tokenLabel
            self.serialNumber = serialNumber
            self.digest = digest
            self.listsPublicObjects = listsPublicObjects || number == Partition.defaultSlot
        }
    }

    package func slot(_ number: SlotNumber) -> Slot? { slots.first { $0.number == number } }

    /// The position of each endpoint in another list of endpoints.
    package func positions(in others: [Endpoint]) -> [Int?] {
        endpoints.map { own in others.firstIndex { $0.name == own.name } }
    }
}

extension Directory.Key {
    /// The key with its replicas at other positions. A replica whose endpoint has none is omitted.
    package func moving(to positions: [Int?]) -> Directory.Key {
        var key: Directory.Key = self
        key.replicas = replicas.compactMap { replica in
            positions[Int(replica.endpoint)].map {
                Replica(endpoint: UInt32($0), identifier: replica.identifier)
            }
        }
        return key
    }
}

/// The start of an object list. It is followed by an encoded directory with only endpoint names and objects.
package struct ObjectListHeader: Hashable, Sendable {
    package var digest: UInt64
    /// How far the log was applied when the list was written.
    package var applied: UInt64

    package static let bytes = 16
    /// The most bytes in one reply. A shorter page is the last one.
    package static let pageBytes = 262_144

    /// The name of a list in the run directory.
    package static func fileName(_ slot: SlotNumber) -> String { "objects-\(slot)" }

    package init(digest: UInt64, applied: UInt64) {
        self.digest = digest
        self.applied = applied
    }

    package init(of list: [UInt8]) throws(WireError) {
        self = try decodeBytes(list) { raw throws(WireError) in
            var reader = ByteReader(raw)
            return ObjectListHeader(digest: try reader.uint64(), applied: try reader.uint64())
        }
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(digest)
        writer.write(applied)
        return writer.bytes
    }
}

extension OperationRequest {
    /// A login has no output, so `outputLimit` carries the slot. Older token hosts ignore it.
    package init(
        number: UInt64, session: UInt64, deadlineMilliseconds: UInt32, slot: SlotNumber, operation: Operation
    ) {
        self.init(
            number: number, session: session, deadlineMilliseconds: deadlineMilliseconds, outputLimit: slot,
            operation: operation)
    }

    /// The slot of a login; nil if the provider does not support partitions.
    package var loginSlot: SlotNumber? { outputLimit <= PartitionLimits.lastSlot ? outputLimit : nil }
}

extension Directory.Key {
    private static let slotsNumber: UInt64 = DirectoryLimits.keyNumber - 2
    private static let objectFlag = Flags(rawValue: 1 << 31)

    init(carrying slots: [Directory.Slot]) {
        var writer = ByteWriter()
        for slot in slots {
            writer.write(slot.number)
            writer.write(slot.tokenLabel)
            writer.write(slot.serialNumber)
            writer.write(slot.digest)
        }
        // Older providers read only the first attribute.
        let isListed: [UInt8] = slots.map { $0.listsPublicObjects ? 1 : 0 }
        self.init(
            number: Self.slotsNumber, objectClass: CKO.SECRET_KEY, keyType: 0, label: "",
            identifier: [],
            length: 0, flags: [.isPrivate],
            attributes: [.init(type: 0, value: writer.bytes), .init(type: 1, value: isListed)], replicas: [])
    }

    var carriesSlots: Bool { number == Self.slotsNumber && replicas.isEmpty }

    func slots() throws(WireError) -> [Directory.Slot] {
        let isListed: [UInt8] = attributes.dropFirst().first?.value ?? []
        return try decodeBytes(attributes.first?.value ?? []) { raw throws(WireError) in
            var reader = ByteReader(raw)
            var slots: [Directory.Slot] = []
            while reader.remaining > 0 {
                slots.append(
                    Directory.Slot(
                        number: try reader.uint32(),
                        tokenLabel: try reader.text(limit: DirectoryLimits.textBytes),
                        serialNumber: try reader.text(limit: DirectoryLimits.textBytes),
                        digest: try reader.uint64(),
                        listsPublicObjects: isListed.dropFirst(slots.count).first == 1))
            }
            return slots
        }
    }

    /// The entry for an object of a partition other than the default one. `length` is the slot.
    package init(carrying object: Directory.Key, endpointCount: Int) throws(WireError) {
        self.init(
            number: object.number, objectClass: CKO.SECRET_KEY, keyType: 0, label: "", identifier: [],
            length: UInt64(object.partition), flags: [.isPrivate, Self.objectFlag],
            attributes: [.init(type: 0, value: try object.encoded(endpointCount: endpointCount))],
            replicas: [])
    }

    var carriesObject: Bool { flags.contains(Self.objectFlag) }

    func carriedObject(endpointCount: Int) throws(WireError) -> Directory.Key {
        var object: Directory.Key = try Directory.Key(
            decoding: attributes.first?.value ?? [], endpointCount: endpointCount)
        object.partition = SlotNumber(clamping: length)
        return object
    }
}
