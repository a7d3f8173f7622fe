import ClusterModel
import KeyCatalog
import NodeCore

// In some seeds, one HSM starts to miscalculate: it returns wrong proofs, wrapped keys and derived keys, and unwraps
// wrong keys. No wrong replica may count, and no other HSM may be blamed. An operator repairs it when the other faults
// stop. If the fault returns and lasts, the HSM must leave service.

/// The corrupt HSM of a run, and what it has produced.
struct Corruption {
    var dice: Dice
    /// The share of results that are wrong; 0 if the run has no corrupt HSM.
    var share = 0.0
    /// Set when the fault begins, and kept after the repair.
    var endpoint: Int?
    var isRepaired = false
    var wrongSecrets: Set<UInt64> = []
    var wrongProbes: Set<String> = []

    /// Two replicas are needed to tell a wrong proof of a new key from a right one.
    init(seed: UInt64, minimumReplicas: Int) {
        dice = Dice(seed: seed)
        if minimumReplicas > 1 { share = dice.pick([0, 0, 0, 0, 0.3, 1]) }
    }
}

extension Simulation {
    /// Shorter than in the product, so that a run has several tests.
    static let knownAnswerPeriod: VirtualTime = 15_000_000

    func planCorruption() {
        guard corruption.share > 0 else { return }
        plan(after: corruption.dice.between(1, swarm.safetyPhase - 1), "corruption") { simulation in
            let endpoint = simulation.corruption.dice.below(simulation.tokens.count)
            simulation.corruption.endpoint = endpoint
            simulation.note("\(simulation.tokens[endpoint].name) begins to miscalculate")
        }
    }

    // MARK: Wrong results

    func miscalculates(_ endpoint: Int) -> Bool {
        guard corruption.endpoint == endpoint, !corruption.isRepaired,
            corruption.dice.chance(corruption.share)
        else { return false }
        count("wrong result")
        return true
    }

    /// The key that the HSM computes with in place of `secret`.
    func secretInUse(_ secret: UInt64, on endpoint: Int) -> UInt64 {
        guard miscalculates(endpoint) else { return secret }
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
    /// It always does after the repair, which would otherwise have to be repeated for late calls. It also does if
    /// objects can be invisible: a wrong one could then hide the right one on a healthy HSM.
    func rejectsWrapped(_ secret: UInt64) -> Bool {
        corruption.wrongSecrets.contains(secret)
            && (corruption.isRepaired || swarm.invisibility > 0 || corruption.dice.chance(0.5))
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
        // The cluster never replaces an object that has a key's identity and another value, so the operator does.
        for position in tokens.indices {
            tokens[position].objects = tokens[position].objects.compactMapValues { objects in
                let right = objects.filter { !corruption.wrongSecrets.contains($0.secret) }
                return right.isEmpty ? nil : right
            }
        }
    }

    /// Makes the HSM corrupt again once the cluster has converged, and expects a known-answer test to find it.
    ///
    /// The routine test needs a replica of the current master key, which an HSM
    /// cannot receive while it is corrupt. The leader must also know that every member understands the result.
    func checkCorruptionIsDetected() {
        let members = nodes.indices.filter(isMember)
        guard violation == nil, let endpoint = corruption.endpoint, let member = members.first,
            members.allSatisfy({ nodes[$0].node != nil }),
            let key = checker.catalog.activeKeyStore?.activeKey
        else { return }
        let name = tokens[endpoint].name
        guard checker.catalog.keys[key]?.replicas[name]?.isVerified == true else { return }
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
