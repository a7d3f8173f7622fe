// Where the program starts. Service files written for earlier versions give no subcommand.

import ArgumentParser
import ClusterModel

/// `hsmclusterd`: the node, and what operators do to the state of one that does not run.
@main
struct NodeDaemon: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "hsmclusterd",
        abstract: "Run or repair a node of an HSM cluster.",
        discussion: """
            'hsmclusterd --config FILE' runs the node; see 'hsmclusterd run --help' for its options. The \
            commands restore, recover and rejoin are for disaster recovery and require a stopped node.
            """,
        version: SoftwareVersion.current,
        subcommands: [NodeProgram.self, Restore.self, Recover.self, Rejoin.self, PrintOpenAPI.self],
        defaultSubcommand: NodeProgram.self)
}
