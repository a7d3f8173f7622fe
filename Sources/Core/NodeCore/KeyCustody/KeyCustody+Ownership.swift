import ClusterModel
import KeyCatalog

// The leader marks the cluster's tokens, and checks periodically that they have not been taken over or zeroized.

extension KeyCustody {
    private static let ownershipPeriod = Duration.seconds(30)

    mutating func advanceOwnership() {
        for name in known.allEndpointNames where recovery.ownershipDue[name].map({ moment.now >= $0 }) ?? true
        {
            guard let endpoint = catalog.endpoints[name], let token = known.reachableToken(at: name),
                let claim = catalog.claim(to: name), recovery.claiming.insert(name).inserted
            else { continue }
            call(
                name, .claim(claim, pinned: endpoint.transportKey),
                for: .recovery(.claim(name, serialNumber: token.serialNumber, claim)))
        }
    }

    mutating func claimAnswered(
        _ name: EndpointName, _ serialNumber: String, _ claim: TokenClaim,
        _ result: Result<EndpointReply, EndpointFailure>
    ) {
        recovery.claiming.remove(name)
        guard claim == catalog.claim(to: name) else { return }
        recovery.ownershipDue[name] = moment.now + settings.retryPause * 8
        guard case .success(.ownership(let ownership)) = result else { return }
        if ownership.isZeroized { recovery.intact.remove(name) } else { recovery.intact.insert(name) }
        let standing = catalog.endpoints[name]?.standing
        let isOwnerNoted =
            ownership.isOwned || ownership.marker.map { standing?.otherOwners.contains($0.owner) } != false
        if standing?.ownership == ownership, standing?.isTakingOver == false, isOwnerNoted {
            recovery.ownershipDue[name] = moment.now + Self.ownershipPeriod
            return
        }
        if !ownership.isOwned {
            let problem =
                ownership.isZeroized
                ? "the token has been zeroized" : EndpointFailure.notOwner(ownership.marker).detail
            notice(.alarm, "endpoint \(name): \(problem)", ["endpoint": "\(name)"])
        }
        proposeRecovery("owner \(name)", .recordOwnership(name, serialNumber: serialNumber, ownership))
    }

    /// A restored cluster recognizes an unused token by its lack of a transport key, so it claims before it enrols.
    func awaitsClaim(_ endpoint: EndpointRecord) -> Bool {
        catalog.recovery.settings?.isRestored == true && endpoint.standing == nil
    }

    /// The rejection of a request for a new key when too many HSMs belong to another cluster.
    func ownershipRefusal(of request: ClientRequest) -> CatalogRefusal? {
        switch request {
        case .generateKey, .importKey, .importFactoryKey, .importObject, .adoptKey, .objects(.generate, _):
            let minimum = min(settings.minimumReplicas, catalog.activeKeyStore?.minimumReplicas ?? .max)
            return catalog.readOnlyRefusal(needing: minimum, of: catalog.presentEndpoints)
        default: return nil
        }
    }
}

extension Knowledge {
    /// Makes a request that changes a token conditional on this incarnation owning it.
    func guarded(_ request: EndpointRequest, at name: EndpointName) -> EndpointRequest {
        switch request {
        // An enrolled token already has a transport key, so that request only reads.
        case .claim, .asOwner, .transportKey: return request
        default:
            guard request.mayHaveEffect, catalog.endpoints[name]?.takesPart == true,
                var claim = catalog.claim(to: name)
            else { return request }
            claim.replacing = nil
            // A token that has lost its marker may have been zeroized. With a key on it, a restored cluster would take
            // it for another cluster's token after the refill.
            if catalog.recovery.settings?.isRestored == true,
                catalog.endpoints[name]?.standing?.ownership.marker != nil
            {
                claim.includesUnmarked = false
            }
            return .asOwner(claim, request)
        }
    }
}

extension Node {
    /// Gives the cluster its identity if it has none.
    mutating func establishIdentity() {
        enableKeySafeguards()
        guard catalog.recovery.settings == nil, let identity = settings.proposedIdentity else { return }
        if catalog.keys.isEmpty, catalog.keyStores.isEmpty, catalog.objects.isEmpty {
            leading?.sawEmptyCatalog = true
        }
        proposeUpkeep(
            "establish",
            .recovery(.establish(identity, isNew: leading?.sawEmptyCatalog == true), at: moment.wallClock))
    }

    private mutating func enableKeySafeguards() {
        guard catalog.recovery.settings != nil, !catalog.hasKeySafeguards else { return }
        proposeUpkeep("key safeguards", .recovery(.enableKeySafeguards, at: moment.wallClock))
    }
}
