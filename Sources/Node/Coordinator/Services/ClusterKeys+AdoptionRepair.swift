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
        if uses == nil, let original = key.adopted?.object,
            case .success(.examined(let report)) = await call(
                request.endpoint, .examine(original), within: DiscoveryLimits.call),
            report.keyCheckValue == request.checkValue
        {
            uses = report.usage
        }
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

    /// Modifies the replica or copies the original again. Where neither works, imports the key from a source.
    private func align(_ key: ManagedKey, on endpoint: EndpointRecord) async -> Result<
        EndpointReply, EndpointFailure
    >? {
        guard let identity = key.generated?.identity, let original = key.adopted?.object else { return nil }
        let result = await call(endpoint.name, key.adopting(identity, original), within: DiscoveryLimits.call)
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
