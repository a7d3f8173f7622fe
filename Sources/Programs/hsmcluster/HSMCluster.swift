// The command line for people and scripts. Results go to standard output, everything else to standard error,
// so that `--output json` can be piped. Exit statuses say what a script should do next.

import ArgumentParser
import CProcess
import ClusterModel
import ManagementModel

/// `hsmcluster`.
@main
struct HSMCluster: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "hsmcluster",
        abstract: "Manage a cluster of redundant HSMs.",
        discussion: """
            Commands have the form 'hsmcluster NOUNS VERB'. The usual verbs are list, show, add, change and remove; \
            keys have generate, import and destroy. --yes skips any confirmation.

            Any node accepts commands and forwards them to the leader. The configuration is read from the \
            first of --config, $HSMCLUSTER_CONFIG, ~/.config/hsmcluster/client.yaml, \
            /etc/hsmcluster/client.yaml and, on a node, node.yaml:

              cluster: local
              nodes: ["https://10.0.0.1:7201", "https://10.0.0.2:7201"]
              tls:
                authority: ca.pem
                certificate: admin.pem
                key: admin.key

            Examples:
              hsmcluster status
              hsmcluster key-stores add "HSM Keystore"
              hsmcluster master-keys generate --type aes256
              hsmcluster master-keys list --output json | jq '.[] | select(.active)'

            Exit status:
              0   success
              1   failed or not confirmed
              2   the cluster rejected an invalid or conflicting request
              3   the cluster is unavailable or has no quorum
              4   the outcome is unknown: retry with the same --request-id
              64  invalid command line or configuration
              77  not authorised, or a certificate is missing or not accepted
            """,
        version: "hsmcluster \(SoftwareVersion.current)",
        groupedSubcommands: [
            CommandGroup(name: "Installation", subcommands: [Setup.self, RenewCommand.self]),
            CommandGroup(
                name: "Cluster",
                subcommands: [
                    Status.self, Doctor.self, Usage.self, Nodes.self, Sites.self, ControlPlaneCommand.self,
                ]),
            CommandGroup(
                name: "HSM", subcommands: [Endpoints.self, Connections.self, Mechanisms.self, Failures.self]),
            CommandGroup(
                name: "Key management",
                subcommands: [KeyStore.self, MasterKey.self, Keys.self, CeremonyCommand.self, Sealing.self]),
            CommandGroup(name: "Smart card", subcommands: [Credentials.self, Cards.self, Diversify.self]),
            CommandGroup(
                name: "Application",
                subcommands: [
                    Partitions.self, Users.self, Applications.self, Sessions.self, Sign.self, Verify.self,
                    Derive.self,
                    Random.self,
                ]),
            CommandGroup(
                name: "Access control",
                subcommands: [Access.self, Approvals.self, Policy.self, Certificates.self, Audit.self]),
            CommandGroup(name: "Disaster recovery", subcommands: [BackupCommands.self, RecoveryKeys.self]),
            CommandGroup(name: "Shell", subcommands: [Completion.self]),
        ])

    static var _errorLabel: String { "error" }

    /// Options may stand before the command as well as behind it.
    static func main() async {
        StandardStream.fill()
        // Commands hold tokens, PINs, key components and recovery keys.
        _ = CProcess_forbid_dumps()
        let arguments = Array(CommandLine.arguments.dropFirst())
        do {
            var command = try command(for: arguments)
            if var command = command as? any AsyncParsableCommand {
                try await command.run()
            } else {
                try command.run()
            }
        } catch {
            // Help that was asked for is an answer like any other.
            guard exitCode(for: error).isSuccess else { fail(error, OutputFormat(requestedIn: arguments)) }
            let text = fullMessage(for: error)
            if !text.isEmpty { print(text) }
        }
    }

    private static func command(for given: [String]) throws -> any ParsableCommand {
        let arguments: [String]
        do throws(CommandFailure) {
            arguments = try CommandSpelling.current(GlobalOptions.behindTheCommand(given))
        } catch {
            error.report(OutputFormat(requestedIn: given))
            throw ExitCode(ExitStatus.usage)
        }
        do {
            return try parseAsRoot(arguments)
        } catch  where arguments.contains("--yes") && message(for: error).hasPrefix("Unknown option '--yes'")
        {
            // A script need not know which commands ask for confirmation.
            return try parseAsRoot(arguments.filter { $0 != "--yes" })
        }
    }

    /// A command that throws `ExitCode` has already reported its failure.
    private static func fail(_ error: any Error, _ format: OutputFormat) -> Never {
        guard format == .json, !(error is ExitCode) else { exit(withError: error) }
        let status = exitCode(for: error)
        let failure: CommandFailure =
            status == .validationFailure
            ? .usage(message(for: error)) : .incomplete(message(for: error), exitStatus: status.rawValue)
        Terminal.note(fullMessage(for: error))
        failure.reportAsJSON()
        exit(withError: status)
    }
}

/// `hsmcluster completion`.
struct Completion: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Print a shell completion script.",
        discussion: """
            Examples:
              hsmcluster completion bash > ~/.local/share/bash-completion/completions/hsmcluster
              hsmcluster completion zsh > ~/.zfunc/_hsmcluster
              hsmcluster completion fish > ~/.config/fish/completions/hsmcluster.fish
            """)

    enum Shell: String, ExpressibleByArgument, CaseIterable { case bash, zsh, fish }

    @Argument(help: "The shell.")
    var shell: Shell

    func run() throws {
        let target: CompletionShell =
            switch shell {
            case .bash: .bash
            case .zsh: .zsh
            case .fish: .fish
            }
        print(HSMCluster.completionScript(for: target))
    }
}
