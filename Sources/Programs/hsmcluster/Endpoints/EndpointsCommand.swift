// `hsmcluster endpoints`: what the cluster knows of its HSMs, and what only a person may decide: which of them take
// part, and that a PIN which was rejected may be tried again (too many wrong PINs lock a token).

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

/// `hsmcluster endpoints`.
struct Endpoints: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Detect, add, check, adopt and remove HSMs.",
        subcommands: [
            List.self, ShowCommand<EndpointStatus>.self, Templates.self, Scan.self, Qualify.self, Add.self,
            Check.self,
            RetryLogin.self, Drain.self, Enable.self, Remove.self, Share.self, TakeOverEndpoints.self,
            RefillEndpoints.self, Adopt.self, Compare.self, HandOver.self,
        ], defaultSubcommand: List.self)

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List the endpoints and their health on each node.",
            discussion: """
                States: in service, out of service, receiving keys, drained, faulty, removed, unreachable, \
                credential error, starting.

                Example:
                  hsmcluster endpoints list --output json | jq '.[] | {name, state}'
                """)

        @OptionGroup var consistency: StaleOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await consistency.show(
                options, Tables.endpoints,
                fresh: { client throws(ManagementClientError) in try await client.call(API.listEndpoints) },
                stale: { client throws(ManagementClientError) in
                    try await client.call(API.listEndpoints.stale)
                })
        }
    }

    struct RetryLogin: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "retry-login",
            abstract: "Allow one more login attempt after a PIN was rejected.",
            discussion: """
                A rejected PIN is never retried automatically, because repeated failures lock the token. \
                Correct the PIN at its source first.

                Example:
                  hsmcluster endpoints retry-login hsm-a
                """)

        @Argument(help: "The endpoint's name.")
        var name: String

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await Endpoints.change(API.retryLogin, name, NoBody(), request, options)
        }
    }
}
