import ClusterModel

// The part of an HSM's capability record that routing needs, and the terms in which a call is looked up in it.

extension Directory.Endpoint {
    /// - Parameters:
    ///   - rank: Nil if the HSM's template defaults have not been measured.
    ///   - sharesWraps: It has a way of wrapping in common with every HSM that exports keys.
    package mutating func setCapabilities(
        _ profile: EndpointProfile, rank: UInt64? = nil, sharesWraps: Bool = true
    ) {
        let entries: [KeyCapabilities] = profile.keys ?? []
        self.rank = rank ?? .max
        // Session keys are drawn to an HSM that imports none, and would be lost with one that is being emptied.
        var intact: EndpointProfile = profile
        intact.restrictions = profile.policies
        importsKeys =
            sharesWraps && intact.allows(.import, .defaultMasterKey)
            && !entries.contains {
                intact.allows(.generate, $0.variant) && !intact.allows(.import, $0.variant)
            }
        revealsKeys =
            profile.restrictions != nil && profile.level == .derives && !profile.has(.noReadableKeys)
        parity = entries.entry(for: .defaultMasterKey)?.parity
        capabilities = []
        for entry in entries {
            for use in entry.refusedUses { add(use, entry.variant) }
        }
        setMake(profile)
    }

    /// Zero means the defaults, which a directory of an earlier version implies.
    var flags: UInt8 {
        get {
            (revealsKeys ? 1 : 0) | (combinesKeys ? 0 : 2) | (defaultUseLimits.includesUsualKey ? 4 : 0)
                | paddingGroup << 3
        }
        set {
            (revealsKeys, combinesKeys) = (newValue & 1 != 0, newValue & 2 == 0)
            (defaultUseLimits, paddingGroup) = (newValue & 4 != 0 ? .all : DefaultUseLimits(), newValue >> 3)
        }
    }

    fileprivate mutating func add(_ use: MechanismUse, _ variant: KeyVariant) {
        if capabilities.last?.variant != variant { capabilities.append(KeyCapabilities(variant)) }
        capabilities[capabilities.count - 1].refusals.append(KeyCapabilities.Refusal(.use(use), reason: ""))
    }

    /// HSMs whose trials disagree have different policies, so the refused uses are part of the make.
    fileprivate mutating func setMake(_ profile: EndpointProfile) {
        make = profile.revision.map { FNV1a.hash(($0 + (profile.policies ?? []).joined()).utf8) } ?? 0
        for entry in capabilities {
            for use in entry.refusedUses {
                let refusal: String =
                    "\(entry.variant.name) \(use.mechanism) \(use.function) \(use.hash ?? 0)"
                make &+= FNV1a.hash(refusal.utf8)
            }
        }
    }
}

extension EndpointProfile {
    /// The restrictions that belong to the make. A token that is being emptied loses its transport key first.
    fileprivate var policies: [String]? {
        restrictions?.filter { $0 != HSMRestriction.noTransportKey.rawValue }
    }
}

extension [Directory.Endpoint] {
    /// Presumes that an HSM behaves like another of its make wherever it has not been tried. It would otherwise count
    /// as the only capable HSM, and its absence would turn the others' refusals into device errors.
    /// - Parameter records: For each endpoint, what `setCapabilities` was given and the present revision of its token.
    package mutating func presumeCapabilities(from records: [(profile: EndpointProfile, revision: String?)]) {
        let measured: [Directory.Endpoint] = self
        for (position, (profile, present)) in records.enumerated() {
            guard let revision: String = profile.revision ?? present else { continue }
            // Providers remember what a make has refused, so an HSM with unknown restrictions may not serve as one.
            let isAwaited: Bool = profile.restrictions == nil && measured[position].service == .out
            let alike: [Int] = records.indices.filter {
                records[$0].profile.revision == revision
                    && (isAwaited || profile.policies == records[$0].profile.policies)
            }
            guard let model: EndpointProfile = alike.first.map({ records[$0].profile }),
                alike.allSatisfy({ records[$0].profile.policies ?? [] == model.policies ?? [] })
            else { continue }
            for entry in alike.flatMap({ measured[$0].capabilities })
            where profile.hasUntriedUses(of: entry.variant)
                && self[position].capabilities.entry(for: entry.variant) == nil
            {
                self[position].capabilities.append(entry)
            }
            self[position].setMake(model)
        }
    }

