import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// Keys that were created after the point to which the cluster was rolled back. They are verified where they are and
// added to the catalog under their existing CKA_ID, so recovery also works on read-only HSMs.

/// The objects of one attempt.
private struct QuarantinedKey {
    var identity: KeyIdentity
    var label: String
    var replicas: [(endpoint: EndpointName, isExtractable: Bool)] = []

    var object: ForeignKey { ForeignKey(label: label, identity: identity.bytes) }
}

extension KeyObject {
    /// False for a supplier's factory key, which can have any label, and for the keys of other programs.
    fileprivate var hasClusterLabel: Bool { Self.isClusterLabel(label) }

    fileprivate static func isClusterLabel(_ label: String) -> Bool {
        label.hasPrefix(ObjectLabel.prefix) || KeyLabel.read(label) != .other
    }

    /// The identity of an object that a cluster created. Without one of the cluster's labels, only a plausible term
    /// tells it from another program's CKA_ID of the same length.
    fileprivate var clusterIdentity: KeyIdentity? {
        KeyIdentity(bytes: identity).flatMap { hasClusterLabel || $0.term.rawValue < 1 << 40 ? $0 : nil }
    }
}

extension ClusterRecovery {
    /// After this time no further key is started; the client repeats the request.
    private static let recoveryBudget = Duration.seconds(10)

    func recoverKeys(_ request: RecoverKeys, requestID id: RequestID) async throws(ManagementError)
        -> KeyRecovery
    {
        let node = try await currentNode()
        var (tokens, unseen) = await scanTokens(of: node, labelPrefix: "")
        unseen += node.catalog.presentEndpoints.filter { !node.allEndpointNames.contains($0) }.map {
            .init(endpoint: $0, reason: "no node can reach it")
        }
        var result = KeyRecovery(unseen: unseen)
        var end: ContinuousClock.Instant?
        // Whether a later request could recover a key that this one leaves.
        var isIncomplete = false
        for key in Self.quarantined(on: tokens, node.catalog) {
            func leave(_ reason: String) {
                result.left.append(
                    .init(label: key.label, endpoint: key.replicas[0].endpoint, reason: reason))
            }
            if let objection = objection(to: key, request, isComplete: unseen.isEmpty, node.catalog) {
                leave(objection)
                let isOwnerKnown = key.replicas.allSatisfy {
                    node.catalog.endpoints[$0.endpoint]?.standing != nil
                }
                if !isOwnerKnown || !node.catalog.presentEndpoints.allSatisfy(node.catalog.isWritable) {
                    isIncomplete = true
                }
                continue
            }
            if request.check == true {
                leave(await prospect(of: key, node))
                continue
            }
            if end == nil {
                try await submit(.beginRecovery(fromCluster: request.fromCluster), id)
                end = .now + Self.recoveryBudget
            }
            guard let end, .now < end else {
                result.remaining += 1
                continue
            }
            do {
                let record = try await record(of: key, node)
                try await submit(.recover(record), id)
                result.recovered.append(record.isInternal ? record.displayName : key.label)
            } catch {
                if let error = error as? ManagementError, error.isOutcomeUnknown { throw error }
                if (error as? ManagementError)?.code != .labelTaken { isIncomplete = true }
                leave(
                    (error as? ManagementError)?.detail ?? (error as? EndpointFailure)?.detail ?? "\(error)")
            }
        }
        if request.check != true, unseen.isEmpty, result.remaining == 0, !isIncomplete,
            node.catalog.recovery.settings?.rollback?.isReconciled == false
        {
            try await submit(.markReconciled, id)
        }
        return result
    }

    private func objection(
        to key: QuarantinedKey, _ request: RecoverKeys, isComplete: Bool, _ catalog: Catalog
    ) -> String? {
        for (name, _) in key.replicas {
            guard catalog.endpoints[name]?.standing != nil else {
                return "the owner of \(name) is not known yet"
            }
            guard
                let other = catalog.foreignOwners(of: name).first(where: { $0.cluster != request.fromCluster }
                )
            else {
                continue
            }
            return "it may belong to \(other); to recover it anyway, use --from-cluster \(other.cluster)"
        }
        // An abandoned attempt leaves a different key with the same label, but never with enough replicas.
        guard isComplete || key.replicas.count >= configuration.replicas.minimum else {
            return
                "it has too few replicas to be identified while an HSM is unavailable; restore or remove that HSM"
        }
        return nil
    }

