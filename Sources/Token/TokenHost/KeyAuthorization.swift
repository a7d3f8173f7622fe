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
    case parameter, digested, wrapped, copied, inspected, modified
}

extension DataWorker {
    /// Derivations whose result does not reveal the base key: triple DES and AES encryption of data, ECDH, and
    /// SP 800-108 in counter mode.
    private static let safeDerivations: Set<UInt64> = [0x1102, 0x1103, 0x1104, 0x1105, 0x1050, 0x1051, 0x3AC]
    /// CKR_KEY_INDIGESTIBLE.
    private static let keyIndigestible = ReturnValue(rawValue: 0x67)

    /// Throws unless the client may make this request.
    func authorize(_ request: OperationRequest, _ client: DataClient) throws(DataRefusal) {
        let isNode = client.isNode(among: service.nodes)
        if service.login.isRequired, !isNode {
            client.checkLogin(in: service.login.users)
            do {
                try client.checkPermission(for: request.operation)
            } catch {
                client.awaitAuthentication(for: request.session)
                throw error
            }
        }
        for (reference, role) in request.operation.keyRoles {
            let needsAuthentication: Bool
            switch reference {
            case .clusterKey(_, let identifier):
                let rules = try rules(ofKey: identifier, for: client)
                try check(role, rules)
                if case .key(let permission, _) = role {
                    if !isNode, permission != ObjectNumbers.verify { try checkMasterKeyUser(rules, client) }
                    usedKey = (identifier, 1)
                }
                needsAuthentication = rules?.flag(ObjectNumbers.storedAlwaysAuthenticate) == true
            case .hostObject(let number, _):
                needsAuthentication = client.owned(UInt(number))?.needsAuthentication == true
            }
            guard needsAuthentication, request.operation.startsDataFunction else { continue }
            // The HTTP API has no per-operation login.
            guard !isNode else { throw DataRefusal(.keyFunctionNotPermitted) }
            guard !service.login.isRequired || client.consumeAuthentication(of: request.session) else {
                client.awaitAuthentication(for: request.session)
                throw DataRefusal(.userNotLoggedIn)
            }
        }
    }

    /// The uses and restrictions of a cluster key. Nil if this token host was started by an older node, which
    /// publishes no policy. A key of another partition is treated like one that does not exist.
    func rules(ofKey identifier: [UInt8], for client: DataClient) throws(DataRefusal) -> [ObjectAttribute]? {
        guard let policy = service.policy else { return nil }
        let slot = UInt64(client.partition)
        let rules = policy.wait { policy in
            policy.keys[identifier].flatMap {
                $0.number(ObjectNumbers.partitionRule) ?? UInt64(Partition.defaultSlot) == slot ? $0 : nil
            }
        }
        guard let rules else { throw .keyHandle }
        return rules
    }

    /// Whatever a master key computes can be a card key.
    private func checkMasterKeyUser(_ rules: [ObjectAttribute]?, _ client: DataClient) throws(DataRefusal) {
        guard rules?.flag(ObjectNumbers.masterKeyRule) == true,
            let allowed = service.policy?.access.masterKeyUsers
        else { return }
        guard service.login.isRequired, let user = client.user, allowed.contains(user) else {
            throw DataRefusal(.keyFunctionNotPermitted)
        }
    }

    private func check(_ role: KeyRole, _ rules: [ObjectAttribute]?) throws(DataRefusal) {
        switch role {
        case .key(let permission, let mechanism):
            guard rules?.flag(permission) != false,
                permission != ObjectNumbers.derive || Self.safeDerivations.contains(mechanism)
                    || service.policy?.current.allowedDerivations.contains(mechanism) == true
            else { throw DataRefusal(.keyFunctionNotPermitted) }
            guard rules?.allowedMechanisms?.contains(mechanism) != false else {
                throw DataRefusal(.mechanismInvalid)
            }
        case .copied:
            guard rules?.value(ObjectNumbers.copyable) != [0] else { throw DataRefusal(.actionProhibited) }
        case .inspected: break
        case .parameter: throw DataRefusal(.keyFunctionNotPermitted)
        case .digested: throw DataRefusal(Self.keyIndigestible)
        case .wrapped:
            guard rules?.flag(ObjectNumbers.extractable) == true else { throw DataRefusal(.keyUnextractable) }
        case .modified: throw DataRefusal(.actionProhibited)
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
            return use(base, ObjectNumbers.derive, mechanism)
        case .wrap(let wrappingKey, let mechanism, let key):
            return [(key, .wrapped)] + use(wrappingKey, ObjectNumbers.wrap, mechanism)
        case .unwrap(let key, let mechanism, _, _): return use(key, ObjectNumbers.unwrap, mechanism)
        case .generateKey(let mechanism, _), .generateKeyPair(let mechanism, _, _):
            return parameter(mechanism)
        case .generatePackaged(let generation, _): return parameter(generation.mechanism)
        case .streamUpdateKey(_, let key): return [(key, .digested)]
        case .copyObject(let object, _): return [(object, .copied)]
        case .getAttributes(let object, _), .objectSize(let object): return [(object, .inspected)]
        case .destroyObject(let object), .setAttributes(let object, _), .keep(_, _, let object):
            return [(object, .modified)]
        case .streamUpdate, .streamEnd, .streamRest, .streamAbandon, .randomBytes, .seedRandom, .createObject,
            .logIn, .logOut, .closeSession, .objects, .diversify, .clients, .cancel, .restore, .sealData,
            .openData, .listObjects:
            return []
        }
    }
}

extension DataFunction {
    fileprivate var permission: UInt64? {
        switch self {
        case .sign: ObjectNumbers.sign
        case .verify: ObjectNumbers.verify
        case .signRecover: ObjectNumbers.signRecover
        case .verifyRecover: ObjectNumbers.verifyRecover
        case .encrypt: ObjectNumbers.encrypt
        case .decrypt: ObjectNumbers.decrypt
        case .digest: nil
        }
    }
}
