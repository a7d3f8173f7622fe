import ClusterModel

// Which keys can live on which endpoint. An endpoint that cannot hold a key does not lack it, and nobody waits for it.

extension EndpointRecord {
    /// Whether its token is known, and how keys are sent to it, unless none ever is.
    package var isEnrolled: Bool { transportKey != nil || profile?.level == .keeps }
}

extension Catalog {
    /// What the endpoint can do for keys.
    package func profile(of name: EndpointName) -> EndpointProfile { endpoints[name]?.profile ?? .full }

    /// Whether a copy of the key can come to the endpoint.
    package func canHold(_ key: ManagedKey, on name: EndpointName) -> Bool {
        if key.adopted?.holders != nil { return true }
        if key.isSingleReplica { return key.generated?.endpoint == name }
        if key.sealing != nil, endpoints[name]?.sealing?.problem != nil { return false }
        guard let profile = endpoints[name]?.profile else {
            return key.application?.kind?.needsQualification != true
        }
        let shape = key.shape
        return profile.holds(shape.variant) && useObstacle(to: shape, on: name) == nil
    }

    /// Whether a verified replica is missing that the endpoint could have.
    package func lacks(_ key: ManagedKey, on name: EndpointName) -> Bool {
        guard key.replicas[name]?.isVerified != true, takesReplicas(name) else { return false }
        if otherPaths(of: name).contains(where: { key.replicas[$0]?.isVerified == true }) { return true }
        if let holders = key.adopted?.holders {
            return key.replicas[name] != nil || key.state == .pending && holders.contains(name)
        }
        guard canHold(key, on: name) else { return false }
        switch profile(of: name).limitation(of: .import, key.variant) {
        // A lost transport key is damage, and the replicas are due after its repair.
        case nil, .restriction(.noTransportKey): break
        default: guard key.replicas[name] != nil || key.adopted != nil else { return false }
        }
        if key.isUnreplicatedAuditKey, key.replicas[name] == nil { return false }
        let sources = key.sources
        return sources.isEmpty || sources.contains { canSend(key, from: $0, to: name) }
    }

    /// Whether both endpoints know a way to wrap the key. Secret keys can always be sent; a private one is too long to
    /// stand under RSA itself. Each endpoint makes what it opens.
    package func canSend(_ key: ManagedKey, from source: EndpointName, to target: EndpointName) -> Bool {
        shareWrap(source, target, forPair: key.application?.kind?.isPair == true)
    }

    /// Whether every other endpoint that exports keys has a way to wrap them for this one.
    package func sharesWrapsWithExporters(_ name: EndpointName) -> Bool {
        presentEndpoints.allSatisfy { other in
            let profile: EndpointProfile = profile(of: other)
            return other == name || !profile.allows(.export, .defaultMasterKey)
                || shareWrap(other, name, forPair: !profile.has(.noPrivateExport))
        }
    }

    func shareWrap(_ source: EndpointName, _ target: EndpointName, forPair isPair: Bool) -> Bool {
        guard let own = endpoints[source]?.transportKey, let theirs = endpoints[target]?.transportKey else {
            return true
        }
        return own.sharesHash(with: theirs) && profile(of: source).wraps(for: theirs, having: own)
            && (!isPair || own.sharesPrivateKeyWrap(with: theirs))
    }

    /// Why there can be no master key of this algorithm, whichever endpoints are in service; nil when there can.
    package func problem(holding algorithm: KeyAlgorithm, on count: Int) -> String? {
        let (able, unable) = presentEndpoints.reduce(into: ([EndpointName](), [EndpointName]())) {
            if profile(of: $1).holds(KeyVariant(master: algorithm)) {
                $0.0.append($1)
            } else {
                $0.1.append($1)
            }
        }
        guard able.count < count, !unable.isEmpty else { return nil }
        let reasons = unable.map { "\($0) \(profile(of: $0))" }.joined(separator: "; ")
        let needed = count == 1 ? "an endpoint" : "\(count) endpoints"
        return "\(algorithm.displayName) master keys need \(needed) that can hold them, and "
            + "\(able.isEmpty ? "none" : "only \(able.count)") can: \(reasons)"
    }

    /// The endpoints that an application's new key can live on, in order. Where one replica is enough, that may be a
    /// token which no key leaves.
    package func endpointsAble(toHold application: ApplicationKey, _ minimum: Int) -> [EndpointName] {
        guard let kind = application.kind, let variant = KeyVariant(application) else {
            return presentEndpoints
        }
        if application.isSingleReplica == true { return presentEndpoints.filter { generates(kind, on: $0) } }
        let isMadeThere = minimum == 1 && application.isImported != true
        return presentEndpoints.filter { name in
            let profile = profile(of: name)
            return profile.holds(variant) || (isMadeThere && profile.allows(.generate, variant))
        }
    }

    /// Whether the endpoint can make the key.
    package func canMake(_ key: ManagedKey, on name: EndpointName) -> Bool {
        if key.isSingleReplica, let kind = key.application?.kind { return generates(kind, on: name) }
        return profile(of: name).allows(.generate, key.variant)
            && useObstacle(to: key.shape, on: name) == nil
            && (key.application != nil || canHold(key, on: name))
    }

    /// Whether the endpoint generates such keys, even if it cannot wrap them.
    private func generates(_ kind: ApplicationKey.Kind, on name: EndpointName) -> Bool {
        guard kind.needsQualification else {
            return profile(of: name).allows(.generate, KeyVariant(kind, size: nil))
        }
        return endpoints[name]?.mechanisms?.contains { $0.type == kind.generation } ?? true
    }
}