    /// What `--check` says about a key that belongs to this cluster. A master key needs a key store on the HSMs.
    private func prospect(of key: QuarantinedKey, _ node: Node) async -> String {
        let recoverable: String = "quarantined; it can be recovered"
        guard node.catalog.keys[key.identity.operation] == nil else { return recoverable }
        let needsStore: Bool = node.catalog.activeKeyStore?.isSoftware != false
        // Describing every application key would exceed the request's deadline.
        guard needsStore || KeyLabel.read(key.label) != .other else { return recoverable }
        do {
            guard try await newRecord(of: key, node, at: 0).master != nil, needsStore else {
                return recoverable
            }
        } catch {
            return
                "quarantined; it cannot be recovered now: \((error as? EndpointFailure)?.detail ?? "\(error)")"
        }
        return
            "quarantined; it needs an active key store on the HSMs first, see 'hsmcluster key-stores add --help'"
    }

    /// For each operation, the attempt with the most replicas, and of those the latest.
    private static func quarantined(
        on tokens: [(name: EndpointName, objects: [KeyObject])], _ catalog: Catalog
    ) -> [QuarantinedKey] {
        var found: [KeyIdentity: QuarantinedKey] = [:]
        for (name, objects) in tokens {
            // An operator's copy of a key can have the same CKA_ID and another label.
            for object in objects.filter(\.hasClusterLabel) + objects.filter({ !$0.hasClusterLabel }) {
                guard let identity = object.clusterIdentity,
                    catalog.keys[identity.operation].map({ $0.isQuarantined && !catalog.isReplaced($0) })
                        ?? !wasRecoveredAsCopy(identity.operation, catalog),
                    found[identity]?.replicas.last?.endpoint != name
                else { continue }
                found[identity, default: QuarantinedKey(identity: identity, label: object.label)]
                    .replicas.append((name, object.isExtractable))
            }
        }
        return Dictionary(grouping: found.values, by: \.identity.operation).values
            .compactMap { $0.max { ($0.replicas.count, $0.identity) < ($1.replicas.count, $1.identity) } }
            .sorted {
                ($0.label, $1.replicas.count, $1.identity.term, $0.identity) < (
                    $1.label, $0.replicas.count, $0.identity.term, $1.identity
                )
            }
    }

    /// Older versions recovered a key by copying it under a request ID derived from its operation.
    private static func wasRecoveredAsCopy(_ operation: OperationID, _ catalog: Catalog) -> Bool {
        (0..<UInt8(8)).contains { attempt in
            let copy = RequestID(bytes: Array(SHA256.hash(operation.bytes + [attempt]).prefix(16)))
                .flatMap(catalog.key(ofRequest:))
            return copy?.state == .usable || copy?.isDestroyed == true
        }
    }

    private func record(of found: QuarantinedKey, _ node: Node) async throws -> ManagedKey {
        let (identity, now) = (found.identity, Clock.wallClockSeconds)
        var key: ManagedKey
        if let known = node.catalog.keys[identity.operation] {
            key = known
            key.replicas = [:]
            if key.application?.kind?.isPair == true, key.generated?.identity != identity {
                key.application?.publicAttributes = try await describe(found, node).publicAttributes
            }
        } else {
            key = try await newRecord(of: found, node, at: now)
            (key.minimumReplicas, key.repairSources) = (
                configuration.replicas.minimum, configuration.replicas.sources
            )
        }
        for (name, isExtractable) in found.replicas {
            guard
                let proof = try await call(name, key.proving(identity), within: Self.callDeadline).get()
                    .keyProof,
                key.addFound(identity, on: name, proof, isExtractable: isExtractable, at: now)
            else { throw EndpointFailure(.keyMismatch, detail: "the replica on \(name) is a different key") }
        }
        // An HSM that is added later may compute the check value, which would contradict an empty one.
        if let proof = key.generated?.proof, proof.keyCheckValue.isEmpty,
            node.commonVersion >= KeyProof.substituteVersion
        {
            key.generated?.proof.keyCheckValue = KeyProof.substituteCheckValue(probe: proof.probe)
        }
        return key
    }

