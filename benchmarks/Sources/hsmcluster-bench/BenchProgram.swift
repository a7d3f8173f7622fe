// Measures a running cluster from outside, as a client or an application sees it. Benchmarks report; they
// don't judge, and no test depends on them. benchmarks/README.md says how to run them.

import ArgumentParser
import ClusterModel

@main
struct BenchProgram: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "hsmcluster-bench", abstract: "Measure the throughput of HSMs and clusters.",
        version: SoftwareVersion.current,
        subcommands: [CompareCommand.self, MakeKeys.self, DriveCommand.self, RemoveKeys.self],
        groupedSubcommands: [
            CommandGroup(
                name: "Source tree",
                subcommands: [
                    SuiteCommand.self, CheckCommand.self, HSMsCommand.self, FailoverBench.self,
                    ProviderBench.self,
                    CredentialBench.self, AskCommand.self, LoadWorker.self, MakeKey.self, LoginsCommand.self,
                    DescribeCommand.self,
                ])
        ])
}
