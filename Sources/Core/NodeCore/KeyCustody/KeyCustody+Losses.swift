import ClusterModel
import KeyCatalog

// Even a definite refusal may last only seconds, for example while an officer edits the policy. Whatever a capability
// record loses is therefore tried again, whether the leader's trials or an operator's have recorded the loss.

/// A change of a capability record for the worse.
struct CapabilityLoss: Sendable {
    let at: Instant

    /// The pause equals the age of the loss, so that an ability returns to the record within twice the time for which
    /// it was gone. After a day, the daily renewal takes over.
    func isRetestDue(after trial: Instant?, shortestPause: Duration, at now: Instant) -> Bool {
        let latest: Instant = max(at, trial ?? at)
        return latest - at < KeyCustody.refusalLifetime && now - latest >= max(shortestPause, latest - at)
    }
}

/// What one endpoint's record has lost under this leader.
struct LossState: Sendable {
    /// The record before the next change.
    var record: EndpointProfile?
    /// Since when the restrictions have been worse than in this earlier profile.
    var restrictions: (loss: CapabilityLoss, before: EndpointProfile)?
    var variants: [KeyVariant: CapabilityLoss] = [:]
}

extension KeyCustody {
    /// Call after each change of the record, and before the first one.
    mutating func noteRecord(of name: EndpointName) {
        var state: LossState = endpoints[name]?.losses ?? LossState()
        let profile: EndpointProfile = catalog.profile(of: name)
        let earlier: EndpointProfile = exchange(&state.record, with: profile) ?? profile
        if let lost = state.restrictions,
            !profile.hasLess(than: lost.before) || moment.now - lost.loss.at >= Self.refusalLifetime
        {
            state.restrictions = nil
        }
        if state.restrictions == nil, earlier.restrictions != nil, profile.hasLess(than: earlier) {
            state.restrictions = (CapabilityLoss(at: moment.now), earlier)
        }
        state.variants = state.variants.filter { profile.keys?.entry(for: $0.key)?.refusals.isEmpty == false }
        // A variant without keys is tried again when a key is requested.
        for entry in profile.keys ?? []
        where entry.refusals.contains(where: {
            earlier.keys?.refusal(of: $0.capability, entry.variant) == nil
        })
            && !avoidsGeneration(of: entry.variant)
            && catalog.keysInOrder.contains(where: { $0.variant == entry.variant })
        {
            state.variants[entry.variant] = CapabilityLoss(at: moment.now)
        }
        endpoints[name, default: EndpointCare()].losses = state
    }
}

extension EndpointProfile {
    fileprivate func hasLess(than earlier: EndpointProfile) -> Bool {
        HSMRestriction.allCases.contains { has($0) && !earlier.has($0) }
            || Level.allCases.drop { $0 != earlier.level }.dropFirst().contains(level)
            || earlier.keyTypes.contains { !keyTypes.contains($0) }
    }
}
