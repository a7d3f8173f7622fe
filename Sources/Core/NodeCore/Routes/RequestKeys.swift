import ClusterModel
import KeyCatalog
import OperationWire

// Finds the keys that an endpoint request computes with, and their rules in the catalog. No switch over requests has a
// `default`, so a new request does not compile until its keys are listed.

/// How an endpoint request names a key.
private enum RequestKey {
    case replica(identity: [UInt8])
    case sealed(SealedKey)
    case labelled(String)
}

extension Catalog {
    /// Why a request may not use one of its keys; nil if it may use all.
    package func denial(of request: EndpointRequest, by caller: KeyCaller = .cluster, isFromPeer: Bool)
        -> KeyDenial?
    {
        for (key, role) in request.keyRoles {
            for rules in rules(of: key, isFromPeer: isFromPeer) {
                if let denial = rules.denial(of: role, by: caller) { return denial }
            }
        }
        return nil
    }

    /// The keys that an HSM object with this label can be; empty for an object of another program.
    package func keys(storedAs label: String) -> [(record: ManagedKey?, rules: KeyRules)] {
        let plain = DecoratedLabel.plain(label)
        let found = keys.values.filter { $0.isStored(as: plain) }.sorted { $0.number < $1.number }
        // Transport keys, aliases, and replicas that the catalog does not know.
        if found.isEmpty, plain.hasPrefix("HSMCluster ") { return [(nil, KeyRules(.reserved, []))] }
        return found.map { ($0, $0.rules) }
    }

    func owner(ofReplica identity: [UInt8]) -> ManagedKey? {
        KeyIdentity(bytes: identity).flatMap { keys[$0.operation] }
    }

    private func rules(of key: RequestKey, isFromPeer: Bool) -> [KeyRules] {
        let record: ManagedKey?
        switch key {
        case .labelled(let label): return keys(storedAs: label).map(\.rules)
        case .sealed(let sealed): record = keys[sealed.operation]
        case .replica(let identity):
            if auditKey?.generated?.identity.bytes == identity { return [KeyRules(.audit, [])] }
            record = owner(ofReplica: identity)
        }
        // A node whose catalog lags, for example with a full disk, has a new key's record from the leader.
        if !isFromPeer, record == nil || record?.state == .pending { return [] }
        return [record?.rules ?? KeyRules(.reserved, [])]
    }
}

extension ManagedKey {
    /// Its rules for requests on the control socket.
    package var rules: KeyRules {
        let kind: KeyRules.Kind =
            isInternal
            ? .reserved : isFactoryKey == true ? .factory : application == nil ? .master : .application
        return KeyRules(
            kind, requestedAttributes, partition: partition, state: keyState, isUsable: state == .usable)
    }

    /// Whether its replicas have this label, or the object that it was adopted from, which has the same value.
    fileprivate func isStored(as name: String) -> Bool {
        if label == name { return state == .usable || state == .pending || isDestroyed || isQuarantined }
        guard let original = adopted?.object.label, DecoratedLabel.plain(original) == name else {
            return false
        }
        return state == .usable || lifecycle?.state == .compromised
    }
}

extension EndpointRequest {
    fileprivate var keyRoles: [(RequestKey, KeyRole)] {
        switch self {
        case .asOwner(_, let request): return request.keyRoles
        case .signObject(let object, _): return [(.replica(identity: object.identity), .auditSignature)]
        case .diversify(let identity, let algorithm, let request, _),
            .computeForCard(.derived(let identity, let algorithm, let request, _), _):
            return [(.replica(identity: identity), .diversification(request.method, algorithm))]
        case .vault(.diversify(_, let key, let request, _)),
            .vault(.computeForCard(.derived(_, let key, let request, _), _)):
            return [(.sealed(key), .diversification(request.method, key.algorithm))]
        case .computeForCard(.kept(let identity, _), _): return [(.replica(identity: identity), .cardKey)]
        case .vault(.computeForCard(.kept(_, let key, _), _)): return [(.sealed(key), .cardKey)]
        case .importWrapped(let key): return [(.labelled(key.wrappingKey), .masterKeyImport(key.wrapping))]
        case .importKey(_, let wrapped), .promote(_, let wrapped, _, _),
            .hsm(.repairReplica(_, let wrapped?, _, _)):
            guard let label = wrapped.foreignKeyLabel, let wrapping = wrapped.foreignWrapping else {
                return []
            }
            return [(.labelled(label), .masterKeyImport(wrapping))]
        // Keys are replicated, proved and removed whatever their state and uses. `RelayRules` and the pinned
        // destinations limit where a copy can go.
        case .generate, .exportKey, .verify, .restrict, .destroy, .removeDuplicates, .examine, .adoptKey,
            .packageObject, .packageForgotten, .vault(.generate), .vault(.package), .vault(.verify),
            .vault(.reseal), .hsm(.describeForeign), .hsm(.adoptObject), .hsm(.repairReplica(_, nil, _, _)),
            .hsm(.sealing), .hsm(.alternativeProofs), .hsm(.checkReplica), .hsm(.native):
            return []
        // These name no stored key.
        case .inspect, .logIn, .forgetRejectedPIN, .scan, .transportKey, .combine, .claim,
            .computeForCard(.factory, _), .vault(.computeForCard(.factory, _)), .vault(.create),
            .vault(.combine), .vault(.renew), .vault(.opens), .hsm(.qualify), .hsm(.inventory),
            .hsm(.packageRandomKey), .hsm(.listForeign), .hsm(.tryKey), .hsm(.testVectors):
            return []
        }
    }
}
