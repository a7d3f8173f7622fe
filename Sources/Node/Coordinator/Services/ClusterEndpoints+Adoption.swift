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
        let known = try await upgradedCatalog(with: name, nil).namedObjects
        let result = await list(name, .hsm(.listForeign))
        guard case .success(.hsm(.foreignObjects(let objects))) = result else {
            throw failure(result, name, nil)
        }
        return objects.compactMap { object in
            TokenObject.Kind.allCases.first { $0.objectClass == object.objectClass }.map {
                TokenObject(
                    type: $0, label: object.name.label, id: Hex.encode(object.name.identity),
                    adopted: known.contains(object))
            }
        }.sorted { ($0.label, $0.id, $1.type.objectClass) < ($1.label, $1.id, $0.type.objectClass) }
    }

    package func adoptObject(_ name: EndpointName, _ request: AdoptObject, requestID: RequestID)
        async throws(ManagementError) -> TokenObject
    {
        let catalog = try await upgradedCatalog(with: name, requestID)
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
        guard !catalog.namedObjects.contains(object) else { return adopted }
        let result = await call(
            name, .hsm(.describeForeign(object, challenge: requestID.challenge)), within: DiscoveryLimits.call
        )
        switch result {
        case .success(.hsm(.publicObject(let attributes))):
            _ = try await ask(.objects(.create(attributes), requestID: requestID), requestID: requestID)
        case .success(.hsm(.foreignKey(var key, let proof, let isExtractable))):
            // The original outlives the purge of a key that was adopted from it.
            let compromised = catalog.keys.values.first {
                $0.adopted?.object == object.name && $0.lifecycle?.state == .compromised
            }
            if let compromised {
                throw deny(
                    "adopt", of: compromised, .keyState(request.label, .compromised, requestID: requestID))
            }
            let shape = KeyShape(key.kind ?? .aes, isMasterKey: false, isImported: false)
            let reach =
                isExtractable
                ? catalog.reach(of: shape, from: name, among: catalog.presentEndpoints).count
                : 1 + catalog.otherPaths(of: name).count
            let minimum = configuration.replicas.minimum
            guard reach >= minimum || request.allowSingleReplica else {
                throw ManagementError(
                    .hsmPolicy,
                    detail: "The key cannot have \(minimum) replicas, because "
                        + (isExtractable
                            ? "it cannot be copied from \(name) to enough HSMs." : "it is not extractable."),
                    whatToDo: "To use it without redundancy, repeat the command with --allow-single-replica.",
                    requestID: requestID)
            }
            if !isExtractable, reach == 1 { key.isSingleReplica = true }
            // The operation equals the request, because the proof depends on it.
            var order = ObjectOrder(
                requestID: requestID, operation: requestID, minimumReplicas: max(1, min(minimum, reach)),
                repairSources: configuration.replicas.sources, createdAt: Clock.wallClockSeconds)
            order.version = key.kind?.commandVersion
            let command = HSMCommand.adoptObject(
                key, order, .init(endpoint: name, object: object.name), keyCheckValue: proof.keyCheckValue)
            if case .key(let record) = try await ask(.change(.hsm(command)), requestID: requestID) {
                adopted.replicas = record.verifiedEndpoints
            }
        default: throw failure(result, name, requestID)
        }
        return adopted
    }

    private func upgradedCatalog(with name: EndpointName, _ requestID: RequestID?)
        async throws(ManagementError) -> Catalog
    {
        try await readBarrier()
        let node = await onLoop { $0.snapshot }
        guard node.catalog.endpoints[name]?.takesPart == true else {
            throw ManagementError(CatalogRefusal.endpointUnknown(name), requestID: requestID)
        }
        let older = node.members(olderThan: HSMCommand.version)
        guard older.isEmpty else {
            throw ManagementError(ClientRefusal.upgradePending(older), requestID: requestID)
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

extension Catalog {
    /// The adopted application keys, and the certificates and public keys, by the names that they have on a token.
    fileprivate var namedObjects: Set<ForeignObject> {
        let adopted = keys.values.filter { $0.application != nil && $0.state == .usable }.compactMap { key in
            key.adopted.map {
                ForeignObject(
                    objectClass: key.shape.kind.isPair
                        ? CKO.PRIVATE_KEY : CKO.SECRET_KEY, name: $0.object)
            }
        }
        return Set(
            adopted
                + objects.values.map(\.attributes).map {
                    ForeignObject(
                        objectClass: $0.number(CKA.CLASS) ?? 0,
                        name: ForeignKey(
                            label: String(decoding: $0.value(CKA.LABEL) ?? [], as: UTF8.self),
                            identity: $0.value(CKA.ID) ?? []))
                })
    }
}
