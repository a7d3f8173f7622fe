import ClusterModel
import PKCS11

// Unchecked results wait for a proof while one HSM carries the whole load. This form of it uses the key once, and needs
// no search and no attributes after the first time.

extension TokenOperator {
    /// Whether a master key reproduces its proof. Nil after an error, which `EndpointRequest.verify` then handles.
    package func reproduces(_ expected: ExpectedProof) -> Bool? {
        do {
            let keys: [MasterObject] = try provedObjects(of: expected.replica)
            return keys.isEmpty ? nil : try keys.allSatisfy { try reproduces(expected, with: $0) }
        } catch {
            cache.provedObjects.withLock { $0[expected.replica.identity] = nil }
            return nil
        }
    }

    private func reproduces(_ expected: ExpectedProof, with key: MasterObject) throws -> Bool {
        if case .application(let object) = expected.replica {
            return try secretProof(key.handle, object.kind(), object.key, expected.challenge).matches(
                expected.proof)
        }
        // The check value uses only one block of a triple DES key, whose uses may be limited.
        let derives: Bool = cache.derivations.withLock { $0[key.algorithm.kind] } != false
        if !key.mayEncrypt || key.mayDerive && derives && !key.algorithm.isTripleDES {
            do {
                let probe: [UInt8] = try probeByDerivation(key.handle, key.algorithm, expected.challenge)
                return Hex.encode(probe) == expected.proof.probe
            } catch {
                // A full HSM can still encrypt.
                guard key.mayEncrypt else { throw error }
            }
        }
        let checkValue: [UInt8] = try checkValueByEncryption(key.handle, key.algorithm)
        return Hex.encode(checkValue).uppercased() == expected.proof.keyCheckValue
    }

    private func provedObjects(of replica: ReplicaReference) throws -> [MasterObject] {
        let known: [MasterObject] = cache.provedObjects.withLock { $0[replica.identity] } ?? []
        if !known.isEmpty, known.allSatisfy({ $0.handle.isValid }) { return known }
        let found: [MasterObject]
        switch replica {
        case .master(let identity, let algorithm):
            guard let algorithm else { return [] }
            found = try replicas(of: identity).map { try masterObject($0, algorithm) }
        case .application(let object):
            guard case .blockCipher(let algorithm) = try object.kind().descriptor.proof else { return [] }
            found = try objects(object).map { try masterObject($0, algorithm) }
        }
        cache.provedObjects.withLock { objects in
            if objects.count >= MasterObject.kept { objects = [:] }
            objects[replica.identity] = found
        }
        return found
    }
}
