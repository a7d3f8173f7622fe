import ClusterModel
import PKCS11

// CKA_EXTRACTABLE cannot be set again, so a restricted replica becomes a source by being replaced. The new object is
// unwrapped and verified before the old one is destroyed, so the token holds the key throughout.

extension TokenOperator {
    func promote(
        _ replica: ReplicaSpecification, _ wrapped: WrappedKey, challenge: [UInt8], proof expected: KeyProof
    ) throws {
        let existing = try keys(identity: replica.identity) + keys(.privateKey, identity: replica.identity)
        // A late request must not bring back a key that has been destroyed.
        guard !existing.isEmpty else {
            throw EndpointFailure(.keyNotFound, detail: "promote: the token has no replica of the key")
        }
        try makeSensitive(existing)
        let restricted = try existing.filter { try session.attribute(.extractable, of: $0) != true }
        let created = restricted.count == existing.count ? try unwrapSource(replica, wrapped) : nil
        do {
            // Verification covers every object with the key's CKA_ID.
            guard
                try perform(.verify(replica.reference, challenge: challenge)).keyProof?.matches(expected)
                    == true
            else {
                throw EndpointFailure(.keyMismatch, detail: "promote: the unwrapped key is a different key")
            }
        } catch {
            if let created { try? session.destroyObject(created) }
            throw error
        }
        for object in restricted { try session.destroyObject(object) }
    }

    private func unwrapSource(_ replica: ReplicaSpecification, _ wrapped: WrappedKey) throws -> ObjectHandle {
        switch replica {
        case .master(let key):
            var template = try template(of: key)
            template[.label] = try replicaLabel(key)
            let object = try unwrap(wrapped, template: template, secretBytes: key.algorithm.keyBytes)
            try confirm(object, key)
            return object
        case .application(let specification):
            let object = try unwrap(
                wrapped, template: try template(of: specification),
                secretBytes: specification.key.secretBytes,
                publicHalf: specification.key.publicAttributes)
            try confirmObject(object, specification)
            return object
        }
    }
}
