import ClusterModel

// The settings for result checks, in forms that older providers and token hosts skip.

extension ResultChecks {
    /// An entry of the key policy.
    var attributes: [ObjectAttribute] {
        [
            ObjectAttribute(CKA.stateRule, Array(masterKeys.rawValue.utf8)),
            ObjectAttribute(CKA.VALUE_LEN, number: UInt64(sample)),
            ObjectAttribute(CKA.checkedRule, isSampleRequired),
        ]
    }

    /// A mode that this version does not know counts as the strictest.
    init(_ attributes: [ObjectAttribute]) {
        self.init(
            masterKeys: Mode(rawValue: String(decoding: attributes.value(CKA.stateRule) ?? [], as: UTF8.self))
                ?? .required,
            sample: UInt32(clamping: attributes.number(CKA.VALUE_LEN) ?? 0))
        isSampleRequired = attributes.flag(CKA.checkedRule)
    }
}

extension Directory.Key {
    private static let checksNumber: UInt64 = DirectoryLimits.keyNumber - 3

    /// The entry also has newer members of the directory and its endpoints, whose encodings cannot be extended.
    init(carrying checks: ResultChecks, _ endpoints: [Directory.Endpoint], _ defaults: TemplateDefaults) {
        var indexes = ByteWriter(capacity: endpoints.count * 8)
        for endpoint in endpoints { indexes.write(endpoint.returnIndex) }
        var carried: [ObjectAttribute] = checks.attributes + [ObjectAttribute(CKA.VALUE, indexes.bytes)]
        if endpoints.contains(where: { $0.make != 0 || !$0.capabilities.isEmpty }) {
            carried.append(ObjectAttribute(CKA.ALLOWED_MECHANISMS, endpoints.encodedCapabilities))
        }
        if endpoints.contains(where: { $0.flags != 0 }) {
            carried.append(ObjectAttribute(CKA.EXTRACTABLE, endpoints.map { $0.flags }))
        }
        let limits: [UInt16] = endpoints.map { $0.defaultUseLimits.rawValue }
        if limits.contains(where: { $0 != 0 }) {
            carried.append(ObjectAttribute(CKA.WRAP, limits.flatMap { [UInt8($0 >> 8), UInt8($0 & 0xFF)] }))
        }
        if !defaults.rows.isEmpty { carried.append(ObjectAttribute(CKA.SENSITIVE, defaults.bytes)) }
        self.init(
            number: Self.checksNumber, objectClass: CKO.SECRET_KEY, keyType: 0, label: "", identifier: [],
            length: 0, flags: [.isPrivate],
            attributes: carried.map { .init(type: $0.type, value: $0.value) }, replicas: [])
    }

    func readNewerMembers(into endpoints: inout [Directory.Endpoint]) throws(WireError) {
        if let bytes = attributes.first(where: { $0.type == CKA.ALLOWED_MECHANISMS })?.value {
            try endpoints.readCapabilities(from: bytes)
        }
        let flags: [UInt8] = attributes.first { $0.type == CKA.EXTRACTABLE }?.value ?? []
        for (position, byte) in zip(endpoints.indices, flags) { endpoints[position].flags = byte }
        let limits: [UInt8] = attributes.first { $0.type == CKA.WRAP }?.value ?? []
        for position in endpoints.indices.prefix(limits.count / 2) {
            endpoints[position].defaultUseLimits.rawValue =
                UInt16(limits[2 * position]) << 8 | UInt16(limits[2 * position + 1])
        }
        guard let bytes = attributes.first(where: { $0.type == CKA.VALUE })?.value else { return }
        let indexes: [UInt64] = try decodeBytes(bytes) { raw throws(WireError) in
            var (reader, indexes): (ByteReader, [UInt64]) = (ByteReader(raw), [])
            while reader.remaining > 0 { indexes.append(try reader.uint64()) }
            return indexes
        }
        for (position, index) in zip(endpoints.indices, indexes) { endpoints[position].returnIndex = index }
    }

    var carriedDefaults: TemplateDefaults {
        TemplateDefaults(bytes: attributes.first { $0.type == CKA.SENSITIVE }?.value ?? [])
    }

    /// Nil unless this entry carries the settings.
    var carriedChecks: ResultChecks? {
        guard number == Self.checksNumber, replicas.isEmpty else { return nil }
        return ResultChecks(attributes.map { ObjectAttribute($0.type, $0.value) })
    }

    /// Whether its results are checked as those of a master key. A CMS in a partition keeps its master keys as
    /// application keys, so the label counts too.
    package var isMasterKey: Bool {
        objectClass == CKO.SECRET_KEY
            && (number < ApplicationObjectLimits.firstNumber
                || label.hasPrefix(KeyLabel.prefix) && KeyLabel.read(label) != .other)
    }
}
