import ClusterModel
import Gossip
import KeyCatalog

// The leader turns what all nodes observe into one decision that all nodes follow: the view. Observations
// never decide by themselves; an endpoint leaves service when no live node has been able to use it for a while,
// and comes back as soon as one can.

/// What the nodes that are alive observe.
struct ObservedView: Sendable {
    /// The nodes, this one included.
    var nodes: [NodeID]
    /// Their observations, in order.
    var observations: [EndpointObservation]
    /// Some member can neither repair a replica nor record the source of a wrapped copy.
    var hasOlderMembers = false
    /// `Node.commonVersion`.
    var commonVersion: UInt64 = 0
}

extension ObservedView {
    init(_ gossip: GossipMachine, of own: NodeID) {
        let nodes = gossip.members.filter { $0.state == .alive || $0.node == own }.map(\.node)
        self.nodes = nodes
        observations = gossip.observations.filter { nodes.contains($0.node) }
    }
}

extension KeyCustody {
    mutating func advanceView(_ view: ObservedView) {
        for name in known.allEndpointNames {
            guard let endpoint = catalog.endpoints[name] else {
                proposeUpkeep("register \(name)", .registerEndpoint(name))
                continue
            }
            if endpoint.withdrawal == nil { fold(view, of: endpoint) }
            expireClaim(of: endpoint)
            if endpoint.withdrawal == .trial { expireTrial(of: name) }
        }
        for name in trials.keys where catalog.endpoints[name]?.withdrawal != .trial { trials[name] = nil }
        if commonVersion >= PaddingEvidence.version, let padding = catalog.unrecordedKeyWrapPadding {
            proposeUpkeep("padding", .hsm(.recordKeyWrapPadding(padding)))
        }
    }

    private mutating func fold(_ view: ObservedView, of endpoint: EndpointRecord) {
        let name = endpoint.name
        // Without arrays: this runs at every tick.
        let isUsable = view.observations.contains {
            ($0.health == .ready || $0.health == .busy) && $0.endpoint == name
        }
        if isUsable || known.isReachable(name) {
            endpoints[name]?.failingSince = nil
            // Looking for missing keys is costly while many are queued, and the endpoint is not ready then anyway.
            let isFilling =
                !endpoint.wasInService
                && endpoints[name].map { $0.backlog.queue.count > 32 && $0.backlog.failuresInARow == 0 }
                    == true
            if !endpoint.isInService,
                endpoint.wasInService
                    || !isHeldBack(name) && !awaitsEntryTest(endpoint) && !awaitsFirstTrial(name), !isFilling,
                !awaitsKeys(endpoint)
            {
                proposeUpkeep("view \(name)", .setService(name, isInService: true, reason: nil))
            }
            return
        }
        guard endpoint.isInService else { return }
        guard let since = endpoints[name]?.failingSince else {
            endpoints[name, default: EndpointCare()].failingSince = moment.now
            return
        }
        guard moment.now - since > settings.serviceGrace else { return }
        let errors = view.observations.filter { $0.endpoint == name }.compactMap { observation in
            observation.lastError.map { "node \(observation.node): \($0)" }
        }
        let reason =
            errors.isEmpty
            ? "no live node can use it" : errors.joined(separator: "; ")
        proposeUpkeep("view \(name)", .setService(name, isInService: false, reason: reason))
    }

    /// A node that was allowed to try a PIN and never said how it went must not keep the others waiting.
    private mutating func expireClaim(of endpoint: EndpointRecord) {
        guard let claim = endpoint.loginClaim else {
            endpoints[endpoint.name]?.claim = nil
            return
        }
        guard let seen = endpoints[endpoint.name]?.claim, seen.index == claim.index else {
            endpoints[endpoint.name, default: EndpointCare()].claim = (claim.index, moment.now)
            return
        }
        guard moment.now - seen.since > settings.loginClaimLife else { return }
        proposeUpkeep(
            "claim \(endpoint.name)", .reportLogin(endpoint.name, node: claim.node, outcome: .abandoned))
    }

    /// Whoever wanted to know what an endpoint can do may be gone; its token must not stay open for that.
    private mutating func expireTrial(of name: EndpointName) {
        let since = trials[name] ?? moment.now
        trials[name] = since
        // A check that takes longer renews its trial by recording a profile.
        guard moment.now - since > .seconds(60), catalog.endpoints[name]?.loginClaim == nil else { return }
        proposeUpkeep("trial \(name)", .tryEndpoint(name, nil))
    }

    // MARK: Enrolment

