import ClusterModel

// CKM_AES_KEY_WRAP_PAD is RFC 5649 on some HSMs and RFC 3394 with PKCS #7 padding on others. A key that one kind has
// wrapped is invalid for the other, so the cluster wraps with only one meaning, and keeps it when HSMs are added.

/// What the catalog knows about an HSM's CKM_AES_KEY_WRAP_PAD. HSMs with equal evidence are taken to mean the same.
package struct PaddingEvidence: Hashable, Sendable, Codable {
    /// The command version from which nodes store the cluster's choice.
    package static let version: UInt64 = ApplicationKey.proofVersion

    /// The trial at enrolment found a mechanism for RFC 5649.
    var hasRFC5649: Bool
    /// The other listed mechanisms that the trial may have found.
    var alternatives: [UInt64]

    var provesRFC5649: Bool { hasRFC5649 && alternatives.isEmpty }

    /// A number from 1 to 31 for each evidence. Only an HSM with the mechanisms of all vendors would need 32.
    var group: UInt8 {
        let candidates: [UInt64] = KeyWrap.padded.mechanisms.filter { $0 != CKM.AES_KEY_WRAP_PAD }
        let bits: UInt8 = candidates.reduce(hasRFC5649 ? 1 : 0) {
            $0 << 1 | (alternatives.contains($1) ? 1 : 0)
        }
        return min(bits + 1, 31)
    }
}

/// The endpoints that list CKM_AES_KEY_WRAP_PAD, in the order of their names.
package struct KeyWrapPaddingSplit: Sendable {
    package var serving: [EndpointName] = []
    /// They must not wrap with it.
    package var others: [EndpointName] = []
    /// `Directory.Endpoint.paddingGroup` of those that are enrolled.
    package var groups: [EndpointName: UInt8] = [:]
}

/// What the removal of an endpoint does to CKM_AES_KEY_WRAP_PAD.
package enum PaddingChange: Sendable {
    /// The cluster changes to the padding of these endpoints.
    case cluster([EndpointName])
    /// These wrapping keys change to the padding of the HSMs that keep their replicas.
    case keys([ManagedKey])
}

extension ManagedKey {
    fileprivate var mayWrapWithPadding: Bool {
        isInInventory && !isInternal && variant.kind == .aes
            && (application?.template ?? template ?? []).flag(CKA.WRAP)
    }
}

extension Catalog {
    /// An outage does not change the result.
    /// - Parameter mechanisms: The list of an endpoint, if it is known.
    package func keyWrapPaddingSplit(
        of names: [EndpointName], mechanisms: (EndpointName) -> [MechanismDescription]?
    ) -> KeyWrapPaddingSplit {
        let found: [EndpointName: PaddingEvidence] = paddingEvidence(of: names, mechanisms)
        guard let chosen = keyWrapPadding(among: found) else { return KeyWrapPaddingSplit() }
        let listing: [EndpointName] = found.keys.sorted()
        return KeyWrapPaddingSplit(
            serving: listing.filter { found[$0] == chosen }, others: listing.filter { found[$0] != chosen },
            groups: found.filter { endpoints[$0.key]?.isEnrolled == true }.mapValues(\.group))
    }

    /// The meaning to record. Nil if one has been recorded, or while no HSM is known to wrap keys with it.
    package var unrecordedKeyWrapPadding: PaddingEvidence? {
        guard counters.keyWrapPadding == nil else { return nil }
        let names: [EndpointName] = presentEndpoints
        let found: [EndpointName: PaddingEvidence] = paddingEvidence(of: names) { endpoints[$0]?.mechanisms }
        // The trial at enrolment shows nothing about an HSM that unwraps no keys.
        guard let chosen = keyWrapPadding(among: found),
            found.contains(where: { name, evidence in
                evidence == chosen && endpoints[name]?.isInService == true
                    && profile(of: name).allows(.import, .defaultMasterKey)
                    && profile(of: name).restrictions != nil && wrapsKeys(name)
            }),
            names.allSatisfy({ endpoints[$0]?.isEnrolled == true })
                || keys.values.contains(where: { !$0.isInternal })
        else { return nil }
        return chosen
    }

    /// Whether none of these HSMs has a replica of the key or is going to receive one. A damaged or lost replica still
    /// counts, because a fault must not change the format of wrapped keys.
    package func isOutOfReach(_ key: ManagedKey, of names: [EndpointName]) -> Bool {
        !names.contains { key.replicas[$0] != nil || !key.sources.isEmpty && lacks(key, on: $0) }
    }

