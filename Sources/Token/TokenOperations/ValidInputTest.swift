import ClusterModel
import PKCS11

// An HSM whose audit log is full still opens sessions and returns random numbers, but rejects every use of a key. Its
// rejection of some input means something only if it accepts input of the same kind that is known to be valid.

/// The kinds of input that another party chooses.
package enum InputKind: Sendable {
    case ciphertext, mac, signature, wrappedKey, publicValue, object
}

extension TokenOperator {
    /// Gives the HSM valid input for a session key. Throws whatever error it returns.
    package func submitValidInput(_ kind: InputKind) throws {
        let block: [UInt8] = TestVectors.plaintext
        switch kind {
        case .ciphertext:
            _ = try withTestKey(uses: [.decrypt]) { try session.decrypt(block, with: $0, using: .aesECB) }
        case .mac:
            try withTestKey(uses: [.sign, .verify]) { key in
                let mac: [UInt8] = try session.sign(block, with: key, using: .aesCMAC)
                try session.checkSignature(mac, of: block, with: key, using: .aesCMAC)
            }
        case .signature:
            try withTestPublicKey { key in
                try session.checkSignature(
                    TestVectors.signature, of: SHA256.hash(block), with: key, using: .ecdsa)
            }
        case .wrappedKey: try unwrapValidKey()
        case .publicValue:
            _ = try withTestPair(use: .derive) { key, _ in try agreement(key, with: TestVectors.point) }
        case .object: try withTestPublicKey { _ in }
        }
    }

    private func unwrapValidKey() throws {
        let done: Void? = try unlessPolicyRefuses {
            try withTestKey(uses: [.wrap, .unwrap]) { key in
                let subject: ObjectHandle = try session.generateKey(
                    .aesKeyGeneration, template: WrappingKeyTemplate.source)
                let wrapped: [UInt8] = try withTemporary(subject) {
                    try session.wrapKey($0, under: key, using: .aesKeyWrap)
                }
                try session.destroyObject(unwrapOneTimeKey(wrapped, with: key, using: .aesKeyWrap))
            }
        }
        guard done == nil else { return }
        // An HSM that exports nothing can still unwrap with its transport key.
        guard let key = try privateTransportKeys().first, let half = try publicHalf(ofTransportKey: key)
        else {
            throw EndpointFailure(.mechanismMissing, detail: "the token has no transport key")
        }
        let transport = TrialTransportKey(privateKey: key, publicKey: half)
        if (try? unwrapTemporaryKey(with: transport, .sha256)) == nil {
            try unwrapTemporaryKey(with: transport, .sha1)
        }
    }

    private func withTestPublicKey(_ body: (ObjectHandle) throws -> Void) throws {
        let template = Template {
            ($0[.objectClass], $0[.keyType]) = (.publicKey, KeyType(rawValue: UInt(CKK.EC)))
            ($0[.token], $0[.verify]) = (false, true)
            ($0[.ecParameters], $0[.ecPoint]) = (
                KeyTypeDescriptor.p256.value, DER.octetString(TestVectors.point)
            )
        }
        try withTemporary(try session.createObject(template), body)
    }
}
