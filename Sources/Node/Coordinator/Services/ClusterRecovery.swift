import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// Recovery keys, token ownership and the lifecycle policy.

struct ClusterRecovery: ServicePart {
    let handle: NodeHandle

    /// The deadline of one call to an HSM.
    static let callDeadline = Duration.seconds(10)

    func register(in service: inout ClusterService) {
        service.handle(API.getRecovery) { _ in try await recoveryStatus() }
        service.handle(API.recoverKeys) { try await recoverKeys($0.body, requestID: $0.id) }
        service.handle(API.restoreKey) { try await restoreKey($0.body, requestID: $0.id) }
        service.handle(API.listKeyStates) { _ in try await keyStates() }
        service.handle(API.changeKeyState) { try await changeState($0.body, requestID: $0.id) }
        service.handle(API.getKeyHistory) { try await history(ofKey: $0.parameters) }

        /// Registers a change that responds with the new status.
        func change<Body>(
            _ operation: ManagementOperation<Void, Body, RecoveryStatus>,
            _ perform: @escaping @Sendable (Body, RequestID) async throws -> Void
        ) {
            service.handle(operation) {
                try await perform($0.body, $0.id)
                return try await recoveryStatus()
            }
        }
        change(API.addRecoveryKey) { try await addKey($0, $1) }
        change(API.removeRecoveryKey) {
            try await submit(.removeRecoveryKey(name: $0.name, isForced: $0.force == true), $1)
        }
        change(API.recordBackupVerification) { try await record($0, $1) }
        change(API.takeOverEndpoints) { try await takeOver(names($0), $1) }
        change(API.refillEndpoints) { try await refill(names($0), $1) }
        change(API.reserveLabels) {
            let partition = $0.partition ?? Partition.defaultName
            try await submit(.reserveLabels(through: $0.highestLabel, partition: partition), $1)
        }
        change(API.setLifecyclePolicy) {
            try await submit(
                .setPolicy(
                    deletionDelay: $0.deletionDelaySeconds, deletedKeyLimit: $0.deletedKeyLimit,
                    rotationPeriod: $0.rotationPeriodSeconds), $1)
        }
    }

    func recoveryStatus() async throws(ManagementError) -> RecoveryStatus {
        RecoveryReport(try await currentNode()).status
    }

    private func addKey(_ request: AddRecoveryKey, _ id: RequestID) async throws(ManagementError) {
        guard let modulus = Hex.decode(request.modulus) else {
            throw .invalid("the modulus is not hexadecimal", "Send the modulus of an RSA public key.")
        }
        let key = TransportPublicKey(modulus: modulus, publicExponent: [1, 0, 1])
        try await submit(.enrolRecoveryKey(name: request.name, key), id)
        try await waitBriefly { node in
            !node.catalog.keys.values.contains { $0.state == .usable && node.catalog.awaitsEscrow($0) }
        }
    }

    private func record(_ backup: VerifiedBackup, _ id: RequestID) async throws(ManagementError) {
        guard backup.cluster == configuration.cluster else {
            throw ManagementError(
                .recoveryConflict, detail: "The backup belongs to the cluster '\(backup.cluster.quotable)'.",
                whatToDo: "Record the verification in that cluster.")
        }
        let (now, created) = (Clock.wallClockSeconds, Timestamp.seconds(of: backup.createdAt) ?? 0)
        guard created <= now + 86_400 else {
            throw .invalid("the backup is dated in the future", "Check the clocks of the nodes.")
        }
        // The clock of an offline machine can be far off.
        let time = min(max(Timestamp.seconds(of: backup.verifiedAt) ?? 0, created), now)
        let verification = BackupVerification(at: time, backupAt: created, failedKeys: backup.failedKeys)
        try await submit(
            .recordVerification(
                fingerprint: backup.fingerprint, verification, damagedCopies: backup.damagedCopies), id)
    }

    private func takeOver(_ names: [EndpointName], _ id: RequestID) async throws(ManagementError) {
        try await submit(.takeOver(names), id)
        try await waitBriefly { node in
            names.allSatisfy { node.catalog.endpoints[$0]?.standing?.isTakingOver != true }
        }
    }

    private func names(_ selection: EndpointSelection) throws(ManagementError) -> [EndpointName] {
        guard (1...CatalogLimits.endpoints).contains(selection.endpoints.count) else {
            throw .invalid(
                "the number of endpoints is out of range", "Name 1 to \(CatalogLimits.endpoints) endpoints.")
        }
        return Set(selection.endpoints).sorted()
    }

    private func refill(_ names: [EndpointName], _ id: RequestID) async throws(ManagementError) {
        let node = try await currentNode()
        for name in names where node.damage(of: name) == nil {
            guard let record = node.catalog.endpoints[name], record.takesPart else {
                throw ManagementError(CatalogRefusal.endpointUnknown(name), requestID: id)
            }
            // A repeated request finds the endpoint already being filled.
            guard record.wasInService else { continue }
            let remedy =
                record.definition?.token.contains("serial=") == true
                ? "Its token URI includes a serial number. For a new token, run 'hsmcluster endpoints remove \(name) "
                    + "--force' and add the endpoint again."
                : "A new HSM needs the token label and PIN of the old one."
            throw ManagementError(
                .recoveryConflict, detail: "\(name) is not in the zeroized or swapped state.",
                whatToDo: "If the token has just been initialized, try again in 30 seconds. "
                    + "Missing replicas are repaired automatically. " + remedy)
        }
        let damaged = names.filter { node.damage(of: $0) != nil }
        if !damaged.isEmpty { try await submit(.refill(damaged), id) }
        try await waitBriefly { node in
            names.allSatisfy { node.acceptsRestoredKeys($0) || node.catalog.endpoints[$0]?.fault != nil }
        }
    }

    func submit(_ command: RecoveryCommand, _ id: RequestID) async throws(ManagementError) {
        // A member that the leader has not heard from may be too old for the command.
        if await onLoop({ $0.catalog.recovery.settings == nil }),
            try await currentNode().catalog.recovery.settings == nil
        {
            throw ManagementError(Catalog.notEstablished, requestID: id)
        }
        _ = try await ask(.change(.recovery(command, at: Clock.wallClockSeconds)), requestID: id)
    }

    /// Gives the leader time to act, so that the response usually shows the result. The work continues regardless.
    private func waitBriefly(until isDone: (Node) -> Bool) async throws(ManagementError) {
        _ = await poll(from: try await currentNode(), for: .seconds(15), until: isDone)
    }
}

extension ServicePart {
    /// The node's state once it meets a condition, or when the time is up.
    func poll(from first: Node, for limit: Duration, until isDone: (Node) -> Bool) async -> Node {
        let end = ContinuousClock.now + limit
        var node = first
        while !isDone(node), ContinuousClock.now < end,
            (try? await Task.sleep(for: .milliseconds(200))) != nil
        {
            node = await onLoop { $0.snapshot }
        }
        return node
    }
}
