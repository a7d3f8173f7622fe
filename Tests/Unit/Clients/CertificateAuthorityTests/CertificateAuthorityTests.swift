import ClusterModel
import Foundation
import Testing
import TransportSecurity

@testable import CertificateAuthority

// What the authority issues has to satisfy the code that judges certificates at every start and every link.

@Suite struct CertificateAuthorityTests {
    /// Certificates know whole seconds.
    private let now = Date(timeIntervalSince1970: Date.now.timeIntervalSince1970.rounded(.down))
    private let folder = NSTemporaryDirectory() + "hsmcluster-authority-" + UUID().uuidString

    private func make(_ cluster: String = "production", days: Int = 10) throws -> CertificateAuthority {
        let made = try CertificateAuthority.make(cluster: cluster, days: days, at: now)
        return try CertificateAuthority(certificates: made.certificate, key: made.key ?? "")
    }

    /// Has the files read as a node or client would.
    private func with<Value>(
        _ issued: CertificateAuthority.Issued, _ authority: String,
        _ body: (TransportIdentity) throws -> Value
    ) throws -> Value {
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let identity = TransportIdentity(
            certificateChainPath: folder + "/a.pem", privateKeyPath: folder + "/a.key",
            authorityPath: folder + "/ca.pem")
        for (path, text) in [
            (identity.certificateChainPath, issued.certificate), (identity.privateKeyPath, issued.key ?? ""),
            (identity.authorityPath, authority),
        ] {
            try Data(text.utf8).write(to: URL(fileURLWithPath: path))
            try FileManager.default.setAttributes([.posixPermissions: 0o600], ofItemAtPath: path)
        }
        return try body(identity)
    }

    private func hosts(_ texts: String...) -> [HostName] { texts.compactMap(HostName.init) }

    @Test func aNodeAndAClientAreAcceptedUnderTheirNames() throws {
        let authority = try make()
        #expect(authority.cluster == "production")
        let node = try authority.issue(
            to: CertificateName(clusterName: "production", node: NodeID(3)),
            hosts: hosts("10.0.0.3", "fd00::3", "c"),
            days: 5, at: now)
        try with(node, authority.certificate) { identity in
            try identity.check(local: NodeID(3), clusterName: "production")
            #expect(throws: TransportSetupError.self) {
                try identity.check(local: NodeID(2), clusterName: "production")
            }
        }
        let name = CertificateName(clusterName: "production", client: "payments")
        let client = try authority.issue(to: name, days: 5, at: now)
        #expect(try with(client, authority.certificate) { try TLSContext.client($0).name } == name)
    }

    @Test func aRenewedCertificateFitsTheOldKeyAndNeverOutlivesItsAuthority() throws {
        let authority = try make(days: 10)
        let name = CertificateName(clusterName: "production", node: NodeID(1))
        let old = try authority.issue(to: name, hosts: hosts("a.example.org"), days: 2, at: now)
        var new = try authority.renew(old.certificate, days: 365, at: now)
        #expect(new.key == nil && new.name == name && new.certificate != old.certificate)
        new.key = old.key
        let validity = try with(new, authority.certificate) { identity in
            try TLSContext(identity: identity, expected: name).validity
        }
        let end = Int64(now.timeIntervalSince1970) + 10 * 86_400
        #expect(validity == CertificateValidity(endsAt: end, authorityEndsAt: end))
    }

    @Test func duringAChangeOfTheAuthorityBothAreTrusted() throws {
        let (old, new) = (try make(), try make())
        let name = CertificateName(clusterName: "production", node: NodeID(1))
        let before = try old.issue(to: name, hosts: hosts("a"), days: 2, at: now)
        var after = try new.renew(before.certificate, days: 2, at: now)
        after.key = before.key
        for issued in [before, after] {
            try with(issued, new.certificate + old.certificate) {
                try $0.check(local: NodeID(1), clusterName: "production")
            }
        }
        #expect(throws: TransportSetupError.self) {
            try with(before, new.certificate) { try $0.check(local: NodeID(1), clusterName: "production") }
        }
        // The file with both is good for issuing, too.
        let made = try CertificateAuthority.make(cluster: "production", days: 1, at: now)
        #expect(
            throws: Never.self,
            performing: {
                try CertificateAuthority(
                    certificates: old.certificate + made.certificate, key: made.key ?? "")
            })
    }

    @Test func whatCannotBeRightIsRefused() throws {
        let authority = try make()
        func refusal(_ body: () throws -> Void) -> CertificateProblem? {
            #expect(throws: CertificateProblem.self, performing: body)
        }
        #expect(refusal { _ = try make("two words") } == .clusterNameUnfit)
        let other = CertificateName(clusterName: "test", client: "a")
        #expect(refusal { _ = try authority.issue(to: other, days: 1, at: now) } == .otherCluster)
        let later = now + 11 * 86_400
        let name = CertificateName(clusterName: "production", client: "a")
        #expect(refusal { _ = try authority.issue(to: name, days: 1, at: later) } == .authorityEnded)
        #expect(refusal { _ = try authority.renew(authority.certificate, days: 1, at: now) } == .nobody)
        #expect(refusal { _ = try authority.renew("nothing", days: 1, at: now) } == .certificateUnreadable)
        let issued = try authority.issue(to: name, days: 1, at: now)
        #expect(
            refusal {
                _ = try CertificateAuthority(certificates: authority.certificate, key: issued.key ?? "")
            }
                == .keyOfAnother)
        #expect(
            refusal { _ = try CertificateAuthority(certificates: issued.certificate, key: issued.key ?? "") }
                == .noAuthority)
    }

    @Test(arguments: [
        "10.0.0.1:7100", "https://a", "10.0.0", "10.0.0.256", "", "-a", "a..b", "a b", "[::1]", "a_b",
        "*.example.org",
    ])
    func whatIsNoNameOfAMachineIsRefused(text: String) { #expect(HostName(text) == nil) }
}
