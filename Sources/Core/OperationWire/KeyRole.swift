import ClusterModel

// Operations and endpoint requests both list their keys with these roles, so that `KeyRules` can judge either.

/// The purpose of a key in a request, with the mechanism if the purpose has one.
package enum KeyRole: Equatable, Sendable {
    /// The key of a cryptographic function, which needs the attribute `permission` (CKA_SIGN and so on).
    case key(permission: UInt64, mechanism: UInt64)
    case parameter, digested, wrapped, copied, modified, offered
    case inspected(revealsKey: Bool)
    /// A session key that was derived from it, or unwrapped with it, is used for `use`.
    case sessionKeySource(use: UInt64, isUnwrappingKey: Bool)
    /// A card's key is derived from it.
    case diversification(DiversificationMethod, KeyAlgorithm)
    /// It is itself a card's key.
    case cardKey
    /// It unwraps a master key from outside the cluster.
    case masterKeyImport(ForeignWrapping)
    case auditSignature
}

extension Operation {
    /// Has no default case, so that a new operation cannot bypass the allow list.
    package var keyRoles: [(ObjectReference, KeyRole)] {
        func parameter(_ mechanism: WireMechanism) -> [(ObjectReference, KeyRole)] {
            mechanism.objects.map { ($0, .parameter) }
        }
        func use(_ key: ObjectReference?, _ permission: UInt64?, _ mechanism: WireMechanism) -> [(
            ObjectReference, KeyRole
        )] {
            guard let key else { return parameter(mechanism) }
            let role: KeyRole =
                permission.map { .key(permission: $0, mechanism: mechanism.type) } ?? .digested
            return [(key, role)] + parameter(mechanism)
        }
        switch self {
        case .data(let function, let key, let mechanism, _, _),
            .streamBegin(_, let function, let key, let mechanism):
            return use(key, function.permission, mechanism)
        case .derive(let base, let mechanism, _), .deriveValue(let base, let mechanism, _):
            return use(base, CKA.DERIVE, mechanism)
        case .wrap(let wrappingKey, let mechanism, let key):
            return [(key, .wrapped)] + use(wrappingKey, CKA.WRAP, mechanism)
        case .unwrap(let key, let mechanism, _, _): return use(key, CKA.UNWRAP, mechanism)
        case .generateKey(let mechanism, _), .generateKeyPair(let mechanism, _, _):
            return parameter(mechanism)
        case .generatePackaged(let generation, _): return parameter(generation.mechanism)
        case .streamUpdateKey(_, let key): return [(key, .digested)]
        case .copyObject(let object, _): return [(object, .copied)]
        case .getAttributes(let object, let types):
            return [
                (
                    object,
                    .inspected(
                        revealsKey: types.contains(where: ApplicationKey.Kind.secretComponents.contains))
                )
            ]
        case .fingerprint(let object, _): return [(object, .inspected(revealsKey: true))]
        case .objectSize(let object): return [(object, .inspected(revealsKey: false))]
        case .destroyObject(let object), .setAttributes(let object, _): return [(object, .modified)]
        case .keep(_, _, let object): return [(object, .offered)]
        case .diversify(let identity, let algorithm, let requests, _):
            let key = ObjectReference.clusterKey(objectClass: CKO.SECRET_KEY, identifier: identity)
            // A batch is checked once for each method.
            return DiversificationMethod.allCases.compactMap { method in
                requests.contains { $0.method == method } ? (key, .diversification(method, algorithm)) : nil
            }
        // Steps of a multi-part operation are checked by `reauthorize`.
        case .streamUpdate, .streamEnd, .streamRest, .streamAbandon, .randomBytes, .seedRandom, .createObject,
            .logIn, .logOut, .closeSession, .objects, .clients, .cancel, .restore, .sealData,
            .openData, .listObjects, .listPublicObjects, .reportResult, .report:
            return []
        }
    }
}
