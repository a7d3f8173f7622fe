import ClusterModel

// Compares the keys that each HSM should trust with those that its security officer has marked.

/// A key for which HSMs should wrap sealed keys.
package struct TrustedDestination: Hashable, Sendable {
    /// The name of an endpoint or of a recovery key.
    package var name: String
    package var isRecoveryKey: Bool
    package var key: TransportPublicKey
}

extension Catalog {
    /// The endpoints that could receive a secret key.
    package var sealingEndpoints: [EndpointName] {
        presentEndpoints.filter { profile(of: $0).level != .keeps && undeclaredTwin(of: $0) == nil }
    }

    /// The key for which a key must be wrapped on its way to an endpoint; nil if there is none yet.
    package func destination(of key: ManagedKey, on name: EndpointName) -> TransportPublicKey? {
        key.sealing == nil ? endpoints[name]?.transportKey : sealedDestination(on: name)
    }

    package func sealedDestination(on name: EndpointName) -> TransportPublicKey? {
        var key = endpoints[name]?.sealing?.transportKey?.forSealedKeys
        key?.hashes = endpoints[name]?.transportKey?.hashes
        return key
    }

    /// The sealed transport keys and the recovery keys. Paths to a shared store have one transport key.
    package var trustedDestinations: [TrustedDestination] {
        var all: [TrustedDestination] = []
        for name in sealingEndpoints {
            guard let key = sealedDestination(on: name),
                !all.contains(where: { $0.key.modulus == key.modulus })
            else { continue }
            all.append(TrustedDestination(name: name.rawValue, isRecoveryKey: false, key: key))
        }
        return all
            + recovery.recoveryKeys.map {
                TrustedDestination(name: $0.name, isRecoveryKey: true, key: $0.publicKey)
            }
    }

    /// What the HSM's officer has yet to mark. An HSM that wraps no key needs to trust none.
    package func missingTrust(on name: EndpointName) -> [TrustedDestination] {
        guard let found = endpoints[name]?.sealing, found.problem == nil,
            profile(of: name).allows(.export, .defaultMasterKey)
        else { return [] }
        return trustedDestinations.filter { !found.trusted.contains($0.key.fingerprint) }
    }

    /// The other keys that the HSM trusts. Whoever has one of them and the user PIN can obtain the sealed keys.
    package func unexpectedTrust(on name: EndpointName) -> [String] {
        let expected = trustedDestinations.map(\.key.fingerprint)
        return endpoints[name]?.sealing?.trusted.filter { !expected.contains($0) } ?? []
    }

    /// The request that brings the endpoint's record up to date.
    package func sealingRequest(for name: EndpointName) -> EndpointRequest {
        let pinned = endpoints[name]?.sealing?.transportKey
        return .hsm(.sealing(pinned.map { .survey(fingerprint: $0.fingerprint) } ?? .prepare))
    }

    package func trusts(_ source: EndpointName, _ target: EndpointName) -> Bool {
        guard let key = sealedDestination(on: target) else { return false }
        return endpoints[source]?.sealing?.trusted.contains(key.fingerprint) == true
    }

    var isReadyToSeal: Bool {
        let names = sealingEndpoints
        return !names.isEmpty
            && names.allSatisfy { sealedDestination(on: $0) != nil && missingTrust(on: $0).isEmpty }
    }

    /// What keeps an HSM from receiving or sending sealed keys, with the remedy.
    package func sealingProblem(of name: EndpointName) -> String? {
        if let problem = endpoints[name]?.sealing?.problem {
            return "\(name) cannot hold sealed keys: \(problem); "
                + "change its policy and run 'hsmcluster sealing status --check', or remove it"
        }
        guard sealedDestination(on: name) != nil else {
            return "\(name) has no sealed transport key yet; it gets one when it is reachable and writable"
        }
        let missing = missingTrust(on: name)
        guard !missing.isEmpty else { return nil }
        return "\(name) does not trust \(missing.map(\.name).joined(separator: ", ")): "
            + "its security officer must run 'hsmcluster sealing trust \(name)'"
    }
}
