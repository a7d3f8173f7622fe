internal import COpenSSL
import ClusterModel
internal import SoftwareVault

// A key from a backup, in the memory of the machine that holds the recovery key. It is unwrapped here because the HSM
// that wrapped it and the HSM that receives it may have no wrapping algorithm in common.

package final class OpenedKey {
    private var value: [UInt8]
    private let isPrivateKey: Bool

    /// - Parameter secretBytes: The length of a secret key; nil for a private key.
    package init(_ wrapped: WrappedKey, secretBytes: Int?, with decryptor: any RecoveryDecryptor)
        throws(RecoveryError)
    {
        isPrivateKey = secretBytes == nil
        if wrapped.way == .direct {
            value = try decryptor.decrypt(wrapped.encryptedKey, usesSHA256: wrapped.usesSHA256)
        } else {
            var key = try decryptor.decrypt(wrapped.encryptedWrappingKey, usesSHA256: wrapped.usesSHA256)
            defer { key.erase() }
            value = try Self.unwrap(wrapped.encryptedKey, under: key, wrapped.way)
        }
        // Some HSMs pad the key to a multiple of eight bytes before they wrap it.
        guard let length = secretBytes ?? Self.lengthOfPrivateKey(value),
            (1...max(1, value.count)).contains(length),
            (0...8).contains(value.count - length)
        else { throw RecoveryError("the unwrapped value is not a key of the listed type") }
        value.removeLast(value.count - length)
    }

    deinit { value.erase() }

    /// The check value of a master key.
    package func checkValue(_ algorithm: KeyAlgorithm) -> String? {
        guard value.count == algorithm.keyBytes else { return nil }
        let zeros = [UInt8](repeating: 0, count: algorithm.blockBytes)
        return (try? SoftwareVault.encrypt(zeros, under: value, algorithm)).map {
            Hex.encode(Array($0.prefix(3))).uppercased()
        }
    }

    /// Whether two copies of a secret key differ. HSMs encode private keys differently.
    /// - Parameter hasParityBits: True for a DES key, whose parity bits only some HSMs set.
    package func contradicts(_ other: OpenedKey, hasParityBits: Bool) -> Bool {
        let ignored: UInt8 = hasParityBits ? 1 : 0
        return !isPrivateKey && !value.elementsEqual(other.value) { $0 | ignored == $1 | ignored }
    }

    package func isIdentical(to other: OpenedKey) -> Bool { value == other.value }

    /// The modulus of an RSA key.
    package var modulus: [UInt8]? { try? RSAKey(privateDER: value).publicKey.modulus }

    /// The key wrapped for an HSM; nil if the HSM supports no suitable algorithm.
    package func wrapped(for destination: TransportPublicKey) throws(RecoveryError) -> WrappedKey? {
        let isAligned = value.count >= 16 && value.count.isMultiple(of: 8)
        let fitsRSA = value.count <= destination.modulus.count - 66
        let ways: [KeyWrap] =
            isPrivateKey
            ? KeyWrap.ofPrivateKeys
            : (isAligned ? [.plain] : []) + (fitsRSA ? [.direct] : []) + [.padded, .cbc]
        guard let way = ways.first(where: destination.opens) else { return nil }
        var input = value + [UInt8](repeating: 0, count: way == .plain ? -value.count & 7 : 0)
        defer { input.erase() }
        do {
            return try SoftwareVault.wrap(input, in: [way], for: destination)
        } catch {
            throw RecoveryError(error.detail)
        }
    }

    private static func lengthOfPrivateKey(_ der: [UInt8]) -> Int? {
        der.withUnsafeBufferPointer { buffer in
            var position = buffer.baseAddress
            guard let start = position, let key = d2i_PKCS8_PRIV_KEY_INFO(nil, &position, buffer.count) else {
                return nil
            }
            PKCS8_PRIV_KEY_INFO_free(key)
            return position.map { $0 - start }
        }
    }

    private static func unwrap(_ data: [UInt8], under key: [UInt8], _ way: KeyWrap) throws(RecoveryError)
        -> [UInt8]
    {
        let failure = RecoveryError("the wrapped key is damaged")
        guard key.count == 32, (16...EndpointLimits.blobBytes).contains(data.count),
            let context = EVP_CIPHER_CTX_new()
        else { throw failure }
        defer { EVP_CIPHER_CTX_free(context) }
        EVP_CIPHER_CTX_set_flags(context, EVP_CIPHER_CTX_FLAG_WRAP_ALLOW)
        let cipher =
            way == .cbc ? EVP_aes_256_cbc() : way == .padded ? EVP_aes_256_wrap_pad() : EVP_aes_256_wrap()
        let vector: [UInt8]? = way == .cbc ? [UInt8](repeating: 0, count: 16) : nil
        var output = [UInt8](repeating: 0, count: data.count + 16)
        var (first, last): (Int32, Int32) = (0, 0)
        let isDone = output.withUnsafeMutableBufferPointer { buffer in
            EVP_DecryptInit_ex(context, cipher, nil, key, vector) == 1
                && EVP_DecryptUpdate(context, buffer.baseAddress, &first, data, Int32(data.count)) == 1
                && first >= 0
                && EVP_DecryptFinal_ex(context, buffer.baseAddress?.advanced(by: Int(first)), &last) == 1
        }
        guard isDone else {
            output.erase()
            throw failure
        }
        output.removeLast(output.count - Int(first + last))
        return output
    }
}
