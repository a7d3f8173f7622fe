import ClusterModel
import PKCS11

// Unchecked results wait for a proof while one HSM carries the whole load. This form of it uses the key once, and needs
// no search and no attributes after the first time.

extension TokenOperator {
    /// Whether a master key reproduces its proof. Nil after an error, which `EndpointRequest.verify` then handles.
    /// - Parameters:
    ///   - derives: Prefer a derivation, which takes longer, because applications use the key in that way.
    ///   - isBusy: The errors that are thrown instead, because the longer form would only add to the load.
    package func reproduces(_ expected: ExpectedProof, derives: Bool, isBusy: (ReturnValue) -> Bool)
        throws(EndpointFailure) -> Bool?
    {
        do {
            return try withObjects(of: expected.replica, isBusy: isBusy) { keys in
                try keys.allSatisfy { try reproduces(expected, with: $0, derives: derives) }
            }
        } catch let error as PKCS11Error where isBusy(error.returnValue) {
            throw EndpointFailure(error, during: "a replica check")
        } catch {
            return nil
        }
    }

    func reproduces(_ expected: ExpectedProof, with key: MasterObject, derives: Bool) throws -> Bool {
        // A derivation would use four blocks of a triple DES key, whose uses may be limited. If it fails, a full HSM
        // can still encrypt.
        if derives, key.mayDerive, key.mayEncrypt, !key.algorithm.isTripleDES,
            cache.derivations.withLock({ $0[key.algorithm.kind] }) != false,
            let right = try derivedProbe(of: expected, key),
            let probe = try? probeByDerivation(key.handle, key.algorithm, expected.challenge)
        {
            return Hex.encode(probe) == right
        }
        switch expected.replica {
        case .application(let object):
            return try secretProof(key.handle, object.kind(), object.key, expected.challenge).matches(
                expected.proof)
        case .master where key.mayEncrypt && expected.proof.knownCheckValue != nil:
            let checkValue: [UInt8] = try checkValueByEncryption(key.handle, key.algorithm)
            return Hex.encode(checkValue).uppercased() == expected.proof.keyCheckValue
        case .master:
            return Hex.encode(try probeByDerivation(key.handle, key.algorithm, expected.challenge))
                == expected.proof.probe
        }
    }

    /// What `probeByDerivation` must return. The proof of a partition's key is a digest of the encrypted challenge,
    /// which is also the value of the derived key. Nil if the HSM's encryption does not match that digest.
    private func derivedProbe(of expected: ExpectedProof, _ key: MasterObject) throws -> String? {
        guard case .application = expected.replica else { return expected.proof.probe }
        if let known = cache.derivedProbes.withLock({ $0[expected.proof] }) { return known }
        var value: [UInt8] = try session.encrypt(
            expected.challenge, with: key.handle, using: key.algorithm.codebook)
        defer { value.wipe() }
        guard Self.proof(SHA256.hash(value)).matches(expected.proof) else { return nil }
        let probe: String = Hex.encode(try Self.probe(ofDerivedValue: &value))
        cache.derivedProbes.withLock { probes in
            if probes.count >= MasterObject.kept { probes = [:] }
            probes[expected.proof] = probe
        }
        return probe
    }

    /// Gives `body` at least one object. Any error except those of a busy HSM invalidates the cached objects.
    func withObjects<Value>(
        of replica: ReplicaReference, isBusy: (ReturnValue) -> Bool = { _ in false },
        _ body: ([MasterObject]) throws -> Value
    ) throws -> Value {
        do {
            let keys: [MasterObject] = try provedObjects(of: replica)
            guard keys.isEmpty else { return try body(keys) }
            try demandLogin("a replica check")
            throw EndpointFailure(
                .keyNotFound, detail: "no key on the token has the CKA_ID \(Hex.encode(replica.identity))")
        } catch let error as PKCS11Error where isBusy(error.returnValue) {
            throw error
        } catch {
            cache.provedObjects.withLock { $0[replica.identity] = nil }
            throw error
        }
    }

    private func provedObjects(of replica: ReplicaReference) throws -> [MasterObject] {
        let known: [MasterObject] = cache.provedObjects.withLock { $0[replica.identity] } ?? []
        if !known.isEmpty, known.allSatisfy({ $0.handle.isValid }) { return known }
        let found: [MasterObject]
        switch replica {
        case .master(let identity, let algorithm):
            guard let algorithm else { return [] }
            found = try replicas(of: identity, orOriginal: true).map { try masterObject($0, algorithm) }
        case .application(let object):
            guard case .blockCipher(let algorithm) = try object.kind().descriptor.proof else { return [] }
            found = try objects(object, orOriginal: true).map { try masterObject($0, algorithm) }
        }
        cache.provedObjects.withLock { objects in
            if objects.count >= MasterObject.kept { objects = [:] }
            objects[replica.identity] = found
        }
        return found
    }
}
