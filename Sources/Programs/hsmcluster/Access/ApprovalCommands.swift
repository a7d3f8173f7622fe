// `hsmcluster approvals` and `hsmcluster policy`: what needs two people.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

extension ApprovalAction: ExpressibleByArgument {}

/// `hsmcluster approvals`.
struct Approvals: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "List, approve and reject requests under dual control.",
        discussion: "'hsmcluster policy' selects the actions. You cannot approve your own requests.",
        subcommands: [List.self, ShowCommand<ApprovalInfo>.self, Approve.self, Refuse.self, CarryOut.self],
        defaultSubcommand: List.self)

    static func show(_ approvals: [ApprovalInfo], _ options: GlobalOptions) {
        if options.output == .json { return Output.json(approvals) }
        var table = Table("ID", "ACTION", "REQUEST", "REQUESTED BY", "STATE", "EXPIRES")
        for approval in approvals {
            table.add(
                "\(approval.id)", approval.action.rawValue, approval.subject, approval.requestedBy,
                approval.state
                    + (approval.requiredApprovals ?? 1 > 1
                        ? " (\(approval.approvedBy.count) of \(approval.requiredApprovals ?? 1))" : ""),
                approval.expiresAt)
        }
        print(table.text(otherwise: "no approval requests"))
        for approval in approvals {
            for warning in approval.warnings ?? [] { Terminal.note("warning: \(approval.id): \(warning).") }
            if let time = approval.notBefore, approval.state == "waiting" {
                Terminal.note(
                    "warning: \(approval.id): too few approvers remain; it is delayed until \(time).")
            }
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List pending and decided approval requests.",
            discussion: """
                Example:
                  hsmcluster approvals list
                """)

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await options.perform { client throws(ManagementClientError) in
                Approvals.show(try await client.call(API.listApprovals), options)
            }
        }
    }

    struct Approve: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Approve another account's request.",
            discussion: """
                Unless the original command used --wait, the requester then runs 'hsmcluster approvals \
                carry-out' with the ID.

                Example:
                  hsmcluster approvals approve 8e03978e-40d5-43e8-bc93-6894a57f9324
                """)

        @Argument(help: "The ID from 'approvals list'.")
        var id: RequestID

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws { try await Approvals.decide(id, approves: true, request, options) }
    }

    struct Refuse: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Reject another account's request, or withdraw your own.",
            discussion: """
                Example:
                  hsmcluster approvals refuse 8e03978e-40d5-43e8-bc93-6894a57f9324
                """)

        @Argument(help: "The ID from 'approvals list'.")
        var id: RequestID

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws { try await Approvals.decide(id, approves: false, request, options) }
    }

    struct CarryOut: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Execute your request after it has been approved.",
            discussion: """
                Prints the response as JSON. Requests that contain secrets, such as imports, are not stored. \
                For those, repeat the original command with --request-id.

                Example:
                  hsmcluster approvals carry-out 8e03978e-40d5-43e8-bc93-6894a57f9324
                """)

        @Argument(help: "The ID from 'approvals list'.")
        var id: RequestID

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await options.perform { client throws(ManagementClientError) in
                let answer = try await client.carryOut(id)
                print(String(decoding: answer, as: UTF8.self))
            }
        }
    }

    private static func decide(
        _ id: RequestID, approves: Bool, _ request: RequestOptions, _ options: GlobalOptions
    ) async throws {
        let requestID = request.idOrNew
        try await options.perform { client throws(ManagementClientError) in
            show(
                [try await client.call(approves ? API.approve : API.refuse, id, requestID: requestID)],
                options)
        }
    }
}

/// `hsmcluster policy`.
struct Policy: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Manage the dual control policy.",
        subcommands: [Show.self, Require.self], defaultSubcommand: Show.self)

    static func show(_ policy: AccessPolicy, _ options: GlobalOptions) {
        if options.output == .json { return Output.json(policy) }
        let names = policy.approvals.map(\.rawValue).joined(separator: ", ")
        guard !names.isEmpty else { return print("dual control is off") }
        print("approval required for: \(names)")
        let included = ApprovalAction.allCases.filter {
            $0.isRequired(by: policy.approvals) && !policy.approvals.contains($0)
        }
        if !included.isEmpty { print("these include: \(included.map(\.rawValue).joined(separator: ", "))") }
        print("approvals per request: \(policy.requiredApprovals ?? 1)")
        if !policy.approvals.contains(.accounts) {
            Terminal.note(
                "warning: without the rule 'accounts', one administrator can turn dual control off.")
        }
    }

    struct Show: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Show the actions that require dual control.",
            discussion: """
                Example:
                  hsmcluster policy show
                """)

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await options.perform { client throws(ManagementClientError) in
                Policy.show(try await client.call(API.getPolicy, .full), options)
            }
        }
    }

    struct Require: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Set the actions that require dual control.",
            discussion: """
                The list replaces the current policy. An empty list disables dual control. Actions:
                  generate             generating master keys
                  import               importing master keys; key ceremonies
                  key-stores           changing key stores; includes:
                    recovery-keys      enrolling and removing recovery keys; every action includes it
                    destruction        destroying keys; if listed, also through PKCS#11
                  endpoint-removal     removing HSMs and nodes, declaring a site down; includes:
                    endpoint-addition  adding, trying or re-enrolling HSMs; adding nodes
                  accounts             changing accounts, tokens and this policy; includes:
                    application-users  adding and changing application users
                    key-access         moving keys or widening access to them
                    mechanisms         declaring and removing vendor mechanisms; every action includes it
                  cards                registering, correcting and removing cards

                Always include 'accounts'. Otherwise an administrator could create an account to approve \
                their own requests.

                Examples:
                  hsmcluster policy require generate import key-stores endpoint-removal accounts
                  hsmcluster policy require
                """)

        @Argument(help: "The actions that require approval.")
        var actions: [ApprovalAction] = []

        @Option(help: "How many accounts besides the requester must approve, 1 to 8. Default: unchanged.")
        var approvals: Int?

        @Flag(help: "Do not ask before turning dual control off.")
        var yes = false

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            // Released scripts have no --yes.
            if actions.isEmpty, Terminal.isInteractive {
                try options.confirm(
                    yes, "One person will be able to make every change alone.", "Turn dual control off?")
            }
            let id = request.idOrNew
            try await options.perform { client throws(ManagementClientError) in
                let policy = AccessPolicy(approvals: Set(actions).sorted(), requiredApprovals: approvals)
                var preview = (try? await client.call(API.getPolicy, .full)) ?? policy
                (preview.approvals, preview.requiredApprovals) = (
                    actions, approvals ?? preview.requiredApprovals
                )
                for warning in preview.shortages() { Terminal.note("warning: \(warning).") }
                Policy.show(try await client.call(API.setPolicy, .full, body: policy, requestID: id), options)
                let approvers = Set(actions.map(\.approvers))
                let accounts = actions.isEmpty ? [] : (try? await client.call(API.listAccounts)) ?? []
                for account in accounts
                where account.keys == nil
                    && !approvers.isDisjoint(with: account.roles)
                {
                    Terminal.note(
                        "warning: the first certificate with the name \(account.name) will be able to approve. "
                            + "Run 'hsmcluster accounts bind \(account.name)', or have the account used once."
                    )
                }
            }
        }
    }
}
