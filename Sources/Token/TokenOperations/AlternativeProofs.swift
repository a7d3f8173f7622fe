import ClusterModel
import PKCS11

// Computes the proofs of a master key that need no ECB encryption. Only a digest of each result leaves the token host.

extension TokenOperator {
    /// Whether a replica reproduces a recorded alternative proof.
    package func reproduces(_ proof: AlternativeProof, with replica: ReplicaReference) throws(EndpointFailure)
        -> Bool
    {
        try named("a replica check") {
            try withObjects(of: replica) { keys in
                try keys.allSatisfy { try alternativeProof(proof.function, of: replica, $0) == proof }
            }
        }
    }

    /// - Parameter alternativesFirst: Finds damage even if encryption hangs.
    func checkReplica(_ expected: ExpectedProof, alternativesFirst: Bool) throws -> EndpointReply {
        let alternatives: [AlternativeProof] = expected.alternatives ?? []
        if alternativesFirst {
            try rejectDamage(to: expected.replica, alternatives.filter { $0.function != .cbcEncryption })
        }
        do {
            return try verify(expected.replica, challenge: expected.challenge)
        } catch let error as PKCS11Error {
            if !alternativesFirst { try rejectDamage(to: expected.replica, alternatives) }
            throw error
        }
    }

    /// Throws if each proof that the HSM computes is wrong. If one is right, a fault is not in the replica.
    private func rejectDamage(to replica: ReplicaReference, _ proofs: [AlternativeProof]) throws {
        var hasWrongProof: Bool = false
        for proof in proofs {
            guard let isRight = try? reproduces(proof, with: replica) else { continue }
            if isRight { return }
            hasWrongProof = true
        }
        if hasWrongProof {
            throw EndpointFailure(.keyMismatch, detail: "the replica fails its alternative proofs")
        }
    }

    func alternativeProofs(of expected: ExpectedProof, _ functions: [AlternativeProof.Function]) throws
        -> AlternativeProofReport
    {
        try withObjects(of: expected.replica) { keys in
            var report = AlternativeProofReport()
            var lastError: (any Error)?
            for function in functions {
                do {
                    let proof: AlternativeProof? = try unlessRejected {
                        try alternativeProof(function, of: expected.replica, keys[0])
                    }
                    if let proof { report.proofs.append(proof) } else { report.forbidden.append(function) }
                } catch {
                    // A full HSM cannot derive, and still computes the others.
                    lastError = error
                }
            }
            guard !report.proofs.isEmpty else {
                if let lastError { throw lastError }
                return report
            }
            let isIntact: Bool? = try unlessRejected {
                try reproduces(expected, with: keys[0], derives: false)
            }
            guard isIntact != false else {
                throw EndpointFailure(.keyMismatch, detail: "the replica fails its proof")
            }
            report.isProved = isIntact == true
            return report
        }
    }

    private func alternativeProof(
        _ function: AlternativeProof.Function, of replica: ReplicaReference, _ key: MasterObject
    ) throws -> AlternativeProof {
        // The input follows from the CKA_ID, so that no caller can have the key compute with input of its choice.
        let input: [UInt8] = Array(SHA256.hash(replica.identity).prefix(KeyAlgorithm.aes128.keyBytes))
        var output: [UInt8] = try compute(function, input, key)
        defer { output.wipe() }
        // A result of another length can be a vendor's reading of the standard, and shows no damage.
        guard output.count == (function == .derivation ? KeyAlgorithm.aes128 : key.algorithm).blockBytes
        else {
            throw EndpointFailure(
                .mechanismMissing, detail: "the result of an alternative proof is not one block")
        }
        return AlternativeProof(
            function: function,
            digest: Hex.encode(Array(SHA256.hash(output).prefix(AlternativeProof.digestBytes))))
    }

    private func compute(_ function: AlternativeProof.Function, _ input: [UInt8], _ key: MasterObject) throws
        -> [UInt8]
    {
        let block: [UInt8] = Array(input.prefix(key.algorithm.blockBytes))
        switch function {
        case .cmac: return try session.sign(block, with: key.handle, using: key.algorithm.cmac)
        case .decryption: return try session.decrypt(block, with: key.handle, using: key.algorithm.codebook)
        case .cbcEncryption:
            // The IV keeps this result apart from the value of the derived key.
            let mechanism = Mechanism(
                key.algorithm.isTripleDES ? .des3CBC : .aesCBC,
                parameter: [UInt8](repeating: 1, count: block.count))
            return try session.encrypt(block, with: key.handle, using: mechanism)
        case .derivation:
            let template: Template = derivedTemplate(.aes, bytes: input.count) {
                $0[.sensitive] = true
                $0[.extractable] = false
                $0[.sign] = true
            }
            let derived: ObjectHandle = try session.deriveKey(
                from: key.handle, using: key.algorithm.derivation(data: input), template: template)
            return try withTemporary(derived) { try session.sign(input, with: $0, using: .aesCMAC) }
        }
    }
}
