// The last step of a hand-over: destroys the cluster's objects on the token, and removes the endpoint.

import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore
import OperationWire

extension ClusterMigration {
    private static let erasuresAtOnce: Int = 4

    func finishHandOver(_ name: EndpointName, _ request: FinishHandOver, _ requestID: RequestID)
        async throws(ManagementError)
        -> HandOverProgress
    {
        func isFinished() async throws(ManagementError) -> Bool {
            try await readBarrier()
            return await onLoop { $0.catalog.endpoints[name]?.reason == HandOver.finishedReason }
        }
        do throws(ManagementError) {
            if try await !isFinished() { return try await advanceErasure(name, request, requestID) }
        } catch {
            // The request of an interrupted command may have removed the endpoint meanwhile.
            guard (try? await isFinished()) == true else { throw error }
        }
        var progress: HandOverProgress = HandOverProgress()
        progress.finished = true
        return progress
    }

    private func advanceErasure(_ name: EndpointName, _ request: FinishHandOver, _ requestID: RequestID)
        async throws(ManagementError) -> HandOverProgress
    {
        var progress: HandOverProgress = HandOverProgress()
        let (handOver, scope, partition): (HandOver, MigrationScope, Partition) = try await handOver(to: name)
        let listing: NativeListing = try await listing(of: name, request.listing)
        (progress.remaining, progress.next) = (listing.unread, request.after)
        guard listing.unread == 0 else { return progress }
        // An object that cannot be read may be a replica.
        try Self.demandNone(TokenSurvey(.writing, listing).problems)
        var (replicas, hasHelpers): ([(identity: String, key: ManagedKey, erasure: Erasure)], Bool) = (
            [], false
        )
        let working: [EndpointName] = await workingEndpoints()
        try await withCatalog { catalog throws(ManagementError) in
            let plan: HandOverPlan = HandOverPlan(name, partition, listing.objects, catalog, working: working)
            replicas =
                plan.replicas.filter { !plan.keeps($0.value) }.map {
                    (
                        Hex.encode($0.key), $0.value,
                        plan.mustSurvive($0.value) ? .destroyIfSafe : .destroy
                    )
                } + plan.ownReplicas.map { (Hex.encode($0.key), $0.value, .restrict) }
            hasHelpers = plan.hasHelpers
            guard !handOver.isErasing else { return try Self.demandNone(plan.lossesOfOthers) }
            let missing: [ForeignObject] =
                handOver.ignored.contains(ObjectDifference.partitionOnly) ? [] : plan.missing
            try Self.demandNone(
                plan.problems(ignoring: handOver.ignored, names, isWritten: true)
                    + (missing.isEmpty
                        ? []
                        : [
                            "\(name) still lacks \(HandOverPlan.summary(missing)). Stop the application and repeat the command."
                        ]))
        }
        if !handOver.isErasing {
            _ = try await ask(.change(.hsm(.migration(.beginErasure(name)))), requestID: requestID)
            try await readBarrier()
        }
        var open = replicas.filter { $0.identity > request.after ?? "" }.sorted { $0.identity < $1.identity }[
            ...]
        let end: ContinuousClock.Instant = .now + MigrationLimits.slice / 2
        while !open.isEmpty {
            progress.remaining = open.count
            guard .now < end else { return progress }
            let batch = open.prefix(Self.erasuresAtOnce)
            let results: [Result<String?, ManagementError>] = await withTaskGroup(
                of: Result<String?, ManagementError>.self
            ) { group in
                for (identity, key, erasure) in batch {
                    group.addTask { [self] in
                        do throws(ManagementError) {
                            return .success(
                                try await erase(
                                    Hex.decode(identity) ?? [], of: key, erasure, scope, partition))
                        } catch {
                            return .failure(error)
                        }
                    }
                }
                return await group.reduce(into: []) { $0.append($1) }
            }
            for result in results { if let label = try result.get() { progress.kept.append(label) } }
            (progress.next, open) = (batch.last?.identity, open.dropFirst(batch.count))
        }
        if hasHelpers, case .erased(let remaining) = try await native(.eraseHelpers, on: name) {
            progress.kept += remaining
        }
        _ = try await ask(.change(.hsm(.migration(.finishHandOver(name)))), requestID: requestID)
        (progress.finished, progress.remaining, progress.next) = (true, 0, nil)
        return progress
    }

    private enum Erasure {
        case destroy
        /// Only if another HSM proves that it has the key, or if the token has it under its own name.
        case destroyIfSafe
        /// The application will use the replica itself, which must then not be extractable.
        case restrict
    }

