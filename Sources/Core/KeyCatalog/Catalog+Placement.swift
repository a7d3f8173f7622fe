import ClusterModel

// How far a key can spread under the policies of the HSMs. The leader uses this to choose where a key is generated, and
// to reject a request before it takes a label number.

/// The properties of a key that decide where it can be stored.
package struct KeyShape: Hashable, Sendable {
    package var variant: KeyVariant
    /// The key arrives wrapped for every endpoint.
    package var isImported: Bool
    /// HSMs wrap the key only for those that they trust.
    package var isSealed: Bool
    package var proofUse: MechanismUse?
    /// Its replicas have both CKA_WRAP and CKA_DECRYPT.
    package var wrapsAndDecrypts: Bool

    /// - Parameter application: The key itself, if it is an application's.
    package init(
        _ variant: KeyVariant, isImported: Bool, isSealed: Bool = false, application: ApplicationKey? = nil
    ) {
        proofUse = application?.proofUse
        wrapsAndDecrypts = application?.wrapsAndDecrypts ?? false
        self.isSealed = isSealed
        self.variant = variant
        self.isImported = isImported
    }
}

extension ManagedKey {
    package var variant: KeyVariant {
        switch kind {
        case .master(_, let algorithm, _): KeyVariant(master: algorithm)
        case .application(let application): KeyVariant(application) ?? KeyVariant(.aes, size: nil)
        }
    }

    package var shape: KeyShape {
        KeyShape(
            variant, isImported: importedCheckValue != nil && adopted == nil, isSealed: sealing != nil,
            application: application)
    }
}

extension Catalog {
    /// The uses of a master key for which none were chosen. An HSM that hides derived keys cannot compute card keys
    /// from a key that only derives.
    package var defaultUsage: KeyUsage {
        presentEndpoints.contains { profile(of: $0).has(.noReadableKeys) } ? [.derive, .encrypt] : .derive
    }

    /// Whether a replica on this endpoint may be extractable. In a shared store it is only if another HSM needs a copy.
    package func canBeSource(_ key: ManagedKey, on name: EndpointName) -> Bool {
        guard !key.isUnexportable else { return false }
        guard profile(of: name).allows(.export, key.variant) else { return false }
        guard let store = endpoints[name]?.sharedStore else { return true }
        return presentEndpoints.contains { endpoints[$0]?.sharedStore != store && imports(key.shape, $0) }
    }

    /// The members of `names` that can have a replica of a key that is first stored on `origin`.
    package func reach(of shape: KeyShape, from origin: EndpointName, among names: [EndpointName])
        -> [EndpointName]
    {
        guard shape.isImported ? imports(shape, origin) : generates(shape, origin) else { return [] }
        return spread(of: shape, from: origin, among: names)
    }

    /// The same for a key that is already on `origin`, which need not be able to create such keys.
    package func spread(of shape: KeyShape, from origin: EndpointName, among names: [EndpointName])
        -> [EndpointName]
    {
        var reached = [origin]
        var next = 0
        while next < reached.count {
            let source = reached[next]
            let paths = otherPaths(of: source)
            let exports = profile(of: source).allows(.export, shape.variant)
            reached += names.filter { target in
                !reached.contains(target)
                    && (paths.contains(target)
                        || imports(shape, target)
                            && (shape.isImported
                                || exports
                                    && shareWrap(source, target, forPair: shape.variant.kind?.isPair == true)
                                    && (!shape.isSealed || trusts(source, target))))
            }
            next += 1
        }
        return reached
    }

    /// The most members of `names` that can have a replica of one new key.
    package func widestReach(of shape: KeyShape, among names: [EndpointName]) -> [EndpointName] {
        var widest: [EndpointName] = []
        for origin in names where widest.count < names.count {
            let reached = reach(of: shape, from: origin, among: names)
            if reached.count > widest.count { widest = reached }
        }
        return widest
    }

