import ClusterModel
import KeyCatalog
import NodeCore

// In some seeds, one HSM starts to miscalculate: it returns wrong proofs, wrapped keys and derived keys, and unwraps
// wrong keys, or it only wraps wrongly. No wrong replica may count, and no other HSM may be blamed. An operator repairs
// it when the other faults stop. If the fault returns and lasts, the HSM must leave service.

/// The corrupt HSM of a run, and what it has produced.
struct Corruption {
    var dice: Dice
    /// The share of results that are wrong; 0 if the run has no corrupt HSM.
    var share = 0.0
    /// Set when the fault begins, and kept after the repair.
    var endpoint: Int?
    var isRepaired = false
    var affectsOnlyWrapping = false
    /// Unlike `share`, this does not change during the run.
    var isIntermittent = false
    /// Whether stored replicas change their values; see Damage.swift.
    var damagesReplicas = false
    /// The endpoint with the damaged replica of each key, and its value.
    var damage: [OperationID: (endpoint: Int, secret: UInt64)] = [:]
    var wrongSecrets: Set<UInt64> = []
    var wrongProbes: Set<String> = []

    /// Two replicas are needed to tell a wrong proof of a new key from a right one.
    init(seed: UInt64, minimumReplicas: Int) {
        dice = Dice(seed: seed)
        if minimumReplicas > 1 { share = dice.pick([0, 0, 0, 0, 0.3, 1]) }
        (isIntermittent, affectsOnlyWrapping) = (share > 0 && share < 1, dice.chance(0.4))
        damagesReplicas = minimumReplicas > 1 && dice.chance(0.25)
    }

    var isPlanned: Bool { share > 0 || damagesReplicas }
}

extension Simulation {
    /// Shorter than in the product, so that a run has several tests.
    static let knownAnswerPeriod: VirtualTime = 15_000_000

    func planCorruption() {
        if corruption.isPlanned { planSuspicions() }
        guard corruption.share > 0 else { return }
        plan(after: corruption.dice.between(1, swarm.safetyPhase - 1), "corruption") { simulation in
            let endpoint = simulation.corruption.dice.below(simulation.tokens.count)
            simulation.corruption.endpoint = endpoint
            simulation.note("\(simulation.tokens[endpoint].name) begins to miscalculate")
        }
    }

    // MARK: Wrong results

    func miscalculates(_ endpoint: Int, isWrapping: Bool = false) -> Bool {
        guard corruption.endpoint == endpoint, !corruption.isRepaired,
            isWrapping || !corruption.affectsOnlyWrapping,
            corruption.dice.chance(corruption.share)
        else { return false }
        count("wrong result")
        return true
    }

    /// The key that the HSM computes with in place of `secret`.
    func secretInUse(_ secret: UInt64, on endpoint: Int, isWrapping: Bool = false) -> UInt64 {
        guard miscalculates(endpoint, isWrapping: isWrapping) else { return secret }
        let wrong = secret &+ 1 << 40
        corruption.wrongSecrets.insert(wrong)
        return wrong
    }

    /// The check value stays right, so that only the probe can reveal the fault.
    func returned(_ proof: KeyProof, by endpoint: Int) -> KeyProof {
        guard miscalculates(endpoint) else { return proof }
        let wrong = KeyProof(keyCheckValue: proof.keyCheckValue, probe: "0" + proof.probe)
        corruption.wrongProbes.insert(wrong.probe)
        return wrong
    }

    /// Whether unwrapping detects that the key is wrong, as a mechanism with an integrity check does.
    ///
    /// It always does if objects can be invisible: a wrong one could then hide the right one on a healthy HSM.
    func rejectsWrapped(_ secret: UInt64) -> Bool {
        corruption.wrongSecrets.contains(secret)
            && (swarm.invisibility > 0 || corruption.dice.chance(0.5))
    }

    // MARK: Checks

    func checkFault(of name: EndpointName) {
        count("corrupt HSM out of service")
        if corruption.endpoint.map({ tokens[$0].name }) != name { fail("the healthy \(name) was blamed") }
    }

    func repairCorruption() {
        guard let endpoint = corruption.endpoint else { return }
        note("\(tokens[endpoint].name) is repaired")
        corruption.isRepaired = true
    }

    /// Makes the HSM corrupt again once the cluster has converged, and expects a known-answer test to find it.
    /// The leader must know that every member understands the result.
    func checkCorruptionIsDetected() {
        let members = nodes.indices.filter(isMember)
        guard violation == nil, let endpoint = corruption.endpoint, let member = members.first,
            members.allSatisfy({ nodes[$0].node != nil })
        else { return }
        let name = tokens[endpoint].name
        guard checker.catalog.endpoints[name]?.isInService == true else { return }
        func wait(for what: String, _ isDone: (EndpointRecord) -> Bool) {
            let end = now + 4 * Self.knownAnswerPeriod
            while violation == nil, checker.catalog.endpoints[name].map(isDone) != true {
                guard now < end else { return fail("liveness: still waiting for \(name) to \(what)") }
                run(until: now + 500_000)
            }
        }
        note("\(name) miscalculates again")
        (corruption.share, corruption.isRepaired) = (1, false)
        wait(for: "leave service") { $0.fault != nil && !$0.isInService }
        repairCorruption()
        expect(of: member, by: now + 30_000_000) { _ in .enableEndpoint(endpoint) }
        wait(for: "return to service") { $0.isInService }
    }
}
