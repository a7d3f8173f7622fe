import ClusterModel
import PKCS11

// Removes objects that have a key's CKA_ID and another value. The request names the proof instead of an object, so it
// does no harm if it takes effect after a later repair.

extension TokenOperator {
    /// Returns true if the token already had the key.
    /// - Parameter wrapped: Nil only destroys. Otherwise nothing is destroyed until the token has the right key.
    func repair(
        _ replica: ReplicaSpecification, _ wrapped: WrappedKey?, challenge: [UInt8], proof expected: KeyProof
    ) throws -> Bool {
        func isIntact(_ object: ObjectHandle) throws -> Bool {
            do {
                return try proofUnlessValueless(object, replica, challenge)?.matches(expected) == true
            } catch let failure as EndpointFailure where failure.kind == .keyMismatch {
                return false
            }
        }
        let existing: [ObjectHandle] = try objects(of: replica)
        let damaged: [ObjectHandle] = try existing.filter { try !isIntact($0) }
        let wasPresent: Bool = damaged.count < existing.count
        if let wrapped, !wasPresent {
            try demandRoom(besides: damaged, of: replica)
            let created: ObjectHandle = try unwrapReplica(replica, wrapped)
            do {
                guard try isIntact(created) else {
                    throw EndpointFailure(.keyMismatch, detail: "repair: the copy is not the same key")
                }
            } catch {
                try? session.destroyObject(created)
                throw error
            }
        }
        for object in damaged { try session.destroyObject(object) }
        if let wrapped, wasPresent {
            try promote(replica, wrapped, challenge: challenge, proof: expected)
            if !replica.isExtractable { try restrict(identity: replica.identity) }
        }
        return wasPresent
    }
}
