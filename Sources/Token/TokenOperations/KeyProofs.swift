// Proving which key an object is without giving it away. CKA_CHECK_VALUE is a last resort: it is optional, and
// SoftHSM leaves it empty on an unwrapped key. The token computes
//   - the check value: the first three bytes of the encryption of a zero block (PKCS#11 v2.40 mechanisms,
//     secret key objects);
//   - a probe: from the challenge the token derives a key that never leaves it, and encrypts a zero block with that.
//     A token that does not derive encrypts the challenge, and the probe is computed here: the same bytes.
// The derived key is an AES key also for a triple DES master: AES has no parity bits, so the answer can't depend on how
// a token sets them.

import ClusterModel
import PKCS11
import SoftwareVault

extension TokenOperator {
    func verify(_ replica: ReplicaReference, challenge: [UInt8]) throws -> EndpointReply {
        switch replica {
        case .master(_, nil):
            throw EndpointFailure(.invalidRequest, detail: "verify: the algorithm is missing")
        case .master(let identity, let algorithm?):
            return .proof(try proof(identity: identity, algorithm: algorithm, challenge: challenge))
        case .application(let specification):
            let (proof, attributes) = try proveObject(specification, challenge: challenge)
            return .objectProof(proof, publicAttributes: attributes)
        }
    }

    /// The proof of the key `identity`. Several objects with that identity must all be the same key.
    func proof(identity: [UInt8], algorithm: KeyAlgorithm, challenge: [UInt8]) throws -> KeyProof {
        let keys = try replicas(of: identity, orOriginal: true)
        guard let first = keys.first else {
            throw EndpointFailure(
                .keyNotFound, detail: "no key on the token has the CKA_ID \(Hex.encode(identity))")
        }
        for key in keys { try demand(key, is: algorithm, identity: identity) }
        let proof = try proof(of: first, algorithm, challenge: challenge)
        for key in keys.dropFirst() {
            guard try self.proof(of: key, algorithm, challenge: challenge).probe == proof.probe else {
                throw EndpointFailure(
                    .keyMismatch, detail: "different keys have the CKA_ID \(Hex.encode(identity))")
            }
        }
        return proof
    }

    func proof(of key: ObjectHandle, _ algorithm: KeyAlgorithm, challenge: [UInt8]) throws -> KeyProof {
        let permissions = try session.attributes(
            of: key, [AttributeKey<Bool>.derive.type, AttributeKey<Bool>.encrypt.type])
        // Decides which probe it is, on every token alike; how it is computed is another matter.
        let mayDerive = permissions[.derive] == true
        var encrypted: [UInt8]?
        if permissions[.encrypt] == true {
            // An HSM may derive from a triple DES key although it no longer encrypts with it.
            encrypted =
                try mayDerive && algorithm.isTripleDES
                ? unlessPolicyRefuses { try checkValueByEncryption(key, algorithm) }
                : checkValueByEncryption(key, algorithm)
        }
        let checkValue: [UInt8] =
            try encrypted ?? unlessPolicyRefuses { try checkValueByDerivation(key, algorithm) }
            ?? storedCheckValue(key)
        let probe =
            mayDerive
            ? try probeByDerivation(key, algorithm, challenge)
            : try probeByEncryption(key, algorithm, challenge)
        return KeyProof(keyCheckValue: Hex.encode(checkValue).uppercased(), probe: Hex.encode(probe))
    }

    /// For a key that may only derive, on an HSM that hides derived keys. Empty if the HSM has none.
    private func storedCheckValue(_ key: ObjectHandle) throws -> [UInt8] {
        let value = try session.attribute(.checkValue, of: key) ?? []
        return value.count == Self.checkValueBytes ? value : []
    }

    func checkValueByEncryption(_ key: ObjectHandle, _ algorithm: KeyAlgorithm) throws -> [UInt8] {
        let zeros = [UInt8](repeating: 0, count: algorithm.blockBytes)
        // The whole block is what CMAC starts from, so only three bytes of it stay.
        var block = try session.encrypt(zeros, with: key, using: algorithm.codebook)
        defer { block.wipe() }
        return Array(block.prefix(Self.checkValueBytes))
    }

    /// For a key that may only derive. The three bytes are derived as a secret of that length; a token that
    /// refuses so short a one derives a whole AES block.
    func checkValueByDerivation(_ key: ObjectHandle, _ algorithm: KeyAlgorithm) throws -> [UInt8] {
        do {
            return try checkValue(key, algorithm, derivedAs: .genericSecret, bytes: Self.checkValueBytes)
        } catch let error as PKCS11Error where error.function == .deriveKey && Self.isAboutTheForm(error) {
            return try checkValue(key, algorithm, derivedAs: .aes, bytes: KeyAlgorithm.aes128.keyBytes)
        }
    }

