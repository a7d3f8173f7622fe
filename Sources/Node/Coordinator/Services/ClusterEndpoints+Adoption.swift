import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// Moves an existing HSM behind the cluster: the keys and certificates of other applications become objects of the
// cluster, with the same label, CKA_ID and uses. The originals stay as they are.

extension ServicePart {
    /// Repeats a request that lists a whole token for as long as the token host is still reading it.
    func list(
        _ name: EndpointName, _ request: EndpointRequest, within patience: Duration = DiscoveryLimits.whole
    ) async -> Result<EndpointReply, EndpointFailure> {
        let end = ContinuousClock.now + patience
        while true {
            let result = await call(name, request, within: DiscoveryLimits.call)
            guard case .failure(let failure) = result, failure.kind == .busy, ContinuousClock.now < end,
                (try? await Task.sleep(for: .milliseconds(200))) != nil
            else { return result }
        }
    }
}

extension ClusterEndpoints {
    package func tokenObjects(_ name: EndpointName) async throws(ManagementError) -> [TokenObject] {
        // Comparing all keys on a large, distant token would exceed the request's deadline.
        let end = ContinuousClock.now + DiscoveryLimits.whole / 2
        let candidates = try await currentCatalog(with: name, nil).adoptionCandidates
        let result = await list(name, .hsm(.listForeign))
        guard case .success(.hsm(.foreignObjects(let objects))) = result else {
            throw failure(result, name, nil)
        }
        var listed: [TokenObject] = []
        for object in objects {
            guard let type = TokenObject.Kind.allCases.first(where: { $0.objectClass == object.objectClass })
            else { continue }
            var item = TokenObject(
                type: type, label: object.name.label, id: Hex.encode(object.name.identity), adopted: false)
            if let known = candidates[object] {
                var comparison: AdoptionComparison?
                if ContinuousClock.now < end {
                    comparison = try? await compare(object, on: name, with: known)
                }
                switch comparison {
                case .same?: item.adopted = true
                case .different(let other, _)?: item.differsFrom = other.number
                case .absent?, .revoked?: break
                case nil: item.compared = false
                }
            }
            listed.append(item)
        }
        return listed.sorted {
            ($0.label, $0.id, $1.type.objectClass) < ($1.label, $1.id, $0.type.objectClass)
        }
    }

    package func adoptObject(_ name: EndpointName, _ request: AdoptObject, requestID: RequestID)
        async throws(ManagementError) -> TokenObject
    {
        let catalog = try await currentCatalog(with: name, requestID)
        let object = ForeignObject(
            objectClass: request.type.objectClass,
            name: ForeignKey(label: request.label, identity: Hex.decode(request.id) ?? []))
        guard !requestID.isReserved, !request.label.hasPrefix("HSMCluster "),
            KeyLabel.read(request.label) == .other,
            KeyIdentity(bytes: object.name.identity).flatMap({ catalog.keys[$0.operation] }) == nil
        else {
            throw ManagementError(
                .invalidRequest, detail: "This is a master key or an object of a cluster.",
                whatToDo: "Use 'hsmcluster master-keys adopt' for master keys.", requestID: requestID)
        }
        var adopted = TokenObject(type: request.type, label: request.label, id: request.id, adopted: true)
        let comparison: AdoptionComparison
        do throws(EndpointFailure) {
            comparison = try await compare(object, on: name, with: catalog.adoptionCandidates[object] ?? [])
        } catch {
            throw failure(.failure(error), name, requestID)
        }
        switch comparison {
        case .absent: break
        case .same: return adopted
        case .revoked(let key):
            let state = key.lifecycle?.state ?? key.keyState
            throw deny("adopt", of: key.operation, .keyState(request.label, state, requestID: requestID))
        case .different(let other, let isAlsoAdopted):
            guard request.allowSameName == true, other.partition != Partition.defaultSlot, !isAlsoAdopted
            else {
                throw conflict(with: other, on: name, catalog, requestID)
            }
        }
        adopted.replicas = try await copy(
            object, on: name, request, catalog, minimum: configuration.replicas.minimum, requestID: requestID)
        return adopted
    }

    /// Describes an object. An extractable secret key gets the proof that the most HSMs are known to compute, among
    /// those that its own HSM computes and that are not `refused`.
    private func describe(
        _ object: ForeignObject, on name: EndpointName, _ catalog: Catalog, challenge: [UInt8],
        refused: [UInt64?]
    ) async -> Result<EndpointReply, EndpointFailure> {
        let mayChoose: Bool = await onLoop { $0.snapshot.supportsChosenProofs }
        let first: Result<EndpointReply, EndpointFailure> = await call(
            name, .hsm(.describeForeign(object, challenge: challenge, mayChooseProof: mayChoose)),
            within: DiscoveryLimits.call)
        guard mayChoose, case .success(.hsm(.foreignKey(let key, _, isExtractable: true))) = first else {
            return first
        }
        for choice in catalog.proofChoices(for: key) where !refused.contains(choice.provingAttribute) {
            if choice == key { break }
            let other: Result<EndpointReply, EndpointFailure> = await call(
                name, .hsm(.describeForeign(object, challenge: challenge, chosenProof: choice.chosenProof)),
                within: DiscoveryLimits.call)
            guard case .failure(let failure) = other, failure.mayBeRefusal else { return other }
        }
        return first
    }

