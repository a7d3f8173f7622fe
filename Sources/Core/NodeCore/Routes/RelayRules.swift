import ClusterModel
import KeyCatalog
import OperationWire

// What a node lets its token hosts do on the control socket. `KeyRules` judges every use of a key. In addition, a peer
// may create only replicas that match the catalog, or it could copy a key to an object that reveals it.

extension Catalog {
    /// Why this node does not execute a request; nil if it does.
    /// - Parameter isCurrent: False if the catalog may lack recent keys, which must still be replicated.
    package func objection(
        to request: EndpointRequest, at endpoint: EndpointName? = nil, isFromPeer: Bool, isCurrent: Bool
    ) -> String? {
        if case .hsm(.native(let native)) = request.unguarded,
            let objection = objection(to: native, at: endpoint)
        {
            return objection
        }
        return switch denial(of: request, isFromPeer: isFromPeer) {
        case nil: isFromPeer ? objection(toRelayed: request, isCurrent: isCurrent) : nil
        case .requiresKind(.audit): "the key is not the audit key"
        case .requiresKind(.master): "the key is not a master key"
        case .requiresKind(.factory): "the key is not a factory key"
        case .state(let state): "the key is \(state.rawValue)"
        default: "the key's rules do not permit this use"
        }
    }

    /// A native key is beyond the cluster's rules, so only an approved hand-over may create one.
    private func objection(to request: NativeRequest, at endpoint: EndpointName?) -> String? {
        let handOver: HandOver? = endpoint.flatMap { endpoints[$0]?.handOver }
        let unapproved: String = "no hand-over of this endpoint is at this step"
        switch request {
        case .list, .read: return nil
        case .sealData(_, let key, _), .openData(_, let key, _):
            return storageKey?.generated?.identity.bytes == key ? nil : "the key is not the storage key"
        case .eraseHelpers: return handOver?.isErasing == true ? nil : unapproved
        case .create(let object, let source, _):
            // While erasing, only a replica that the application will use itself is written again.
            let replacesReplica: Bool =
                source.map { object.attributes.value(CKA.ID) == $0.replica.identity } ?? false
            guard let handOver, !handOver.isErasing || replacesReplica else { return unapproved }
            guard let source else { return nil }
            guard let key = owner(ofReplica: source.replica.identity), key.partition == handOver.partition,
                key.canBeHandedOver, key.generated?.proof == source.proof.proof,
                source.wrapped?.foreignKeyLabel == nil
            else { return "the hand-over does not include this key" }
            let granted: [ObjectAttribute] = key.requestedAttributes
            let isWider: Bool =
                (CKA.ENCRYPT...CKA.DERIVE).contains {
                    object.attributes.flag($0) && !(granted.flag($0) && key.permits($0))
                }
                || object.attributes.value(CKA.EXTRACTABLE) != [0] && !key.isExportable(in: partitions)
                || key.sealing != nil && !source.replica.isSealed
            return isWider ? "the key would be less protected than in the cluster" : nil
        }
    }

    private func objection(toRelayed request: EndpointRequest, isCurrent: Bool) -> String? {
        switch request {
        case .asOwner(_, let request): objection(toRelayed: request, isCurrent: isCurrent)
        case .importKey(let replica, _): objection(toCreating: replica, isCurrent: isCurrent)
        case .promote(let replica, _, _, let proof), .hsm(.repairReplica(let replica, _, _, let proof)):
            owner(ofReplica: replica.identity)?.generated?.proof.matches(proof) == false
                ? "the proof is not that of this key" : objection(toCreating: replica, isCurrent: isCurrent)
        case .adoptKey(let key, let original):
            objection(toCopying: original, to: .master(key), isCurrent: isCurrent)
        case .hsm(.adoptObject(let key, let original)):
            objection(toCopying: original, to: .application(key), isCurrent: isCurrent)
        case .packageObject: "an application's object is wrapped only for its own node"
        case .inspect, .logIn, .forgetRejectedPIN, .scan, .generate, .transportKey, .exportKey, .verify,
            .restrict, .destroy, .removeDuplicates, .combine, .vault, .computeForCard, .examine, .diversify,
            .signObject, .importWrapped, .packageForgotten, .claim, .hsm:
            nil
        }
    }

    private func objection(toCreating replica: ReplicaSpecification, isCurrent: Bool) -> String? {
        guard let key = owner(ofReplica: replica.identity) else {
            return isCurrent ? "the catalog has no key with this CKA_ID" : nil
        }
        let matches =
            switch (replica, key.kind) {
            case (.master(let asked), .master(_, let algorithm, let usage)):
                asked.algorithm == algorithm && (asked.usage == usage || !isCurrent)
            case (.application(let asked), .application(let recorded)):
                asked.key.kind == recorded.kind && asked.key.secretBytes == recorded.forReplicas.secretBytes
            default: false
            }
        return matches ? nil : "the catalog records another type or other uses for this CKA_ID"
    }

    private func objection(
        toCopying original: ForeignKey, to replica: ReplicaSpecification, isCurrent: Bool
    ) -> String? {
        guard
            owner(ofReplica: original.identity) == nil
                || owner(ofReplica: replica.identity)?.adopted?.object == original
        else { return "the original is a key of this cluster, and the catalog records no such adoption" }
        return objection(toCreating: replica, isCurrent: isCurrent)
    }
}
