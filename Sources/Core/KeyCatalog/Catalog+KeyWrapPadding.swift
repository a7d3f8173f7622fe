import ClusterModel

// CKM_AES_KEY_WRAP_PAD is RFC 5649 on some HSMs and RFC 3394 with PKCS #7 padding on others. A key that one kind has
// wrapped is invalid for the other, so the cluster offers only one meaning.

/// What the catalog knows about an HSM's CKM_AES_KEY_WRAP_PAD. HSMs with equal evidence are taken to mean the same.
private struct PaddingEvidence: Equatable {
    /// The trial at enrolment found a mechanism for RFC 5649.
    var hasRFC5649: Bool
    /// The other listed mechanisms that the trial may have found.
    var alternatives: [UInt64]

    var provesRFC5649: Bool { hasRFC5649 && alternatives.isEmpty }
}

extension Catalog {
    /// The endpoints that must not serve CKM_AES_KEY_WRAP_PAD. The cluster's meaning is RFC 5649 if an HSM is known to
    /// have that, and otherwise that of the first HSM by name. An outage does not change it.
    /// - Parameter mechanisms: The list of an endpoint, if it is known.
    package func endpointsWithOtherKeyWrapPadding(
        among names: [EndpointName], mechanisms: (EndpointName) -> [MechanismDescription]?
    ) -> Set<EndpointName> {
        let found = names.sorted().compactMap { name -> (name: EndpointName, evidence: PaddingEvidence)? in
            guard let listed = mechanisms(name)?.map(\.type), listed.contains(CKM.AES_KEY_WRAP_PAD) else {
                return nil
            }
            let evidence = PaddingEvidence(
                hasRFC5649: endpoints[name]?.transportKey?.opens(.padded) == true,
                alternatives: KeyWrap.padded.mechanisms.filter {
                    $0 != CKM.AES_KEY_WRAP_PAD && listed.contains($0)
                })
            return (name, evidence)
        }
        // An HSM that is not enrolled yet has had no trial, and must not change the meaning.
        let enrolled = found.filter { endpoints[$0.name]?.isEnrolled == true }
        guard let chosen = enrolled.first(where: \.evidence.provesRFC5649) ?? enrolled.first else {
            return []
        }
        return Set(found.filter { $0.evidence != chosen.evidence }.map(\.name))
    }
}
