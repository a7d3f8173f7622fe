// HSMs support a key type only in some sizes or on some curves, so capabilities are recorded for each of them.

/// A key type with its size, curve or parameter set.
package struct KeyVariant: Hashable, Sendable, Codable {
    /// The CKK_ number.
    package var keyType: UInt64
    /// CKA_VALUE_LEN, or the `sizeAttribute` of a pair. Nil if all keys of the type have one size.
    package var size: ObjectAttribute?
    /// Master keys have their own templates and proofs.
    package var isMasterKey: Bool

    package init(_ kind: ApplicationKey.Kind, size: ObjectAttribute?, isMasterKey: Bool = false) {
        let known: KeyTypeDescriptor.Variant? = size.flatMap { size in
            kind.descriptor.variants.first { $0.matches([size]) }
        }
        self.keyType = kind.keyType
        self.size = known?.size ?? size
        self.isMasterKey = isMasterKey
    }

    package init(master algorithm: KeyAlgorithm) {
        let length: ObjectAttribute = ObjectAttribute(CKA.VALUE_LEN, number: UInt64(algorithm.keyBytes))
        self.init(algorithm.kind, size: algorithm.kind.hasLengthAttribute ? length : nil, isMasterKey: true)
    }

    /// The variant of a key with these attributes.
    package init(_ kind: ApplicationKey.Kind, attributes: [ObjectAttribute]) {
        let type: UInt64 = kind.pair?.sizeAttribute ?? CKA.VALUE_LEN
        var size: ObjectAttribute? = kind.fixedBytes == nil ? attributes.first { $0.type == type } : nil
        if size == nil, type == CKA.MODULUS_BITS, let modulus = attributes.value(CKA.MODULUS) {
            size = ObjectAttribute(type, number: UInt64(8 * modulus.drop { $0 == 0 }.count))
        }
        self.init(kind, size: size)
    }

    /// Nil for a type that the cluster does not replicate.
    package init?(_ key: ApplicationKey) {
        guard let kind = key.kind else { return nil }
        self.init(kind, attributes: kind.isPair ? key.publicTemplate ?? key.publicAttributes : key.template)
    }

    /// The type of a master key for which none is chosen.
    package static var defaultMasterKey: KeyVariant { KeyVariant(master: .aes256) }

    /// The variants that have a name in the API, and triple DES.
    package static var standard: [KeyVariant] {
        KeyAlgorithm.allCases.map { KeyVariant(master: $0) }
            + ApplicationKey.Kind.allCases.flatMap { kind in
                kind.descriptor.variants.isEmpty
                    ? [KeyVariant(kind, size: nil)]
                    : kind.descriptor.variants.map { KeyVariant(kind, size: $0.size) }
            }
    }

    /// The standard variants that a key derived from a master key can have.
    package static var forDerivedKeys: [KeyVariant] {
        standard.filter { !$0.isMasterKey && $0.kind?.isPair == false }
    }

    /// This variant and those of the card keys that come from it. Card keys of a master key's type share its entry.
    package var withDerivedKeys: [KeyVariant] {
        [self] + (isMasterKey ? Self.forDerivedKeys.filter { $0.keyType != keyType } : [])
    }

    /// Nil for a type of a later version.
    package var kind: ApplicationKey.Kind? { ApplicationKey.Kind(keyType: keyType) }

    package var masterAlgorithm: KeyAlgorithm? {
        isMasterKey ? KeyAlgorithm.allCases.first { KeyVariant(master: $0) == self } : nil
    }

    /// The name in reports, such as `master-aes256`, `rsa2048` or `ec-1.3.132.0.10`.
    package var name: String {
        if let masterAlgorithm { return "master-\(masterAlgorithm.rawValue)" }
        guard let kind else { return "type-\(keyType)" }
        if let known = kind.descriptor.variants.first(where: { $0.size == size }) { return known.name }
        let number: UInt64 = size.flatMap { [$0].number($0.type) } ?? 0
        return switch kind {
        case .tripleDES: KeyAlgorithm.desEDE3.rawValue
        case .twoKeyTripleDES: KeyAlgorithm.desEDE2.rawValue
        case .aes: "aes\(number &* 8)"
        case .genericSecret: "generic\(number &* 8)"
        case .rsa: "rsa\(number)"
        case .mlDSA: "mldsa-\(number)"
        case .ec: "ec-\(curve)"
        case .edwards: "edwards-\(curve)"
        }
    }

    /// The curve's OID, or a digest of explicit parameters.
    private var curve: String {
        let bytes: [UInt8] = size?.value ?? []
        guard (3...32).contains(bytes.count), bytes[0] == 6 else {
            return String(FNV1a.hash(bytes), radix: 16)
        }
        var arcs: [UInt64] = [UInt64(bytes[2] / 40), UInt64(bytes[2] % 40)]
        var arc: UInt64 = 0
        for byte in bytes.dropFirst(3) {
            arc = arc << 7 | UInt64(byte & 0x7F)
            guard byte < 0x80 else { continue }
            arcs.append(arc)
            arc = 0
        }
        return arcs.map { String($0) }.joined(separator: ".")
    }
}
