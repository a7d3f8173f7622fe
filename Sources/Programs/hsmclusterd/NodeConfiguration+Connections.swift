// The part of `--check` that finds certificates with which a node starts, but cannot be reached or cannot reach etcd.

import ClusterConfiguration
import Coordinator
import EtcdClient
import HTTPSSecurity
import TransportSecurity

extension NodeConfiguration {
    func connectionProblem() -> String? {
        for library in TLSLibrary.allCases where !library.accepts(identity) {
            let port = library == .openSSL ? "peer and application ports" : "API port"
            return
                "a TLS handshake with \(tls.certificate) fails on the \(port): the certificate must allow digital "
                + "signatures, and it and its CAs need RSA (2,048 bits or more), P-256, P-384, P-521 or Ed25519 keys, "
                + "without SHA-1"
        }
        if let host = nodes.first(where: { $0.id == node })?.api.address.host,
            (try? CertificateChain(der: ExportedIdentity(identity).chain, from: ""))?.isValid(for: host)
                != true
        {
            return "\(tls.certificate) does not name \(host), this node's API address, so clients reject it: "
                + "issue it for that address"
        }
        return etcd.flatMap(EtcdClient.problem)
    }
}
