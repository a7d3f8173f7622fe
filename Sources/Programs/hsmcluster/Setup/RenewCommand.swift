// `hsmcluster renew`.

import ArgumentParser
import ClusterModel
import Foundation
import ManagementClient
import ManagementModel
import TransportSecurity

struct RenewCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "renew",
        abstract: "Renew all certificates and tokens that expire within 30 days.",
        discussion: """
            Run it in the CA's directory. It renews the certificates there, except revoked ones, and updates \
            their bundles. For each token that is due, it writes a successor to ACCOUNT-ID.token. Install \
            the listed files afterwards; nothing has to be restarted.

            Exits with status 1 if something that is due cannot be renewed here, or a node cannot be asked.

            Examples:
              hsmcluster renew --dry-run
              hsmcluster renew
            """)

    @Argument(help: "More certificate files to consider.", completion: .file(extensions: ["pem"]))
    var files: [String] = []

    @Flag(help: "Only list what would be renewed.")
    var dryRun = false

    @Flag(
        help:
            "Do not contact the cluster. Tokens are not renewed, and only revocations made with these files are known."
    )
    var offline = false

    @OptionGroup var directory: AuthorityOptions
    @OptionGroup var global: GlobalOptions

    private struct Report: Encodable {
        struct Item: Encodable {
            var name: String
            var file: String
        }

        var renewed: [Item] = []
        /// A successor is here, but the cluster still knows the old credential.
        var notInstalled: [Item] = []
        var problems: [String] = []
    }

    private var now: Int64 { Int64(time(nil)) }

    func run() async throws {
        let options = directory.client(global)
        try options.reading(directory.requireAuthority)
        var report = Report()
        if offline {
            renewCertificates(reported: [], except: [], &report)
        } else {
            let access = try options.resolved()
            do throws(ManagementClientError) {
                try await ManagementClient.with(access) { client throws(ManagementClientError) in
                    try await renewAll(client, access, &report)
                }
            } catch {
                var failure = CommandFailure(error)
                failure.whatToDo = "To renew the certificates without the cluster, use --offline."
                try options.fail(failure)
            }
        }
        if options.output == .json {
            Output.json(report)
        } else {
            let lines =
                report.renewed.map { "\($0.name): \(dryRun ? "would renew" : "renewed; install") \($0.file)" }
                + report.notInstalled.map {
                    "\($0.name): an older credential is still in use; install \($0.file)"
                }
                + report.problems.map { "not renewed: \($0)" }
            print(lines.isEmpty ? "nothing is due" : lines.map(\.printable).joined(separator: "\n"))
        }
        guard report.problems.isEmpty else { throw ExitCode(ExitStatus.failed) }
    }

    /// Throws only before it has changed anything.
    private func renewAll(
        _ client: ManagementClient, _ access: ManagementClientConfiguration, _ report: inout Report
    )
        async throws(ManagementClientError)
    {
        let (revoked, accounts) = (
            try await client.call(API.listRevocations), try await client.call(API.listAccounts)
        )
        var due: [CredentialExpiry] = []
        // A witness has no applications, and must not receive the caller's token.
        for node in try await client.call(API.listNodes)
        where node.witness != true && node.membership != .removed {
            let answer = await NodeAnswer.ask(node, access)
            if answer.status?.expiries == nil {
                report.problems.append(
                    "what only node \(node.id) knows: \(answer.failure ?? "it runs an older version")")
            } else if answer.status?.expiries?.count == CredentialExpiry.statusLimit {
                report.problems.append(
                    "node \(node.id) lists only the first \(CredentialExpiry.statusLimit): install these, then repeat the command"
                )
            }
            for expiry in answer.status?.expiries ?? []
            where !due.contains(where: { ($0.kind, $0.name, $0.id) == (expiry.kind, expiry.name, expiry.id) })
            {
                due.append(expiry)
            }
        }
        renewCertificates(
            reported: due.filter { [.node, .client].contains($0.kind) }, except: revoked, &report)
        for expiry in due {
            switch expiry.kind {
            // A password that expires has been replaced already.
            case .node, .client, .password: break
            case .token:
                let tokens = accounts.first { $0.name == expiry.name }?.tokens
                guard let token = tokens?.first(where: { $0.id == expiry.id }) else { break }
                await renew(token, of: expiry.name, client, &report)
            default: report.problems.append(expiry.warning(at: now))
            }
        }
    }

    private func renewCertificates(
        reported: [CredentialExpiry], except revoked: [RevocationInfo], _ report: inout Report
    ) {
        let names = (try? FileManager.default.contentsOfDirectory(atPath: directory.authority)) ?? []
        let horizon = now + CredentialExpiry.noticeSeconds
        var open = reported
        var current: [Report.Item] = []
        for file in names.filter({ $0.hasSuffix(".pem") }).sorted().map(directory.path) + files {
            let history = try? CertificateHistory(of: file)
            if history?.isRevoked == true { continue }
            guard let certificate = directory.ownCertificate(in: file), let id = certificate.id else {
                if files.contains(file) || (try? CertificateChain(path: file))?.name != nil {
                    report.problems.append(
                        "\(file): it is unreadable, or its CA is another or has expired; after a CA rotation, use 'hsmcluster certificates renew'"
                    )
                }
                continue
            }
            if revoked.contains(certificate) {
                if !dryRun { try? history?.record(revoked: true) }
                continue
            }
            let bundle = String(file.dropLast(".pem".count)) + ".bundle"
            let item = Report.Item(
                name: id.holder, file: FileManager.default.fileExists(atPath: bundle) ? bundle : file)
            guard certificate.expiresAt < horizon else {
                current.append(item)
                continue
            }
            open.removeAll { $0.holder == id.holder && $0.id ?? id.serial == id.serial }
            do throws(CommandFailure) {
                if !dryRun, Timestamp.seconds(of: try directory.renew(file).expiresAt) ?? 0 < horizon {
                    report.problems.append(
                        "\(file) is still due: raise --days, or rotate the CA if it expires")
                }
                report.renewed.append(item)
            } catch {
                report.problems.append("\(file): \(error.detail)")
            }
        }
        for expiry in open {
            if let item = current.first(where: { $0.name == expiry.holder }) {
                report.notInstalled.append(item)
            } else {
                report.problems.append(
                    "\(expiry.holder): its certificate\(expiry.id.map { " (serial \($0))" } ?? "") is not here; give a copy as an argument, or revoke it"
                )
            }
        }
    }

    private func renew(
        _ token: AccountInfo.TokenInfo, of account: String, _ client: ManagementClient, _ report: inout Report
    ) async {
        let file = "\(account)-\(token.id).token"
        let item = Report.Item(name: "token \(token.id) of \(account)", file: directory.path(file))
        guard AccountName.isFit(account), !file.contains("/") else { return }
        guard !directory.has(file) else { return report.notInstalled.append(item) }
        let lifetime =
            (Timestamp.seconds(of: token.expiresAt) ?? 0) - (Timestamp.seconds(of: token.createdAt) ?? 0)
        // Such a token grants temporary access, and its successor would be due at once.
        guard lifetime > CredentialExpiry.noticeSeconds else {
            return report.problems.append(
                "\(item.name): it was issued for 30 days or less; if it is still needed, run 'hsmcluster accounts token \(account)'"
            )
        }
        do {
            if !dryRun {
                try WholeFile.check(item.file, besides: "")
                let body = IssueToken(comment: token.comment, seconds: lifetime)
                let issued = try await client.call(API.issueToken, account, body: body)
                try WholeFile.write(Data("\(issued.token)\n".utf8), to: item.file, isSecret: true)
            }
            report.renewed.append(item)
        } catch let error as ManagementClientError where error.clusterError?.code == .approvalNeeded {
            report.problems.append("\(item.name): it needs approval; repeat the command with --wait")
        } catch {
            report.problems.append("\(item.name): \((error as? CommandFailure)?.detail ?? "\(error)")")
        }
    }
}

extension CredentialExpiry {
    /// For a node or client certificate, as in `CertificateID`.
    fileprivate var holder: String { "\(kind.rawValue) \(name)" }
}
