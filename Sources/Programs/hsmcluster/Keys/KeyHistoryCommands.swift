import ArgumentParser
import ClusterModel
import Foundation
import ManagementClient
import ManagementModel
import TransportSecurity

// `hsmcluster keys history|verify-history`: a signed report on one key, for auditors.

struct KeyHistoryCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "history", abstract: "Show a key's origin, approvals, copies and state changes.",
        discussion: """
            An HSM signs the report with the audit key. The JSON output is the signed document.

            Examples:
              hsmcluster keys history "CMS MK 4099"
              hsmcluster keys history "CMS MK 4099" --output json > mk-4099.json
            """)

    @OptionGroup var name: KeyArgument
    @OptionGroup var options: GlobalOptions

    func run() async throws {
        let signed = try await options.perform { client throws(ManagementClientError) in
            try await client.call(API.getKeyHistory, name.selector)
        }
        let report = try options.reading { () throws(CommandFailure) in try signed.verified(by: signed.signer)
        }
        try options.requirePartitions(of: [report.key], toSelect: name.partition)
        if options.output == .json { Output.json(signed) } else { print(report.text) }
    }
}

struct VerifyKeyHistory: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify-history",
        abstract: "Check the signature of a saved key history. No cluster is required.",
        discussion: "Example:\n  hsmcluster keys verify-history mk-4099.json --signer audit-key.pem")

    @Argument(help: "The output of 'keys history --output json'.", completion: .file())
    var file: String

    @Option(
        help: ArgumentHelp("The public half of the audit key (PEM).", valueName: "file"), completion: .file())
    var signer: String

    @OptionGroup var options: GlobalOptions

    func run() throws {
        let report = try options.reading { () throws(CommandFailure) in
            let text = try TextFile.text(of: file)
            guard let signed = try? JSONDecoder().decode(SignedKeyHistory.self, from: Data(text.utf8)) else {
                throw .recovery("\(file) is not a signed key history.")
            }
            return try signed.verified(by: try TextFile.text(of: signer))
        }
        if options.output == .json { Output.json(report) } else { print(report.text) }
    }
}

extension SignedKeyHistory {
    fileprivate func verified(by pem: String) throws(CommandFailure) -> KeyHistoryReport {
        guard let key = SignatureKey(pem: pem) else { throw .usage("The signer is not a public key in PEM.") }
        guard key.verifies(Hex.decode(signature) ?? [], of: message),
            let report = try? JSONDecoder().decode(KeyHistoryReport.self, from: Data(report.utf8))
        else {
            throw .recovery("The signature is invalid: the report was changed or signed with another key.")
        }
        return report
    }
}

extension KeyHistoryReport {
    fileprivate var text: String {
        var table = Table("TIME", "EVENT", "SUBJECT", "BY", "APPROVED BY", "REASON")
        for event in events {
            let subject = event.subject + (event.serialNumber.map { " (token \($0))" } ?? "")
            let times = event.count.flatMap { $0 > 1 ? " (\($0) times until \(event.lastAt ?? "-"))" : nil }
            table.add(
                event.at ?? "-", event.event + (times ?? ""), subject.isEmpty ? "-" : subject,
                event.actor ?? "-",
                event.approvedBy?.joined(separator: ", ") ?? "-", event.reason ?? "-")
        }
        let footer =
            "KCV \(kcv ?? "-"). Issued by cluster '\(cluster)' at \(issuedAt). The signature is valid."
        return [Tables.keyStates([key]), table.text(otherwise: "no events"), footer.printable].joined(
            separator: "\n\n")
    }
}
