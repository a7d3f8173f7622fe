import ClusterModel
import KeyCatalog

// The leader's work for sealed replication. It prepares each HSM and records what its officer trusts. It inspects every
// replica of a key that must be sealed, and replaces those that are not, as it does for a promotion.

extension KeyCustody {
    /// An officer's command reports its own change, so this period only finds changes made with other tools.
    private static let surveyPeriod = Duration.seconds(600)

    mutating func advanceSealing() {
        guard catalog.sealing != nil else { return }
        for name in catalog.sealingEndpoints where servesHSMRequests(name) && !isHeldBack(name) {
            guard let endpoint = catalog.endpoints[name], endpoint.isEnrolled else { continue }
            let isMissing = endpoint.sealing?.transportKey == nil && endpoint.sealing?.problem == nil
            let isUrgent =
                isMissing || endpoint.isSealingCheckDue == true || endpoints[name]?.needsSurvey == true
            let pause = isUrgent ? settings.longestRetryPause : Self.surveyPeriod
            guard endpoints[name]?.surveyedAt.map({ moment.now - $0 >= pause }) ?? true,
                // Two paths to one store must not each create a transport key.
                !catalog.otherPaths(of: name).contains(where: { upkeep.contains("sealing \($0)") }),
                upkeep.insert("sealing \(name)").inserted
            else { continue }
            endpoints[name, default: EndpointCare()].surveyedAt = moment.now
            endpoints[name]?.needsSurvey = false
            call(name, catalog.sealingRequest(for: name), for: .recovery(.survey(name)))
        }
    }

    mutating func surveyAnswered(_ name: EndpointName, _ result: Result<EndpointReply, EndpointFailure>) {
        upkeep.remove("sealing \(name)")
        // A check that was requested meanwhile must not get this result.
        guard endpoints[name]?.surveyedAt != nil, let endpoint = catalog.endpoints[name] else { return }
        endpoints[name]?.surveyedAt = moment.now
        switch result {
        case .success(.hsm(.sealing(.endpoint(let found))))
        where found != endpoint.sealing || endpoint.isSealingCheckDue == true:
            proposeSealing("sealing \(name)", .recordEndpoint(name, found))
        case .success: break
        case .failure(let failure):
            notice(
                .warning, "endpoint \(name) cannot be prepared for sealed replication: \(failure.detail)",
                ["endpoint": "\(name)"])
        }
    }

    /// Someone may have destroyed a trusted key or a transport key.
    mutating func noteTransferFailure(of key: ManagedKey) {
        guard key.sealing != nil else { return }
        for name in endpoints.keys { endpoints[name]?.needsSurvey = true }
    }

    mutating func noteForSealing(_ command: SealingCommand) {
        switch command {
        case .enable: for name in endpoints.keys { endpoints[name]?.surveyedAt = nil }
        case .check(let names): for name in names { endpoints[name]?.surveyedAt = nil }
        case .recordEndpoint(let name, _): retryCopies(involving: name)
        case .disable, .recordReplica, .finishKey: return
        }
        // Sealing may have started, which concerns all master keys.
        recovery.examined = nil
    }

    private mutating func proposeSealing(_ name: String, _ command: SealingCommand) {
        proposeUpkeep(name, .hsm(.sealing(command, at: moment.wallClock)))
    }

    func sealingStep(_ key: ManagedKey, _ identity: KeyIdentity, round: Int) -> MaintenanceStep? {
        guard key.state == .usable, key.sealing != nil else { return nil }
        let steps = key.verifiedEndpoints.filter(servesHSMRequests).compactMap { name -> MaintenanceStep? in
            guard let isSealed = key.replicas[name]?.isSealed else {
                return (name, .hsm(.sealing(.inspectReplica(identity: identity.bytes))), .inspectSeal(name))
            }
            let sources = sources(of: key, for: name)
            guard !isSealed, !catalog.profile(of: name).has(.noDestroy),
                let destination = catalog.destination(of: key, on: name),
                let source = sources.rotated(round / key.verifiedEndpoints.count)
            else { return nil }
            return (source, key.export(identity, to: destination), .exportForSealing(name))
        }
        let isLast = key.sealedSince == nil && key.adopted != nil && catalog.sealingObstacle(of: key) == nil
        return steps.rotated(round) ?? (isLast ? originalSearch(key, on: catalog.sealingEndpoints) : nil)
    }

    /// Records that a converted key is sealed. Returns false while that has to wait.
    mutating func finishSealing(of key: ManagedKey) -> Bool {
        guard key.state == .usable, key.sealing != nil, key.sealedSince == nil else { return true }
        if catalog.sealingObstacle(of: key) == nil, key.adopted == nil {
            proposeSealing(maintenanceName(key), .finishKey(key.operation))
        }
        return false
    }

    /// The cluster never changes the object from which it has adopted a key, so that one stays unsealed.
    private func originalSearch(_ key: ManagedKey, on names: [EndpointName]) -> MaintenanceStep? {
        guard let name = names.first, let original = key.adopted?.object else { return nil }
        return (name, .hsm(.sealing(.excludeOriginal(original))), .excludeOriginals(Array(names.dropFirst())))
    }

    mutating func sealingAnswered(
        _ key: ManagedKey, _ generated: ManagedKey.Generated, _ purpose: KeyMaintenance, failures: Int,
        _ result: Result<EndpointReply, EndpointFailure>
    ) {
        guard key.state == .usable, key.sealing != nil else { return }
        let identity = generated.identity
        switch (purpose, result) {
        case (.inspectSeal(let name), .success(.hsm(.sealing(.replica(let isSealed))))):
            proposeSealing(maintenanceName(key), .recordReplica(identity, name, isSealed: isSealed))
        case (.exportForSealing(let name), .success(.wrapped(let wrapped))):
            let replica = key.specification(identity, isExtractable: key.sources.contains(name))
            let request = EndpointRequest.promote(
                replica, wrapped, challenge: key.challenge, proof: generated.proof)
            start((name, request, .seal(name)), identity)
        case (.seal(let name), .success):
            start(
                (name, .hsm(.sealing(.inspectReplica(identity: identity.bytes))), .inspectSeal(name)),
                identity)
        case (.excludeOriginals(let rest), .success):
            guard let next = originalSearch(key, on: rest) else {
                return proposeSealing(maintenanceName(key), .finishKey(key.operation))
            }
            start(next, identity)
        case (_, .failure(let failure)) where failures == 1:
            notice(.warning, "cannot seal \(catalog.qualifiedName(of: key)): \(failure.detail)")
        default: break
        }
    }
}
