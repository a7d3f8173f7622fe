import ClusterModel
import PKCS11

// Removes objects that have a key's CKA_ID and another value. A request can take effect after a later repair, so it
// names the proof instead of an object, and the token host decides again what is damaged.

extension TokenOperator {
    /// Destroys nothing until the token has the right key. Returns true if it already had that.
    func repair(
        _ replica: ReplicaSpecification, _ wrapped: WrappedKey, challenge: [UInt8], proof expected: KeyProof
    ) throws -> Bool {
        func isIntact(_ object: ObjectHandle) throws -> Bool {
            try reproduces(expected, object, replica, challenge) == true
        }
        let existing: [ObjectHandle] = try objects(of: replica)
        let damaged: [ObjectHandle] = try existing.filter { try !isIntact($0) }
        let wasPresent: Bool = damaged.count < existing.count
        if !wasPresent {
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
        if wasPresent {
            try promote(replica, wrapped, challenge: challenge, proof: expected)
            if !replica.isExtractable { try restrict(identity: replica.identity) }
        }
        return wasPresent
    }

    /// Destroys failed copies without replacing them. An error or a fault of the HSM can make an intact object fail its
    /// proof, so the proof must be wrong both before and after a known-answer test that the HSM passes.
    func discardWrongCopies(of replica: ReplicaSpecification, challenge: [UInt8], proof expected: KeyProof)
        throws
    {
        func isWrong(_ object: ObjectHandle) throws -> Bool {
            try reproduces(expected, object, replica, challenge) == false
        }
        let wrong: [ObjectHandle] = try objects(of: replica).filter(isWrong)
        guard !wrong.isEmpty,
            case .wrongFunctions([], _, _) = try KnownAnswerTest(self, isThorough: true).run()
        else { return }
        for object in try wrong.filter(isWrong) { try session.destroyObject(object) }
    }

    /// Nil if the object computes nothing.
    private func reproduces(
        _ expected: KeyProof, _ object: ObjectHandle, _ replica: ReplicaSpecification, _ challenge: [UInt8]
    ) throws -> Bool? {
        do {
            return try proofUnlessValueless(object, replica, challenge)?.matches(expected)
        } catch let failure as EndpointFailure where failure.kind == .keyMismatch {
            return false
        }
    }
}
