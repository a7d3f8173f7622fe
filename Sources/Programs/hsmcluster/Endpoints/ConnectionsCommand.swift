// `hsmcluster connections`: a hidden alias for some subcommands of `endpoints`, which released scripts use.

import ArgumentParser

/// `hsmcluster connections`.
struct Connections: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Use 'hsmcluster endpoints' instead.", shouldDisplay: false,
        subcommands: [
            Endpoints.Templates.self, Endpoints.Scan.self, Endpoints.Qualify.self, Endpoints.Add.self,
            Check.self,
        ], defaultSubcommand: Check.self)

    /// Unlike `endpoints check`, it accepts several names and groups its JSON output by endpoint.
    struct Check: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Use 'hsmcluster endpoints check' instead.")

        @Argument(help: "The endpoints to check (default: all).")
        var names: [String] = []

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let reports = try await ConnectionReport.collect(names, options)
            switch options.output {
            case .json: Output.json(reports)
            case .text: print(ConnectionReport.text(reports))
            }
            guard reports.allSatisfy(\.passed) else { throw ExitCode(ExitStatus.failed) }
        }
    }
}
