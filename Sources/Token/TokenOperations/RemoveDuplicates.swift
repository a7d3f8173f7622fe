// One key, one object: of several objects with one CKA_ID the one stays that repeats the key's proof. Nothing is
// destroyed unless such a one stands.

import ClusterModel
import PKCS11

extension TokenOperator {
    /// Destroys all objects of the key but one; returns how many.
    ///
    /// One that may be wrapped stays when `specification` wants that, else one that may not.
    func removeDuplicates(
        _ specification: KeySpecification, challenge: [UInt8], proof expected: KeyProof
    ) throws -> Int {
        let keys = try replicas(of: specification.identity).filter { key in
            guard let label = key.identity[.label] else { return false }
            return DecoratedLabel.plain(ReplicaLabel.original(label))
                == DecoratedLabel.plain(specification.label)
        }
        guard keys.count > 1 else { return 0 }
        let preferred = try keys.filter {
            try session.attribute(.extractable, of: $0) == specification.isExtractable
        }
        let others = keys.filter { !preferred.contains($0) }
        let kept = try (preferred + others).first { key in
            guard try session.attribute(.sensitive, of: key) != false else { return false }
            return try succeeds {
                try proof(of: key, specification.algorithm, challenge: challenge).matches(expected)
            }
        }
        guard let kept else {
            throw EndpointFailure(
                .keyMismatch,
                detail:
                    "none of the \(keys.count) objects with the CKA_ID "
                    + "\(Hex.encode(specification.identity)) is sensitive and matches the key in the catalog; "
                    + "none were removed")
        }
        var count = 0
        for key in keys where key != kept {
            // Another process may have chosen the other one.
            guard try session.attribute(.id, of: kept) == kept.identity[.id] else { break }
            try session.destroyObject(key)
            count += 1
        }
        return count
    }
}
