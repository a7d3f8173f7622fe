// `hsmcluster endpoints share`: declares that the HSM's vendor replicates keys between endpoints.

import ArgumentParser
import ClusterModel
import ManagementModel

extension Endpoints {
    struct Share: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Declare endpoints as paths to one vendor-replicated key store.",
            discussion: """
                Use this for the members of a Primus cluster, a Luna HA group or a CloudHSM cluster. The cluster \
                then creates each key once, non-extractable, and verifies it on every path instead of copying it. \
                Each path counts as a replica.

                Examples:
                  hsmcluster endpoints share hsm-a hsm-b --store primus
                  hsmcluster endpoints share hsm-b --undo
                """)

        @Argument(help: "The endpoints.")
        var names: [String]

        @Option(
            help: ArgumentHelp("A name for the store: lower-case letters, digits and '-'.", valueName: "name")
        )
        var store: String?

        @Flag(help: "Withdraw the declaration.")
        var undo = false

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func validate() throws {
            guard undo == (store == nil) else { throw ValidationError("Give either --store or --undo.") }
        }

        func run() async throws {
            let body = ShareEndpoint(store: store, with: names.dropFirst().map { EndpointName($0) })
            try await Endpoints.change(API.shareEndpoint, names[0], body, request, options)
        }
    }
}
