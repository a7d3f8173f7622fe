import ClusterModel

// An HSM that accepts a secret key but refuses the computation of its proof cannot have a verified replica.

extension ApplicationKey {
    /// The computation that proves a block cipher key; nil if the token host has a choice.
    package var proofUse: MechanismUse? {
        guard proofMechanism == nil, let proof = kind?.descriptor.proof, case .blockCipher(let cipher) = proof
        else { return nil }
        // A derivation is replaced with an encryption if necessary.
        let hasChoice: Bool =
            provingAttribute == CKA.DERIVE && (template.flag(CKA.ENCRYPT) || masterAlgorithm != nil)
        return hasChoice ? nil : provingAttribute.flatMap { MechanismUse.proof(of: cipher, by: $0) }
    }
}

extension Catalog {
    /// `ApplicationKey.proofChoices`, beginning with those that the fewest HSMs are known to lack.
    package func proofChoices(for key: ApplicationKey) -> [ApplicationKey] {
        func lacking(_ key: ApplicationKey) -> Int {
            guard let use = key.proofUse, let variant = KeyVariant(key) else { return 0 }
            let shape: KeyShape = KeyShape(variant, isImported: false, application: key)
            return presentEndpoints.count { name in
                guard profile(of: name).allows(.import, variant) else { return false }
                return useObstacle(to: shape, on: name) != nil
                    || endpoints[name]?.mechanisms?.contains { $0.type == use.mechanism } == false
            }
        }
        return key.proofChoices.enumerated().map { (rank: (lacking($1), $0), key: $1) }
            .sorted { $0.rank < $1.rank }.map(\.key)
    }

    /// Why the endpoint cannot verify a replica of such a key; nil if it can.
    package func proofObstacle(to shape: KeyShape, on name: EndpointName) -> String? {
        guard let use = shape.proofUse, let reason = profile(of: name).obstacle(to: .use(use), shape.variant)
        else { return nil }
        return
            "replicas are verified with \(MechanismUse.name(ofMechanism: use.mechanism)), which it refuses (\(reason))"
    }
}
