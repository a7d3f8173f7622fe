import ClusterModel
import OperationWire
import PKCS11

// The allow list for keys. Every object that a request names, including those in mechanism parameters, is checked here
// before the module sees the request. The HSM cannot do this for cluster keys: replicas that serve as a source for
// replication are extractable there, and so is every key derived from them.

/// The role of an object in a request.
private enum KeyRole {
    /// The key of a cryptographic function, which needs the attribute `permission` (CKA_SIGN and so on).
    case key(permission: UInt64, mechanism: UInt64)
    case parameter, digested, wrapped, copied, modified, offered
    case inspected(revealsKey: Bool)

    /// What a session key's provenance must permit; nil if the request reveals nothing about the key.
    var use: UInt64? {
        switch self {
        case .key(let permission, _): permission
        case .parameter, .digested, .wrapped, .copied, .offered, .inspected(revealsKey: true):
            CKA.EXTRACTABLE
        case .modified, .inspected(revealsKey: false): nil
        }
    }

    /// How a denial is recorded; nil if the request does not use the key.
    var name: String? {
        switch self {
        case .key(let permission, _): CKA.name(of: permission)?.dropFirst("CKA_".count).lowercased()
        case .parameter: "parameter"
        case .digested: "digest"
        case .wrapped: "export"
        case .copied, .offered: "copy"
        case .modified, .inspected: nil
        }
    }
}

/// What an operation was authorized for. A multi-part operation keeps it, and has it checked again at each step.
struct Authorization {
    fileprivate struct Key {
        var reference: ObjectReference
        var role: KeyRole
        /// Of a session key, which the client may destroy while the operation continues.
        var provenance: KeyProvenance?
    }

    fileprivate var operation: OperationWire.Operation
    /// The operation involves private objects, so it depends on the user's role.
    fileprivate var isPrivate: Bool
    fileprivate var keys: [Key]
}

extension DataWorker {
    /// Derivations whose result does not reveal the base key: triple DES and AES encryption of data, ECDH, and
    /// SP 800-108 in counter mode.
    private static let safeDerivations: Set<UInt64> = [
        CKM.DES3_ECB_ENCRYPT_DATA, CKM.DES3_CBC_ENCRYPT_DATA, CKM.AES_ECB_ENCRYPT_DATA,
        CKM.AES_CBC_ENCRYPT_DATA, CKM.ECDH1_DERIVE, CKM.ECDH1_COFACTOR_DERIVE, CKM.SP800_108_COUNTER_KDF,
    ]
    private static let keyIndigestible = ReturnValue(rawValue: UInt(CKR.KEY_INDIGESTIBLE))

    /// Throws unless the client may make this request.
    func authorize(_ request: OperationRequest, _ client: DataClient) throws(DataRefusal) -> Authorization {
        let isNode = client.isNode(among: service.nodes)
        if service.login.isRequired, !isNode { client.checkLogin(in: service.login.users) }
        let operation = request.operation
        try checkMechanism(of: operation)
        let authorization = Authorization(
            operation: operation, isPrivate: client.isAboutPrivateThings(operation),
            keys: operation.keyRoles.map { reference, role in
                Authorization.Key(
                    reference: reference, role: role, provenance: client.owned(reference)?.provenance)
            })
        do {
            try checkUser(authorization, client, isNode: isNode)
        } catch {
            client.awaitAuthentication(for: request.session)
            throw error
        }
        for key in authorization.keys {
            let rules = try check(key, client, isNode: isNode)
            if case .clusterKey(_, let identifier) = key.reference, case .key = key.role {
                usedKey = (identifier, 1)
            }
            let needsAuthentication =
                rules?.flag(CKA.storedAlwaysAuthenticate)
                ?? (client.owned(key.reference)?.needsAuthentication == true)
            guard needsAuthentication, operation.startsDataFunction else { continue }
            // The HTTP API has no per-operation login.
            guard !isNode else { throw .notPermitted("the key requires a login for each use") }
            guard !service.login.isRequired || client.consumeAuthentication(of: request.session) else {
                client.awaitAuthentication(for: request.session)
                throw DataRefusal(.userNotLoggedIn)
            }
        }
        return authorization
    }

    /// Throws unless an operation that was authorized earlier would be authorized now.
    func reauthorize(_ authorization: Authorization, _ client: DataClient) throws(DataRefusal) {
        let isNode = client.isNode(among: service.nodes)
        try checkUser(authorization, client, isNode: isNode)
        for key in authorization.keys { _ = try check(key, client, isNode: isNode) }
    }

    private func checkUser(_ authorization: Authorization, _ client: DataClient, isNode: Bool)
        throws(DataRefusal)
    {
        guard authorization.isPrivate, service.login.isRequired, !isNode else { return }
        do {
            try client.checkPermission(for: authorization.operation)
        } catch {
            // A provider learns from this error that it has to repeat its login.
            if error != DataRefusal(.userNotLoggedIn) {
                for key in authorization.keys { noteDenial(of: key, client) }
            }
            throw error
        }
    }

