// Decides which objects on a token are objects of the cluster. Names only select the candidates: keys are compared by
// their proofs, and other objects by their values.

import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

/// The token objects with one name, and the objects of the cluster that they could be.
struct ObjectMatching: Sendable {
    var natives: [NativeObject]
    /// Private data objects have their plain value here.
    var candidates: [PartitionObject]
    /// For each native object and each candidate, whether the values are equal; nil if that cannot be determined.
    var isSame: [[Bool?]]

    /// For each native object, the position of its own visible candidate. Equal attributes and the given partition
    /// decide between candidates with one value.
    /// - Parameter acceptsUnknown: Also pairs the remaining keys that cannot be compared.
    func partners(in slot: SlotNumber, acceptsUnknown: Bool = false) -> [Int?] {
        var partners: [Int?] = natives.map { _ in nil }
        let preferences: [(Int, Int) -> Bool] = [
            {
                isSame[$0][$1] == true && candidates[$1].partition == slot
                    && AttributeComparison(natives[$0], candidates[$1].attributes).unequalTypes.isEmpty
            },
            { isSame[$0][$1] == true && candidates[$1].partition == slot }, { isSame[$0][$1] == true },
            { acceptsUnknown && isSame[$0][$1] == nil },
        ]
        for fits in preferences {
            for native in natives.indices where partners[native] == nil {
                partners[native] = candidates.indices.first {
                    candidates[$0].isVisible && !partners.contains($0) && fits(native, $0)
                }
            }
        }
        return partners
    }
}

extension ServicePart {
    func match(_ object: ForeignObject, on name: EndpointName, with candidates: [PartitionObject])
        async throws(ManagementError) -> ObjectMatching
    {
        guard candidates.count <= NativeObject.groupLimit.objects else {
            throw ManagementError(
                .keyAmbiguous,
                detail: "\(candidates.count) objects of the cluster have this label and CKA_ID.")
        }
        let provable: [Int] = candidates.indices.filter {
            candidates[$0].isVisible && candidates[$0].key != nil
        }
        let natives: [NativeObject] = try await read(
            object, on: name, expecting: provable.compactMap { candidates[$0].expectedProof })
        var matching: ObjectMatching = ObjectMatching(
            natives: natives, candidates: candidates, isSame: natives.map { _ in [] })
        for (position, candidate) in candidates.enumerated() {
            let column: [Bool?]
            if let proof = provable.firstIndex(of: position), let key = candidate.key {
                column = try await verdicts(
                    on: natives, named: object, on: name, key, natives.map { $0.matches[proof] })
            } else if let key = candidate.key {
                // A purged key has lost the template that its proof needs, so the original's own is used.
                var isSame: Bool?
                if natives.count == 1 {
                    let result = await callPatiently(
                        name, key.comparing(with: object.name))
                    switch result {
                    case .success(let reply): isSame = key.isSameKey(as: reply)
                    case .failure(let refusal):
                        guard refusal.isPolicyRefusal else { throw failure(result, name) }
                    }
                }
                column = natives.map { _ in isSame }
            } else {
                let attributes: [ObjectAttribute] = try await opened(candidate)
                matching.candidates[position].attributes = attributes
                column = natives.map { AttributeComparison.haveOneValue($0.attributes, attributes) }
            }
            for (native, verdict) in column.enumerated() { matching.isSame[native].append(verdict) }
        }
        return matching
    }

    /// The keys among these objects that the token's key is, or that it may be because they cannot be compared.
    func possibleKeys(for object: ForeignObject, on name: EndpointName, among others: [PartitionObject])
        async throws(ManagementError) -> [(key: ManagedKey, isProved: Bool)]
    {
        let size: Int = NativeObject.groupLimit.objects
        var found: [(key: ManagedKey, isProved: Bool)] = []
        for start in stride(from: 0, to: others.count, by: size) {
            let matching: ObjectMatching = try await match(
                object, on: name, with: Array(others[start...].prefix(size)))
            for (candidate, isSame) in zip(matching.candidates, matching.isSame.first ?? [])
            where isSame != false {
                if let key = candidate.key { found.append((key, isSame == true)) }
            }
        }
        return found.filter(\.isProved) + found.filter { !$0.isProved }
    }

    /// Completes the verdicts for objects that may not compute the key's recorded proof.
    private func verdicts(
        on natives: [NativeObject], named object: ForeignObject, on name: EndpointName, _ key: ManagedKey,
        _ recorded: [Bool?]
    ) async throws(ManagementError) -> [Bool?] {
        var verdicts: [Bool?] = recorded
        for (position, native) in natives.enumerated() {
            // CKA_DERIVE selects the kind of a master key's proof.
            if let master = key.master, master.usage.contains(.derive) != native.attributes.flag(CKA.DERIVE),
                native.attributes.number(CKA.KEY_TYPE) == key.variant.keyType
            {
                verdicts[position] = nil
            }
            guard verdicts[position] == nil else { continue }
            if let modulus = key.application?.publicAttributes.value(CKA.MODULUS) {
                verdicts[position] =
                    native.attributes.value(CKA.MODULUS)?.drop { $0 == 0 } == modulus.drop { $0 == 0 }
                continue
            }
            guard let kind = key.variant.kind else { continue }
            let permitted = ApplicationKey(
                mechanism: kind.generation, template: native.attributes, publicTemplate: nil)
            for choice in permitted.permittedProofs where verdicts[position] == nil {
                guard let expected = try await proof(of: key, by: choice, for: name) else { continue }
                let again: [NativeObject] = try await read(object, on: name, expecting: [expected])
                guard again.map(\.attributes) == natives.map(\.attributes) else {
                    throw ManagementError(
                        .foreignKeyUnknown, detail: "\(name): the object has just been changed.")
                }
                verdicts[position] = again[position].matches[0]
            }
        }
        return verdicts
    }

    /// What a replica computes with the mechanism of `choice`. Nil if the key has none, or if its HSMs refuse that.
    private func proof(of key: ManagedKey, by choice: ApplicationKey, for target: EndpointName)
        async throws(ManagementError) -> ExpectedProof?
    {
        guard let identity = key.generated?.identity else { return nil }
        var bare: ApplicationKey = choice
        bare.template = []
        let replica: ReplicaReference = .application(
            ObjectSpecification(
                identity: identity.bytes, label: KeyLabel.application(key.number), key: bare,
                isExtractable: false))
        let challenge: [UInt8] = Identifier128.fresh().challenge
        // The catalog drops the replicas of a token that is handed over before they are destroyed.
        let isErasing: Bool = await onLoop { $0.catalog.endpoints[target]?.handOver?.isErasing == true }
        let holders: [EndpointName] = await callable(key.verifiedEndpoints) + (isErasing ? [target] : [])
        var unknown: ManagementError? =
            holders.isEmpty && !key.verifiedEndpoints.isEmpty
            ? ManagementError(
                .notEnoughEndpoints, detail: "No HSM with key \(key.number) is available for the comparison.")
            : nil
        for name in holders {
            let result = await callPatiently(
                name, .verify(replica, challenge: challenge))
            if let proof = try? result.get().keyProof {
                return ExpectedProof(
                    replica: replica, challenge: challenge, proof: proof, lifetimeMilliseconds: 0)
            }
            if case .failure(let refusal) = result, refusal.mayBeRefusal || refusal.kind == .keyNotFound {
                continue
            }
            unknown = failure(result, name)
        }
        if let unknown { throw unknown }
        return nil
    }
}
