// Options that every command takes: whom to call, with which certificate, and how to show the answer. What is
// given on the command line replaces the part of the configuration file that it names.

import ArgumentParser
import ClusterConfiguration
import ClusterModel
import Foundation
import ManagementClient
import TransportSecurity

/// How answers are shown.
enum OutputFormat: String, ExpressibleByArgument, CaseIterable {
    case text, json

    /// For a command line that could not be parsed.
    init(requestedIn arguments: [String]) {
        let options = arguments.prefix { $0 != "--" }
        let isJSON =
            options.contains("--output=json") || options.contains("-o=json")
            || zip(options, options.dropFirst()).contains {
                $0 == ("--output", "json") || $0 == ("-o", "json")
            }
        self = isJSON ? .json : .text
    }
}

/// A time such as `90`, `90s`, `500ms` or `2m`.
struct TimeoutArgument: ExpressibleByArgument {
    static let longest = 86_400_000

    var duration: Duration

    init(duration: Duration) { self.duration = duration }

    init?(argument: String) {
        let digits = argument.prefix { $0.isASCII && $0.isNumber }
        let units: [String: Int] = ["": 1_000, "ms": 1, "s": 1_000, "m": 60_000]
        guard (1...9).contains(digits.count), let number = Int(digits),
            let milliseconds = units[String(argument.dropFirst(digits.count))],
            (1...Self.longest).contains(number * milliseconds)
        else { return nil }
        duration = .milliseconds(number * milliseconds)
    }

    var defaultValueDescription: String { "60s" }
}

struct GlobalOptions: ParsableArguments {
    @Option(help: ArgumentHelp("The client configuration file.", valueName: "file"), completion: .file())
    var config: String?

    @Option(
        help: ArgumentHelp(
            "Use this node (https://host:port) instead of the configured ones; may be repeated.",
            valueName: "url"))
    var node: [String] = []

    @Option(
        help: ArgumentHelp("The cluster's CA certificate.", valueName: "file"),
        completion: .file())
    var ca: String?

    @Option(
        help: ArgumentHelp("The client certificate (PEM, DER or PKCS#12).", valueName: "file"),
        completion: .file())
    var cert: String?

    @Option(
        help: ArgumentHelp(
            "The client's private key, unless --cert is a .p12 or .pfx file.", valueName: "file"),
        completion: .file())
    var key: String?

    @Option(
        help: ArgumentHelp(
            "A file containing the passphrase of an encrypted key. Default: a prompt.", valueName: "file"),
        completion: .file())
    var keyPassphraseFile: String?

    @Option(
        help: ArgumentHelp(
            "A file containing a bearer token. Defaults to $HSMCLUSTER_TOKEN_FILE.", valueName: "file"
        ),
        completion: .file())
    var tokenFile: String?

    @Flag(help: "Wait for completion, including approval under dual control.")
    var wait = false

    @Option(name: .shortAndLong, help: "The output format.")
    var output: OutputFormat = .text

    @Option(
        help: ArgumentHelp(
            "The total timeout across all nodes, in seconds or with the unit ms, s or m.", valueName: "time"))
    var timeout = TimeoutArgument(duration: .seconds(60))

    private static let names: Set<String> = [
        "--config", "--node", "--ca", "--cert", "--key", "--key-passphrase-file", "--token-file", "--output",
        "-o", "--timeout",
    ]

    /// The same arguments, with the options that stand before the command moved behind it, where the parser
    /// looks for them.
    static func behindTheCommand(_ arguments: [String]) -> [String] {
        var rest = arguments[...]
        var moved: [String] = []
        while let first = rest.first {
            if names.contains(first), rest.count >= 2 {
                moved += rest.prefix(2)
                rest = rest.dropFirst(2)
            } else if let name = first.split(separator: "=").first, first.contains("="),
                names.contains(String(name))
            {
                moved.append(first)
                rest = rest.dropFirst()
            } else {
                break
            }
        }
        let end = rest.firstIndex(of: "--") ?? rest.endIndex
        return Array(rest[..<end]) + moved + Array(rest[end...])
    }

