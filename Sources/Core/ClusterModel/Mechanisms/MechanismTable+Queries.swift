// What follows from several columns or rows of the mechanism table. Calls depend on these queries, so they take
// constant time and do not allocate once their index exists.

extension MechanismTable.Row {
    package var generatesDomainParameters: Bool { family == .parameterGeneration }

    /// Whether it may search for prime numbers, which takes an unpredictable time.
    package var searchesForPrimes: Bool {
        guard family == .pairGeneration, case .only(let type) = keys else { return generatesDomainParameters }
        return type == CKK.RSA || type == CKK.DSA || type == CKK.DH || type == CKK.X9_42_DH
    }

    /// The key length below which some tokens reject the mechanism.
    package var minimumKeyBytes: UInt64 {
        guard family == .mac, let hash, layout?.ignoresOthers == true else { return 0 }
        return hash.minimumHMACKeyBytes
    }

    /// The length of the parameter, if that is an IV which the application must pass.
    package var ivBytes: Int? {
        guard family.properties.iv == .required, let lengths = layout?.plain, lengths.count == 1 else {
            return nil
        }
        return lengths.lowerBound
    }
}

extension MechanismTable {
    /// The mechanism that computes a hash function alone.
    package static func digest(_ hash: MechanismHash) -> UInt64? { digests[hash] }

    /// A token that can use this key type lists at least one of these mechanisms. The result is empty if the list of
    /// mechanisms does not show that.
    package static func mechanisms(indicating keyType: UInt64) -> [UInt64] { indicators[keyType] ?? [] }

    private static let digests: [MechanismHash: UInt64] = rows.reduce(into: [:]) { digests, row in
        if row.family == .digest, let hash = row.hash { digests[hash] = row.type }
    }

    private static let indicators: [UInt64: [UInt64]] = {
        var mechanisms: [UInt64: [UInt64]] = [:]
        var usedTypes: Set<UInt64> = []
        for row in rows where row.family != .derivation {
            guard case .only(let type) = row.keys else { continue }
            mechanisms[type, default: []].append(row.type)
            if row.family.properties.functions != .generation { usedTypes.insert(type) }
        }
        // A token may use keys that it cannot generate, with a mechanism that several key types share.
        return mechanisms.filter { usedTypes.contains($0.key) }
    }()
}
