import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// Adopting a master key again repairs it: it gets the uses of the original, and replicas beside the original get an
// alias. Earlier releases made adopted keys derive-only and duplicated their label. Every step can be repeated.

extension ClusterKeys {
    func repairAdoption(of key: MasterKey, _ request: AdoptMasterKey, _ requestID: RequestID)
        async throws(ManagementError) -> MasterKeyStatus
    {
        // `use` always includes derivation, which cannot be added later. The catalog rejects a request for it alone.
        var uses = request.parameters.usage.map {
            key.usage.contains(.derive) || $0 == .derive ? $0 : $0.subtracting(.derive)
        }
        let original = try await examineOriginal(of: key.record, request, requestID)
        if uses == nil { uses = original?.usage }
        guard let uses else {
            throw ManagementError(
                .foreignKeyUnknown,
                detail:
                    "\(key.label) is already adopted, and the uses of the original cannot be read from \(request.endpoint).",
                whatToDo: "Name the uses that the key needs with --use.", requestID: requestID)
        }
        let status = try await finished(.change(.hsm(.restoreUses(key.operation, uses))), requestID)
        let view = try await catalogView()
        guard let record = view.keys.first(where: { $0.operation == key.operation }) else {
            throw unexpected(requestID)
        }
        var problems: [String] = []
        for endpoint in view.endpoints where record.replicas[endpoint.name]?.isVerified == true {
            if case .failure(let failure)? = await align(record, on: endpoint) {
                problems.append("\(endpoint.name): \(failure.detail)")
            }
        }
        guard problems.isEmpty else {
            throw ManagementError(
                .keyStoreIncomplete,
                detail:
                    "Not every replica of \(key.label) was repaired. \(problems.joined(separator: "; ")).",
                whatToDo: "Repeat the command when these endpoints are available.", requestID: requestID)
        }
        return status
    }

    /// Nil if the endpoint no longer has the original. Throws if it has only other keys under the label.
    private func examineOriginal(of key: ManagedKey, _ request: AdoptMasterKey, _ requestID: RequestID)
        async throws(ManagementError) -> ForeignKeyReport?
    {
        let node = await onLoop { $0.snapshot }
        guard node.catalog.endpoints[request.endpoint]?.takesPart == true, let original = key.adopted?.object
        else { return nil }
        // A replacement may have another CKA_ID.
        let others = try await search(request.endpoint, for: request.label)
            .filter { Self.isForeign($0, node.catalog) && DecoratedLabel.plain($0.label) == key.label }
            .map { ForeignKey(label: $0.label, identity: $0.identity) }.filter { $0 != original }
        var otherCheckValue: String?
        for object in [original] + others {
            switch await call(request.endpoint, .examine(object), within: DiscoveryLimits.call) {
            case .success(.examined(let report)):
                let found: String? =
                    KeyProof.isSubstitute(request.checkValue) ? report.substitute : report.keyCheckValue
                if found == request.checkValue { return report }
                otherCheckValue = otherCheckValue ?? found
            case .success: throw unexpected(requestID)
            case .failure(let failure) where failure.kind == .keyNotFound || failure.isPolicyRefusal: continue
            case .failure(let failure):
                throw ManagementError(
                    failure.kind == .keyMismatch ? .foreignKeyUnknown : .notEnoughEndpoints,
                    detail:
                        "\(key.label) cannot be compared with its original on \(request.endpoint): \(failure.detail).",
                    requestID: requestID)
            }
        }
        guard let otherCheckValue else { return nil }
        throw labelConflict(with: key, on: request.endpoint, checkValue: otherCheckValue, requestID)
    }

    /// The catalog lists the replica as verified, so a copy of another key would be used without a proof.
    private func copyOriginal(
        _ original: ForeignKey, of key: ManagedKey, as identity: KeyIdentity, on name: EndpointName
    )
        async -> Result<EndpointReply, EndpointFailure>
    {
        switch await call(name, key.comparing(with: original), within: DiscoveryLimits.call) {
        case .success(let reply) where key.isSameKey(as: reply) == true: break
        case .failure(let failure) where failure.kind == .keyNotFound: break
        default:
            // If the replica exists, the token host compares any new copy with it.
            let result = await call(name, key.proving(identity), within: DiscoveryLimits.call)
            guard case .success = result else { return result }
        }
        return await call(name, key.adopting(identity, original), within: DiscoveryLimits.call)
    }

    /// Modifies the replica or copies the original again. Where neither works, imports the key from a source.
    private func align(_ key: ManagedKey, on endpoint: EndpointRecord) async -> Result<
        EndpointReply, EndpointFailure
    >? {
        guard let identity = key.generated?.identity, let original = key.adopted?.object else { return nil }
        let result = await copyOriginal(original, of: key, as: identity, on: endpoint.name)
        guard case .failure = result, let destination = endpoint.transportKey else { return result }
        let replica = key.specification(identity, isExtractable: key.sources.contains(endpoint.name))
        for source in key.sources {
            guard
                case .success(.wrapped(let wrapped)) = await call(
                    source, .exportKey(replica.reference, destination: destination),
                    within: DiscoveryLimits.call)
            else { continue }
            return await call(endpoint.name, .importKey(replica, wrapped), within: DiscoveryLimits.call)
        }
        return result
    }
}

extension ServicePart {
    func labelConflict(
        with key: ManagedKey, on name: EndpointName, checkValue: String, _ requestID: RequestID?
    )
        -> ManagementError
    {
        ManagementError(
            .labelTaken,
            detail: """
                \(key.label) has the check value \(key.generated?.proof.keyCheckValue ?? "(none)") in the cluster, \
                but the key with this label on \(name) has \(checkValue).
                """,
            whatToDo: """
                Keep both keys, because cards may depend on either. Give the key on \(name) an unused master key \
                label with the vendor's tools, and adopt it under that label.
                """, requestID: requestID)
    }
}
