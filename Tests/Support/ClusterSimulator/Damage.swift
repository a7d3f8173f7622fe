import ClusterModel
import KeyCatalog
import NodeCore

// In some seeds, stored replicas change their values on healthy HSMs, and applications cause disputes that prove
// nothing. No HSM may be blamed for either, each replica must be replaced, and backups must stay restorable.

extension Simulation {
    /// How many replicas a run damages at most.
    private static let damageLimit = 4

    func planSuspicions() {
        plan(after: corruption.dice.between(500_000, 8_000_000), "suspicion") { simulation in
            guard simulation.isFaulty else { return }
            simulation.causeSuspicion()
            simulation.planSuspicions()
        }
    }

    private func causeSuspicion() {
        let (catalog, node) = (checker.catalog, corruption.dice.below(nodes.count))
        if catalog.recovery.recoveryKeys.isEmpty, catalog.recovery.settings != nil,
            corruption.dice.chance(0.5)
        {
            send(.change(.recovery(.enrolRecoveryKey(name: "vault", Self.recoveryKey), at: 0)), to: node)
        }
        let keys = Array(catalog.keysInOrder.filter { $0.state == .usable })
        guard !keys.isEmpty else { return }
        let (key, endpoint) = (corruption.dice.pick(keys), corruption.dice.below(tokens.count))
        let isDamaged = damage(key, on: endpoint)
        // The routine checks have to find the rest.
        guard corruption.dice.chance(0.7) else { return }
        var reports = [
            ResultReport(.wrong("one signature was invalid"), on: tokens[endpoint].name, key: key.operation)
        ]
        for _ in 0..<4 {
            let call = ByteOrder.bigEndian(corruption.dice.next())
            // An intact replica gives the common result as well, so its HSM only contradicts itself.
            let agreeing = (isDamaged ? [] : [endpoint]) + tokens.indices.filter { $0 != endpoint }
            for (position, result) in [(endpoint, call.map(~))] + agreeing.map({ ($0, call) }) {
                reports.append(
                    ResultReport(
                        .disputed(call: call, ResultDigest(of: result)), on: tokens[position].name,
                        key: key.operation))
            }
        }
        // Under load, reports keep arriving while the leader tests and repairs.
        for delay in [1, 5_000, 50_000, 500_000, 3_000_000] as [VirtualTime] {
            plan(after: delay, "reports") { [reports] in $0.send(.reportResults(reports), to: node) }
        }
    }

    /// Changes a replica's value, provided that a healthy HSM remains from which it can be replaced.
    private func damage(_ key: ManagedKey, on endpoint: Int) -> Bool {
        guard corruption.damagesReplicas, corruption.damage.count < Self.damageLimit,
            corruption.damage[key.operation] == nil,
            let identity = key.generated?.identity, key.replicas[tokens[endpoint].name]?.isVerified == true,
            let objects = tokens[endpoint].objects[identity.bytes], objects.count == 1,
            tokens[endpoint].profile == nil,
            tokens.contains(where: {
                $0.number != endpoint && $0.isSource(of: identity) && key.sources.contains($0.name)
            })
        else { return false }
        let wrong = objects[0].secret &+ 1 << 41
        tokens[endpoint].objects[identity.bytes]?[0].secret = wrong
        corruption.damage[key.operation] = (endpoint, wrong)
        corruption.wrongSecrets.insert(wrong)
        count("replica damaged")
        note("\(tokens[endpoint].name): \(key.label) is damaged")
        return true
    }

    // MARK: Checks

    func checkExclusion(of key: ManagedKey, on name: EndpointName) {
        let culprits = [corruption.endpoint, corruption.damage[key.operation]?.endpoint].compactMap(\.self)
        // An attempt that takes effect twice gives a pending key two values.
        guard key.state == .usable, !culprits.contains(where: { tokens[$0].name == name }) else { return }
        fail("an intact replica on \(name) was excluded")
    }

    /// A backup that lists the key without a reservation must be able to restore it.
    func checkBackup(of key: ManagedKey, in catalog: Catalog) {
        let (escrow, fingerprint) = (catalog.escrow(of: key), Self.recoveryKey.fingerprint)
        guard key.state == .usable, escrow.covers(fingerprint), options.bug == nil else { return }
        // No test can show that a single copy has escaped an intermittent fault.
        guard escrow.sources(for: fingerprint).count > 1 || !corruption.isIntermittent else { return }
        count("key restored from a backup")
        let proofs = escrow[fingerprint].map { Self.proof(of: $0.key.secret, key.challenge).probe }
        if key.generated.map({ proofs.contains($0.proof.probe) }) != true {
            fail("a complete backup cannot restore \(key.label)")
        }
    }

    func whyDamageRemains(in catalog: Catalog) -> String? {
        for key in catalog.keysInOrder where key.state == .usable {
            for token in tokens where key.replicas[token.name]?.isVerified == true {
                let objects = key.generated.flatMap { token.objects[$0.identity.bytes] } ?? []
                if objects.contains(where: { corruption.wrongSecrets.contains($0.secret) }) {
                    return "\(key.label) is still damaged on \(token.name)"
                }
            }
            if catalog.recovery.recoveryKeys.contains(where: {
                !catalog.escrowCandidates(of: key, for: $0).isEmpty
            }) {
                return "\(key.label) is not wrapped by two HSMs"
            }
        }
        return nil
    }
}
