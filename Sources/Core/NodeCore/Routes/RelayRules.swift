import ClusterModel
import KeyCatalog
import OperationWire

// What a node lets its token hosts do on the control socket. `KeyRules` judges every use of a key. In addition, a peer
// may create only replicas that match the catalog, or it could copy a key to an object that reveals it.

extension Catalog {
    /// Why this node does not execute a request; nil if it does.
    /// - Parameter isCurrent: False if the catalog may lack recent keys, which must still be replicated.
    package func objection(to request: EndpointRequest, isFromPeer: Bool, isCurrent: Bool) -> String? {
        switch denial(of: request, isFromPeer: isFromPeer) {
        case nil: isFromPeer ? objection(toRelayed: request, isCurrent: isCurrent) : nil
        case .requiresKind(.audit): "the key is not the audit key"
        case .requiresKind(.master): "the key is not a master key"
        case .requiresKind(.factory): "the key is not a factory key"
        case .state(let state): "the key is \(state.rawValue)"
        default: "the key's rules do not permit this use"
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
