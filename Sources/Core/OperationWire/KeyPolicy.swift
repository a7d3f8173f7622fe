import ClusterModel

// The rules that a token host applies to requests from applications. The node writes them to a file, so they remain in
// force while the node is stopped. A replica's attributes on the HSM cannot serve this purpose: replication needs
// permissions that applications must not have.

extension CKA {
    /// CKA_WRAP_TEMPLATE, CKA_UNWRAP_TEMPLATE and CKA_DERIVE_TEMPLATE.
    package static let nestedTemplates: ClosedRange<UInt64> = CKA.WRAP_TEMPLATE...CKA.DERIVE_TEMPLATE
    /// CKA_ALWAYS_AUTHENTICATE in the catalog. Nodes of the first release reject the standard number.
    package static let storedAlwaysAuthenticate: UInt64 = 0x8000_0202
    /// The encrypted CKA_VALUE of a private data object. It replaces CKA_PRIVATE, which older nodes reject.
    package static let sealedValue: UInt64 = 0x8000_0011
}

extension [ObjectAttribute] {
    /// CKA_ALLOWED_MECHANISMS, or nil if mechanisms are not restricted.
    package var allowedMechanisms: [UInt64]? {
        guard let bytes = value(CKA.ALLOWED_MECHANISMS), !bytes.isEmpty else { return nil }
        return bytes.withUnsafeBytes { raw in
            (0..<raw.count / 8).map { raw.loadUnaligned(fromByteOffset: $0 * 8, as: UInt64.self) }
        }
    }
}

/// Which keys applications may use, and how.
package struct KeyPolicy: Hashable, Sendable {
    /// The log index that the policy reflects.
    package var appliedIndex: UInt64 = 0
    /// The uses and restrictions of each key, by CKA_ID on the HSMs. Applications cannot reach any other token object.
    package var keys: KeyRuleTable = KeyRuleTable()
    /// Derivation mechanisms that the administrator allows in addition to the built-in ones.
    package var allowedDerivations: [UInt64] = []
    /// The pinned transport keys for which generated session keys are wrapped, by endpoint name.
    package var transportKeys: [String: TransportPublicKey] = [:]
    /// Session key packages from before this time, in seconds since 1970, are invalid. `.max` while session key
    /// failover is off.
    package var packagesValidSince: UInt64 = 0
    /// CKA_ID of the storage key, which encrypts private data objects and session key packages. Nil until first use.
    package var storageKey: [UInt8]?
    /// The request with which a token host asks its node to generate the storage key.
    package var storageKeyRequest: RequestID?
    /// `ApplicationAccess` in CBOR; empty if node.yaml alone decides who may log in.
    package var access: [UInt8] = []
    /// Nil in the policy of an older node.
    package var resultChecks: ResultChecks?
    /// In ascending order.
    package var faultyEndpoints: [EndpointName] = []
    /// The vendor mechanisms that administrators have declared, in ascending order.
    package var declaredMechanisms: [VendorMechanism] = []
    /// What each endpoint adds to the templates of session keys. Empty if all HSMs are of one make.
    package var templateDefaults: [String: TemplateDefaults] = [:]
    /// `templateDefaults` has had entries since the node started, perhaps too briefly for a token host to see them.
    package var hadOtherMakes: Bool = false

    package init() {}

    private static let magic = Array("HSMCPOL1".utf8)

    /// Whether a policy with these rules can be written.
    package static func canEncode(_ rules: [ObjectAttribute]) -> Bool {
        var writer: ByteWriter = ByteWriter(capacity: 256)
        return (try? rules.encode(into: &writer)) != nil
    }

    /// The content of the policy file.
    package func encode() throws(WireError) -> [UInt8] {
        let entries = storedEntries
        var writer = ByteWriter(capacity: 16_384 + entries.count * 160 + access.count)
        writer.append(Self.magic)
        writer.write(appliedIndex)
        writer.write(UInt32(entries.count))
        for (identifier, attributes) in entries {
            writer.write(identifier)
            try attributes.encode(into: &writer)
        }
        writer.write(UInt32(allowedDerivations.count))
        for mechanism in allowedDerivations { writer.write(mechanism) }
        writer.write(UInt32(transportKeys.count))
        for (name, key) in transportKeys {
            writer.write(name)
            writer.write(key.modulus)
            writer.write(key.publicExponent)
            // Older readers skip the names that they do not know.
            let wraps =
                (key.wraps ?? TransportPublicKey.usualWraps).map { $0.rawValue }
                + (key.hashes ?? []).map { $0.rawValue }
            writer.write(UInt32(wraps.count))
            for wrap in wraps { writer.write(wrap) }
        }
        writer.write(storageKey ?? [])
        writer.write(storageKeyRequest?.bytes ?? [])
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(WireError) {
        self = try decodeBytes(bytes) { raw throws(WireError) in
            var reader = ByteReader(raw)
            let policy: KeyPolicy = try KeyPolicy(from: &reader)
            try reader.end()
            return policy
        }
    }

    package init(from reader: inout ByteReader) throws(WireError) {
        try reader.expect(Self.magic)
        appliedIndex = try reader.uint64()
        for _ in 0..<(try reader.count(limit: DirectoryLimits.keys)) { try readEntry(from: &reader) }
        for _ in 0..<(try reader.count(limit: DirectoryLimits.mechanisms)) {
            allowedDerivations.append(try reader.uint64())
        }
        for _ in 0..<(try reader.count(limit: DirectoryLimits.endpoints)) {
            let name = try reader.text(limit: DirectoryLimits.textBytes)
            var key = TransportPublicKey(
                modulus: try reader.bytes(limit: OperationLimits.attributeBytes),
                publicExponent: try reader.bytes(limit: OperationLimits.attributeBytes), wraps: [])
            for _ in 0..<(try reader.count(limit: DirectoryLimits.mechanisms)) {
                let text = try reader.text(limit: DirectoryLimits.textBytes)
                if let wrap = KeyWrap(rawValue: text) { key.wraps?.append(wrap) }
                if let hash = OAEPHash(rawValue: text) { key.hashes = (key.hashes ?? []) + [hash] }
            }
            transportKeys[name] = key
        }
        let identifier = try reader.bytes(limit: OperationLimits.identifierBytes)
        storageKey = identifier.isEmpty ? nil : identifier
        storageKeyRequest = RequestID(bytes: try reader.bytes(limit: 16))
    }
}
