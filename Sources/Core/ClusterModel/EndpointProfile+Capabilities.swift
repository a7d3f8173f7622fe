// The questions that placement, filling, routing, status and `qualify` put to an HSM's capability record. What has not
// been tried counts as possible.

/// Why an HSM lacks a capability.
package enum Limitation: Hashable, Sendable {
    /// Its level or its key types rule it out.
    case unsupported
    case restriction(HSMRestriction)
    /// It has refused the trial of this key variant.
    case refusal(String)
}

extension EndpointProfile {
    /// The module, firmware and mechanism list with which the latest entry was measured.
    package var revision: String? { keys?.last?.revision }

    package func allows(_ capability: Capability, _ variant: KeyVariant) -> Bool {
        limitation(of: capability, variant) == nil
    }

    /// Nil if the HSM has the capability.
    package func limitation(of capability: Capability, _ variant: KeyVariant) -> Limitation? {
        guard supports(capability, variant) else { return .unsupported }
        let relevant: [HSMRestriction] =
            switch capability {
            case .generate: [.noTokenKeys]
            case .import: [.noImport, .noTransportKey]
            case .export:
                [.noExport, .noExtractableTokenKeys]
                    + (variant.kind?.isPair == true ? [.noPrivateExport] : [])
            case .use: []
            }
        if let restriction = relevant.first(where: has) { return .restriction(restriction) }
        return keys?.refusal(of: capability, variant).map { .refusal($0.reason) }
    }

    package func hasUntriedUses(of variant: KeyVariant) -> Bool {
        keys?.entry(for: variant).map { $0.hasUntriedUses == true } ?? true
    }

    /// The limitation in words.
    package func obstacle(to capability: Capability, _ variant: KeyVariant) -> String? {
        switch limitation(of: capability, variant) {
        case nil: nil
        case .unsupported: "its profile is \(description)"
        case .restriction(let restriction): "\(restriction.effect) (\(restriction.rawValue))"
        case .refusal(let reason): reason
        }
    }

    /// False if another HSM's transport key is too large for this one, whose own is `own`.
    package func wraps(for destination: TransportPublicKey, having own: TransportPublicKey) -> Bool {
        !has(.noLargeWrappingKeys) || destination.modulus.count <= own.modulus.count
    }

    /// Whether the HSM can have a replica, even if only its vendor's tools can put one there.
    package func holds(_ variant: KeyVariant) -> Bool {
        supports(.import, variant)
            && (keys?.refusal(of: .import, variant) == nil || keys?.refusal(of: .generate, variant) == nil)
    }

    private func supports(_ capability: Capability, _ variant: KeyVariant) -> Bool {
        let hasType: Bool =
            keyTypes.contains(variant.keyType)
            && (!variant.isMasterKey || level == .derives || level == .encrypts)
        return switch capability {
        case .generate: hasType && (level != .keeps || variant.kind?.isPair == true)
        case .import: hasType && level != .keeps
        // An adopted key can be of a type that the HSM does not generate.
        case .export: level != .keeps
        case .use: true
        }
    }
}

extension KeyCapabilities {
    package var refusedUses: [MechanismUse] { refusals.compactMap { $0.capability.use } }

    /// For the result of a trial that has not covered the uses.
    package mutating func keepRefusedUses(of earlier: KeyCapabilities?) {
        guard let earlier, earlier.revision == revision else { return }
        refusals += earlier.refusals.filter { $0.capability.use != nil }
        hasUntriedUses = earlier.hasUntriedUses
    }
}

extension [KeyCapabilities] {
    package func entry(for variant: KeyVariant) -> KeyCapabilities? { first { $0.variant == variant } }

    package func refusal(of capability: Capability, _ variant: KeyVariant) -> KeyCapabilities.Refusal? {
        entry(for: variant)?.refusals.first { $0.capability == capability }
    }
}

extension Capability {
    package var use: MechanismUse? { if case .use(let use) = self { use } else { nil } }

    package var verb: String {
        switch self {
        case .generate: "generate"
        case .import: "import"
        case .export: "export"
        case .use: "use"
        }
    }
}
