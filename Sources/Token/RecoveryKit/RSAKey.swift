internal import COpenSSL
import ClusterModel

// RSA keys in software: a recovery key that has been generated or combined from shares, and public keys in files.

package struct RecoveryError: Error, CustomStringConvertible {
    package let description: String

    package init(_ description: String) {
        ERR_clear_error()
        self.description = description
    }
}

/// The private half of a recovery key.
package protocol RecoveryDecryptor {
    var publicKey: TransportPublicKey { get }

    /// RSA-OAEP with an empty label.
    func decrypt(_ data: [UInt8], usesSHA256: Bool) throws(RecoveryError) -> [UInt8]
}

package final class RSAKey: RecoveryDecryptor {
    private let key: OpaquePointer
    package let publicKey: TransportPublicKey

    private init(taking key: OpaquePointer?, or problem: String) throws(RecoveryError) {
        func number(_ name: String) -> [UInt8]? {
            var value: OpaquePointer?
            guard EVP_PKEY_get_bn_param(key, name, &value) == 1 else { return nil }
            defer { BN_free(value) }
            var bytes = [UInt8](repeating: 0, count: Int(BN_num_bits(value) + 7) / 8)
            BN_bn2bin(value, &bytes)
            return bytes
        }
        guard let key, let modulus = number("n"), let exponent = number("e") else {
            EVP_PKEY_free(key)
            throw RecoveryError(problem)
        }
        self.key = key
        publicKey = TransportPublicKey(modulus: modulus, publicExponent: exponent)
    }

    deinit { EVP_PKEY_free(key) }

    package convenience init(generatingBits bits: Int32) throws(RecoveryError) {
        let context = EVP_PKEY_CTX_new_id(EVP_PKEY_RSA, nil)
        defer { EVP_PKEY_CTX_free(context) }
        var key: OpaquePointer?
        if EVP_PKEY_keygen_init(context) == 1, EVP_PKEY_CTX_set_rsa_keygen_bits(context, bits) == 1 {
            EVP_PKEY_keygen(context, &key)
        }
        try self.init(taking: key, or: "an RSA key cannot be generated")
    }

    /// Reads PKCS #1 or PKCS #8.
    package convenience init(privateDER der: [UInt8]) throws(RecoveryError) {
        try self.init(
            taking: der.parsed { d2i_AutoPrivateKey(nil, $0, $1) }, or: "it is not an RSA private key")
    }

    /// Reads a SubjectPublicKeyInfo, a PKCS #1 public key or a certificate.
    package convenience init(publicDER der: [UInt8]) throws(RecoveryError) {
        let certificate = der.parsed { d2i_X509(nil, $0, $1) }
        defer { X509_free(certificate) }
        let key =
            certificate.flatMap(X509_get_pubkey) ?? der.parsed { d2i_PUBKEY(nil, $0, $1) }
            ?? der.parsed { d2i_PublicKey(EVP_PKEY_RSA, nil, $0, $1) }
        try self.init(taking: key, or: "it is not an RSA public key or certificate in PEM or DER")
    }

    /// PKCS #1. The caller erases it.
    package var privateDER: [UInt8] { encoded { i2d_PrivateKey(key, $0) } }

    /// SubjectPublicKeyInfo.
    package var publicDER: [UInt8] { encoded { i2d_PUBKEY(key, $0) } }

    private func encoded(_ write: (UnsafeMutablePointer<UnsafeMutablePointer<UInt8>?>?) -> Int32) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: Int(max(0, write(nil))))
        bytes.withUnsafeMutableBufferPointer { buffer in
            var position = buffer.baseAddress
            if !buffer.isEmpty { _ = write(&position) }
        }
        return bytes
    }

    package func decrypt(_ data: [UInt8], usesSHA256: Bool) throws(RecoveryError) -> [UInt8] {
        let context = EVP_PKEY_CTX_new(key, nil)
        defer { EVP_PKEY_CTX_free(context) }
        var output = [UInt8](repeating: 0, count: publicKey.modulus.count)
        var length = output.count
        guard EVP_PKEY_decrypt_init(context) == 1,
            EVP_PKEY_CTX_set_rsa_padding(context, RSA_PKCS1_OAEP_PADDING) == 1,
            EVP_PKEY_CTX_set_rsa_oaep_md(context, usesSHA256 ? EVP_sha256() : EVP_sha1()) == 1,
            EVP_PKEY_decrypt(context, &output, &length, data, data.count) == 1
        else { throw RecoveryError("the recovery key cannot decrypt it") }
        output.removeLast(output.count - length)
        return output
    }
}

extension [UInt8] {
    package mutating func erase() { withUnsafeMutableBytes { OPENSSL_cleanse($0.baseAddress, $0.count) } }

    /// Calls one of OpenSSL's d2i functions.
    func parsed(_ read: (UnsafeMutablePointer<UnsafePointer<UInt8>?>, Int) -> OpaquePointer?)
        -> OpaquePointer?
    {
        withUnsafeBufferPointer { buffer in
            var position = buffer.baseAddress
            return buffer.isEmpty ? nil : read(&position, buffer.count)
        }
    }
}