    /// Why the policies of these endpoints keep a new key from having `minimum` replicas. Nil if they do not.
    package func policyObstacle(to shape: KeyShape, minimum: Int, among names: [EndpointName]) -> String? {
        let best = widestReach(of: shape, among: names).count
        guard best < minimum, let causes = policyCauses(for: shape, among: names) else { return nil }
        return
            "the policies of the available HSMs allow \(best) of the \(minimum) required replicas of \(shape.isImported ? "an imported" : "a generated") "
            + "key. \(causes) After a policy change, run 'hsmcluster endpoints check'"
    }

    /// Sentences about the policies that limit the replicas of such a key. Nil if there are none.
    package func policyCauses(for shape: KeyShape, among names: [EndpointName]) -> String? {
        let needed: [Capability] = shape.isImported ? [.import] : [.generate, .export, .import]
        // These act through the level and the transport key.
        let indirect: [HSMRestriction] =
            [.noSessionObjects] + (shape.isImported ? [] : [.noOAEPWithSHA1, .noLargeWrappingKeys])
        var causes = HSMRestriction.allCases.compactMap { restriction -> String? in
            let affected = names.filter { name in
                indirect.contains(restriction) && profile(of: name).has(restriction)
                    || needed.contains {
                        profile(of: name).limitation(of: $0, shape.variant) == .restriction(restriction)
                    }
            }.map(\.rawValue)
            guard !affected.isEmpty else { return nil }
            return "\(affected.joined(separator: ", ")) (\(restriction.rawValue)): \(restriction.effect). "
                + (restriction.remedy.map { "\($0) " } ?? "")
        }
        for name in names {
            if shape.isImported, profile(of: name).level == .keeps {
                causes.append("\(name) cannot import keys (its profile is keeps). ")
            }
            if let obstacle = useObstacle(to: shape, on: name) { causes.append("\(name): \(obstacle). ") }
            if lacksWrap(for: shape, name), profile(of: name).allows(.import, shape.variant) {
                causes.append("\(name) has no mechanism for unwrapping private keys. ")
            }
            for capability in needed {
                guard case .refusal(let reason)? = profile(of: name).limitation(of: capability, shape.variant)
                else { continue }
                causes.append("\(name) cannot \(capability.verb) \(shape.variant.name) keys (\(reason)). ")
            }
        }
        for (position, first) in names.enumerated()
        where !shape.isImported && shape.variant.kind?.isPair == true {
            for second in names[(position + 1)...]
            where imports(shape, first) && imports(shape, second) && !shareWrap(first, second, forPair: true)
            {
                causes.append("\(first) and \(second) have no common mechanism for wrapping private keys. ")
            }
        }
        if shape.isSealed { causes += names.compactMap(sealingProblem).map { "\($0). " } }
        return causes.isEmpty ? nil : String(causes.joined().dropLast())
    }

    /// The master key with this value, if an endpoint lacks it and no HSM can export it. Importing it again repairs it.
    package func keyAwaitingImport(_ algorithm: KeyAlgorithm, checkValue: String) -> ManagedKey? {
        masterKeysInOrder.first { (key: ManagedKey) in
            guard key.state == .usable, key.master?.algorithm == algorithm,
                key.has(checkValue: checkValue), key.sealed == nil, key.sources.isEmpty
            else { return false }
            return presentEndpoints.contains { awaitsValue(of: key, on: $0) }
        }
    }

    private func supports(_ shape: KeyShape, _ name: EndpointName) -> Bool {
        undeclaredTwin(of: name) == nil && (!shape.isSealed || sealedDestination(on: name) != nil)
            && useObstacle(to: shape, on: name) == nil
    }

    private func imports(_ shape: KeyShape, _ name: EndpointName) -> Bool {
        supports(shape, name) && profile(of: name).allows(.import, shape.variant)
            && !lacksWrap(for: shape, name)
    }

    private func lacksWrap(for shape: KeyShape, _ name: EndpointName) -> Bool {
        shape.variant.kind?.isPair == true && endpoints[name]?.transportKey?.opensPrivateKeys == false
    }

    private func generates(_ shape: KeyShape, _ name: EndpointName) -> Bool {
        supports(shape, name) && profile(of: name).allows(.generate, shape.variant)
    }
}
