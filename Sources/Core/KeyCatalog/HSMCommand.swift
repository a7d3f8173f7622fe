import ClusterModel

// Log commands about the properties of HSMs and about keys that were on them before the cluster.

package enum HSMCommand: Hashable, Sendable, Codable {
    case recordTrials(EndpointName, TrialResults)
    /// Replaces the entries of these key variants in the capability record.
    case recordCapabilities(EndpointName, [KeyCapabilities])
    /// Declare that the vendor replicates keys between these endpoints. Nil withdraws the declaration.
    case share([EndpointName], store: String?)
    case recordVerification(EndpointName, ReplicaVerification)
    /// Add uses to an adopted master key.
    case restoreUses(OperationID, KeyUsage)
    /// Take over another application's key.
    case adoptObject(ApplicationKey, ObjectOrder, ManagedKey.AdoptedFrom, keyCheckValue: String)
    /// Take an HSM out of service because it has computed a wrong result.
    case recordFault(EndpointName, EndpointFault)
    case recordChecks(EndpointName, ResultCheckRecord)
    case sealing(SealingCommand, at: Int64)
    case mechanism(MechanismCommand)
    /// A proof that is already recorded stays as it is.
    case recordAlternativeProofs(KeyIdentity, [AlternativeProof])
    /// A meaning that is already recorded stays as it is.
    case recordKeyWrapPadding(PaddingEvidence)
    /// Starts the generation of a pending key again, with replicas that are verified with this use.
    case changeProof(OperationID, use: UInt64)
    /// The same on a single HSM, because the records now show that the key needs that and its partition allows it.
    case useSingleReplica(OperationID)
    case migration(MigrationCommand)

    var description: CommandDescription {
        switch self {
        case .recordTrials(let name, let results):
            .init("endpoint.profile", version: 11, .byState, .exempt("records what an enrolled HSM can do")) {
                _ in
                (["\(name)", results.profile.level.rawValue] + (results.profile.restrictions ?? [])).joined(
                    separator: " ")
            }
        case .share(let names, let store):
            .init(
                "endpoint.share", version: 11, .byState,
                .rule(.endpointAddition, "Declare a shared key store: ")
            ) { _ in
                "\(names.map(\.rawValue).joined(separator: ", ")): "
                    + (store.map { "shared store \($0)" } ?? "independent")
            }
        case .recordVerification(let name, _):
            .init("endpoint.verify", version: 11, .byState, .exempt("records what an enrolled HSM can do")) {
                _ in "\(name)"
            }
        case .recordChecks(let name, _):
            .init(
                "endpoint.verify", version: 13, .byState,
                .exempt("records what the checks of an HSM have found")
            ) { _ in "\(name)" }
        case .recordFault(let name, let fault):
            .init(
                "endpoint.fault", version: 13, .byState,
                .exempt("records what the checks of an HSM have found"), audit: .always
            ) { _ in "\(name): \(fault.summary)" }
        case .restoreUses(let key, let uses):
            .init("master-key.uses", version: 11, .byState, .rule(.keyAccess, "Restore the uses of ")) {
                "\($0.auditLabel(key)): \(Self.names(of: uses))"
            }
        // Labels need not be unique, and an approval is bound to this text.
        case .adoptObject(let key, let order, let source, _):
            .init(
                "object.adopt", version: order.version ?? 11, .byKey(order.requestID),
                order.adoption == nil ? .rule(.import, "Adopt ") : .exempt("the token's adoption is approved")
            ) {
                "\(key.summary), on \(source.endpoint)"
                    + (order.minimumReplicas == 1 ? ", even with a single replica" : "")
                    + (order.comparedBelow == nil ? "" : $0.placement(key, order))
            }
        case .migration(let command): command.description
        case .sealing(let command, _): command.description
        case .mechanism(let command): command.description
        case .recordCapabilities(let name, let entries):
            .init(
                "endpoint.profile", version: KeyCapabilities.version, .byState,
                .exempt("records what an enrolled HSM can do")
            ) {
                _ in (["\(name)"] + entries.map(\.variant.name)).joined(separator: " ")
            }
        case .recordAlternativeProofs: .internalStep(version: AlternativeProof.version)
        case .recordKeyWrapPadding: .internalStep(version: PaddingEvidence.version)
        case .changeProof, .useSingleReplica: .internalStep(version: ApplicationKey.proofVersion)
        }
    }

    private static func names(of uses: KeyUsage) -> String {
        zip(KeyUsage.attributes, ["derive", "sign", "encrypt", "decrypt", "wrap", "unwrap"])
            .filter { uses.contains($0.0.use) }.map(\.1).joined(separator: ",")
    }
}

/// The part of a qualification that the catalog keeps.
package struct TrialResults: Hashable, Sendable, Codable {
    package var profile: EndpointProfile
    package var hashes: [OAEPHash]
    package var transportKeys: [[UInt8]]
    /// Has the leader repeat the trials. It is not stored.
    package var isDoubtful: Bool?

    /// Keeps the earlier results of trials that were not repeated.
    /// - Parameter pinned: The transport key that the token must have.
    package init(
        _ qualification: Qualification, after earlier: EndpointProfile, pinned: TransportPublicKey? = nil
    ) {
        profile = qualification.profile
        profile.restrictions = HSMRestriction.allCases.filter {
            ($0.needsTokenObject && !qualification.usedTokenObjects ? earlier : qualification.profile).has($0)
        }.map(\.rawValue)
        if let pinned, !qualification.transportKeys.contains(pinned.modulus) {
            profile.restrictions?.append(HSMRestriction.noTransportKey.rawValue)
        }
        (hashes, isDoubtful) = (qualification.hashes, qualification.isDoubtful)
        transportKeys = qualification.transportKeys
    }
}

