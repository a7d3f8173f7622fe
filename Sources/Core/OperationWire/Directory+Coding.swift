import ClusterModel

// The bytes of a directory file: a magic number with the version, the length and a checksum (FNV-1a, 64 bits: against
// a file cut short or damaged, not against a forger, whom the file's owner and mode keep out), then the fields in
// the order of their declaration.

extension Directory {
    private static let magic: [UInt8] = Array("HSMCDIR1".utf8)

    /// The directory as the bytes of its file.
    /// - Throws: `WireError.tooLarge` when something is beyond its bound.
    package func encode() throws(WireError) -> [UInt8] {
        var entries = EncodedEntries()
        return try encode(with: &entries).reduce(into: [], +=)
    }

    /// The file in consecutive pieces. The first one includes the checksum.
    /// - Parameter entries: Further keys, which precede `keys`.
    func encode(with entries: inout EncodedEntries) throws(WireError) -> [[UInt8]] {
        guard endpoints.count <= DirectoryLimits.endpoints,
            keys.count + entries.count <= DirectoryLimits.keys,
            mechanisms.count <= DirectoryLimits.mechanisms
        else { throw .tooLarge }
        var body = ByteWriter(capacity: 16_384)
        // The length and the checksum are filled in last.
        body.append(Self.magic + [UInt8](repeating: 0, count: 16))
        body.write(epoch)
        for text in [clusterName, tokenLabel, tokenSerialNumber] { try Self.write(text, into: &body) }
        body.write(deadlineMilliseconds)
        body.write(hedgeMilliseconds)
        body.write(loginRequired)
        body.write(UInt32(endpoints.count))
        for endpoint in endpoints { try endpoint.encode(into: &body) }
        body.write(UInt32(mechanisms.count))
        for mechanism in mechanisms {
            body.write(mechanism.type)
            body.write(mechanism.minimumKeySize)
            body.write(mechanism.maximumKeySize)
            body.write(mechanism.flags)
        }
        var keys: [Key] = Array(keys)
        for object in partitionObjects {
            keys.append(try Key(carrying: object, endpointCount: endpoints.count))
        }
        if let vendorMechanisms { keys.append(Key(carrying: vendorMechanisms)) }
        if let resultChecks { keys.append(Key(carrying: resultChecks, endpoints, templateDefaults)) }
        if !slots.isEmpty { keys.append(Key(carrying: slots)) }
        if let topology { keys.append(Key(carrying: topology)) }
        if !offers.isEmpty { keys.append(try Key(carrying: offers)) }
        body.write(UInt32(keys.count + entries.count))
        var rest = ByteWriter(capacity: keys.count * 256)
        for key in keys { try key.encode(into: &rest, endpointCount: endpoints.count) }
        let length = body.bytes.count + entries.byteCount + rest.bytes.count
        guard length <= DirectoryLimits.fileBytes else { throw .tooLarge }
        var checksum = FNV1a()
        checksum.add(body.bytes[24...])
        entries.add(to: &checksum)
        checksum.add(rest.bytes)
        body.overwrite(UInt32(length - 24), at: 8)
        body.overwrite(UInt32(truncatingIfNeeded: checksum.value), at: 16)
        body.overwrite(UInt32(checksum.value >> 32), at: 20)
        return [body.bytes] + entries.pieces + [rest.bytes]
    }

    /// Reads a directory, and leaves the bytes after it.
    package init(from outer: inout ByteReader) throws(WireError) {
        try outer.expect(Self.magic)
        let length = try outer.uint64()
        let checksum = try outer.uint64()
        guard length <= DirectoryLimits.fileBytes else { throw .tooLarge }
        let bytes: UnsafeRawBufferPointer = try outer.slice(Int(length))
        guard FNV1a.hash(bytes) == checksum else { throw .damaged }
        var reader = ByteReader(bytes)
        epoch = try reader.uint64()
        clusterName = try reader.text(limit: DirectoryLimits.textBytes)
        tokenLabel = try reader.text(limit: DirectoryLimits.textBytes)
        tokenSerialNumber = try reader.text(limit: DirectoryLimits.textBytes)
        deadlineMilliseconds = try reader.uint32()
        hedgeMilliseconds = try reader.uint32()
        loginRequired = try reader.bool()
        endpoints = []
        mechanisms = []
        offers = []
        self.keys = []
        let endpointCount = try reader.count(limit: DirectoryLimits.endpoints, elementBytes: 28)
        for _ in 0..<endpointCount { endpoints.append(try Endpoint(from: &reader)) }
        let mechanismCount = try reader.count(limit: DirectoryLimits.mechanisms, elementBytes: 32)
        for _ in 0..<mechanismCount {
            let type = try reader.uint64()
            let minimum = try reader.uint64()
            let maximum = try reader.uint64()
            mechanisms.append(
                MechanismDescription(
                    type: type, minimumKeySize: minimum, maximumKeySize: maximum,
                    flags: try reader.uint64()))
        }
        let keyCount = try reader.count(limit: DirectoryLimits.keys, elementBytes: 52)
        var keys: [Key] = []
        keys.reserveCapacity(keyCount)
        for _ in 0..<keyCount { keys.append(try Key(from: &reader, endpointCount: endpointCount)) }
        try reader.end()
        if let last = keys.last, last.carriesOffers {
            offers = try last.offers(endpointCount: endpointCount)
            keys.removeLast()
        }
        if let last = keys.last, last.carriesTopology {
            topology = try last.topology()
            keys.removeLast()
        }
        if let last = keys.last, last.carriesSlots {
            slots = try last.slots()
            keys.removeLast()
        }
        resultChecks = keys.last?.carriedChecks
        if resultChecks != nil {
            let carrier: Key = keys.removeLast()
            try carrier.readNewerMembers(into: &endpoints)
            templateDefaults = carrier.carriedDefaults
        }
        if let last = keys.last, last.carriesDefinitions {
            vendorMechanisms = try last.definitions()
            keys.removeLast()
        }
        var objects: [Key] = []
        for key in keys where key.carriesObject {
            objects.append(try key.carriedObject(endpointCount: endpointCount))
        }
        if !objects.isEmpty { keys.removeAll { $0.carriesObject } }
        (self.keys, partitionObjects) = (KeyTable(keys), KeyTable(objects))
    }

