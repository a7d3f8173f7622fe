// `hsmcluster endpoints templates|scan`: detects the modules and tokens on this machine.

import ArgumentParser
import ClusterConfiguration
import ClusterModel
import ManagementModel
import ModuleDiscovery

extension Endpoints {
    struct Templates: ParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List the vendor templates and whether their modules are installed.",
            discussion: """
                Example:
                  hsmcluster endpoints templates --output json | jq '.[] | select(.found)'
                """)

        @Option(name: .shortAndLong, help: "The output format.")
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
                  hsmcluster endpoints scan
                  hsmcluster endpoints scan --template softhsm --environment SOFTHSM2_CONF=/etc/softhsm2.conf
                  hsmcluster endpoints scan --module /usr/local/primus/lib/libprimusP11.so --output json
                """)

        @OptionGroup var scanning: ScanOptions

        @Option(
            help: ArgumentHelp(
                "A module to load instead of the detected ones; may be repeated.", valueName: "path"),
            completion: .file())
        var module: [String] = []

        @Option(
            help: "Scan only the modules of this vendor template.",
            completion: .list(VendorTemplate.all.map(\.name)))
        var template: String?

        @Option(name: .shortAndLong, help: "The output format.")
        var output: OutputFormat = .text

        func run() throws {
            let preset = try template.map { try ScanOptions.preset($0, output) }
            var paths = module.map {
                FoundModule(path: $0, template: preset ?? VendorTemplate.ofModule($0), source: "given")
            }
            if module.isEmpty {
                paths = ModuleFinder().modules(of: preset)
            }
            let answers = paths.map { scanning.scan($0) }
            switch output {
            case .json: Output.json(answers)
            case .text: print(ScanTable.text(answers))
            }
            // A module that was only detected may be installed without being configured.
            let scanned = answers.count { $0.error == nil }
            guard scanned >= max(1, module.count) else { throw ExitCode(ExitStatus.failed) }
        }
    }
}
