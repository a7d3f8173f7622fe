// `hsmcluster sites`: where nodes and HSMs are, and which sites new keys must reach.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

/// `hsmcluster sites`.
struct Sites: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "List sites and declare a site down or up.",
        subcommands: [List.self, ShowCommand<SiteStatus>.self, Down.self, Up.self],
        defaultSubcommand: List.self)

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List the sites with their nodes and endpoints; works without a quorum.",
            discussion: """
                Example:
                  hsmcluster sites list --output json | jq '.[] | select(.declaredDown).name'
                """)

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await options.perform { client throws(ManagementClientError) in
                Sites.show(try await client.call(API.listSites), options)
            }
        }
    }

    struct Down: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Declare a site down, so that new keys need no replica there.",
            discussion: """
                A new key normally needs verified replicas in two sites. After this command it may exist in one site \
                only, until the other returns and receives a copy. The minimum number of replicas still applies. \
                Existing keys fail over without this command.

                Example:
                  hsmcluster sites down dc-2
                """)

        @OptionGroup var declaration: Declaration

        func run() async throws { try await declaration.send(isDown: true) }
    }

    struct Up: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Undo 'sites down', so that the site counts for new keys again.",
            discussion: """
                Example:
                  hsmcluster sites up dc-2
                """)

        @OptionGroup var declaration: Declaration

        func run() async throws { try await declaration.send(isDown: false) }
    }

    struct Declaration: ParsableArguments {
        @Argument(help: "The name of the site.")
        var name: String

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func validate() throws {
            guard SiteName.isValid(name) else {
                throw ValidationError("The site name is not valid. \(SiteName.advice)")
            }
        }

        func send(isDown: Bool) async throws {
            let id = request.idOrNew
            try await options.perform { client throws(ManagementClientError) in
                Sites.show(
                    try await client.call(
                        isDown ? API.declareSiteDown : API.declareSiteUp, name, requestID: id), options)
            }
        }
    }

    static func show(_ sites: [SiteStatus], _ options: GlobalOptions) {
        switch options.output {
        case .json: Output.json(sites)
        case .text: print(Tables.sites(sites))
        }
    }
}
