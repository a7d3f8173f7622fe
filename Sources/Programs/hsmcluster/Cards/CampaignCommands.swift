// `hsmcluster credentials campaigns`: the new keys of many cards, derived beforehand.

import ArgumentParser
import CardLists
import ClusterModel
import ManagementClient
import ManagementModel

extension Credentials {
    struct Campaign: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "campaigns", abstract: "Prepare updates for all cards that use older master keys.",
            discussion: """
                The leader derives each card's new key and starts its update. A campaign resumes after a \
                leader change. Cards receive their keys when they are next updated in a reader.

                Examples:
                  hsmcluster credentials campaigns start --type staff --wait
                  hsmcluster credentials campaigns list
                """,
            subcommands: [Start.self, List.self, ShowCommand<CampaignInfo>.self, Cancel.self])

        struct Start: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                abstract: "Start a campaign.",
                discussion: """
                    Example:
                      hsmcluster credentials campaigns start --wait --output json
                    """)

            @Option(help: "Only cards of this type.")
            var type: String?

            @Flag(help: "Count the cards that need an update without starting a campaign.")
            var check = false

            @OptionGroup var request: RequestOptions
            @OptionGroup var options: GlobalOptions

            private static let pause = Duration.milliseconds(500)

            private func count() async throws {
                try await options.performWithList { directory in
                    var total = 0
                    try await directory.forEachCard(
                        ListCredentials(type: type, states: [ListCredentials.updateNeeded])
                    ) { _ in total += 1 }
                    switch options.output {
                    case .json: Output.json(["total": total])
                    case .text: print("Would prepare updates for \(cardCount(total)).")
                    }
                }
            }

            func run() async throws {
                if check { return try await count() }
                let id = request.idOrNew
                let campaign = try await options.perform { client throws(ManagementClientError) in
                    var campaign = try await client.call(
                        API.startCampaign, body: StartCampaign(type: type), requestID: id)
                    var progress = Progress(total: campaign.total)
                    while options.wait, campaign.state == "running" {
                        progress.show(campaign.done + campaign.failed)
                        try? await Task.sleep(for: Self.pause)
                        campaign = try await client.call(API.listCampaigns).first { $0.id == id } ?? campaign
                    }
                    progress.end()
                    return campaign
                }
                options.show([campaign])
                guard campaign.failed > 0 || campaign.state == "cancelled" else { return }
                try options.fail(
                    .incomplete(
                        "The campaign is \(campaign.state), with \(campaign.done) of \(campaign.total) updates prepared.",
                        whatToDo: "Start another campaign for the remaining cards."))
            }
        }

        struct List: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                abstract: "List campaigns.",
                discussion: """
                    Example:
                      hsmcluster credentials campaigns list
                    """)

            @OptionGroup var options: GlobalOptions

            func run() async throws {
                try await options.perform { client throws(ManagementClientError) in
                    options.show(try await client.call(API.listCampaigns))
                }
            }
        }

        struct Cancel: AsyncParsableCommand {
            static let configuration = CommandConfiguration(
                abstract: "Cancel a campaign. Prepared updates are kept.",
                discussion: """
                    Example:
                      hsmcluster credentials campaigns cancel 8e03978e-40d5-43e8-bc93-6894a57f9324
                    """)

            @Argument(help: "The campaign ID.")
            var id: RequestID

            @OptionGroup var request: RequestOptions
            @OptionGroup var options: GlobalOptions

            func run() async throws {
                try await options.perform { client throws(ManagementClientError) in
                    options.show([try await client.call(API.cancelCampaign, id, requestID: request.idOrNew)])
                }
            }
        }
    }
}

extension GlobalOptions {
    fileprivate func show(_ campaigns: [CampaignInfo]) {
        switch output {
        case .json: Output.json(campaigns)
        case .text:
            var table = Table("CAMPAIGN", "TYPE", "MASTER KEY", "STATE", "DONE", "FAILED", "STARTED")
            for campaign in campaigns {
                table.add(
                    "\(campaign.id)", campaign.type ?? "all", campaign.masterKey, campaign.state,
                    "\(campaign.done) of \(campaign.total)",
                    campaign.problem.map { "\(campaign.failed) (\($0))" } ?? "\(campaign.failed)",
                    campaign.startedAt)
            }
            print(table.text(otherwise: "no campaigns"))
        }
    }
}
