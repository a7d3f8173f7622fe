import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore
import OperationWire
import WireFormat

// Restores one key from a backup. It arrives wrapped for each HSM's transport key, and a replica is recorded only if it
// repeats the proof from the key's generation.

extension ClusterRecovery {
    /// An import can fail once while another node's token host uses the same token. SoftHSM, for example, does not
    /// keep one process from reading an object that another is still writing.
    private static let importAttempts: Int = 3

    func restoreKey(_ request: RestoreKey, requestID id: RequestID) async throws(ManagementError)
        -> KeyLifecycleInfo
    {
        let copies = request.copies.compactMapValues(\.key)
        guard let bytes = Hex.decode(request.record),
            let saved = try? CBORDecoder.decode(ManagedKey.self, from: bytes),
            copies.count == request.copies.count
        else {
            throw .invalid("the record or a wrapped copy is malformed", "Use 'hsmcluster backups restore'.")
        }
        var node = try await currentNode()
        // The cluster's present setting decides whether the key is sealed, not the backup.
        var unsealed = saved
        unsealed.sealing = nil
        let targets = node.catalog.presentEndpoints.filter {
            node.acceptsRestoredKeys($0) && node.catalog.canHold(unsealed, on: $0)
                && copies[$0.rawValue] != nil
        }
        guard !targets.isEmpty else {
            throw ManagementError(
                .recoveryConflict, detail: "No writable HSM supports this key.",
                whatToDo: "Check 'hsmcluster endpoints list', and add or refill an HSM.")
        }
        let returnsUses = request.restoreUses == true && !node.catalog.usesRemoved(since: saved).isEmpty
        if node.catalog.keys[saved.operation]?.state != .usable || returnsUses {
            try await submit(.reinstate(saved), id)
            node = try await currentNode()
        }
        guard let key = node.catalog.keys[saved.operation], let generated = key.generated else {
            throw unexpected(id)
        }

        var sources = key.sources.count(where: targets.contains)
        var records: [RecoveryCommand] = []
        var problems: [String] = []
        // Such HSMs are no targets once their records have the refusal, and a new cluster has no records yet.
        var unsupported: [String] = []
        for name in targets {
            let isSource = key.sources.contains(name)
            let becomesSource =
                !isSource && sources < key.repairSources && node.catalog.canBeSource(key, on: name)
            guard let copy = copies[name.rawValue] else { continue }
            if key.sealing != nil, node.catalog.sealedDestination(on: name) == nil {
                problems.append(node.catalog.sealingProblem(of: name) ?? "\(name) cannot hold sealed keys")
                continue
            }
            var failure: EndpointFailure?
            for _ in 0..<Self.importAttempts {
                failure = await place(key, generated, copy, on: name, becomesSource: becomesSource)
                guard failure?.mayPass == true else { break }
            }
            if let failure {
                if failure.returnValue.map(CKR.mayShowLackOfCapability) == true {
                    unsupported.append("\(name): \(failure.detail)")
                } else {
                    problems.append("\(name): \(failure.detail)")
                }
            } else if becomesSource || key.replicas[name]?.isVerified != true {
                sources += becomesSource ? 1 : 0
                records.append(
                    .recordRestored(generated.identity, name, generated.proof, isExtractable: becomesSource))
            }
        }
        // Sources come last, because the leader starts its own copies as soon as one is recorded.
        for record in records.reversed() { try await submit(record, id) }
        guard problems.count + unsupported.count < targets.count else {
            throw ManagementError(
                .recoveryConflict,
                detail: "No HSM accepted the key: \((problems + unsupported).joined(separator: "; ")).",
                whatToDo: "Correct the cause and repeat the command.")
        }
        node = try await currentNode()
        let restored = node.catalog.keys[key.operation] ?? key
        let available = node.availableReplicas(of: restored)
        if available < restored.minimumReplicas {
            problems += unsupported
            problems.append(
                "only \(available) of the required \(restored.minimumReplicas) replicas are available")
        }
        var info = KeyLifecycleInfo(restored, in: node.catalog)
        info.warning = problems.isEmpty ? nil : problems.joined(separator: "; ")
        return info
    }

    /// Returns the failure if the endpoint does not end up with a verified replica.
    private func place(
        _ key: ManagedKey, _ generated: ManagedKey.Generated, _ copy: WrappedKey, on name: EndpointName,
        becomesSource: Bool
    ) async -> EndpointFailure? {
        func send(_ request: EndpointRequest) async throws(EndpointFailure) -> EndpointReply {
            try await call(name, request, within: Self.callDeadline).get()
        }
        let identity = generated.identity
        let replica = await onLoop { $0.catalog }.newReplica(
            of: key, identity, on: name, isExtractable: becomesSource || key.sources.contains(name))
        var isNew = false
        do throws(EndpointFailure) {
            // The catalog does not know of every damaged object, for example on an HSM that was added again.
            let wasIntact =
                key.replicas[name]?.isDamaged == true ? false : await loop.isIntact(key.operation, on: name)
            let request =
                wasIntact == false
                ? key.repairing(replica, generated, with: copy)
                : .importKey(replica, copy)
            isNew = try await send(request) == .made(adopted: false)
            if isNew || wasIntact != true,
                try await send(key.proving(identity)).keyProof?.matches(generated.proof) != true
            {
                throw EndpointFailure(.keyMismatch, detail: "the unwrapped key fails verification")
            }
            if becomesSource, !isNew {
                _ = try await send(.promote(replica, copy, challenge: key.challenge, proof: generated.proof))
            }
            return nil
        } catch {
            // A wrong key under this CKA_ID would block the right one.
            if isNew, error.kind == .keyMismatch {
                _ = try? await send(.destroy(identity: identity.bytes, label: key.label))
            }
            return error
        }
    }
}

extension EndpointFailure {
    /// Whether the HSM has answered with an error that says nothing about the key or about its own rules.
    fileprivate var mayPass: Bool {
        [.returnValue, .invalidRequest, .keyNotFound].contains(kind) && !isPolicyRefusal
            && returnValue.map(CKR.mayShowLackOfCapability) != true
    }
}
