// Certificates with a chosen key type, issuer and digest, which `TestAuthority` does not offer.

import CertificateFixture
import Foundation
import TransportSecurity

struct TestCertificate {
    enum Key: String {
        case rsa1024 = "rsa:1024"
        case rsa2048 = "rsa:2048"
        case rsaPSS = "rsa-pss -pkeyopt rsa_keygen_bits:2048"
        case p256 = "ec -pkeyopt ec_paramgen_curve:P-256"
        case p384 = "ec -pkeyopt ec_paramgen_curve:P-384"
        case p521 = "ec -pkeyopt ec_paramgen_curve:P-521"
        case ed25519, ed448
    }

    private let authority: TestAuthority
    private let base: String
    /// This certificate and its issuers, without the root, in PEM.
    private var chain = ""
    var path: String { base + ".pem" }

    /// A new root CA.
    init() throws {
        authority = try TestAuthority()
        base = authority.folder + "/ca"
    }

    private init(_ key: Key, issuer: Self, days: Int = 1, digest: String? = nil, extensions: [String]) throws
    {
        let name = UUID().uuidString
        authority = issuer.authority
        base = authority.folder + "/" + name
        try TestAuthority.openssl(
            [
                "req", "-new", "-noenc", "-keyout", base + ".key", "-out", base + ".csr", "-subj",
                "/CN=\(name)", "-newkey",
            ]
                + key.rawValue.components(separatedBy: " ") + extensions.flatMap { ["-addext", $0] })
        try TestAuthority.openssl(
            [
                "x509", "-req", "-in", base + ".csr", "-CA", issuer.path, "-CAkey", issuer.base + ".key",
                "-copy_extensions", "copy", "-days", "\(days)", "-out", path,
            ] + (digest.map { ["-" + $0] } ?? []))
        chain = try String(contentsOfFile: path, encoding: .utf8) + issuer.chain
        try chain.write(toFile: base + ".chain", atomically: false, encoding: .utf8)
    }

    func issueCA(_ key: Key = .p256) throws -> Self {
        try Self(
            key, issuer: self, extensions: ["basicConstraints=critical,CA:TRUE", "keyUsage=keyCertSign"])
    }

    func issue(
        _ key: Key = .p256, days: Int = 1, digest: String? = nil, usage: String = "serverAuth,clientAuth"
    ) throws -> Self {
        try Self(
            key, issuer: self, days: days, digest: digest,
            extensions: [
                "basicConstraints=CA:FALSE", "extendedKeyUsage=\(usage)",
                "subjectAltName=URI:hsmcluster://test/node/1,DNS:localhost",
            ])
    }

    func identity(trusting anchor: Self) -> TransportIdentity {
        TransportIdentity(
            certificateChainPath: base + ".chain", privateKeyPath: base + ".key", authorityPath: anchor.path)
    }
}