    /// The wrapping keys that use the padding of their own HSMs instead of that of the cluster.
    package func wrappingKeys(outside split: KeyWrapPaddingSplit) -> [ManagedKey] {
        guard !split.others.isEmpty else { return [] }
        return keysInOrder.filter { key in
            key.mayWrapWithPadding && key.verifiedEndpoints.contains(where: split.others.contains)
                && isOutOfReach(key, of: split.serving)
        }
    }

    /// Nil if wrapped keys keep their format without this endpoint.
    package func paddingChange(
        removing name: EndpointName, mechanisms: (EndpointName) -> [MechanismDescription]?
    ) -> PaddingChange? {
        let names: [EndpointName] = presentEndpoints.filter { endpoints[$0]?.isEnrolled == true }
        let before: KeyWrapPaddingSplit = keyWrapPaddingSplit(of: names, mechanisms: mechanisms)
        guard !before.others.isEmpty, names.contains(name) else { return nil }
        let after: KeyWrapPaddingSplit = keyWrapPaddingSplit(
            of: names.filter { $0 != name }, mechanisms: mechanisms)
        guard after.serving.allSatisfy(before.serving.contains) else { return .cluster(after.serving) }
        let keys: [ManagedKey] = keysInOrder.filter { key in
            guard key.replicas[name] != nil, key.mayWrapWithPadding else { return false }
            var remaining: ManagedKey = key
            remaining.replicas[name] = nil
            return paddingGroup(of: remaining, in: after).map { $0 != paddingGroup(of: key, in: before) }
                ?? false
        }
        return keys.isEmpty ? nil : .keys(keys)
    }

    /// The group of the HSMs that wrap with this key. Providers choose the oldest if the usual ones lack the key.
    private func paddingGroup(of key: ManagedKey, in split: KeyWrapPaddingSplit) -> UInt8? {
        let holders: [EndpointName] =
            isOutOfReach(key, of: split.serving)
            ? split.others.filter(key.verifiedEndpoints.contains) : split.serving
        return oldest(of: holders).flatMap { split.groups[$0] }
    }

    private func oldest(of names: [EndpointName]) -> EndpointName? {
        func rank(_ name: EndpointName) -> UInt64 { endpoints[name]?.templateDefaults?.rank ?? .max }
        return names.min { rank($0) < rank($1) }
    }

    /// The recorded meaning while an HSM has it, and otherwise that of the oldest HSM. The first choice is RFC 5649 if
    /// an HSM is known to have that, or else the meaning of the first HSM by name. An HSM that wraps no keys is
    /// chosen last.
    private func keyWrapPadding(among found: [EndpointName: PaddingEvidence]) -> PaddingEvidence? {
        // An HSM that is not enrolled yet has had no trial, and must not change the meaning.
        let enrolled: [EndpointName] = found.keys.sorted().filter { endpoints[$0]?.isEnrolled == true }
        guard let recorded = counters.keyWrapPadding else {
            let wrapping: [EndpointName] = enrolled.filter(wrapsKeys)
            let meanings: [PaddingEvidence] = (wrapping.isEmpty ? enrolled : wrapping).compactMap {
                found[$0]
            }
            return meanings.first(where: \.provesRFC5649) ?? meanings.first
        }
        // One that is still receiving its keys could not take the calls over.
        let serving: [EndpointName] = enrolled.filter { endpoints[$0]?.wasInService == true }
        let candidates: [EndpointName] = serving.isEmpty ? enrolled : serving
        if candidates.contains(where: { found[$0] == recorded }) { return recorded }
        return (oldest(of: candidates.filter(wrapsKeys)) ?? oldest(of: candidates)).flatMap { found[$0] }
    }

    private func wrapsKeys(_ name: EndpointName) -> Bool { !profile(of: name).has(.noExport) }

    private func paddingEvidence(
        of names: [EndpointName], _ mechanisms: (EndpointName) -> [MechanismDescription]?
    ) -> [EndpointName: PaddingEvidence] {
        var found: [EndpointName: PaddingEvidence] = [:]
        for name in names {
            guard let listed = mechanisms(name), listed.contains(where: { $0.type == CKM.AES_KEY_WRAP_PAD })
            else { continue }
            found[name] = PaddingEvidence(
                hasRFC5649: endpoints[name]?.transportKey?.opens(.padded) == true,
                alternatives: KeyWrap.padded.mechanisms.filter { type in
                    type != CKM.AES_KEY_WRAP_PAD && listed.contains { $0.type == type }
                })
        }
        return found
    }
}