    /// What does not fit into one attribute is left out. Calls then find those refusals by trying.
    var encodedCapabilities: [UInt8] {
        var all: ByteWriter = ByteWriter(capacity: count * 8)
        for endpoint in self {
            all.write(endpoint.make)
            all.write(endpoint.rank)
            all.write(endpoint.importsKeys)
            all.write(endpoint.parity?.rawValue ?? 0)
        }
        for (position, endpoint) in enumerated() {
            for entry in endpoint.capabilities {
                var writer: ByteWriter = ByteWriter(capacity: 256)
                let uses: [MechanismUse] = entry.refusedUses
                writer.write(UInt32(position))
                writer.write(entry.variant.keyType)
                writer.write(entry.variant.isMasterKey)
                writer.write(entry.variant.size?.type ?? 0)
                writer.write(entry.variant.size?.value ?? [])
                writer.write(UInt32(uses.count))
                for use in uses {
                    for number in [use.mechanism, use.function, use.hash ?? 0] { writer.write(number) }
                }
                if all.bytes.count + writer.bytes.count <= OperationLimits.attributeBytes {
                    all.append(writer.bytes)
                }
            }
        }
        return all.bytes
    }

    mutating func readCapabilities(from bytes: [UInt8]) throws(WireError) {
        self = try decodeBytes(bytes) { [self] raw throws(WireError) in
            var (reader, endpoints): (ByteReader, [Directory.Endpoint]) = (ByteReader(raw), self)
            for position in endpoints.indices {
                endpoints[position].make = try reader.uint64()
                endpoints[position].rank = try reader.uint64()
                endpoints[position].importsKeys = try reader.bool()
                endpoints[position].parity = ParityConvention(rawValue: try reader.byte())
            }
            while reader.remaining > 0 {
                let position: Int = Int(try reader.uint32())
                guard position < endpoints.count else { throw .tooLarge }
                let kind: ApplicationKey.Kind? = ApplicationKey.Kind(keyType: try reader.uint64())
                let isMasterKey: Bool = try reader.bool()
                let size: ObjectAttribute = ObjectAttribute(
                    try reader.uint64(), try reader.bytes(limit: OperationLimits.attributeBytes))
                for _ in 0..<(try reader.count(limit: DirectoryLimits.mechanisms, elementBytes: 24)) {
                    var use: MechanismUse = MechanismUse(
                        try reader.uint64(), try reader.uint64(), hash: try reader.uint64())
                    if use.hash == 0 { use.hash = nil }
                    guard let kind else { continue }
                    endpoints[position].add(
                        use, KeyVariant(kind, size: size.value.isEmpty ? nil : size, isMasterKey: isMasterKey)
                    )
                }
            }
            return endpoints
        }
    }
}

extension Directory.Key {
    package var variant: KeyVariant? {
        guard let kind = ApplicationKey.Kind(keyType: keyType) else { return nil }
        var variant: KeyVariant = KeyVariant(
            kind,
            attributes: attributes.map { ObjectAttribute($0.type, $0.value) } + [
                ObjectAttribute(CKA.VALUE_LEN, number: length)
            ])
        variant.isMasterKey = number < ApplicationObjectLimits.firstNumber
        return variant
    }
}

extension Operation {
    /// What it does with its first key; nil if capability records do not cover that.
    package var use: MechanismUse? {
        let function: UInt64? =
            switch self {
            case .data(let function, _, _, _, _), .streamBegin(_, let function, _, _): function.flag
            case .derive, .deriveValue: CKF.DERIVE
            case .wrap: CKF.WRAP
            case .unwrap: CKF.UNWRAP
            default: nil
            }
        guard let function, let mechanism else { return nil }
        var use: MechanismUse = MechanismUse(mechanism.type, function)
        switch (mechanism.type, mechanism.parameter) {
        case (CKM.RSA_PKCS_OAEP, .structure(let values)): use.hash = values.numbers.first
        case (CKM.RSA_PKCS_PSS, .bytes(let bytes)):
            use.hash = bytes.prefix(8).reversed().reduce(0) { $0 << 8 | UInt64($1) }
        default: break
        }
        return use
    }
}

extension DataFunction {
    fileprivate var flag: UInt64? {
        switch self {
        case .sign: CKF.SIGN
        case .verify: CKF.VERIFY
        case .encrypt: CKF.ENCRYPT
        case .decrypt: CKF.DECRYPT
        case .signRecover, .verifyRecover, .digest: nil
        }
    }
}

extension CKR {
    /// Whether an HSM may return this because it lacks a function, a mechanism, a parameter, a key size or a curve.
    /// No attribute that protects a key causes these, except that CKA_ALLOWED_MECHANISMS causes the first.
    package static func mayShowLackOfCapability(_ value: UInt64) -> Bool {
        switch value {
        case MECHANISM_INVALID, MECHANISM_PARAM_INVALID, ARGUMENTS_BAD, FUNCTION_NOT_SUPPORTED,
            KEY_SIZE_RANGE,
            KEY_TYPE_INCONSISTENT, CURVE_NOT_SUPPORTED, DOMAIN_PARAMS_INVALID, WRAPPING_KEY_SIZE_RANGE,
            WRAPPING_KEY_TYPE_INCONSISTENT, UNWRAPPING_KEY_SIZE_RANGE, UNWRAPPING_KEY_TYPE_INCONSISTENT,
            RANDOM_NO_RNG, RANDOM_SEED_NOT_SUPPORTED:
            true
        default: false
        }
    }
}
