// A certificate authority that serves one cluster, for people who have none of their own: a key on P-256, its
// certificate, and the certificates that nodes and clients prove themselves with. Texts in PEM go in and out; whoever
// calls keeps the files. Source: RFC 5280.

import ClusterModel
import Foundation

/// What issues certificates.
package struct CertificateAuthority {
    /// The authority's certificate, for everybody.
    package let certificate: String
    private let issuer: X509Certificate
    private let key: SigningKey

    /// Clocks differ: a certificate is good a little before it is made.
    private static let backdating: TimeInterval = 3_600
    private static let day: TimeInterval = 86_400

    /// A new certificate, and its private key where one was made.
    package struct Issued {
        package var certificate: String
        package var key: String?
        package var endsAt: Date
        /// Whom it names.
        package var name: CertificateName?
    }

    /// Makes an authority for a cluster.
    package static func make(
        cluster: String, days: Int, at now: Date
    ) throws(CertificateProblem) -> Issued {
        guard CertificateName.isCluster(cluster) else { throw .clusterNameUnfit }
        let key = try SigningKey()
        let endsAt = now + Double(days) * day
        // Two authorities of one cluster need different names, or a chain could lead to the wrong one.
        let certificate = try X509Certificate.request(
            for: key, organization: cluster,
            commonName: "HSMCluster authority \(UUID().uuidString.prefix(8).lowercased())")
        try certificate.sign(
            as: certificate, with: key, from: now - backdating, until: endsAt,
            extensions: [
                "basicConstraints": "critical,CA:TRUE,pathlen:0", "keyUsage": "critical,keyCertSign,cRLSign",
            ])
        return Issued(certificate: try certificate.pem(), key: try key.pem(), endsAt: endsAt)
    }

    /// Reads an authority, of this program or another one.
    /// - Parameter certificates: PEM; of several certificates the one that belongs to the key counts.
    package init(certificates: String, key: String) throws(CertificateProblem) {
        guard let own = SigningKey(pem: key) else { throw .keyUnreadable }
        self.key = own
        let all = try X509Certificate.all(in: certificates)
        guard let issuer = all.first(where: { $0.belongs(to: own) }) else { throw .keyOfAnother }
        guard issuer.isAuthority else { throw .noAuthority }
        self.issuer = issuer
        certificate = try issuer.pem()
    }

    /// The cluster that it was made for; nil for an authority of another program.
    package var cluster: String? { issuer.organizations.first { CertificateName.isCluster($0) } }

    /// Makes a key and a certificate for it.
    /// - Parameter hosts: the names and addresses under which clients reach a node.
    package func issue(
        to name: CertificateName, hosts: [HostName] = [], days: Int, at now: Date
    ) throws(CertificateProblem) -> Issued {
        let key = try SigningKey()
        let request = try X509Certificate.request(
            for: key, organization: name.clusterName, commonName: "\(name.holder)", uri: name.description,
            hosts: hosts)
        var issued = try issue(request, days: days, at: now)
        issued.key = try key.pem()
        return issued
    }

    /// Issues a certificate anew: the same names for the same key, which need not be here.
    package func renew(_ pem: String, days: Int, at now: Date) throws(CertificateProblem) -> Issued {
        try issue(X509Certificate.all(in: pem)[0].renewalRequest(), days: days, at: now)
    }

    private func issue(_ request: X509Certificate, days: Int, at now: Date) throws(CertificateProblem)
        -> Issued
    {
        guard let name = CertificateName(among: request.uris) else { throw .nobody }
        guard cluster == nil || cluster == name.clusterName else { throw .otherCluster }
        guard issuer.endsAt > now else { throw .authorityEnded }
        // Nobody would accept it any longer than its authority.
        let endsAt = min(now + Double(days) * Self.day, issuer.endsAt)
        // Nodes call each other; clients only call.
        let usages = if case .node = name.holder { "serverAuth,clientAuth" } else { "clientAuth" }
        try request.sign(
            as: issuer, with: key, from: now - Self.backdating, until: endsAt,
            extensions: [
                "basicConstraints": "critical,CA:FALSE", "keyUsage": "critical,digitalSignature",
                "extendedKeyUsage": usages,
            ])
        return Issued(certificate: try request.pem(), endsAt: endsAt, name: name)
    }
}

/// Why no certificate is made. For people, without what files hold.
package enum CertificateProblem: Error, Hashable, Sendable {
    case clusterNameUnfit
    case keyUnreadable
    case certificateUnreadable
    case keyOfAnother
    case noAuthority
    case authorityEnded
    case nobody
    case otherCluster
    case refused(String)
}