    /// Creates the cluster's copy of an object. Returns the endpoints that have a replica, if it is a key.
    /// - Parameter refused: The proofs of the earlier attempts that other HSMs have refused.
    private func copy(
        _ object: ForeignObject, on name: EndpointName, _ request: AdoptObject, _ catalog: Catalog,
        minimum: Int, refused: [UInt64?] = [], requestID: RequestID
    ) async throws(ManagementError) -> [EndpointName]? {
        let result = await describe(
            object, on: name, catalog, challenge: requestID.challenge, refused: refused)
        switch result {
        case .success(.hsm(.publicObject(let attributes))):
            _ = try await ask(.objects(.create(attributes), requestID: requestID), requestID: requestID)
            return nil
        case .success(.hsm(.foreignKey(var key, let proof, let isExtractable))):
            let shape = KeyShape(
                KeyVariant(key) ?? KeyVariant(.aes, size: nil), isImported: false, application: key)
            let reach =
                isExtractable
                ? catalog.spread(of: shape, from: name, among: catalog.presentEndpoints).count
                : 1 + catalog.otherPaths(of: name).count
            let remedy: String =
                "To use it without redundancy, repeat the command with --allow-single-replica."
            guard reach >= minimum || request.allowSingleReplica else {
                let obstacle: String? = catalog.policyCauses(for: shape, among: catalog.presentEndpoints)
                throw ManagementError(
                    .hsmPolicy,
                    detail: "The key cannot have \(minimum) replicas, because "
                        + (isExtractable
                            ? "it cannot be copied from \(name) to enough HSMs."
                                + (obstacle.map { " \($0)" } ?? "") : "it is not extractable."),
                    whatToDo: remedy, requestID: requestID)
            }
            if !isExtractable, reach == 1 { key.isSingleReplica = true }
            // The operation equals the request, because the proof depends on it.
            var order = ObjectOrder(
                requestID: requestID, operation: requestID, minimumReplicas: min(minimum, reach),
                repairSources: configuration.replicas.sources, createdAt: Clock.wallClockSeconds)
            order.version = key.commandVersion
            // The catalog accepts the key types that came with or after partitions only with an owner.
            if ObjectRequest.generate(key).isRejectedByOlderNodes {
                order.owner = ObjectOwner(
                    partition: Partition.defaultSlot, creator: CallContext.origin?.actor)
            }
            let command = HSMCommand.adoptObject(
                key, order, .init(endpoint: name, object: object.name), keyCheckValue: proof.keyCheckValue)
            do throws(ManagementError) {
                let reply = try await ask(.change(.hsm(command)), requestID: requestID)
                return if case .key(let record) = reply { record.verifiedEndpoints } else { nil }
            } catch {
                // The records may not have known what the other HSMs refuse. The next request ID is derived, so that
                // a repeated request finds that attempt too.
                guard error.code == .generationFailed, order.minimumReplicas > 1 else { throw error }
                let (next, tried): (RequestID, [UInt64?]) = (
                    requestID.derived(for: "adoption"), refused + [key.provingAttribute]
                )
                if error.detail.contains(EndpointFailure.proofReason),
                    !refused.contains(key.provingAttribute),
                    key.proofChoices.contains(where: { !tried.contains($0.provingAttribute) })
                {
                    return try await copy(
                        object, on: name, request, catalog, minimum: minimum, refused: tried, requestID: next)
                }
                guard request.allowSingleReplica else {
                    throw ManagementError(
                        error.code, detail: error.detail, whatToDo: "\(error.whatToDo) \(remedy)",
                        requestID: requestID)
                }
                return try await copy(object, on: name, request, catalog, minimum: 1, requestID: next)
            }
        default: throw failure(result, name, requestID)
        }
    }

    /// The remedies name the cluster's object by its number, so they cannot affect the object on the HSM.
    private func conflict(
        with other: AdoptionCandidate, on name: EndpointName, _ catalog: Catalog, _ requestID: RequestID
    ) -> ManagementError {
        let partition = catalog.partitions.name(of: other.partition)
        let difference = other.key == nil ? "another value" : "another value or other uses"
        // Moving a renewed certificate would take its private key away from the application.
        let remedy =
            other.key == nil
            ? """
            If its private key was also replaced, follow the advice for that key. Otherwise, remove the cluster's \
            copy with 'hsmcluster keys destroy \(other.number)' if it is outdated. Then repeat the command with \
            --allow-same-name.
            """
            : """
            To keep the cluster's key, move it to a partition that the application does not use with \
            'hsmcluster keys move \(other.number) --to PARTITION'. Then repeat the command with --allow-same-name.
            """
        return ManagementError(
            .keyAmbiguous,
            detail: """
                Object \(other.number) in partition \(partition) has this label and CKA_ID, but the object on \
                \(name) has \(difference).
                """, whatToDo: remedy, requestID: requestID)
    }

    private func currentCatalog(with name: EndpointName, _ requestID: RequestID?)
        async throws(ManagementError) -> Catalog
    {
        try await readBarrier()
        let node = await onLoop { $0.snapshot }
        guard node.catalog.endpoints[name]?.takesPart == true else {
            throw ManagementError(CatalogRefusal.endpointUnknown(name), requestID: requestID)
        }
        return node.catalog
    }

    private func failure(
        _ result: Result<EndpointReply, EndpointFailure>, _ name: EndpointName, _ requestID: RequestID?
    ) -> ManagementError {
        guard case .failure(let failure) = result else { return unexpected(requestID) }
        let isAboutTheObject = [.keyNotFound, .keyMismatch, .invalidRequest].contains(failure.kind)
        return ManagementError(
            failure.isPolicyRefusal
                ? .hsmPolicy : isAboutTheObject ? .foreignKeyUnknown : .notEnoughEndpoints,
            detail: "\(name): \(failure.detail).", requestID: requestID)
    }
}
