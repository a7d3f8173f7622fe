import ClusterModel
import PKCS11

// A recovery key in a PKCS#11 token on the operator's machine. The token only has to decrypt with RSA-OAEP, which smart
// cards can also do.

package final class OfflineToken: RecoveryDecryptor {
    private var session: Session
    private let key: ObjectHandle
    package let publicKey: TransportPublicKey

    /// Logs in once and finds the private key that has one of the fingerprints.
    package init(module path: String, token uri: String, pin: borrowing SecretBytes, fingerprints: [String])
        throws
    {
        let token = try Module(path: path).token(matching: TokenSelector(uri: uri))
        var session = try token.openSession(readWrite: false)
        try token.logIn(as: .user, pin: pin, through: &session)
        let template = Template {
            $0[.objectClass] = .privateKey
            $0[.keyType] = .rsa
        }
        var found: (ObjectHandle, TransportPublicKey)?
        for key in try session.findObjects(matching: template, limit: 1_000) where found == nil {
            let modulus = try session.attribute(.modulus, of: key) ?? []
            let candidate = TransportPublicKey(modulus: modulus, publicExponent: [1, 0, 1])
            if fingerprints.contains(candidate.fingerprint) { found = (key, candidate) }
        }
        guard let found else { throw RecoveryError("the token holds none of this backup's recovery keys") }
        (key, publicKey) = found
        self.session = session
    }

    package func decrypt(_ data: [UInt8], usesSHA256: Bool) throws(RecoveryError) -> [UInt8] {
        do {
            return try session.decrypt(data, with: key, using: .rsaOAEP(hash: usesSHA256 ? .sha256 : .sha1))
        } catch {
            throw RecoveryError("the token cannot decrypt it: \(error)")
        }
    }
}
