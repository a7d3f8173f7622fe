import ArgumentParser
import ClusterConfiguration
import ClusterModel
import Coordinator
import Glibc

// `hsmclusterd restore|recover|rejoin`. They work on the files of a node that does not run; the stores' locks see to
// it.

/// Which node.
struct StoppedNodeOptions: ParsableArguments {
    @Option(name: .customLong("config"), help: "The node's configuration file (YAML).")
    var configurationFile: String

    /// Runs `body` with the node, and turns what it throws into a line and an exit code.
    func perform(_ body: (StoppedNode) throws -> Void) throws {
        umask(0o077)
        let configuration: NodeConfiguration
        do {
            configuration = try NodeConfiguration.load(file: configurationFile)
        } catch {
            throw NodeProgram.fail("\(error)", code: EX_CONFIG)
        }
        let node = StoppedNode(configuration)
        defer { node.giveFilesToService() }
        do {
            try body(node)
        } catch let error as CoordinatorError {
            throw NodeProgram.fail(error.description, code: EX_CONFIG)
        } catch {
            throw NodeProgram.fail("\(error)", code: EX_IOERR)
        }
    }
}

extension StoppedNode.Outcome {
    /// What is there now, and how the others come back.
    fileprivate func report(_ start: String) {
        print("\(start) up to log entry \(index). Master keys: \(masterKeys). Start the node now.")
        if let rollback {
            print("Every change after \(rollback.to) is rolled back. Review the following:")
            for finding in rollback.findings {
                print("- " + String(finding.unicodeScalars.filter { !$0.isControl }))
            }
            print(
                "The HSMs are read-only until you run 'hsmcluster endpoints take-over --all'. Do not run it in a drill."
            )
        }
        guard !others.isEmpty else { return }
        let names = others.map(\.description).joined(separator: ", ")
        print(
            """
            Nodes \(names) resynchronize and become voters automatically when started with an empty state \
            directory or after 'hsmclusterd rejoin'. Remove a permanently lost node with: hsmcluster nodes \
            remove NUMBER
            """)
    }
}

struct Restore: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Restore a backup on one node to start a new cluster.",
        discussion: """
            The configuration may name other machines, addresses, certificates and another cluster name than those of the \
            backup. Run it on one node only. The HSMs are read-only until 'hsmcluster endpoints take-over'. \
            Keys that are newer than the backup are quarantined until 'hsmcluster master-keys recover'.

            Example:
              hsmclusterd restore cluster.backup --config /etc/hsmcluster/node.yaml
            """)

    @Argument(help: "A file created by 'hsmcluster backups save'.", completion: .file())
    var file: String

    @Option(
        help: ArgumentHelp(
            "Skip this many master key labels (at most 65535), at least one for each key that is newer than the "
                + "backup. Without it, no master key can be created until every HSM has been searched.",
            valueName: "count"))
    var skipLabels: UInt16?

    @OptionGroup var node: StoppedNodeOptions

    func run() throws {
        try node.perform { node in
            try node.restore(file, skippedLabels: skipLabels).report("Node restored")
        }
    }
}

struct Recover: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Make a surviving node the only voter after permanent loss of quorum.",
        discussion: """
            Changes stored only on the lost nodes are discarded, so choose the survivor with the highest \
            log entry in 'hsmcluster nodes'. Lost nodes that return cannot rejoin with their old state.

            Example:
              hsmclusterd recover --config /etc/hsmcluster/node.yaml --yes
            """)

    @Flag(help: "Confirm the recovery.")
    var yes = false

    @OptionGroup var node: StoppedNodeOptions

    func run() throws {
        guard yes else {
            throw ValidationError(
                """
                Recovery discards changes stored only on the lost nodes. If a majority is permanently lost, \
                confirm with --yes.
                """)
        }
        try node.perform { try $0.recover().report("Node recovered as the only voter") }
    }
}

struct Rejoin: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Discard a node's state so that it resynchronizes from the cluster.",
        discussion: """
            Use this command on a node that was excluded by a recovery or restore. The old files are \
            renamed and kept in the state directory.

            Example:
              hsmclusterd rejoin --config /etc/hsmcluster/node.yaml
            """)

    @OptionGroup var node: StoppedNodeOptions

    func run() throws {
        try node.perform { node in
            try node.rejoin()
            print("The node will resynchronize from the cluster at its next start.")
        }
    }
}
