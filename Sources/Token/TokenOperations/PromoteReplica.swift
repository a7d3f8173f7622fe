import ClusterModel
import PKCS11

// CKA_EXTRACTABLE cannot be set again and CKA_ALLOWED_MECHANISMS cannot be added, so a replica becomes a source, or is
// sealed, by being replaced. The new object is unwrapped and verified before the old one is destroyed, so the token
// holds the key throughout. It gets an alternative CKA_ID where two objects cannot share one.

extension TokenOperator {
    func promote(
        _ replica: ReplicaSpecification, _ wrapped: WrappedKey, challenge: [UInt8], proof expected: KeyProof
    ) throws {
        let existing = try objects(of: replica)
        // A late request must not bring back a key that has been destroyed.
        guard !existing.isEmpty else {
            throw EndpointFailure(.keyNotFound, detail: "promote: the token has no replica of the key")
        }
        let obsolete = try existing.filter {
            try replica.isExtractable && session.attribute(.extractable, of: $0) != true
                || replica.isSealed && !isSealed($0) || isUnfinished($0, replica, challenge)
        }
        try replace(obsolete, among: existing, replica, challenge: challenge, proof: expected) {
            try unwrapReplica(replica, wrapped)
        }
    }
}
