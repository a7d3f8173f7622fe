// What applications may do with a key can be less than what its replicas may do on the HSMs. The token hosts enforce
// the difference.

extension ObjectAttribute {
    /// A use, CKA_SENSITIVE or CKA_EXTRACTABLE. These can change only towards more protection.
    package var isPermission: Bool {
        value.count == 1
            && ((CKA.SENSITIVE...CKA.DERIVE).contains(type)
                || type == CKA.EXTRACTABLE)
    }
}

extension ApplicationKey {
    /// The template as applications see it.
    package var effectiveTemplate: [ObjectAttribute] {
        var effective = template
        for use in removedUses ?? [] { effective.set(ObjectAttribute(use, false)) }
        return effective
    }

    /// The key as the HSMs store it. Replicas of a secret key that only wraps, for example, also encrypt, so that they
    /// can be compared.
    package var forReplicas: ApplicationKey {
        guard let kind, !kind.isPair, chosenProof != nil || !isVerifiable,
            kind.uses.contains(where: template.flag)
        else { return self }
        var key = self
        key.template.set(ObjectAttribute(chosenProof ?? kind.descriptor.proof.uses[0], true))
        return key
    }
}

extension ObjectRequest {
    /// The type of the key that it creates; nil for other requests.
    package var createdKind: ApplicationKey.Kind? {
        switch self {
        case .generate(let key), .keep(let key, _): key.kind
        case .create(let attributes) where attributes.number(CKA.CLASS) == CKO.PUBLIC_KEY:
            attributes.number(CKA.KEY_TYPE).flatMap { ApplicationKey.Kind(keyType: $0) }
        case .create, .change, .destroy: nil
        }
    }

    /// Whether nodes without partitions reject this request. Their log entries must replay with that result.
    package var isRejectedByOlderNodes: Bool {
        if let createdKind, createdKind.descriptor.introduced != .beforePartitions { return true }
        return switch self {
        case .generate(let key), .keep(let key, _): !key.isVerifiable && key.problem == nil
        case .change(_, let attributes): attributes.contains { $0.isPermission }
        case .create, .destroy: false
        }
    }
}
