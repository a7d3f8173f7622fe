// The subcommands of `hsmcluster users` that work on the catalog. Passwords are hashed before they are sent.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

extension ApplicationUser.Role: ExpressibleByArgument {}

extension Users {
    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List the users in the catalog and in the responding node's node.yaml.",
            discussion: """
                Example:
                  hsmcluster users list --partition web
                """)

        @Option(help: "List only the users of this partition.")
        var partition: String?

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await options.perform { client throws(ManagementClientError) in
                if let partition { _ = try await client.call(API.getPartition, partition) }
                options.present(
                    try await client.call(API.listUsers).filter { partition ?? $0.partition == $0.partition },
                    as: Users.table)
            }
        }
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Add a user to a partition.",
            discussion: """
                Prompts for the password twice, or reads the first line of standard input. The application's \
                PIN is NAME:PASSWORD. The role 'user' manages and uses keys, 'use-only' uses them, and \
                'observer' reads attributes and verifies signatures. Once a cluster has a user, all \
                applications must log in.

                With --certificate or --local-account, only those clients can log in as the user, and \
                they can read the partition's certificates and public keys before they do.

                Example:
                  hsmcluster users add nginx --partition web --role use-only --certificate web-1
                """)

        @Argument(help: "The name of the user.")
        var name: String

        @Option(help: "The partition; required if there is more than one.")
        var partition: String?

        @Option(help: "The user's role.")
        var role = ApplicationUser.Role.user

        @Option(help: "Bind the user to TLS clients with the certificate of this name.")
        var certificate: String?

        @Option(
            help: "Bind the user to this account on the nodes' machines: a name in /etc/passwd or a user ID.")
        var localAccount: String?

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            var isAmbiguous = false
            if partition == nil {
                try await options.perform { client throws(ManagementClientError) in
                    isAmbiguous = try await client.call(API.listPartitions).count > 1
                }
            }
            if isAmbiguous {
                try options.fail(
                    .usage("The cluster has several partitions.", whatToDo: "Choose one with --partition."))
            }
            let body = AddApplicationUser(
                name: name, passwordHash: try options.reading(UsersHash.make),
                partition: partition ?? Partition.defaultName, role: role, certificate: certificate,
                localAccount: localAccount)
            try await options.apply(API.addUser, (), body, request, as: Users.row)
        }
    }

    struct Passwd: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "set-password", abstract: "Change a user's password.",
            discussion: """
                Prompts for the password twice, or reads the first line of standard input. Sessions that \
                logged in with the old password end when it expires: at once, unless --overlap is given.

                Example:
                  hsmcluster users set-password nginx --overlap 24h
                """)

        @Argument(help: "The name of the user.")
        var name: String

        @Option(
            help: "How long the old password stays valid, such as 90s, 15m, 24h or 7d.",
            transform: Users.seconds)
        var overlap: Int64?

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let body = SetUserPassword(
                passwordHash: try options.reading(UsersHash.make), overlapSeconds: overlap)
            try await options.apply(API.setUserPassword, name, body, request, as: Users.row)
        }
    }

    struct Change: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Change a user's role, partition, certificate or local account.",
            discussion: """
                The change also applies to open sessions.

                Example:
                  hsmcluster users change nginx --partition web --role use-only
                """)

        @Argument(help: "The name of the user.")
        var name: String

        @Option(help: "The user's role.")
        var role: ApplicationUser.Role?

        @Option(help: "The new partition. Keys do not move with the user.")
        var partition: String?

        @Option(help: "The name of the required client certificate, or '' for none.")
        var certificate: String?

        @Option(help: "The name or user ID of the required account on the nodes' machines, or '' for none.")
        var localAccount: String?

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let body = ChangeApplicationUser(
                role: role, partition: partition, certificate: certificate, localAccount: localAccount)
            try await options.apply(API.changeUser, name, body, request, as: Users.row)
        }
    }

    struct Disable: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "End a user's sessions and reject its logins.",
            discussion: """
                Example:
                  hsmcluster users disable nginx
                """)

        @Argument(help: "The name of the user.")
        var name: String

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await options.apply(API.disableUser, name, NoBody(), request, as: Users.row)
        }
    }

    struct Enable: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Let a disabled user log in again.",
            discussion: """
                Example:
                  hsmcluster users enable nginx
                """)

        @Argument(help: "The name of the user.")
        var name: String

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await options.apply(API.enableUser, name, NoBody(), request, as: Users.row)
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Remove a user and end its sessions.",
            discussion: """
                The user is rejected even if node.yaml still defines it. Its keys stay in the partition.

                Example:
                  hsmcluster users remove nginx --yes
                """)

        @Argument(help: "The name of the user.")
        var name: String

        @Flag(help: "Do not ask for confirmation.")
        var yes = false

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try options.confirm(
                yes, "Applications that are logged in as this user lose access.",
                "Remove user \(name.printable)?")
            try await options.apply(API.removeUser, name, NoBody(), request) { _ in
                "Removed user \(name.printable)."
            }
        }
    }

    struct Import: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Copy the users in the responding node's node.yaml to the catalog.",
            discussion: """
                They keep their passwords, roles and sessions. Users that the catalog has, or has removed, \
                are skipped. Afterwards, applications.users can be deleted from node.yaml.

                Example:
                  hsmcluster users import
                """)

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await options.apply(API.importUsers, (), NoBody(), request, as: Users.table)
        }
    }

    private static func seconds(_ text: String) throws -> Int64 {
        let units: [Character?: Int64] = ["s": 1, "m": 60, "h": 3_600, "d": 86_400]
        if let plain = UInt32(text) { return Int64(plain) }
        guard let unit = units[text.last], let count = UInt32(text.dropLast()) else {
            throw ValidationError("Use a number followed by s, m, h or d.")
        }
        return Int64(count) * unit
    }

    private static func row(_ user: ApplicationUserInfo) -> String { table([user]) }

    private static func table(_ users: [ApplicationUserInfo]) -> String {
        var table = Table(
            "NAME", "PARTITION", "ROLE", "STATE", "SOURCE", "CERTIFICATE", "OLD PASSWORD EXPIRES",
            "LOCAL ACCOUNT")
        for user in users {
            table.add(
                user.name, user.partition, user.role.rawValue, user.state, user.source,
                user.certificate ?? "-", user.oldPasswordExpiresAt ?? "-", user.localAccount ?? "-")
        }
        return table.text(otherwise: "No application users.")
    }
}