    /// The record of a key of which the catalog knows nothing, without its replicas.
    private func newRecord(of found: QuarantinedKey, _ node: Node, at now: Int64) async throws -> ManagedKey {
        let (identity, label) = (found.identity, DecoratedLabel.plain(found.label))
        if identity.operation.isReserved {
            // Some HSMs cannot describe an AES key. If this is not the storage key, its verification fails.
            var description = ApplicationKey.storageKey
            if let pair = try? await describe(found, node), pair.kind?.isPair == true {
                description = AuditSigner.pair
                description.publicAttributes = pair.publicAttributes
            }
            return ManagedKey(found: identity, label: label, description, at: now)
        }
        if KeyObject.isClusterLabel(label) {
            return ManagedKey(found: identity, label: label, try await describe(found, node), at: now)
        }
        let reply = try await call(
            found.replicas[0].endpoint, .examine(found.object), within: Self.callDeadline
        ).get()
        guard case .examined(let report) = reply else {
            throw EndpointFailure(.invalidRequest, detail: "unexpected response")
        }
        var algorithm = report.algorithm
        if algorithm == nil {
            let description = try await describe(found, node)
            algorithm = KeyAlgorithm.allCases.first {
                $0.kind == description.kind && $0.keyBytes == description.secretBytes
            }
        }
        guard let algorithm else {
            throw EndpointFailure(.keyMismatch, detail: "it is neither an AES nor a triple DES key")
        }
        return ManagedKey(
            foundFactoryKey: identity, label: label, algorithm, report.usage ?? .derive, at: now)
    }

    /// The key's type, uses and public half, from the first HSM that can tell.
    private func describe(_ found: QuarantinedKey, _ node: Node) async throws -> ApplicationKey {
        var failure = EndpointFailure(.keyMismatch, detail: "no HSM can describe the key")
        for (name, isExtractable) in found.replicas {
            // Some HSMs reveal the length of a key only by wrapping it.
            func package(for destination: TransportPublicKey?) async -> Result<EndpointReply, EndpointFailure>
            {
                let request = EndpointRequest.packageForgotten(
                    found.object, challenge: found.identity.operation.challenge,
                    destinations: [destination].compactMap(\.self))
                return await call(name, request, within: Self.callDeadline)
            }
            var result = await package(for: isExtractable ? node.catalog.endpoints[name]?.transportKey : nil)
            // A sealed key is extractable, but not for this transport key.
            if isExtractable, case .failure(let error) = result, error.isPolicyRefusal {
                result = await package(for: nil)
            }
            switch result {
            case .success(.packaged(let packaged)):
                guard var key = packaged.key else { continue }
                if key.kind?.isPair == true { key.publicAttributes = packaged.attributes }
                return key
            case .success: continue
            case .failure(let error): failure = error
            }
        }
        throw failure
    }
}

extension ServicePart {
    /// What every token holds of master keys and of keys of the cluster, and the endpoints that could not be looked at.
    func scanTokens(
        of node: Node, labelPrefix: String = KeyLabel.prefix,
        within patience: Duration = DiscoveryLimits.whole
    ) async -> (tokens: [(name: EndpointName, objects: [KeyObject])], unseen: [Discovery.UnseenEndpoint]) {
        var tokens: [(name: EndpointName, objects: [KeyObject])] = []
        var unseen: [Discovery.UnseenEndpoint] = []
        let scans = node.allEndpointNames.map { name in
            (name, Task { await list(name, .scan(labelPrefix: labelPrefix), within: patience) })
        }
        for (name, scan) in scans {
            switch await scan.value {
            case .success(.objects(let objects)): tokens.append((name, objects))
            case .success: unseen.append(.init(endpoint: name, reason: "unexpected response"))
            case .failure(let failure): unseen.append(.init(endpoint: name, reason: failure.detail))
            }
        }
        return (tokens, unseen)
    }
}
