import ClusterModel

// Settings that the node passes to its token hosts in the key policy. They apply to this node's token hosts only.

/// The `keyProtection` section of node.yaml.
package struct KeyProtection: Hashable, Sendable {
    /// CKM_ numbers of derivation mechanisms that are allowed with cluster keys in addition to the built-in ones.
    package var allowedDerivations: [UInt64] = []
    /// Whether generated session keys are wrapped for the other endpoints.
    package var sessionKeyFailover = true

    /// Whether PKCS#11 users must be named in `revealDerivedKeys` to compute with master keys.
    package var restrictsMasterKeys = false
    /// Vendor-defined attributes that token keys may have although the cluster does not enforce them.
    package var ignoredAttributes: [UInt64] = []
    /// How long the node and its token hosts serve without confirmation from a quorum; nil for no limit.
    package var maxStaleness: Duration?

    /// Concatenation, XOR and extraction: the derived key contains the input key or a part of it.
    private static let revealingDerivations: ClosedRange<UInt64> =
        CKM.CONCATENATE_BASE_AND_KEY...CKM.EXTRACT_KEY_FROM_KEY
    private static let derivationLimit = 256

    package init() {}

    init(_ root: inout MappingReader) throws(ConfigurationError) {
        guard let value = root.optional("keyProtection") else { return }
        var section = try MappingReader(
            value, file: root.file, key: "keyProtection",
            expected: "'keyProtection: { allowDerivations: [0x393] }'")
        allowedDerivations = try Self.derivations(&section)
        sessionKeyFailover = try Self.flag("sessionKeyFailover", &section) ?? true
        restrictsMasterKeys = try Self.flag("restrictMasterKeys", &section) ?? false
        ignoredAttributes = try Self.attributes(&section)
        maxStaleness = try Self.staleness(&section)
        try section.finish()
    }

    /// A shorter limit than 5 s would interrupt service during an ordinary election.
    private static func staleness(_ section: inout MappingReader) throws(ConfigurationError) -> Duration? {
        let key = "maxStaleness"
        guard let text = try section.optionalText(key, example: "5m") else { return nil }
        guard let unit = ["s": 1, "m": 60, "h": 3_600][String(text.suffix(1))],
            let number = UInt32(text.dropLast()), (5...168 * 3_600).contains(Int(number) * unit)
        else {
            throw section.failure(
                key, at: nil, "expected a duration from 5s to 168h",
                "Write '\(key): 5m', or omit it to serve without a limit.")
        }
        return .seconds(Int(number) * unit)
    }

    private static func flag(_ key: String, _ section: inout MappingReader) throws(ConfigurationError)
        -> Bool?
    {
        guard let text = try section.optionalText(key, example: "false") else { return nil }
        guard let value = Bool(text) else {
            throw section.failure(key, at: nil, "expected true or false", "Write '\(key): false'.")
        }
        return value
    }

    private static func attributes(_ section: inout MappingReader) throws(ConfigurationError) -> [UInt64] {
        let (key, example) = ("ignoreAttributes", "[0x80001000]")
        guard section.optional(key) != nil else { return [] }
        var types: [UInt64] = []
        for element in try section.list(key, upTo: derivationLimit, example: example) {
            let text = try section.text(of: element, key, example: example)
            guard text.hasPrefix("0x"), let type = UInt64(text.dropFirst(2), radix: 16),
                type >= CKA.VENDOR_DEFINED
            else {
                throw section.failure(
                    key, at: element.line, "this is not a vendor-defined attribute",
                    "Write the CKA_ number in hexadecimal, 0x80000000 or higher.")
            }
            types.append(type)
        }
        return types
    }

    private static func derivations(_ section: inout MappingReader) throws(ConfigurationError) -> [UInt64] {
        let (key, example) = ("allowDerivations", "[0x393]")
        guard section.optional(key) != nil else { return [] }
        var mechanisms: [UInt64] = []
        for element in try section.list(key, upTo: derivationLimit, example: example) {
            let text = try section.text(of: element, key, example: example)
            guard text.hasPrefix("0x"), let mechanism = UInt64(text.dropFirst(2), radix: 16) else {
                throw section.failure(
                    key, at: element.line, "this is not a mechanism number",
                    "Write the CKM_ number in hexadecimal, such as 0x393 for CKM_SHA256_KEY_DERIVATION.")
            }
            guard !revealingDerivations.contains(mechanism) else {
                throw section.failure(
                    key, at: element.line, "this mechanism would let applications extract keys",
                    "Remove it. Concatenation, XOR and extraction are available for session keys only.")
            }
            mechanisms.append(mechanism)
        }
        return mechanisms
    }
}