    /// A session key's denial is recorded for the cluster keys that it was made from.
    private func noteDenial(of key: Authorization.Key, _ client: DataClient) {
        guard let use = key.role.name, let known = service.policy?.current.keys else { return }
        let caller = client.caller(among: service.nodes)
        if case .clusterKey(_, let identifier) = key.reference, known[identifier] != nil {
            service.activity.note(identifier, by: caller, deniedUse: use)
        }
        for source in key.provenance?.sources ?? [] where known[source.identifier] != nil {
            service.activity.note(source.identifier, by: caller, deniedUse: "\(use) with a session key")
        }
    }

    /// Returns the rules of a cluster key.
    private func check(_ key: Authorization.Key, _ client: DataClient, isNode: Bool) throws(DataRefusal)
        -> [ObjectAttribute]?
    {
        do {
            return try permittingRules(of: key, client, isNode: isNode)
        } catch {
            // The API records its own callers.
            if !isNode { noteDenial(of: key, client) }
            throw error
        }
    }

    private func permittingRules(of key: Authorization.Key, _ client: DataClient, isNode: Bool)
        throws(DataRefusal) -> [ObjectAttribute]?
    {
        guard case .clusterKey(_, let identifier) = key.reference else {
            guard let provenance = key.provenance, let use = key.role.use else { return nil }
            try authorize(provenance, for: use, client)
            return nil
        }
        let rules = try rules(ofKey: identifier, for: client)
        try check(key.role, rules)
        if case .key(let permission, _) = key.role, !isNode, permission != CKA.VERIFY {
            try checkMasterKeyUser(rules, client)
        }
        return rules
    }

    /// The uses and restrictions of a cluster key. Nil if this token host was started by an older node, which
    /// publishes no policy. A key of another partition is treated like one that does not exist.
    func rules(ofKey identifier: [UInt8], for client: DataClient) throws(DataRefusal) -> [ObjectAttribute]? {
        guard let policy = service.policy else { return nil }
        let slot = client.partition
        let rules = policy.wait { policy in
            policy.keys[identifier].flatMap {
                $0.partition == slot && !$0.flag(CKA.destroyedRule) ? $0 : nil
            }
        }
        guard let rules else { throw .keyHandle }
        return rules
    }

    /// Whatever a master key computes can be a card key.
    private func checkMasterKeyUser(_ rules: [ObjectAttribute]?, _ client: DataClient) throws(DataRefusal) {
        guard rules?.flag(CKA.masterKeyRule) == true,
            let allowed = service.policy?.access.masterKeyUsers
        else { return }
        guard service.login.isRequired, let user = client.user, allowed.contains(user) else {
            throw .masterKeyUser
        }
    }

    private func check(_ role: KeyRole, _ rules: [ObjectAttribute]?) throws(DataRefusal) {
        switch role {
        case .key(let permission, let mechanism):
            if let rules, !rules.flag(permission) {
                throw .notPermitted(
                    rules.keyState == .active
                        ? "the key does not have \(CKA.name(of: permission) ?? "this use")"
                        : "the key is \(rules.keyState.rawValue)")
            }
            guard
                permission != CKA.DERIVE || Self.safeDerivations.contains(mechanism)
                    || service.policy?.current.allowedDerivations.contains(mechanism) == true
            else {
                throw .notPermitted(
                    "this derivation could reveal the base key, and keyProtection in node.yaml does not allow it"
                )
            }
            guard rules?.allowedMechanisms?.contains(mechanism) != false else {
                throw DataRefusal(
                    .mechanismInvalid, "the mechanism is not in the key's CKA_ALLOWED_MECHANISMS")
            }
        case .copied:
            guard rules?.value(CKA.COPYABLE) != [0] else {
                throw DataRefusal(.actionProhibited, "the key's CKA_COPYABLE is false")
            }
        case .inspected: break
        case .parameter: throw .notPermitted("a token key cannot be a mechanism parameter")
        case .digested: throw DataRefusal(Self.keyIndigestible, "a token key cannot be digested")
        case .wrapped:
            guard rules?.flag(CKA.EXTRACTABLE) == true else {
                throw DataRefusal(
                    .keyUnextractable, "the key is not extractable, or its partition does not allow export")
            }
        case .modified, .offered: throw DataRefusal(.actionProhibited)
        }
    }
}

extension OperationWire.Operation {
    /// Has no default case, so that a new operation cannot bypass the allow list.
    fileprivate var keyRoles: [(ObjectReference, KeyRole)] {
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
            return [(object, .inspected(revealsKey: types.contains(where: DataWorker.mayBeSensitive)))]
        case .fingerprint(let object, _): return [(object, .inspected(revealsKey: true))]
        case .objectSize(let object): return [(object, .inspected(revealsKey: false))]
        case .destroyObject(let object), .setAttributes(let object, _): return [(object, .modified)]
        case .keep(_, _, let object): return [(object, .offered)]
        // Steps of a multi-part operation are checked by `reauthorize`.
        case .streamUpdate, .streamEnd, .streamRest, .streamAbandon, .randomBytes, .seedRandom, .createObject,
            .logIn, .logOut, .closeSession, .objects, .diversify, .clients, .cancel, .restore, .sealData,
            .openData, .listObjects, .listPublicObjects, .reportResult, .report:
            return []
        }
    }
}
