import ClusterModel
import PKCS11

// Unwrapping is not atomic on every token. If the token host ends meanwhile, SoftHSM can leave an object that has every
// attribute except its value, and opencryptoki one that is readable. Either has the replica's CKA_ID, and would block
// all later attempts. It is destroyed only after a finished object of the key has produced its proof.

extension TokenOperator {
    /// What SoftHSM returns for a key without a value, depending on the key's type.
    private static let valuelessErrors: Set<ReturnValue> = [.mechanismInvalid, .keySizeRange, .generalError]
    /// Bounds the objects on an HSM that refuses both the proof and the destruction of each replacement.
    private static let unfinishedLimit = 4

    /// Replaces the objects that an interrupted call has left. Returns false if the token has no object of the key.
    /// - Parameter restricts: Also makes the objects non-extractable, and replaces those that the HSM does not modify.
    func finishReplica(
        _ replica: ReplicaSpecification, restricts: Bool = false, create: () throws -> ObjectHandle
    ) throws -> Bool {
        let existing = try objects(of: replica, isExpected: false)
        guard !existing.isEmpty else { return false }
        let challenge = try session.randomBytes(Self.adoptionChallengeBytes)
        let obsolete: [ObjectHandle] = try existing.filter { object in
            try isUnfinished(object, replica, challenge)
                || restricts && unlessPolicyRefuses { try restrict(object) } == nil
        }
        if !obsolete.isEmpty {
            try replace(obsolete, among: existing, replica, challenge: challenge, create: create)
        }
        return true
    }

    func objects(of replica: ReplicaSpecification, isExpected: Bool = true) throws -> [ObjectHandle] {
        switch replica {
        case .master(let key): try replicas(of: key.identity, isExpected: isExpected)
        case .application(let specification): try objects(specification, isExpected: isExpected)
        }
    }

    func isUnfinished(_ object: ObjectHandle, _ replica: ReplicaSpecification, _ challenge: [UInt8]) throws
        -> Bool
    {
        try session.attribute(.sensitive, of: object) == false
            || proofUnlessValueless(object, replica, challenge) == nil
    }

    /// Destroys the obsolete objects of a key, after creating a new one if no other would remain. Changes nothing if
    /// any of the objects is a different key.
    func replace(
        _ obsolete: [ObjectHandle], among existing: [ObjectHandle], _ replica: ReplicaSpecification,
        challenge: [UInt8], proof expected: KeyProof? = nil, create: () throws -> ObjectHandle
    ) throws {
        let identity = Hex.encode(replica.identity)
        let remaining = existing.first { !obsolete.contains($0) }
        if remaining == nil { try demandRoom(besides: obsolete, of: replica) }
        let kept = try remaining ?? create()
        do {
            let proof = try proof(of: kept, replica, challenge)
            let others = try existing.filter { $0 != kept }.compactMap {
                try proofUnlessValueless($0, replica, challenge)
            }
            guard proof.matches(expected ?? proof), others.allSatisfy({ $0.probe == proof.probe }) else {
                throw EndpointFailure(.keyMismatch, detail: "a different key has the CKA_ID \(identity)")
            }
        } catch {
            if remaining == nil { try? session.destroyObject(kept) }
            throw error
        }
        for object in obsolete { try session.destroyObject(object) }
    }

    func demandRoom(besides obsolete: [ObjectHandle], of replica: ReplicaSpecification) throws {
        guard obsolete.count > Self.unfinishedLimit else { return }
        throw EndpointFailure(
            .keyMismatch,
            detail:
                "\(obsolete.count) objects have the CKA_ID \(Hex.encode(replica.identity)); remove the unusable ones"
        )
    }

    func proofUnlessValueless(
        _ object: ObjectHandle, _ replica: ReplicaSpecification, _ challenge: [UInt8]
    ) throws -> KeyProof? {
        for _ in 0..<ErrorEvidence.repetitions {
            do {
                return try proof(of: object, replica, challenge)
            } catch let error as PKCS11Error where Self.valuelessErrors.contains(error.returnValue) {
                // A faulty device returns this value too.
                guard error.returnValue == .generalError else { break }
            }
        }
        return nil
    }

    func proof(of object: ObjectHandle, _ replica: ReplicaSpecification, _ challenge: [UInt8]) throws
        -> KeyProof
    {
        switch replica {
        case .master(let key):
            try demand(object, is: key.algorithm, identity: key.identity)
            return try proof(of: object, key.algorithm, challenge: challenge)
        case .application(let specification):
            guard try session.attribute(.keyType, of: object) == specification.keyType() else {
                throw EndpointFailure(
                    .keyMismatch, detail: "a different key has the CKA_ID of \(specification.label)")
            }
            return try proof(of: object, specification.key, challenge)
        }
    }
}
