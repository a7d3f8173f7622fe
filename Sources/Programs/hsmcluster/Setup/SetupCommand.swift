// `hsmcluster setup`: the command group, and the result that its commands print.

import ArgumentParser

struct Setup: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Generate and install the files of nodes and applications.",
        discussion: """
            Run 'cluster', 'node' and 'application' in the CA's directory, on a machine that is not a node. \
            They write one bundle per machine, which contains its private key but never that of the CA.
            """,
        subcommands: [Cluster.self, Node.self, Install.self, Application.self])

    /// A bundle as JSON shows it.
    struct Written: Encodable {
        var name: String
        var bundle: String
        var host: String?

        var nodeInstruction: String {
            "\(bundle): copy it to \(host ?? name), and run 'hsmcluster setup install' with it there"
                .printable
        }
    }
}