/// When the leader last found an endpoint's replicas on the token, in seconds since 1970.
package struct ReplicaVerification: Hashable, Sendable, Codable {
    package var masterKeysAt: Int64 = 0
    package var allKeysAt: Int64 = 0
    /// Why the last copy to the endpoint failed, while keys are missing there.
    package var copyProblem: String?

    package init() {}

    /// When a replica was last verified or found.
    package func time(of replica: ManagedKey.Replica, isMasterKey: Bool) -> Int64 {
        replica.isVerified
            ? max(replica.verifiedAt, isMasterKey ? masterKeysAt : allKeysAt) : replica.verifiedAt
    }
}

extension Catalog {
    mutating func apply(_ command: HSMCommand, _ changes: inout [RowChange]) throws(CatalogRefusal)
        -> CatalogOutcome
    {
        switch command {
        case .recordTrials(let name, let results):
            var endpoint = try presentEndpoint(name)
            var profile = results.profile
            profile.keys = endpoint.profile?.keys
            // Other results show a change of policy, which makes the trials of the key variants obsolete.
            endpoint.profile = profile == endpoint.profile ? profile : results.profile
            endpoint.transportKey?.hashes = results.hashes == [.sha1] ? nil : results.hashes
            store(endpoint, &changes)
            if let other = undeclaredPath(to: results.transportKeys, besides: name) {
                let keepsOwn = endpoint.isInService && (endpoints[other]?.isInService != true || name < other)
                suspend(keepsOwn ? other : name, asPathTo: keepsOwn ? name : other, &changes)
            }
        case .recordCapabilities(let name, let entries): try record(entries, of: name, &changes)
        case .sealing(let command, let time): return try apply(command, at: time, &changes)
        case .mechanism(let command): try apply(command, &changes)
        case .share(let names, let store): try share(names, as: store, &changes)
        case .recordVerification(let name, let verification):
            var endpoint = try presentEndpoint(name)
            endpoint.verification = verification
            endpoint.verification?.copyProblem = verification.copyProblem.map(cut)
            store(endpoint, &changes)
        case .recordFault(let name, let fault): try record(fault, of: name, &changes)
        case .recordChecks(let name, let record):
            var endpoint = try presentEndpoint(name)
            endpoint.resultChecks = record
            store(endpoint, &changes)
        case .recordAlternativeProofs(let identity, let proofs):
            guard var key = keys[identity.operation], key.generated?.identity == identity else {
                throw .operationUnknown(identity.operation)
            }
            guard proofs.allSatisfy({ $0.digest.utf8.count <= 2 * AlternativeProof.digestBytes }) else {
                throw .outOfBounds("a proof is too long")
            }
            let all: [AlternativeProof] = (key.generated?.alternativeProofs ?? []) + proofs
            key.generated?.alternativeProofs = AlternativeProof.Function.allCases.compactMap { function in
                all.first { $0.function == function }
            }
            store(key, &changes)
        case .recordKeyWrapPadding(let padding):
            guard padding.alternatives.count <= KeyWrap.padded.mechanisms.count else {
                throw .outOfBounds("too many wrapping mechanisms")
            }
            counters.keyWrapPadding = counters.keyWrapPadding ?? padding
            storeCounters(&changes)
        case .changeProof(let operation, let use): return try changeProof(of: operation, to: use, &changes)
        case .useSingleReplica(let operation): return try useSingleReplica(for: operation, &changes)
        case .restoreUses(let operation, let uses):
            guard var key = keys[operation], let master = key.master, key.adopted != nil, key.state == .usable
            else {
                throw .operationUnknown(operation)
            }
            // CKA_DERIVE selects the kind of proof.
            guard master.usage.contains(.derive) || !uses.contains(.derive) else {
                throw .outOfBounds("derivation cannot be added to a key that was adopted without it")
            }
            key.kind = .master(
                keyStore: master.keyStore, algorithm: master.algorithm, usage: master.usage.union(uses))
            for (use, types) in KeyUsage.attributes where uses.contains(use) {
                for type in types { key.template?.set(ObjectAttribute(type, true)) }
            }
            store(key, &changes)
            return .key(key)
        case .adoptObject(let application, let order, let source, let keyCheckValue):
            _ = try presentEndpoint(source.endpoint)
            if key(ofRequest: order.requestID) == nil {
                try admitAdoption(of: application.template, from: source.endpoint, order)
            }
            let outcome = try beginObject(application, order, importedCheckValue: keyCheckValue, &changes)
            guard case .key(var key) = outcome, key.state == .pending else { return outcome }
            key.adopted = source
            store(key, &changes)
            return .key(key)
        case .migration(let command): return try apply(command, &changes)
        }
        return .done
    }
}
