import ClusterModel
import KeyCatalog

// Has each key wrapped for each recovery key. A new key waits for the first copy; a second HSM adds its own afterwards.

extension KeyCustody {
    func escrowStep(_ key: ManagedKey, _ identity: KeyIdentity, for recoveryKeys: [RecoveryKey], round: Int)
        -> MaintenanceStep?
    {
        guard key.state == .usable || key.state == .pending else { return nil }
        let choices: [(RecoveryKey, EndpointName)] = recoveryKeys.flatMap { recoveryKey in
            catalog.escrowCandidates(of: key, for: recoveryKey).filter {
                $0 == .vault || known.canGiveCopies($0)
            }
            .map { (recoveryKey, $0) }
        }
        guard let (recoveryKey, source) = choices.rotated(round) else { return nil }
        var destination: TransportPublicKey =
            key.sealing == nil ? recoveryKey.publicKey : recoveryKey.publicKey.forSealedKeys
        destination.requiresWrapTest = true
        let request: EndpointRequest? =
            source == .vault ? packaging(key, for: destination) : key.export(identity, to: destination)
        return request.map { (source, $0, .escrow(fingerprint: recoveryKey.fingerprint, source: source)) }
    }

    /// It runs when the key needs nothing else, because a second HSM may refuse for ever.
    func secondEscrowStep(_ key: ManagedKey, _ identity: KeyIdentity, round: Int) -> MaintenanceStep? {
        guard key.state == .usable, !hasOlderMembers else { return nil }
        return escrowStep(key, identity, for: catalog.recovery.recoveryKeys, round: round)
    }

    mutating func escrowAnswered(
        _ key: ManagedKey, _ identity: KeyIdentity, _ fingerprint: String, from source: EndpointName,
        failures: Int,
        _ result: Result<EndpointReply, EndpointFailure>
    ) {
        let refusals: Int = (recovery.escrowRefusals.removeValue(forKey: key.operation) ?? 0) + 1
        switch result.map(\.asWrapped) {
        // The replicas of a pending key have just been proved.
        case .success(.wrapped(let wrapped)) where source == .vault || key.state == .pending:
            recordEscrow(key, identity, fingerprint, from: source, wrapped)
        case .success(.wrapped(let wrapped)):
            let purpose: KeyMaintenance = .proveEscrowSource(
                fingerprint: fingerprint, source: source, wrapped)
            start((source, key.proving(identity), purpose), identity)
        case .success: break
        case .failure(let failure):
            if failures == 1 {
                notice(
                    .warning,
                    "cannot wrap \(catalog.qualifiedName(of: key)) for a recovery key: \(failure.detail)",
                    ["endpoint": "\(source)"])
            }
            // A source that has only failed may still be able to wrap the key.
            guard failure.isPolicyRefusal, !catalog.escrow(of: key).covers(fingerprint) else { return }
            recovery.escrowRefusals[key.operation] = refusals
            guard refusals >= key.sources.count, catalog.escrowProblem(of: key) == nil else { return }
            proposeRecovery(maintenanceName(key), .recordUnexportable(identity, reason: failure.detail))
        }
    }

    /// A damaged replica is wrapped without any error, so a copy counts only if its source still passes the proof.
    mutating func escrowProofAnswered(
        _ key: ManagedKey, _ generated: ManagedKey.Generated, _ fingerprint: String,
        from source: EndpointName,
        _ wrapped: WrappedKey, _ result: Result<EndpointReply, EndpointFailure>
    ) {
        var isIntact: Bool? = generated.proof.isReproduced(by: result)
        // A key that its HSM no longer lets anybody use still belongs in the backup.
        if case .failure(let failure) = result, failure.isPolicyRefusal { isIntact = true }
        if isIntact == true {
            return recordEscrow(key, generated.identity, fingerprint, from: source, wrapped)
        }
        guard case .success = result else { return }
        recovery.retries[key.operation]?.count += 1
        suspect(source, with: key.operation)
    }

    private mutating func recordEscrow(
        _ key: ManagedKey, _ identity: KeyIdentity, _ fingerprint: String, from source: EndpointName,
        _ wrapped: WrappedKey
    ) {
        proposeRecovery(
            maintenanceName(key),
            .recordEscrow(identity, fingerprint: fingerprint, wrapped, source: hasOlderMembers ? nil : source)
        )
    }
}
