// `hsmcluster accounts suspend|resume`, and the warning before a change leaves too few approvers.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

struct ApproverCheck: ParsableArguments {
    @Flag(help: "Do not ask if the change leaves too few approvers.")
    var yes = false

    /// Prints the warnings and, on a terminal, asks whether to continue.
    func accepts(_ warnings: [String]) -> Bool {
        for warning in warnings { Terminal.note("warning: \(warning).") }
        return warnings.isEmpty || yes || !Terminal.isInteractive || Terminal.confirms("Continue?")
    }

    /// Runs a change that takes roles from an account.
    func perform(
        on name: String, keeping kept: [AccessRole] = [], _ options: GlobalOptions,
        _ body: (ManagementClient) async throws(ManagementClientError) -> Void
    ) async throws {
        var isAccepted = true
        try await options.perform { client throws(ManagementClientError) in
            if let policy = try? await client.call(API.getPolicy, .full), !policy.approvals.isEmpty,
                let account = try? await client.call(API.listAccounts).first(where: { $0.name == name }),
                account.suspendedBy == nil
            {
                isAccepted = accepts(policy.shortages(losing: account.roles.filter { !kept.contains($0) }))
            }
            if isAccepted { try await body(client) }
        }
        if !isAccepted { try options.fail(.declined) }
    }
}

extension Access {
    struct Suspend: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Block an account immediately, without approval.",
            discussion: """
                Its certificates and tokens stop working, its open requests are rejected, and its approvals \
                no longer count. The number of required approvals does not change.

                Example:
                  hsmcluster accounts suspend anna
                """)

        @Argument(help: "The account name.")
        var name: String

        @OptionGroup var check: ApproverCheck
        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await check.perform(on: name, options) { client throws(ManagementClientError) in
                Access.show(
                    [try await client.call(API.suspendAccount, name, requestID: request.idOrNew)], options)
            }
        }
    }

    struct Resume: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "End the suspension of an account.",
            discussion: """
                Needs approval under the rule 'accounts'.

                Example:
                  hsmcluster accounts resume anna
                """)

        @Argument(help: "The account name.")
        var name: String

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await options.perform { client throws(ManagementClientError) in
                Access.show(
                    [try await client.call(API.resumeAccount, name, requestID: request.idOrNew)], options)
            }
        }
    }
}
