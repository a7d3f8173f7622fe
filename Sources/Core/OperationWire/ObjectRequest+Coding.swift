import ClusterModel

// What an application asks of the cluster about token objects, as bytes. The token host passes it on to its node; it
// says nothing to the module. The reply to a request whose end is not known yet is CKR_OK without a body: the client
// sends the same request again, with the same id, which is also how it goes on at another token host.

extension ObjectRequest {
    private enum Tag: UInt8 { case generate = 1, create, change, destroy }

    func encode(into writer: inout ByteWriter) throws(WireError) {
        switch self {
        case .generate(let key):
            writer.write(Tag.generate.rawValue)
            try key.encode(into: &writer)
        case .create(let attributes):
            writer.write(Tag.create.rawValue)
            try attributes.encode(into: &writer)
        case .change(let number, let attributes):
            writer.write(Tag.change.rawValue)
            writer.write(number)
            try attributes.encode(into: &writer)
        case .destroy(let number):
            writer.write(Tag.destroy.rawValue)
            writer.write(number)
        // Between token host and node only: applications name the object in `Operation.keep`.
        case .keep: throw .wrongFormat
        }
    }

    init(from reader: inout ByteReader) throws(WireError) {
        let raw = try reader.byte()
        guard let tag = Tag(rawValue: raw) else { throw .unknownTag(UInt64(raw)) }
        switch tag {
        case .generate: self = .generate(try ApplicationKey(from: &reader))
        case .create: self = .create(try [ObjectAttribute](from: &reader))
        case .change:
            let number = try reader.uint64()
            self = .change(number: number, try [ObjectAttribute](from: &reader))
        case .destroy: self = .destroy(number: try reader.uint64())
        }
    }
}

extension ApplicationKey {
    func encode(into writer: inout ByteWriter) throws(WireError) {
        writer.write(mechanism)
        try template.encode(into: &writer)
        writer.write(publicTemplate != nil)
        try publicTemplate?.encode(into: &writer)
    }

    init(from reader: inout ByteReader) throws(WireError) {
        let mechanism = try reader.uint64()
        let template = try [ObjectAttribute](from: &reader)
        let hasPublicHalf = try reader.bool()
        self.init(
            mechanism: mechanism, template: template,
            publicTemplate: hasPublicHalf ? try [ObjectAttribute](from: &reader) : nil)
    }
}

extension [ObjectAttribute] {
    func encode(into writer: inout ByteWriter) throws(WireError) {
        guard ApplicationObject.isWithinBounds(self) else { throw .tooLarge }
        writer.write(UInt32(count))
        for attribute in self {
            writer.write(attribute.type)
            writer.write(attribute.value)
        }
    }

    init(from reader: inout ByteReader) throws(WireError) {
        let count = try reader.count(limit: ApplicationObjectLimits.attributes, elementBytes: 12)
        self = []
        for _ in 0..<count {
            let type = try reader.uint64()
            append(ObjectAttribute(type, try reader.bytes(limit: ApplicationObjectLimits.objectBytes)))
        }
        guard ApplicationObject.isWithinBounds(self) else { throw .tooLarge }
    }
}
