import ClusterModel
import OperationWire
import PKCS11

// Enforces `KeyRules` on the data path. Every object that a request names, including those in mechanism parameters, is
// checked here before the module sees the request. The HSM cannot do this for cluster keys: replicas that serve as a
// source for replication are extractable there, and so is every key derived from them.

extension KeyRole {
    /// What a session key's provenance must permit; nil if the request reveals nothing about the key.
    fileprivate var use: UInt64? {
        switch self {
        case .key(let permission, _): permission
        case .modified, .inspected(revealsKey: false): nil
        default: CKA.EXTRACTABLE
        }
    }

    /// How a denial is recorded; nil if the request does not use the key.
    fileprivate var name: String? {
        switch self {
        case .key(let permission, _): CKA.name(of: permission)?.dropFirst("CKA_".count).lowercased()
        case .parameter: "parameter"
        case .digested: "digest"
        case .wrapped: "export"
        case .copied, .offered: "copy"
        case .modified, .inspected: nil
        // No request of an application has these roles.
        case .sessionKeySource, .diversification, .cardKey, .masterKeyImport, .auditSignature: nil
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
    private static let allUses: [ObjectAttribute] = (CKA.ENCRYPT...CKA.DERIVE).map {
        ObjectAttribute($0, true)
    }

    /// Throws unless the client may make this request.
    func authorize(_ request: OperationRequest, _ client: DataClient) throws(DataRefusal) -> Authorization {
        let isNode = client.isNode(among: service.nodes)
        if service.login.isRequired, !isNode { client.checkLogin(in: service.login.users) }
        let operation = request.operation
        if case .diversify = operation, !isNode { throw DataRefusal(.functionNotSupported) }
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
                (usedKey, authorizedKey) = ((identifier, 1), rules.map { (identifier, $0) })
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

    /// The key policy's entry for a cluster key, without any check.
    func policyEntry(of identifier: [UInt8]) -> [ObjectAttribute] {
        if let authorizedKey, authorizedKey.identifier == identifier { return authorizedKey.rules }
        return service.policy?.current.keys[identifier] ?? []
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
        let slot = client.partition
        let (rules, denial) = try judge(identifier, in: slot) { rules in
            // The list of users is behind a lock, so it is read only for a master key.
            let mayCompute: Bool = isNode || rules.kind == .master && isMasterKeyUser(client)
            return rules.denial(of: key.role, by: .client(partition: slot, mayUseMasterKeys: mayCompute))
        }
        if let denial { throw DataRefusal(denial: denial) }
        return rules.attributes
    }

    /// The uses and restrictions of a cluster key. Nil if this token host was started by an older node, which
    /// publishes no policy. A key of another partition is treated like one that does not exist.
    func rules(ofKey identifier: [UInt8], for client: DataClient) throws(DataRefusal) -> [ObjectAttribute]? {
        guard service.policy != nil else { return nil }
        let caller: KeyCaller = .client(partition: client.partition, mayUseMasterKeys: false)
        return try judge(identifier, in: client.partition) {
            $0.denial(of: .inspected(revealsKey: false), by: caller)
        }
        .rules.attributes
    }

    /// Throws if the key does not exist for the client, even after waiting for a newer policy.
    private func judge(_ identifier: [UInt8], in slot: SlotNumber, _ denial: (KeyRules) -> KeyDenial?)
        throws(DataRefusal) -> (rules: KeyRules, denial: KeyDenial?)
    {
        guard let file = service.policy else {
            // Without a policy, any key may be a master key, and only the HSM limits its uses.
            let rules: KeyRules = KeyRules(.master, Self.allUses, partition: slot)
            return (rules, denial(rules))
        }
        let verdict: (KeyRules, KeyDenial?)? = file.wait { policy in
            guard let rules = policy.rules(ofKey: identifier), rules.isUsable else { return nil }
            let found: KeyDenial? = denial(rules)
            return found == .reserved || found == .otherPartition ? nil : (rules, found)
        }
        guard let verdict else { throw .keyHandle }
        return verdict
    }

    private func isMasterKeyUser(_ client: DataClient) -> Bool {
        guard let allowed = service.policy?.access.masterKeyUsers else { return true }
        return service.login.isRequired && client.user.map { allowed.contains($0) } == true
    }
}

extension DataRefusal {
    fileprivate init(denial: KeyDenial) {
        self =
            switch denial {
            case .reserved, .otherPartition, .notActivated: .keyHandle
            case .state(let state): .notPermitted("the key is \(state.rawValue)")
            case .missingUse(let use):
                .notPermitted("the key does not have \(CKA.name(of: use) ?? "this use")")
            case .unsafeDerivation:
                .notPermitted(
                    "this derivation could reveal the base key, and keyProtection in node.yaml does not allow it"
                )
            case .mechanismNotAllowed:
                Self(.mechanismInvalid, "the mechanism is not in the key's CKA_ALLOWED_MECHANISMS")
            case .masterKeyRestricted: .masterKeyUser
            case .notCopyable: Self(.actionProhibited, "the key's CKA_COPYABLE is false")
            case .notExtractable:
                Self(.keyUnextractable, "the key is not extractable, or its partition does not allow export")
            case .usedAsParameter: .notPermitted("a token key cannot be a mechanism parameter")
            case .digested:
                Self(ReturnValue(rawValue: UInt(CKR.KEY_INDIGESTIBLE)), "a token key cannot be digested")
            case .changed: Self(.actionProhibited)
            case .requiresKind, .alwaysAuthenticate, .unwrapTemplate: Self(.keyFunctionNotPermitted)
            }
    }
}
