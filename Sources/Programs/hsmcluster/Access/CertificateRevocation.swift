// `hsmcluster certificates revoke|revoked`. Unlike the other certificate commands, these call the cluster.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel
import TransportSecurity

extension Certificates {
    struct Revoke: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Revoke a client or node certificate. Cannot be undone.",
            discussion: """
                The nodes reject it on all ports, including on open connections. Name the certificate file, \
                or the holder and the serial number from the audit log. Issue the replacement with a new key.

                If the file has been renewed in this place, its earlier certificates are revoked too.

                Examples:
                  hsmcluster certificates revoke anna.pem
                  hsmcluster certificates revoke --holder "client anna" --serial 5f3a09c2
                  hsmcluster certificates revoke node-3.pem --yes
                """)

        @Argument(help: "The certificate file.", completion: .file())
        var file: String?

        @Option(help: "'client NAME' or 'node NUMBER'.")
        var holder: String?

        @Option(help: "The serial number in hexadecimal.")
        var serial: String?

        @Flag(help: "Do not ask before revoking a node's certificate.")
        var yes = false

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let (access, cluster) = try options.reading { () throws(CommandFailure) in try options.access() }
            let body = try options.reading { () throws(CommandFailure) in try target(in: cluster) }
            if body.certificate.holder.hasPrefix("node"), !yes {
                let effect =
                    "If \(body.certificate.holder) uses this certificate, it is disconnected until it has a new one."
                guard Terminal.isInteractive else {
                    return try options.fail(.usage(effect, whatToDo: "Run the command again with --yes."))
                }
                guard Terminal.confirms("\(effect) Revoke it?") else { return try options.fail(.declined) }
            }
            let history = try options.reading { () throws(CommandFailure) in
                try file.flatMap(CertificateHistory.init)
            }
            let earlier = (history?.predecessors ?? []).compactMap {
                try? Self.request(holder: $0.holder, serial: $0.serial)
            }
            try await options.perform(access: access) { client throws(ManagementClientError) in
                // These come first, because the caller may be revoking its own certificate.
                for predecessor in earlier {
                    _ = try await client.call(API.revokeCertificate, body: predecessor)
                    Terminal.note("Revoked the earlier certificate of \(predecessor.certificate).")
                }
                let revoked = try await client.call(
                    API.revokeCertificate, body: body, requestID: request.idOrNew)
                if options.output == .json {
                    Output.json(revoked)
                } else {
                    print("Revoked the certificate of \(revoked).")
                }
                if let history, (try? history.record(revoked: true)) == nil {
                    Terminal.note("note: the revocation cannot be recorded beside the file. Do not renew it.")
                }
            }
        }

        private func target(in cluster: String?) throws(CommandFailure) -> RevokeCertificate {
            switch (file, holder, serial) {
            case (let file?, nil, nil):
                let found = try options.certificate(in: file)
                guard cluster == nil || found.name.clusterName == cluster else {
                    throw .usage("The certificate belongs to another cluster, \(found.name.clusterName).")
                }
                return try Self.request(holder: found.id.holder, serial: found.id.serial)
            case (nil, let holder?, let serial?): return try Self.request(holder: holder, serial: serial)
            default: throw .usage("Name either a certificate file, or both --holder and --serial.")
            }
        }

        private static func request(holder: String, serial: String) throws(CommandFailure)
            -> RevokeCertificate
        {
            do throws(ManagementError) {
                return try RevokeCertificate(holder: holder, serial: serial)
            } catch { throw .usage(error.detail, whatToDo: error.whatToDo) }
        }
    }

    struct Revoked: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List the revoked certificates.",
            discussion: """
                Example:
                  hsmcluster certificates revoked
                """)

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await options.perform { client throws(ManagementClientError) in
                let all = try await client.call(API.listRevocations)
                if options.output == .json { return Output.json(all) }
                var table = Table("HOLDER", "SERIAL", "REVOKED BY", "TIME")
                for one in all { table.add(one.holder, one.serial, one.revokedBy, one.revokedAt) }
                print(table.text(otherwise: "no certificate is revoked"))
            }
        }
    }
}

extension GlobalOptions {
    /// The cluster certificate in a file that a command names.
    func certificate(in file: String) throws(CommandFailure)
        -> (name: CertificateName, id: CertificateID, key: String)
    {
        do throws(TransportSetupError) {
            return try ExportedIdentity.certificate(in: file, passphrase: keyPassphraseFile.map { .file($0) })
        } catch { throw .usage("\(error).".printable) }
    }
}
