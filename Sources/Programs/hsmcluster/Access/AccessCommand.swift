// `hsmcluster accounts`: accounts, their roles and tokens, and how the first administrator gets in.

import ArgumentParser
import ClusterModel
import Foundation
import ManagementClient
import ManagementModel

extension AccessRole: ExpressibleByArgument {}

/// `hsmcluster accounts`.
struct Access: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "accounts", abstract: "Manage accounts, roles and bearer tokens.",
        discussion: """
            A client certificate or bearer token has the permissions of its account. Roles:
              administrator  nodes, endpoints, connections, accounts, policy
              custodian      key stores and master keys
              front-end      cards, card updates, diversification, signing
              help-desk      find cards, unblock PINs, issue update tickets
              auditor        read-only access, including the audit log
            """,
        subcommands: [
            Me.self, List.self, ShowCommand<AccountInfo>.self, Add.self, Change.self, Remove.self, Token.self,
            Link.self, Revoke.self,
            Enrolment.self, Suspend.self, Resume.self, Bind.self,
        ])

    static func show(_ accounts: [AccountInfo], _ options: GlobalOptions) {
        switch options.output {
        case .json: Output.json(accounts)
        case .text: print(text(accounts))
        }
    }

    static func text(_ accounts: [AccountInfo]) -> String {
        var table = Table("ACCOUNT", "ROLES", "TOKEN", "EXPIRES", "COMMENT")
        for account in accounts {
            let roles =
                account.roles.map(\.rawValue).joined(separator: ", ")
                + (account.suspendedBy == nil ? "" : " (suspended)")
            if account.tokens.isEmpty { table.add(account.name, roles, "-", "-", "-") }
            for token in account.tokens {
                table.add(
                    account.name, roles, token.id, token.expiresAt,
                    token.comment.isEmpty ? "-" : token.comment)
            }
        }
        let text = table.text(
            otherwise: "no accounts; create one with 'hsmcluster accounts add NAME --role ROLE'")
        guard accounts.contains(where: { $0.keys != nil }) else { return text }
        var bindings = Table("ACCOUNT", "BOUND TO CERTIFICATE KEY")
        for account in accounts {
            guard let keys = account.keys else { continue }
            for key in keys.isEmpty ? ["none (tokens only)"] : keys { bindings.add(account.name, key) }
        }
        return text + "\n\n" + bindings.text(otherwise: "")
    }

    /// Writes a token where only its owner can read it, or to standard output.
    static func deliver(_ issued: IssuedToken, to file: String?, _ options: GlobalOptions) throws {
        if let file {
            let made = FileManager.default.createFile(
                atPath: file, contents: Data("\(issued.token)\n".utf8),
                attributes: [.posixPermissions: 0o600])
            guard made else {
                return try options.fail(
                    .usage("'\(file.printable)' cannot be written. The token is lost: create another one."))
            }
            if options.output == .json {
                Output.json([
                    "name": issued.name, "id": issued.id, "expiresAt": issued.expiresAt, "file": file,
                ])
            }
        }
        if file == nil {
            let text =
                options.output == .json
                ? String(decoding: Output.encoded(issued), as: UTF8.self) : issued.token
            Output.write(
                text + "\n",
                whenLost: "The token was not delivered. Revoke it with 'hsmcluster accounts revoke "
                    + "\(issued.name) \(issued.id)', and create another one.")
        }
        Terminal.note(
            "Token \(issued.id) of \(issued.name) expires at \(issued.expiresAt). It will not be shown again."
        )
    }
}

