// The parts of OpenSSL's X.509 interface that issuing needs.

import COpenSSL
import Foundation

/// A private key.
final class SigningKey {
    fileprivate let pointer: OpaquePointer

    /// Generates a key on P-256.
    init() throws(CertificateProblem) {
        let context = try require(EVP_PKEY_CTX_new_from_name(nil, "EC", nil))
        defer { EVP_PKEY_CTX_free(context) }
        var key: OpaquePointer?
        try check(EVP_PKEY_keygen_init(context))
        try check(EVP_PKEY_CTX_set_group_name(context, "P-256"))
        try check(EVP_PKEY_generate(context, &key))
        pointer = try require(key)
    }

    init?(pem: String) {
        guard let key = reading(pem, { COpenSSL_read_private_key($0, nil) }) else { return nil }
        pointer = key
    }

    deinit { EVP_PKEY_free(pointer) }

    func pem() throws(CertificateProblem) -> String {
        try written { PEM_write_bio_PrivateKey($0, pointer, nil, nil, 0, nil, nil) }
    }
}

/// A certificate that has been read, or one that is being issued.
final class X509Certificate {
    private let pointer: OpaquePointer

    private init(_ pointer: OpaquePointer) { self.pointer = pointer }

    deinit { X509_free(pointer) }

    // MARK: Reading

    /// All certificates of a PEM text; at least one.
    static func all(in pem: String) throws(CertificateProblem) -> [X509Certificate] {
        let all = reading(pem) { source -> [X509Certificate]? in
            var all: [X509Certificate] = []
            while let next = COpenSSL_read_certificate(source) { all.append(X509Certificate(next)) }
            return COpenSSL_is_end_of_pem(ERR_peek_last_error()) != 0 ? all : nil
        }
        guard let all, !all.isEmpty else { throw .certificateUnreadable }
        return all
    }

    func belongs(to key: SigningKey) -> Bool {
        X509_get0_pubkey(pointer).map { EVP_PKEY_eq($0, key.pointer) == 1 } ?? false
    }

    var isAuthority: Bool { X509_get_extension_flags(pointer) & UInt32(EXFLAG_CA) != 0 }

    var endsAt: Date {
        var parts = tm()
        guard ASN1_TIME_to_tm(X509_get0_notAfter(pointer), &parts) == 1 else { return .distantPast }
        return Date(timeIntervalSince1970: TimeInterval(timegm(&parts)))
    }

    var organizations: [String] {
        let subject = X509_get_subject_name(pointer)
        return (0..<X509_NAME_entry_count(subject)).compactMap { index in
            let entry = X509_NAME_get_entry(subject, index)
            guard OBJ_obj2nid(X509_NAME_ENTRY_get_object(entry)) == NID_organizationName else { return nil }
            let value = X509_NAME_ENTRY_get_data(entry)
            let bytes = UnsafeBufferPointer(
                start: ASN1_STRING_get0_data(value), count: Int(ASN1_STRING_length(value)))
            return String(decoding: bytes, as: UTF8.self)
        }
    }

    /// The URIs among the subject alternative names.
    var uris: [String] {
        var uris: [String] = []
        var buffer = [CChar](repeating: 0, count: 1_024)
        for index in Int32(0)... {
            let length = COpenSSL_subject_uri(pointer, index, &buffer, Int32(buffer.count))
            if length == -1 { break }
            guard length >= 0 else { continue }
            uris.append(
                String(decoding: buffer.prefix(Int(length)).map(UInt8.init(bitPattern:)), as: UTF8.self))
        }
        return uris
    }

    func pem() throws(CertificateProblem) -> String { try written { PEM_write_bio_X509($0, pointer) } }

    // MARK: Issuing

    /// Begins a certificate for a key.
    static func request(
        for key: SigningKey, organization: String, commonName: String, uri: String? = nil,
        hosts: [HostName] = []
    ) throws(CertificateProblem) -> X509Certificate {
        let new = X509Certificate(try require(X509_new()))
        try check(X509_set_pubkey(new.pointer, key.pointer))
        for (type, value) in [(NID_organizationName, organization), (NID_commonName, commonName)] {
            let subject = X509_get_subject_name(new.pointer)
            try check(X509_NAME_add_entry_by_NID(subject, type, V_ASN1_UTF8STRING, value, -1, -1, 0))
        }
        guard let uri else { return new }
        let names = try require(GENERAL_NAMES_new())
        defer { GENERAL_NAMES_free(names) }
        for (type, value) in [(GEN_URI, uri)] + hosts.map({ ($0.isAddress ? GEN_IPADD : GEN_DNS, $0.text) }) {
            try check(OPENSSL_sk_push(names, try require(a2i_GENERAL_NAME(nil, nil, nil, type, value, 0))))
        }
        try check(X509_add1_ext_i2d(new.pointer, NID_subject_alt_name, UnsafeMutableRawPointer(names), 0, 0))
        return new
    }

