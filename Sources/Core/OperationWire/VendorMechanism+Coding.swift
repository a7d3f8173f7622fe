import ClusterModel

// Definitions travel in entries that older readers pass over: in the directory as a secret key without replicas, and
// in the key policy as the rules of keys that no HSM has.

extension VendorMechanism {
    var encoded: [UInt8] {
        var writer = ByteWriter(capacity: 256)
        writer.write(type)
        writer.write(name)
        writer.write(layout)
        writer.write(UInt32(vendors.count))
        for vendor in vendors { writer.write(vendor) }
        return writer.bytes
    }

    /// Reads consecutive definitions.
    static func list(decoding bytes: [UInt8]) throws(WireError) -> [VendorMechanism] {
        try decodeBytes(bytes) { raw throws(WireError) in
            var reader = ByteReader(raw)
            var list: [VendorMechanism] = []
            while reader.remaining > 0 {
                var definition = VendorMechanism(
                    type: try reader.uint64(), name: try reader.text(limit: DirectoryLimits.textBytes),
                    vendors: [], layout: try reader.text(limit: DirectoryLimits.textBytes))
                for _ in 0..<(try reader.count(limit: DirectoryLimits.endpoints)) {
                    definition.vendors.append(try reader.text(limit: DirectoryLimits.textBytes))
                }
                list.append(definition)
            }
            return list
        }
    }
}

extension Directory.Key {
    private static let definitionsNumber: UInt64 = DirectoryLimits.keyNumber - 16
    /// So many definitions fit into one attribute.
    private static let definitionsInPiece = 32

    init(carrying definitions: [VendorMechanism]) {
        let pieces = stride(from: 0, to: definitions.count, by: Self.definitionsInPiece).map { start in
            Directory.Attribute(
                type: UInt64(start),
                value: definitions[start...].prefix(Self.definitionsInPiece).flatMap { $0.encoded })
        }
        self.init(
            number: Self.definitionsNumber, objectClass: CKO.SECRET_KEY, keyType: 0, label: "",
            identifier: [],
            length: 0, flags: [.isPrivate], attributes: pieces, replicas: [])
    }

    var carriesDefinitions: Bool { number == Self.definitionsNumber && replicas.isEmpty }

    func definitions() throws(WireError) -> [VendorMechanism] {
        try VendorMechanism.list(decoding: attributes.flatMap { $0.value })
    }
}
