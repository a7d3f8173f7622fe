// `hsmcluster master-keys reserve-labels`.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

struct ReserveLabelsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "reserve-labels",
        abstract: "Give the highest master key label that was ever used. Cannot be undone.",
        discussion: """
            After a restore or a recovery from quorum loss, no master key can be created until every HSM has been \
            searched for newer labels. Use this command if an HSM is lost, with a software key store, or for a CMS \
            in a partition. No new key gets this label or a lower one. If in doubt, give a higher label. For a \
            partition that never had a master key, give "none".

            Examples:
              hsmcluster master-keys reserve-labels "CMS MK 4110"
              hsmcluster master-keys reserve-labels "CMS MK 4102" --partition second-cms
            """)

    @Argument(help: "The highest label that was ever used.")
    var label: String

    @Option(help: ArgumentHelp("The partition of the labels, if not the default one.", valueName: "name"))
    var partition: String?

    @Flag(help: "Skip the confirmation prompt. Required without a terminal.")
    var yes = false

    @OptionGroup var request: RequestOptions
    @OptionGroup var options: GlobalOptions

    func run() async throws {
        let isNone = label == Partition.noMasterKeyLabel
        try options.confirm(
            yes,
            "\(isNone ? "All labels" : "Labels above \(label.printable)") can be given to new master keys.",
            "Has no key ever had such a label?")
        let status = try await options.perform { client throws(ManagementClientError) in
            try await client.call(
                API.reserveLabels, body: ReserveLabels(highestLabel: label, partition: partition),
                requestID: request.idOrNew)
        }
        if let problem = status.labelProblem {
            // One statement is enough for a partition, so the problem is then that of another.
            guard let partition, partition != Partition.defaultName else {
                return try options.fail(
                    .recovery("The labels are reserved, but others may be lost too.", whatToDo: problem))
            }
            Terminal.note(problem.printable)
        }
        options.present(status) { _ in isNone ? "no label is reserved" : "reserved through \(label.printable)"
        }
    }
}
