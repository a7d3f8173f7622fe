import ClusterModel

// CKA_UNWRAP_TEMPLATE is passed and stored as bytes. Token hosts apply it, so it works on HSMs that lack the attribute.

extension CKA {
    /// CKA_UNWRAP_TEMPLATE in the directory. An older provider would return the standard attribute as raw bytes.
    package static let listedUnwrapTemplate: UInt64 = 0x8000_0212
    /// In a template for unwrapping: the object only carries the value of a new token key and cannot be used.
    package static let carrier: UInt64 = 0x8000_F003
}

extension [ObjectAttribute] {
    private static var packedBytes: Int { 4_096 }

    /// The value of a CKA_UNWRAP_TEMPLATE with these attributes.
    package func packed() throws(WireError) -> [UInt8] {
        var writer = ByteWriter()
        try encode(into: &writer)
        guard writer.bytes.count <= Self.packedBytes else { throw .tooLarge }
        return writer.bytes
    }

    package init(packed bytes: [UInt8]) throws(WireError) {
        guard bytes.count <= Self.packedBytes else { throw .tooLarge }
        self = try decodeBytes(bytes) { raw throws(WireError) in
            var reader = ByteReader(raw)
            let attributes = try [ObjectAttribute](from: &reader)
            try reader.end()
            return attributes
        }
    }

    /// This template with the required attributes added; nil if it contradicts them.
    package func requiring(_ required: [ObjectAttribute]) -> [ObjectAttribute]? {
        guard allSatisfy({ required.value($0.type) ?? $0.value == $0.value }) else { return nil }
        return self + required.filter { value($0.type) == nil }
    }
}