    /// The epoch of an encoded directory, without decoding the rest; 0 if the bytes are too few.
    package static func epoch(ofEncoded bytes: [UInt8]) -> UInt64 {
        guard bytes.count >= 32 else { return 0 }
        return bytes[24..<32].reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }

    /// Reads a directory from an array.
    package init(decoding bytes: [UInt8]) throws(WireError) {
        self = try decodeBytes(bytes) { raw throws(WireError) in
            var reader: ByteReader = ByteReader(raw)
            let directory: Directory = try Directory(from: &reader)
            try reader.end()
            return directory
        }
    }

    fileprivate static func write(
        _ text: String, into writer: inout ByteWriter, limit: Int = DirectoryLimits.textBytes
    ) throws(WireError) {
        guard text.utf8.count <= limit else { throw .tooLarge }
        writer.write(text)
    }
}

extension Directory.Endpoint {
    fileprivate func encode(into writer: inout ByteWriter) throws(WireError) {
        try Directory.write(name, into: &writer)
        writer.write(service.rawValue)
        writer.write(weight)
        writer.write(priority)
        writer.write(concurrencyLimit)
        try Directory.write(socketPath, into: &writer)
        try Directory.write(failureVendor, into: &writer)
        try Directory.write(failureOverrides, into: &writer, limit: DirectoryLimits.overrideBytes)
    }

    fileprivate init(from reader: inout ByteReader) throws(WireError) {
        name = try reader.text(limit: DirectoryLimits.textBytes)
        let raw = try reader.byte()
        guard let service = Service(rawValue: raw) else { throw .unknownTag(UInt64(raw)) }
        self.service = service
        weight = try reader.uint32()
        priority = try reader.uint32()
        concurrencyLimit = try reader.uint32()
        socketPath = try reader.text(limit: DirectoryLimits.textBytes)
        failureVendor = try reader.text(limit: DirectoryLimits.textBytes)
        failureOverrides = try reader.text(limit: DirectoryLimits.overrideBytes)
    }
}

extension Directory.Key {
    /// The entry for `EncodedEntries`.
    package func encoded(endpointCount: Int) throws(WireError) -> [UInt8] {
        var writer = ByteWriter(capacity: 256)
        try encode(into: &writer, endpointCount: endpointCount)
        return writer.bytes
    }

    fileprivate func encode(into writer: inout ByteWriter, endpointCount: Int) throws(WireError) {
        guard number > 0, number <= DirectoryLimits.keyNumber, attributes.count <= DirectoryLimits.attributes,
            replicas.count <= endpointCount, identifier.count <= OperationLimits.identifierBytes
        else { throw .tooLarge }
        writer.write(number)
        writer.write(objectClass)
        writer.write(keyType)
        try Directory.write(label, into: &writer)
        writer.write(identifier)
        writer.write(length)
        writer.write(flags.rawValue)
        writer.write(UInt32(attributes.count))
        for attribute in attributes {
            guard attribute.value.count <= OperationLimits.attributeBytes else { throw .tooLarge }
            writer.write(attribute.type)
            writer.write(attribute.value)
        }
        writer.write(UInt32(replicas.count))
        for replica in replicas {
            guard replica.endpoint < endpointCount,
                replica.identifier.count <= OperationLimits.identifierBytes
            else { throw .tooLarge }
            writer.write(replica.endpoint)
            writer.write(replica.identifier)
        }
    }

    init(decoding bytes: [UInt8], endpointCount: Int) throws(WireError) {
        self = try decodeBytes(bytes) { raw throws(WireError) in
            var reader: ByteReader = ByteReader(raw)
            let key: Directory.Key = try Directory.Key(from: &reader, endpointCount: endpointCount)
            try reader.end()
            return key
        }
    }

    init(from reader: inout ByteReader, endpointCount: Int) throws(WireError) {
        number = try reader.uint64()
        guard number > 0, number <= DirectoryLimits.keyNumber else { throw .tooLarge }
        objectClass = try reader.uint64()
        keyType = try reader.uint64()
        label = try reader.text(limit: DirectoryLimits.textBytes)
        identifier = try reader.bytes(limit: OperationLimits.identifierBytes)
        length = try reader.uint64()
        flags = Flags(rawValue: try reader.uint32())
        attributes = []
        replicas = []
        let attributeCount = try reader.count(limit: DirectoryLimits.attributes, elementBytes: 12)
        for _ in 0..<attributeCount {
            let type = try reader.uint64()
            attributes.append(
                Directory.Attribute(
                    type: type, value: try reader.bytes(limit: OperationLimits.attributeBytes)))
        }
        let replicaCount = try reader.count(limit: endpointCount, elementBytes: 8)
        for _ in 0..<replicaCount {
            let endpoint = try reader.uint32()
            guard endpoint < endpointCount else { throw .tooLarge }
            replicas.append(
                Replica(
                    endpoint: endpoint, identifier: try reader.bytes(limit: OperationLimits.identifierBytes)))
        }
    }
}
