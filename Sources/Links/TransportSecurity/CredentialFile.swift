// Reads certificates and keys in the formats in which CAs issue them: PEM (also with a byte order mark or in UTF-16),
// DER, PKCS#7, PKCS#12 and encrypted keys. The content decides, not the file name.

import COpenSSL
import ClusterModel

/// The content of a certificate or key file, erased when it is released.
final class CredentialFile {
    private let path: String
    private var bytes: [UInt8]
    /// Terminated by a zero byte; empty if none is configured.
    private var passphrase: [UInt8]

    init(_ path: String, isSecret: Bool, passphrase: SecretValue?) throws(TransportSetupError) {
        self.path = path
        bytes = try SystemCalls.contents(of: path, isSecret: isSecret)
        self.passphrase = passphrase.map { $0.bytes() + [0] } ?? []
        if !isDER, let text = try? PlainText.bytes(bytes) {
            bytes.zero()
            bytes = text
        }
        // Concatenated files have byte order marks in the middle, which would hide the next PEM block.
        for index in bytes.indices where !isDER && bytes[index...].starts(with: [0xEF, 0xBB, 0xBF]) {
            bytes.replaceSubrange(index..<index + 3, with: [0x0A, 0x0A, 0x0A])
        }
    }

    deinit {
        bytes.zero()
        passphrase.zero()
    }

    private lazy var isDER = bytes.first == 0x30 && !contains("-----BEGIN")

    /// All certificates, which the caller frees. Empty if the file is damaged or has none.
    func certificates() throws(TransportSetupError) -> [OpaquePointer] {
        if let archive = try archive() {
            EVP_PKEY_free(archive.key)
            return archive.certificates
        }
        let bundle = Self.drain(reading { COpenSSL_read_bundle($0, isDER ? 0 : 1) })
        guard bundle.isEmpty else { return bundle }
        return reading { source in
            var found: [OpaquePointer] = []
            while let next = isDER ? d2i_X509_bio(source, nil) : COpenSSL_read_certificate(source) {
                found.append(next)
            }
            if isDER || COpenSSL_is_end_of_pem(.init(OpenSSLErrors.last())) == 1 { return found }
            for certificate in found { X509_free(certificate) }
            return []
        }
    }

    /// The private key, which the caller frees.
    func privateKey() throws(TransportSetupError) -> OpaquePointer {
        var key: OpaquePointer?
        var isEncrypted = false
        if let archive = try archive() {
            for certificate in archive.certificates { X509_free(certificate) }
            key = archive.key
        } else if !isDER {
            key = reading { source in withPassphrase { COpenSSL_read_private_key(source, $0) } }
            isEncrypted = contains("ENCRYPTED")
        } else if let envelope = reading({ d2i_PKCS8_bio($0, nil) }) {
            X509_SIG_free(envelope)
            key = reading { source in withPassphrase { COpenSSL_read_encrypted_key(source, $0) } }
            isEncrypted = true
        } else {
            key = reading { d2i_PrivateKey_bio($0, nil) }
        }
        guard let key else {
            throw isEncrypted ? passphraseError : .notPEM(path: path, expected: "PRIVATE KEY")
        }
        return key
    }

    /// The content of a PKCS#12 file; nil for other formats.
    private func archive() throws(TransportSetupError) -> (
        key: OpaquePointer?, certificates: [OpaquePointer]
    )? {
        guard isDER, let archive = reading({ d2i_PKCS12_bio($0, nil) }) else { return nil }
        defer {
            PKCS12_free(archive)
            OpenSSLErrors.clear()
        }
        var (key, leaf, others): (OpaquePointer?, OpaquePointer?, OpaquePointer?) = (nil, nil, nil)
        func parse() -> Bool { withPassphrase { PKCS12_parse(archive, $0, &key, &leaf, &others) == 1 } }
        if !parse() {
            guard withPassphrase({ PKCS12_verify_mac(archive, $0, -1) == 1 }) else { throw passphraseError }
            // Older versions of Windows and Java encrypt the certificates with RC2.
            let legacy = OSSL_PROVIDER_try_load(nil, "legacy", 1)
            defer { if let legacy { OSSL_PROVIDER_unload(legacy) } }
            guard parse() else { throw .cipherUnsupported(path: path) }
        }
        return (key, (leaf.map { [$0] } ?? []) + Self.drain(others))
    }

    private var passphraseError: TransportSetupError {
        passphrase.isEmpty ? .privateKeyEncrypted(path: path) : .passphraseWrong(path: path)
    }

    private func contains(_ text: String) -> Bool {
        bytes.indices.contains { bytes[$0...].starts(with: text.utf8) }
    }

    private func withPassphrase<Value>(_ body: (UnsafePointer<CChar>?) -> Value) -> Value {
        passphrase.withUnsafeBytes { body($0.isEmpty ? nil : $0.bindMemory(to: CChar.self).baseAddress) }
    }

    private func reading<Value>(_ body: (OpaquePointer?) -> Value) -> Value {
        bytes.withUnsafeBytes { buffer in
            let source = BIO_new_mem_buf(buffer.baseAddress, Int32(buffer.count))
            OpenSSLErrors.clear()
            defer {
                BIO_free(source)
                OpenSSLErrors.clear()
            }
            return body(source)
        }
    }

    private static func drain(_ stack: OpaquePointer?) -> [OpaquePointer] {
        var certificates: [OpaquePointer] = []
        while let next = COpenSSL_shift(stack) { certificates.append(next) }
        COpenSSL_free_stack(stack)
        return certificates
    }
}

/// The passphrase of an encrypted key or PKCS#12 file.
package enum KeyPassphrase: Hashable, Sendable {
    /// The first line of a file, read whenever the key is.
    case file(String)
    case value(SecretValue)

    func read() throws(TransportSetupError) -> SecretValue {
        switch self {
        case .value(let value): return value
        case .file(let path):
            var stored = try SystemCalls.contents(of: path, isSecret: true)
            defer { stored.zero() }
            var text = (try? PlainText.bytes(stored)) ?? stored
            defer { text.zero() }
            var line = Array(text.prefix { $0 != 0x0A && $0 != 0x0D })
            return SecretValue(moving: &line)
        }
    }
}