    /// Makes the replica of a master key non-extractable. An HSM that modifies no key gets a new object from another
    /// HSM instead. After an interruption, the old object may be gone already.
    private func restrict(_ identity: [UInt8], of key: ManagedKey, _ scope: MigrationScope)
        async throws(ManagementError)
    {
        let name: EndpointName = scope.endpoint
        let result = await callPatiently(name, .restrict(identity: identity))
        guard case .failure(let refusal) = result else { return }
        let isMissing: Bool = refusal.kind == .keyNotFound
        guard isMissing || refusal.isPolicyRefusal else { throw failure(result, name) }
        let isIgnored: Bool = scope.ignored.contains(
            isMissing ? ObjectDifference.partitionOnly : "CKA_EXTRACTABLE")
        let object: PartitionObject? = try await withCatalog { catalog in
            catalog.keys[key.operation].flatMap { catalog.partitionObjects(of: $0).first?.forHandOver }
        }
        guard let object,
            await workingEndpoints().contains(where: { object.key?.sources.contains($0) == true })
        else {
            guard isIgnored else { throw failure(result, name) }
            return
        }
        if !isMissing {
            if let doubt = await doubt(aboutOtherReplicasOf: key, besides: name) {
                throw keeping(key, on: name, because: doubt)
            }
            let destroyed = await callPatiently(
                name, .destroy(identity: identity, label: key.label))
            if case .failure = destroyed { throw failure(destroyed, name) }
        }
        do throws(ManagementError) {
            try await write(object, to: name, existing: 0)
        } catch {
            guard isMissing, isIgnored, error.code == .hsmPolicy else { throw error }
        }
    }

    /// The catalog may not know yet that the other replicas are lost or damaged. Nil if one of them has just shown
    /// that it is the key.
    private func doubt(aboutOtherReplicasOf key: ManagedKey, besides name: EndpointName) async -> String? {
        guard key.state == .usable, key.sealed == nil, let generated = key.generated else { return nil }
        let paths: [EndpointName] = await onLoop { [name] + $0.catalog.otherPaths(of: name) }
        var doubt: String = "no other HSM with it is available"
        for other in await callable(key.verifiedEndpoints) where !paths.contains(other) {
            let result = await callPatiently(other, key.checking(generated.identity))
            if generated.proof.isReproduced(by: result) == true { return nil }
            guard case .failure(let error) = result else {
                handle.activity.results.record([ResultReport(.suspect, on: other, key: key.operation)])
                doubt = "its replica on \(other) computes wrong results"
                continue
            }
            // An HSM that forbids the proof has found the replica.
            if error.isPolicyRefusal { return nil }
            doubt = "its replica on \(other) cannot be checked (\(error.detail))"
        }
        return doubt
    }

    private func isWritten(_ key: ManagedKey, _ scope: MigrationScope, _ partition: Partition)
        async throws(ManagementError) -> Bool
    {
        guard let object = try await withCatalog({ $0.partitionObjects(of: key).first { $0.key != nil } })
        else {
            return false
        }
        let matching: ObjectMatching = try await match(object.name, scope, partition)
        let partners: [Int?] = matching.partners(
            in: partition.slot, acceptsUnknown: scope.ignored.contains(ObjectDifference.proof))
        return partners.contains { $0.map { matching.candidates[$0].number } == object.number }
    }

    private func keeping(_ key: ManagedKey, on name: EndpointName, because doubt: String) -> ManagementError {
        ManagementError(
            .handOverRefused,
            detail: "The last replica of \(key.displayName.quoted) is kept, because \(doubt).",
            whatToDo: "Repeat the command when another HSM has the key, or abandon the hand-over with "
                + "'hsmcluster endpoints enable \(name)'.")
    }

    /// Destroys a replica. Returns its label if the HSM keeps it, in which case it is no longer extractable.
    private func erase(
        _ identity: [UInt8], of key: ManagedKey, _ erasure: Erasure, _ scope: MigrationScope,
        _ partition: Partition
    )
        async throws(ManagementError) -> String?
    {
        let name: EndpointName = scope.endpoint
        guard erasure != .restrict else {
            try await restrict(identity, of: key, scope)
            return nil
        }
        if erasure == .destroyIfSafe, let doubt = await doubt(aboutOtherReplicasOf: key, besides: name),
            try await !isWritten(key, scope, partition)
        {
            throw keeping(
                key, on: name, because: "\(doubt), and \(name) does not have that key under its own name")
        }
        let destroyed = await callPatiently(
            name, .destroy(identity: identity, label: key.label))
        guard case .failure(let refusal) = destroyed else { return nil }
        guard refusal.isPolicyRefusal else { throw failure(destroyed, name) }
        guard key.isInternal || key.partition == partition.slot else {
            throw ManagementError(
                .handOverRefused,
                detail:
                    "\(name) refuses to destroy the replica of another partition's key (\(refusal.detail)).",
                whatToDo:
                    "Hand over to an empty token, and abandon this hand-over with 'hsmcluster endpoints enable \(name)'."
            )
        }
        let restricted = await callPatiently(name, .restrict(identity: identity))
        if case .failure(let error) = restricted, !error.isPolicyRefusal, error.kind != .keyNotFound {
            throw failure(restricted, name)
        }
        return key.label
    }
}
