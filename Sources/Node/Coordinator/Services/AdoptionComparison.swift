import ClusterModel
import KeyCatalog
import NodeCore

// Decides whether the cluster already has an object that is on an HSM. Names only select the candidates: keys are
// compared by their proofs, and certificates and public keys by their values.

/// An object of the cluster that has the class, label and CKA_ID of an object on an HSM, or was adopted under them.
struct AdoptionCandidate: Sendable {
    var number: UInt64
    var partition: SlotNumber
    /// Nil for a certificate or public key.
    var key: ManagedKey?
    var attributes: [ObjectAttribute]

    var isVisible: Bool { key?.isShown ?? true }

    var name: ForeignKey {
        ForeignKey(
            label: String(decoding: attributes.value(CKA.LABEL) ?? [], as: UTF8.self),
            identity: attributes.value(CKA.ID) ?? [])
    }

    /// Nil for an unexpected reply.
    fileprivate func matches(_ reply: EndpointReply) -> Bool? {
        if let key { return key.isSameKey(as: reply) }
        guard case .hsm(.publicObject(let found)) = reply else { return nil }
        return ([CKA.VALUE] + ApplicationKey.Kind.publicComponents).allSatisfy {
            found.value($0) == attributes.value($0)
        }
    }
}

enum AdoptionComparison: Sendable {
    case absent
    case same
    /// Applications find another value under the object's name.
    case different(AdoptionCandidate, isAlsoAdopted: Bool)
    /// The cluster has destroyed this key while it was not active. Adoption would make it active again.
    case revoked(ManagedKey)
}

extension Catalog {
    /// Objects that were created in another partition belong to other applications, and are left out.
    var adoptionCandidates: [ForeignObject: [AdoptionCandidate]] {
        func beganInDefault(_ owner: ObjectOwner?) -> Bool {
            guard let owner else { return true }
            return owner.partition == Partition.defaultSlot || owner.firstPartition == Partition.defaultSlot
        }
        var found: [ForeignObject: [AdoptionCandidate]] = [:]
        for key in keys.values where beganInDefault(key.owner) {
            let state = key.lifecycle?.state ?? .active
            // The original outlives the purge of a compromised key that was adopted from it.
            let isRevoked = state == .compromised || (key.isDeleted && state != .active)
            guard let application = key.application, key.isShown || isRevoked else { continue }
            let candidate = AdoptionCandidate(
                number: key.number, partition: key.partition, key: key, attributes: application.template)
            var names: Set<ForeignKey> = [candidate.name]
            // No application looks up a key by an empty name.
            names.remove(ForeignKey(label: "", identity: []))
            if let adopted = key.adopted { names.insert(adopted.object) }
            for name in names { found[key.foreignObject(named: name), default: []].append(candidate) }
        }
        for object in objects.values where beganInDefault(object.owner) {
            let candidate = AdoptionCandidate(
                number: object.number, partition: object.partition, key: nil, attributes: object.attributes)
            let objectClass = object.attributes.number(CKA.CLASS) ?? 0
            found[ForeignObject(objectClass: objectClass, name: candidate.name), default: []].append(
                candidate)
        }
        return found
    }
}

extension ServicePart {
    /// Makes one endpoint request for each candidate, because each key has its own challenge.
    func compare(_ object: ForeignObject, on name: EndpointName, with candidates: [AdoptionCandidate])
        async throws(EndpointFailure) -> AdoptionComparison
    {
        var same: [AdoptionCandidate] = []
        var different: [AdoptionCandidate] = []
        for candidate in candidates.sorted(by: { $0.number < $1.number }) {
            let request: EndpointRequest =
                candidate.key?.comparing(with: object.name)
                ?? .hsm(.describeForeign(object, challenge: Identifier128.fresh().challenge))
            let reply = try await call(name, request, within: DiscoveryLimits.call).get()
            guard let isSame = candidate.matches(reply) else {
                throw EndpointFailure(
                    .invalidRequest, detail: "the token host returned an unexpected response")
            }
            if isSame {
                same.append(candidate)
            } else if candidate.isVisible, candidate.name == object.name {
                different.append(candidate)
            }
        }
        let partitions = same.filter(\.isVisible).map(\.partition)
        if partitions.isEmpty, let key = same.first?.key { return .revoked(key) }
        let conflict =
            different.first { $0.partition == Partition.defaultSlot }
            ?? different.first { partitions.isEmpty || partitions.contains($0.partition) }
        if let conflict { return .different(conflict, isAlsoAdopted: !partitions.isEmpty) }
        return partitions.isEmpty ? .absent : .same
    }
}
