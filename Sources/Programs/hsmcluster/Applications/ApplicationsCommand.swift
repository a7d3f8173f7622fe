// `hsmcluster applications`: the processes that use the cluster, on all nodes.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

struct Applications: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Show the applications that use the cluster, and why their calls fail.",
        discussion: """
            Example:
              hsmcluster applications list
            """, subcommands: [List.self, ShowCommand<ApplicationInfo>.self], defaultSubcommand: List.self)

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List the connected applications, and those with errors in the last hour.",
            discussion: """
                A route such as hsm-a@2 leads to hsm-a through node 2. No quorum is required.

                Example:
                  hsmcluster applications list --partition web
                """)

        @Option(help: "List only the applications that have logged in as this user.")
        var user: String?

        @Option(help: "List only the applications in this partition.")
        var partition: String?

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let all = try await options.perform { client throws(ManagementClientError) in
                try await client.applications(ApplicationQuery(user: user, partition: partition))
            }
            if options.output == .json { return Output.json(all) }
            var table = Table(
                "USER", "PARTITION", "CLIENT", "ADDRESS", "PROCESS", "PROVIDER", "CERTIFICATE UNTIL",
                "FAILOVERS", "ROUTES")
            var errors = Table("TIME", "USER", "PROCESS", "CALL", "ERROR", "REASON")
            for one in all {
                table.add(
                    one.user ?? "-", one.partition ?? "-", one.client, one.address ?? "local",
                    "\(one.process)",
                    one.providerVersion ?? "unknown",
                    one.certificateExpiresAt.map { String($0.prefix(10)) } ?? "-",
                    "\(one.failovers)",
                    one.connected
                        ? one.routes.map { "\($0.endpoint)@\($0.node)" }.joined(separator: ", ")
                        : "disconnected")
                for error in one.lastErrors {
                    errors.add(
                        error.at, error.user ?? "-", "\(one.process)", error.function, error.returnValue,
                        error.reason)
                }
            }
            errors.rows.sort { $0[0] < $1[0] }
            print(
                table.text(otherwise: "no applications") + "\n\n"
                    + errors.text(otherwise: "no errors in the last hour"))
        }
    }
}

extension ManagementClient {
    fileprivate func applications(_ filter: ApplicationQuery) async throws(ManagementClientError)
        -> [ApplicationInfo]
    {
        var (query, all) = (filter, [ApplicationInfo]())
        repeat {
            let page = try await call(API.listApplications, query)
            if query.after == nil { Terminal.warn(ofMissing: page.missingNodes) }
            all += page.applications
            query.after = page.next
        } while query.after != nil
        return all
    }
}

extension ApplicationInfo: ShownResource {
    static let wording = (command: "applications", noun: "application process", example: "4711")
    var selectors: [String] { [id, "\(process)", user].compactMap(\.self) }
    static func candidates(for _: String, from client: ManagementClient) async throws(ManagementClientError)
        -> [Self]
    {
        try await client.applications(ApplicationQuery(user: nil, partition: nil))
    }
}