    /// The token to come with, if any: what is named on the command line goes first, and a certificate there before the
    /// rest.
    private func token(_ configured: ClientConfiguration?) throws(CommandFailure) -> String? {
        let named = ProcessInfo.processInfo.environment["HSMCLUSTER_TOKEN_FILE"].flatMap {
            $0.isEmpty ? nil : $0
        }
        guard let file = tokenFile ?? (cert == nil ? named ?? configured?.tokenFile : nil) else { return nil }
        do throws(CommandFailure) {
            return try TextFile.firstLine(of: file)
        } catch {
            throw .usage(
                "The token file: \(error.detail)",
                whatToDo: "Specify a file created by 'hsmcluster accounts token NAME --to FILE'.")
        }
    }

    /// Prompts for the passphrase if the key is encrypted.
    private static func askPassphrase(_ identity: TransportIdentity) throws(CommandFailure) -> KeyPassphrase?
    {
        do throws(TransportSetupError) {
            _ = try ExportedIdentity(identity)
            return nil
        } catch {
            guard case .privateKeyEncrypted(let path) = error else { return nil }
            var bytes = try Secret.asked("Passphrase for \(path.printable): ").withUnsafeBytes { Array($0) }
            return .value(SecretValue(moving: &bytes))
        }
    }

    /// Whom to call, and the name of the cluster where the configuration tells it. Without identity, neither
    /// certificate nor token is used, nor has to be there.
    func access(
        withoutIdentity: Bool = false
    ) throws(CommandFailure) -> (client: ManagementClientConfiguration, cluster: String?) {
        let environment = ProcessInfo.processInfo.environment
        let hasToken = tokenFile != nil || environment["HSMCLUSTER_TOKEN_FILE"]?.isEmpty == false
        let key =
            key ?? cert.flatMap { [".p12", ".pfx"].contains(where: $0.lowercased().hasSuffix) ? $0 : nil }
        let hasIdentity = withoutIdentity || hasToken || cert != nil && key != nil
        let isComplete = !node.isEmpty && ca != nil && hasIdentity
        let file = config ?? ClientConfiguration.defaultFile(environment: environment)
        var configured: ClientConfiguration?
        if let file, config != nil || !isComplete {
            do throws(ConfigurationError) {
                configured = try ClientConfiguration.load(file: file, needsIdentity: !hasIdentity)
            } catch {
                throw CommandFailure(configuration: error)
            }
        }
        guard configured != nil || isComplete else { throw CommandFailure.noConfiguration }
        for url in node where APIAddress(url) == nil {
            throw CommandFailure.usage(
                "'\(url.printable)' is not a valid node address. Use https://host:port.")
        }
        let nodes = node.isEmpty ? configured?.nodes ?? [] : node.compactMap { APIAddress($0) }
        var client = ManagementClientConfiguration(
            nodes: nodes.map(\.description), authorityFile: ca ?? configured?.tls.authority ?? "",
            certificateFile: cert ?? configured?.tls.certificate ?? "",
            keyFile: key ?? configured?.tls.key ?? "")
        client.token = withoutIdentity ? nil : try token(configured)
        if withoutIdentity || client.token != nil && cert == nil {
            // The token says who it is; a certificate would be of no use, and might not be there.
            client.certificateFile = ""
        }
        client.passphrase = (keyPassphraseFile ?? (cert == nil ? configured?.tls.passphraseFile : nil)).map {
            .file($0)
        }
        if client.passphrase == nil, !client.certificateFile.isEmpty, Terminal.isInteractive {
            client.passphrase = try Self.askPassphrase(client.identity)
        }
        client.deadline = timeout.duration
        client.onUnconfirmed = { UnconfirmedNodes.report($0) }
        if wait {
            client.onApprovalNeeded = { id in
                Terminal.note(
                    "Approval is required: hsmcluster approvals approve \(id). Waiting; Ctrl-C does not cancel the request."
                )
            }
        }
        return (client, configured?.cluster)
    }
}
