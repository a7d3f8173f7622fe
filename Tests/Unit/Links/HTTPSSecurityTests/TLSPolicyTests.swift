// OpenSSL and NIOSSL accept and reject the same certificates, except for the differences that `TLSPolicy` lists.

import HTTPSSecurity
import NIOSSL
import Testing
import TransportSecurity

@Suite struct TLSPolicyTests {
    private let root: TestCertificate

    init() throws { root = try TestCertificate() }

    /// Expects that exactly `libraries` accept the certificate, from a client and from a server. NIOSSL presents it by
    /// default, because it does not verify its own certificate first.
    private func expect(
        _ certificate: TestCertificate, under anchor: TestCertificate, acceptedBy libraries: [TLSLibrary],
        presentedBy presenter: TLSLibrary = .nioSSL, sourceLocation: SourceLocation = #_sourceLocation
    ) throws {
        let (own, other) = (
            try anchor.issue().identity(trusting: anchor), certificate.identity(trusting: anchor)
        )
        for library in TLSLibrary.allCases {
            let asClient = try library.peer(.client, own).authenticates(with: presenter.peer(.server, other))
            let asServer = try presenter.peer(.client, other).authenticates(with: library.peer(.server, own))
            #expect(asClient == libraries.contains(library), "\(library)", sourceLocation: sourceLocation)
            #expect(asServer == libraries.contains(library), "\(library)", sourceLocation: sourceLocation)
        }
    }

    @Test(arguments: [TestCertificate.Key.rsa2048, .p256, .p384, .p521, .ed25519])
    func bothAcceptKeyType(_ key: TestCertificate.Key) throws {
        let certificate = try root.issueCA(key).issue(key)
        for presenter in TLSLibrary.allCases {
            try expect(certificate, under: root, acceptedBy: TLSLibrary.allCases, presentedBy: presenter)
        }
    }

    @Test func intermediateAnchorAdmitsOnlyItsOwnCertificates() throws {
        let anchor = try root.issueCA()
        try expect(anchor.issue(), under: anchor, acceptedBy: TLSLibrary.allCases)
        try expect(root.issueCA().issue(), under: anchor, acceptedBy: [])
        try expect(root.issue(), under: anchor, acceptedBy: [])
    }

    @Test func bothRejectInvalidCertificates() throws {
        try expect(TestCertificate().issue(), under: root, acceptedBy: [])
        try expect(root.issue(days: -1), under: root, acceptedBy: [])
        try expect(root.issue(usage: "codeSigning"), under: root, acceptedBy: [])
        try expect(root.issue().issue(), under: root, acceptedBy: [])
    }

    @Test(arguments: ["localhost", "other.invalid"])
    func httpsClientVerifiesTheHostName(_ host: String) throws {
        let (files, anchors) = (try root.issue().identity(trusting: root), try TrustAnchors(root.path))
        defer { withExtendedLifetime(anchors) {} }
        let client = try TLSPeer(
            .client, .client(ExportedIdentity(files), trusting: anchors, minimumVersion: .tls13), host: host)
        #expect(
            try client.authenticates(with: TLSLibrary.nioSSL.peer(.server, files)) == (host == "localhost"))
    }

    @Test func httpsStillAcceptsWhatReleasedVersionsDid() throws {
        try expect(root.issue(.rsa1024), under: root, acceptedBy: [.nioSSL])
        try expect(root.issue(digest: "sha1"), under: root, acceptedBy: [.nioSSL])
        let fourth = try root.issueCA().issueCA().issueCA().issueCA()
        try expect(fourth.issue(), under: root, acceptedBy: TLSLibrary.allCases)
        try expect(fourth.issueCA().issue(), under: root, acceptedBy: [.nioSSL])
    }

    @Test(arguments: [TestCertificate.Key.ed448, .rsaPSS])
    func openSSLStillAcceptsKeyType(_ key: TestCertificate.Key) throws {
        try expect(root.issue(key), under: root, acceptedBy: [.openSSL], presentedBy: .openSSL)
    }

    @Test func tls12RequiresTheLegacyVersion() throws {
        let files = try root.issue().identity(trusting: root)
        let (identity, anchors) = (try ExportedIdentity(files), try TrustAnchors(root.path))
        defer { withExtendedLifetime(anchors) {} }
        var old = try TLSConfiguration.client(identity, trusting: anchors, minimumVersion: .tls12)
        old.maximumTLSVersion = .tlsv12
        for library in TLSLibrary.allCases {
            #expect(try !TLSPeer(.client, old).authenticates(with: library.peer(.server, files)))
        }
        let server = try TLSPeer(
            .server, .server(identity, trusting: anchors, minimumVersion: TLSPolicy.legacyVersion))
        #expect(try TLSPeer(.client, old).authenticates(with: server))
    }

    /// The CA file for etcd may be a system bundle, which is too large for the cluster's own CA file.
    @Test func intermediateInLargeBundleIsAnAnchor() throws {
        let issuer = try root.issueCA()
        let files = try issuer.issue().identity(trusting: issuer)
        let unrelated = try TestCertificate()
        let bundle = try (Array(repeating: unrelated.path, count: 150) + [issuer.path]).flatMap {
            try NIOSSLCertificate.fromPEMFile($0).map { try $0.toDERBytes() }
        }
        let anchors = try TrustAnchors(der: bundle, from: "bundle")
        defer { withExtendedLifetime((anchors, unrelated)) {} }
        let client = try TLSPeer(
            .client, .client(ExportedIdentity(files), trusting: anchors, minimumVersion: .tls12))
        #expect(try client.authenticates(with: TLSLibrary.openSSL.peer(.server, files)))
        #expect(throws: TransportSetupError.self) { try TrustAnchors(der: [[1, 2, 3]], from: "bundle") }
    }
}
