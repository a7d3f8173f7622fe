// `hsmcluster connections`: from the vendor's module on this machine to an endpoint of the cluster. Templates know what
// the vendors' modules are called, a scan shows what the modules of this machine see, a check says what became of it.

import ArgumentParser
import ClusterConfiguration
import ClusterModel
import Foundation
import ManagementClient
import ManagementModel
import TokenHostLink

/// `hsmcluster connections`.
struct Connections: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Detect HSM modules and tokens on this machine and add them as endpoints.",
        subcommands: [Templates.self, Scan.self, Qualify.self, Add.self, Check.self],
        defaultSubcommand: Check.self)

    struct Templates: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List the vendor presets and whether their modules are installed.",
            discussion: """
                Example:
                  hsmcluster connections templates --output json | jq '.[] | select(.found)'
                """)

        @Option(help: "The output format.")
        var output: OutputFormat = .text

        func run() throws {
            let finder = ModuleFinder()
            let answers = VendorTemplate.all.map { ConnectionTemplate($0, found: finder.module(of: $0)) }
            switch output {
            case .json: Output.json(answers)
            case .text:
                var table = Table("TEMPLATE", "HSM", "MODULE", "CONFIGURATION", "ON THIS MACHINE")
                for answer in answers {
                    table.add(
                        answer.name, answer.title, answer.fileNames.joined(separator: ", "),
                        answer.configurationVariable ?? "-", answer.found ?? "-")
                }
                print(table.text(otherwise: ""))
            }
        }
    }

    struct Scan: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List the slots and tokens of the installed modules without logging in.",
            discussion: """
                Run this command on a node, as the service user. Each module is loaded in a separate \
                process, which is killed if it does not respond in time.

                Examples:
                  hsmcluster connections scan
                  hsmcluster connections scan --template softhsm --environment SOFTHSM2_CONF=/etc/softhsm2.conf
                  hsmcluster connections scan --module /usr/local/primus/lib/libprimusP11.so --output json
                """)

        @OptionGroup var scanning: ScanOptions

        @Option(
            help: ArgumentHelp(
                "A module to load instead of the detected ones; may be repeated.", valueName: "path"),
            completion: .file())
        var module: [String] = []

        @Option(
            help: "Scan only the modules of this vendor preset.",
            completion: .list(VendorTemplate.all.map(\.name)))
        var template: String?

        @Option(help: "The output format.")
        var output: OutputFormat = .text

        func run() throws {
            let preset = try template.map { try ScanOptions.preset($0, output) }
            var paths = module.map {
                FoundModule(path: $0, template: VendorTemplate.ofModule($0), source: "given")
            }
            if module.isEmpty {
                paths = ModuleFinder().modules().filter { preset == nil || $0.template == preset }
            }
            let answers = paths.map { scanning.scan($0) }
            switch output {
            case .json: Output.json(answers)
            case .text: print(ScanTable.text(answers))
            }
            guard answers.contains(where: { $0.error == nil }) else { throw ExitCode(ExitStatus.failed) }
        }
    }

    struct Check: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Check the connections from every node to the endpoints.",
            discussion: """
                Reports the connection and key verification result of each endpoint, followed by each \
                node's findings and suggested fixes. Exits with status 1 if a check fails.

                Examples:
                  hsmcluster connections check
                  hsmcluster connections check hsm-a --output json
                """)

        @Argument(help: "The endpoints to check (default: all).")
        var names: [String] = []

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let access = try options.resolved()
            var reports: [ConnectionReport] = []
            try await options.perform(access: access) { client throws(ManagementClientError) in
                var endpoints = names.map { EndpointName($0) }
                if endpoints.isEmpty {
                    endpoints = try await client.endpoints().filter { $0.state != .removed }.map(\.name)
                }
                for endpoint in endpoints {
                    let nodes = try await Endpoints.Check.ask(endpoint, client, access)
                    reports.append(ConnectionReport(endpoint: endpoint, nodes: nodes))
                }
            }
            switch options.output {
            case .json: Output.json(reports)
            case .text:
                print(reports.isEmpty ? "no endpoints" : reports.map(\.text).joined(separator: "\n"))
            }
            guard reports.allSatisfy(\.passed) else { throw ExitCode(ExitStatus.failed) }
        }
    }
}

/// What the nodes say of one connection.
struct ConnectionReport: Encodable {
    var endpoint: EndpointName
    var passed: Bool
    var nodes: [CheckAnswer]

    init(endpoint: EndpointName, nodes: [CheckAnswer]) {
        self.endpoint = endpoint
        self.nodes = nodes
        passed = nodes.allSatisfy(\.passed)
    }

    /// Whether every node reached the token and logged in, whatever stands on it.
    private var isConnected: Bool {
        nodes.allSatisfy { answer in
            answer.steps.map { $0.allSatisfy { $0.name == "master keys" || $0.outcome != .failed } } ?? false
        }
    }

    /// What the endpoint has of the key store: nil as long as none uses it.
    private var keys: String? {
        let keys = nodes.flatMap { $0.masterKeys ?? [] }
        guard !keys.isEmpty else { return nil }
        let bad = keys.filter { $0.outcome != .verified }
        guard !bad.isEmpty else { return "keys successfully verified" }
        var labels: [String] = []
        for key in bad where !labels.contains(key.label) { labels.append(key.label) }
        return "NOT all keys verified: \(labels.joined(separator: ", "))"
    }

    var text: String {
        let title =
            isConnected ? "server connection successfully established" : "not every node has a connection"
        let lines = nodes.flatMap { $0.text.split(separator: "\n") }.map { "  \($0)" }
        return (["\(endpoint): \(title)\(keys.map { "; \($0)" } ?? "")"] + lines).joined(separator: "\n")
            .printableLines
    }
}

extension String {
    /// Like `printable`, line by line.
    fileprivate var printableLines: String {
        split(separator: "\n", omittingEmptySubsequences: false).map { String($0).printable }
            .joined(separator: "\n")
    }
}