    /// An endpoint can take part once its token, what that can do, and its transport key are pinned.
    mutating func advanceEnrolment() {
        for name in known.allEndpointNames {
            guard let endpoint = catalog.endpoints[name], known.isReachable(name) else { continue }
            if let retryAt = endpoints[name]?.enrolRetryAt, moment.now < retryAt { continue }
            guard !noteProfile(of: endpoint), !endpoint.isEnrolled else { continue }
            guard !isEnrollingSameToken(as: name), !awaitsClaim(endpoint) else { continue }
            guard upkeep.insert("enrol \(name)").inserted else { continue }
            call(
                name, .transportKey,
                for: .enrol(name, serialNumber: known.reachableToken(at: name)?.serialNumber))
        }
    }

    /// Writes down what the token can do, unless the catalog says so already; true when it did not.
    private mutating func noteProfile(of endpoint: EndpointRecord) -> Bool {
        let name = endpoint.name
        guard let token = known.reachableToken(at: name), let profile = token.profile,
            profile != catalog.profile(of: name), endpoint.profile?.restrictions == nil
        else { return false }
        endpoints[name, default: EndpointCare()].enrolRetryAt = moment.now + settings.retryPause
        proposeUpkeep(
            "profile \(name)",
            .profileEndpoint(
                name, serialNumber: token.serialNumber, tokenLabel: token.label, profile: profile))
        return true
    }

    /// Of two new endpoints with one token only the first is enrolled.
    private func isEnrollingSameToken(as name: EndpointName) -> Bool {
        let serialNumber = known.reachableToken(at: name)?.serialNumber
        return known.allEndpointNames.contains { other in
            other != name && known.reachableToken(at: other)?.serialNumber == serialNumber
                && upkeep.contains("enrol \(other)")
        }
    }

    mutating func enrolAnswered(
        _ name: EndpointName, _ serialNumber: String?, _ result: Result<EndpointReply, EndpointFailure>
    ) {
        if case .success(.transportKey(let transportKey)) = result,
            let token = known.reachableToken(at: name), token.serialNumber == serialNumber
        {
            endpoints[name]?.enrolProblem = nil
            // Should nothing come of it, because this node's disk is full, say, the token is not asked again at once.
            endpoints[name, default: EndpointCare()].enrolRetryAt = moment.now + settings.retryPause
            propose(
                .enrolEndpoint(
                    name, serialNumber: token.serialNumber, tokenLabel: token.label,
                    transportKey: transportKey),
                for: .upkeep("enrol \(name)"))
            return
        }
        upkeep.remove("enrol \(name)")
        endpoints[name, default: EndpointCare()].enrolFailures += 1
        let pause = settings.pause(after: 3 + (endpoints[name]?.enrolFailures ?? 1))
        endpoints[name]?.enrolRetryAt = moment.now + pause
        if case .failure(let failure) = result {
            endpoints[name]?.enrolProblem = failure.detail
            notice(
                .warning, "endpoint \(name) cannot be enrolled: \(failure.detail)", ["endpoint": "\(name)"])
        }
    }

    // MARK: Filling a new endpoint

    /// True while a new endpoint lacks keys that it can still get. Application keys that are created meanwhile do not
    /// count, so that filling ends under load.
    private mutating func awaitsKeys(_ endpoint: EndpointRecord) -> Bool {
        let name = endpoint.name
        guard !endpoint.wasInService else { return false }
        let mark = endpoints[name]?.fillMark ?? (catalog.counters.nextObjectNumber ?? 0)
        endpoints[name, default: EndpointCare()].fillMark = mark
        // An HSM that no key reaches is probably at fault itself.
        var hasReplicas: Bool { catalog.keys.values.contains { $0.replicas[name]?.isVerified == true } }
        return catalog.keysLacking(on: name).contains { key in
            let copy = copies[CopyKey(operation: key.operation, endpoint: name)]
            // Whatever the profile promised: this one cannot come.
            guard copy?.isRefused != true, copy?.isStuck != true || !hasReplicas,
                copy?.wasTried != true || catalog.profile(of: name).allows(.import, key.variant)
            else { return false }
            // A key that only a faulty HSM can export may never arrive.
            let sources = key.sources.filter { copy?.wasTried != true || catalog.endpoints[$0]?.fault == nil }
            return (key.application == nil || key.number < mark) && sources.contains { mayGiveCopies($0) }
        }
    }

    /// What the view has in service gives copies, now or as soon as this leader can use it.
    private func mayGiveCopies(_ name: EndpointName) -> Bool {
        catalog.endpoints[name]?.isInService == true || known.canGiveCopies(name)
    }
}