    /// Begins a certificate with this one's key and names.
    func renewalRequest() throws(CertificateProblem) -> X509Certificate {
        guard let names = X509_get_ext(pointer, X509_get_ext_by_NID(pointer, NID_subject_alt_name, -1)) else {
            throw .nobody
        }
        let new = X509Certificate(try require(X509_new()))
        try check(X509_set_pubkey(new.pointer, try require(X509_get0_pubkey(pointer))))
        try check(X509_set_subject_name(new.pointer, X509_get_subject_name(pointer)))
        try check(X509_add_ext(new.pointer, names, -1))
        return new
    }

    /// Completes a request.
    /// - Parameter extensions: Names and values in the syntax of x509v3_config(5).
    func sign(
        as issuer: X509Certificate, with key: SigningKey, from start: Date, until end: Date,
        extensions: KeyValuePairs<String, String>
    ) throws(CertificateProblem) {
        let serial = try require(BN_new())
        defer { BN_free(serial) }
        // The longest positive number that fits the 20 bytes of RFC 5280.
        try check(BN_rand(serial, 159, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY))
        _ = try require(BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(pointer)))
        try check(X509_set_version(pointer, Int(X509_VERSION_3)))
        try check(X509_set_issuer_name(pointer, X509_get_subject_name(issuer.pointer)))
        _ = try require(ASN1_TIME_set(X509_getm_notBefore(pointer), time_t(start.timeIntervalSince1970)))
        _ = try require(ASN1_TIME_set(X509_getm_notAfter(pointer), time_t(end.timeIntervalSince1970)))
        var context = X509V3_CTX()
        X509V3_set_ctx(&context, issuer.pointer, pointer, nil, nil, 0)
        var all = [("subjectKeyIdentifier", "hash")] + extensions.map { ($0.key, $0.value) }
        if issuer !== self, X509_get0_subject_key_id(issuer.pointer) != nil {
            all.append(("authorityKeyIdentifier", "keyid"))
        }
        for (name, value) in all {
            let encoded = try require(X509V3_EXT_nconf(nil, &context, name, value))
            defer { X509_EXTENSION_free(encoded) }
            try check(X509_add_ext(pointer, encoded, -1))
        }
        // The default is SHA-256, or no digest for Edwards curves.
        let isLargeCurve = EVP_PKEY_is_a(key.pointer, "EC") == 1 && EVP_PKEY_get_bits(key.pointer) > 256
        try check(X509_sign(pointer, key.pointer, isLargeCurve ? EVP_sha384() : nil))
    }
}

private func reading<Value>(_ text: String, _ body: (OpaquePointer) -> Value?) -> Value? {
    defer { ERR_clear_error() }
    return text.withCString { characters in
        guard let source = BIO_new_mem_buf(characters, -1) else { return nil }
        defer { BIO_free(source) }
        return body(source)
    }
}

private func written(by body: (OpaquePointer) -> Int32) throws(CertificateProblem) -> String {
    let sink = try require(BIO_new(BIO_s_mem()))
    defer { BIO_free(sink) }
    try check(body(sink))
    var bytes = [UInt8](repeating: 0, count: BIO_ctrl_pending(sink))
    try check(BIO_read(sink, &bytes, Int32(bytes.count)))
    return String(decoding: bytes, as: UTF8.self)
}

private func check(_ result: Int32) throws(CertificateProblem) { _ = try require(result > 0 ? result : nil) }

private func require<Value>(_ value: Value?) throws(CertificateProblem) -> Value {
    if let value { return value }
    defer { ERR_clear_error() }
    throw .refused(
        ERR_reason_error_string(ERR_peek_last_error()).map { String(cString: $0) } ?? "OpenSSL failed")
}