extension Access {
    struct Me: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Show your account and roles.",
            discussion: """
                Example:
                  hsmcluster accounts me
                """)

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await options.perform { client throws(ManagementClientError) in
                let me = try await client.call(API.getMe)
                if options.output == .json { return Output.json(me) }
                let roles = me.roles.map(\.rawValue).joined(separator: ", ")
                let end = me.expiresAt.map { ", until \($0)" } ?? ""
                print(
                    "\(me.name.printable), by \(me.kind.rawValue)\(end): \(roles.isEmpty ? "no role" : roles)"
                )
            }
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List accounts with their roles, tokens and certificate keys.",
            discussion: """
                Example:
                  hsmcluster accounts list
                """)

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await options.perform { client throws(ManagementClientError) in
                Access.show(try await client.call(API.listAccounts), options)
            }
        }
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Create an account.",
            discussion: """
                The roles apply to client certificates with the URI hsmcluster://CLUSTER/client/NAME. \
                Unless you name its key, an administrator or custodian is bound to the first credential used.

                Examples:
                  hsmcluster accounts add anna --role custodian
                  hsmcluster accounts add cms --role front-end
                """)

        @Argument(help: "The account name, as in the client certificate.")
        var name: String

        @Option(help: "A role to grant; may be repeated.")
        var role: [AccessRole]

        @OptionGroup var binding: BindingOptions
        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let id = request.idOrNew
            let keys = try options.reading { () throws(CommandFailure) in try binding.keys(of: name, options)
            }
            try await options.perform { client throws(ManagementClientError) in
                let body = CreateAccount(name: name, roles: role, keys: binding.isGiven ? keys : nil)
                Access.show([try await client.call(API.createAccount, body: body, requestID: id)], options)
            }
        }
    }

    struct Change: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Replace the roles of an account.",
            discussion: """
                Example:
                  hsmcluster accounts change anna --role custodian --role auditor
                """)

        @Argument(help: "The account name.")
        var name: String

        @Option(help: "A role that the account will have; may be repeated.")
        var role: [AccessRole]

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        @OptionGroup var check: ApproverCheck

        func run() async throws {
            let id = request.idOrNew
            try await check.perform(on: name, keeping: role, options) {
                client throws(ManagementClientError) in
                let body = ChangeAccount(roles: role)
                Access.show(
                    [try await client.call(API.changeAccount, name, body: body, requestID: id)], options)
            }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Delete an account and revoke its tokens.",
            discussion: """
                Example:
                  hsmcluster accounts remove anna
                """)

        @Argument(help: "The account name.")
        var name: String

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        @OptionGroup var check: ApproverCheck

        func run() async throws {
            let id = request.idOrNew
            try await check.perform(on: name, options) { client throws(ManagementClientError) in
                Access.show(try await client.call(API.removeAccount, name, requestID: id), options)
            }
        }
    }

    struct Token: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Issue a bearer token for an account.",
            discussion: """
                The token is shown only once; the cluster stores its hash. Use it with --token-file, \
                $HSMCLUSTER_TOKEN_FILE or the header 'Authorization: Bearer TOKEN'.

                Examples:
                  hsmcluster accounts token cms --to cms.token
                  hsmcluster accounts token cms --days 30 --comment "front end 2"
                """)

        @Argument(help: "The account name.")
        var name: String

        @Option(help: "A description of the token's purpose.")
        var comment = ""

        @Option(help: "The validity period in days, 1 to 366.")
        var days: Int64 = 90

        @Option(
            help: ArgumentHelp("Write the token to this file, with mode 0600.", valueName: "file"),
            completion: .file())
        var to: String?

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func validate() throws {
            guard (1...366).contains(days) else { throw ValidationError("--days must be 1 to 366.") }
        }

        func run() async throws {
            let id = request.idOrNew
            let body = IssueToken(comment: comment, seconds: days * 86_400)
            var issued: IssuedToken?
            try await options.perform { client throws(ManagementClientError) in
                issued = try await client.call(API.issueToken, name, body: body, requestID: id)
            }
            if let issued { try Access.deliver(issued, to: to, options) }
        }
    }

    struct Revoke: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Revoke a bearer token immediately.",
            discussion: """
                Example:
                  hsmcluster accounts revoke cms 1f0c2a9b
                """)

        @Argument(help: "The account name.")
        var name: String

        @Argument(help: "The token ID from 'accounts list'.")
        var token: String

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let id = request.idOrNew
            try await options.perform { client throws(ManagementClientError) in
                Access.show([try await client.call(API.revokeToken, (name, token), requestID: id)], options)
            }
        }
    }

    struct Enrolment: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "enrol",
            abstract: "Create the first administrator of a new cluster.",
            discussion: """
                While no administrator exists, the leader keeps a token in the file enrolment-token in its \
                state directory and logs the path. This command needs no certificate or account. On a node, \
                it also needs no client configuration.

                Example:
                  hsmcluster accounts enrol anna --enrolment-file /var/lib/hsmcluster/enrolment-token --to anna.token
                """)

        @Argument(help: "The administrator's account name.")
        var name: String

        @Option(
            help: ArgumentHelp("The file containing the enrolment token.", valueName: "file"),
            completion: .file())
        var enrolmentFile: String

        @Option(
            help: ArgumentHelp(
                "Write the administrator's token to this file, with mode 0600.", valueName: "file"),
            completion: .file())
        var to: String?

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let id = request.idOrNew
            let body: Enrol
            do throws(CommandFailure) {
                body = Enrol(token: try TextFile.firstLine(of: enrolmentFile), name: name)
            } catch {
                var failure = error
                if failure.whatToDo.isEmpty {
                    failure.whatToDo =
                        "The file is on the leader's machine and is readable by root."
                }
                return try options.fail(failure)
            }
            var issued: IssuedToken?
            try await options.perform(access: try options.resolved(withoutIdentity: true)) {
                client throws(ManagementClientError) in
                issued = try await client.call(API.enrol, body: body, requestID: id)
            }
            if let issued { try Access.deliver(issued, to: to, options) }
        }
    }
}