    /// The leading bytes of the encryption of zeros, through a readable derived key of this type and length.
    func checkValue(
        _ key: ObjectHandle, _ algorithm: KeyAlgorithm, derivedAs type: KeyType, bytes: Int
    ) throws -> [UInt8] {
        let blocks = (bytes + algorithm.blockBytes - 1) / algorithm.blockBytes
        let zeros = [UInt8](repeating: 0, count: blocks * algorithm.blockBytes)
        let template = derivedTemplate(type, bytes: bytes) {
            $0[.sensitive] = false
            $0[.extractable] = true
        }
        let derived = try session.deriveKey(
            from: key, using: algorithm.derivation(data: zeros), template: template)
        return try withTemporary(derived) { derived in
            guard var value = try session.attribute(.value, of: derived) else {
                throw EndpointFailure(
                    .keyNotExtractable, detail: "the HSM does not reveal the value of a derived key")
            }
            defer { value.wipe() }
            guard value.count == bytes else {
                throw EndpointFailure(
                    .keyMismatch, detail: "the token derived \(value.count) bytes, not \(bytes)")
            }
            return Array(value.prefix(Self.checkValueBytes))
        }
    }

    func probeByDerivation(
        _ key: ObjectHandle, _ algorithm: KeyAlgorithm, _ challenge: [UInt8]
    ) throws -> [UInt8] {
        let probeKey = Self.probeKey(forBytes: challenge.count)
        let zeros = [UInt8](repeating: 0, count: 16)

        let template = derivedTemplate(.aes, bytes: probeKey.keyBytes) {
            $0[.sensitive] = true
            $0[.extractable] = false
            $0[.encrypt] = true
        }
        let derived: ObjectHandle
        do {
            derived = try session.deriveKey(
                from: key, using: algorithm.derivation(data: challenge), template: template)
        } catch {
            if error.isTransient { throw error }
            guard try session.attribute(.encrypt, of: key) == true else {
                cache.derivations.withLock { $0 = [:] }
                throw error
            }
            var value = try session.encrypt(challenge, with: key, using: algorithm.codebook)
            defer { value.wipe() }
            return try Self.probe(ofDerivedValue: &value)
        }
        return try withTemporary(derived) {
            try session.encrypt(zeros, with: $0, using: .aesECB)
        }
    }

    private static func probeKey(forBytes count: Int) -> KeyAlgorithm {
        count >= KeyAlgorithm.aes256.keyBytes ? .aes256 : .aes128
    }

    /// The probe in software, from the encrypted challenge.
    static func probe(ofDerivedValue value: inout [UInt8]) throws -> [UInt8] {
        let algorithm = probeKey(forBytes: value.count)
        value.removeLast(max(0, value.count - algorithm.keyBytes))
        return try SoftwareVault.encrypt([UInt8](repeating: 0, count: 16), under: value, algorithm)
    }

    /// For a key that may not derive: with the same data, the digest of the encryption.
    private func probeByEncryption(
        _ key: ObjectHandle, _ algorithm: KeyAlgorithm, _ challenge: [UInt8]
    ) throws -> [UInt8] {
        var block = try session.encrypt(challenge, with: key, using: algorithm.codebook)
        defer { block.wipe() }
        return Array(SHA256.hash(block).prefix(16))
    }

    func derivedTemplate(
        _ type: KeyType, bytes: Int, _ change: (inout Template) -> Void
    ) -> Template {
        var template = Template {
            $0[.objectClass] = .secretKey
            $0[.keyType] = type
            $0[.valueLength] = UInt(bytes)
            $0[.token] = false
            $0[.private] = true
            $0[.encrypt] = false
            $0[.decrypt] = false
            $0[.sign] = false
            $0[.verify] = false
            $0[.derive] = false
            $0[.wrap] = false
            $0[.unwrap] = false
        }
        change(&template)
        return template
    }

    static func isAboutTheForm(_ error: PKCS11Error) -> Bool {
        [
            .keySizeRange, .attributeValueInvalid, .attributeTypeInvalid, .templateInconsistent,
            .templateIncomplete, .dataLengthRange, .argumentsBad,
        ].contains(error.returnValue)
    }

    static var checkValueBytes: Int { 3 }
}
