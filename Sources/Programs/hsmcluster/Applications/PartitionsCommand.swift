// `hsmcluster partitions`: the PKCS#11 slots that keep applications apart.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

struct Partitions: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Manage partitions: PKCS#11 slots with their own users and keys.",
        subcommands: [List.self, Show.self, Create.self, Change.self, Delete.self],
        defaultSubcommand: List.self)

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List the partitions.",
            discussion: """
                Example:
                  hsmcluster partitions list
                """)

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await options.perform { client throws(ManagementClientError) in
                options.present(try await client.call(API.listPartitions), as: Partitions.table)
            }
        }
    }

    struct Show: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Show a partition's slot, settings and users.",
            discussion: """
                Example:
                  hsmcluster partitions show web
                """)

        @Argument(help: "The name of the partition.")
        var name: String

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await options.perform { client throws(ManagementClientError) in
                options.present(try await client.call(API.getPartition, name), as: Partitions.details)
            }
        }
    }

    struct Create: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "add", abstract: "Create a partition in the next unused slot.",
            discussion: """
                All nodes and token hosts must support partitions. Give the partition a user with \
                'hsmcluster users add'.

                Example:
                  hsmcluster partitions add web --quota 50
                """)

        @Argument(help: "The name of the partition.")
        var name: String

        @Option(help: "The token label; defaults to the name.")
        var label: String?

        @Option(help: "The maximum number of secret keys and key pairs.")
        var quota = PartitionLimits.defaultQuota

        @Flag(help: "Let users wrap keys that are created with CKA_EXTRACTABLE.")
        var allowExport = false

        @Flag(help: "Keep keys that cannot be replicated on one HSM. They are lost with it.")
        var singleReplica = false

        @Flag(help: "Let every application read certificates, public keys and public data without a login.")
        var publicObjects = false

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let body = CreatePartition(
                name: name, tokenLabel: label, quota: quota, allowExport: allowExport,
                singleReplica: singleReplica, publicObjects: publicObjects ? true : nil)
            try await options.apply(API.createPartition, (), body, request, as: Partitions.details)
        }
    }

    struct Change: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Change a partition's settings.",
            discussion: """
                Allowing export does not make existing keys exportable. The default partition's public \
                objects cannot be hidden.

                Example:
                  hsmcluster partitions change web --quota 100 --allow-export false
                """)

        @Argument(help: "The name of the partition.")
        var name: String

        @Option(help: "The maximum number of secret keys and key pairs.")
        var quota: Int?

        @Option(help: "Let users wrap keys that are created with CKA_EXTRACTABLE: true or false.")
        var allowExport: Bool?

        @Option(help: "Keep keys that cannot be replicated on one HSM: true or false.")
        var singleReplica: Bool?

        @Option(help: "Let every application read certificates, public keys and public data: true or false.")
        var publicObjects: Bool?

        @Option(help: "Publish the default partition's key list, as older providers need: true or false.")
        var publicDirectory: Bool?

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let body = ChangePartition(
                quota: quota, allowExport: allowExport, singleReplica: singleReplica,
                publicObjects: publicObjects, publicDirectory: publicDirectory)
            try await options.apply(API.changePartition, name, body, request, as: Partitions.details)
        }
    }

    struct Delete: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove", abstract: "Delete a partition that has no users and no objects.",
            discussion: """
                Example:
                  hsmcluster partitions remove web --yes
                """)

        @Argument(help: "The name of the partition.")
        var name: String

        @Flag(help: "Do not ask for confirmation.")
        var yes = false

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try options.confirm(
                yes, "Its slot number will not be used again.", "Delete partition \(name.printable)?")
            try await options.apply(API.removePartition, name, NoBody(), request) { _ in
                "Deleted partition \(name)."
            }
        }
    }

    private static func table(_ partitions: [PartitionInfo]) -> String {
        var table = Table("SLOT", "NAME", "TOKEN LABEL", "KEYS", "QUOTA", "USERS", "EXPORT")
        for one in partitions {
            table.add(
                "\(one.slot)", one.name, one.tokenLabel, "\(one.keys)", one.quota.map(String.init) ?? "-",
                "\(one.users.count)", one.allowExport ? "yes" : "no")
        }
        return table.text(otherwise: "No partitions.")
    }

    private static func details(_ one: PartitionInfo) -> String {
        let isDefault = one.slot == Partition.defaultSlot
        return Tables.properties([
            "Name": one.name, "Slot": "\(one.slot)", "Token label": one.tokenLabel,
            "Serial number": one.serialNumber,
            "Keys": "\(one.keys)", "Quota": one.quota.map(String.init) ?? "none",
            "Master keys": isDefault ? "\(one.masterKeys)" : nil,
            "Other objects": "\(one.objects)", "Users": one.users.joined(separator: ", "),
            "Export": one.allowExport ? "allowed" : "not allowed",
            "Single-replica keys": one.singleReplica ? "allowed" : "not allowed",
            "Public objects": one.publicObjects.map { $0 ? "readable without a login" : "need a login" },
            "Public directory": isDefault ? "\(one.publicDirectory)" : nil, "Warning": one.warning,
        ])
    }
}

extension Tables {
    /// One line for each property that has a value.
    static func properties(_ values: KeyValuePairs<String, String?>) -> String {
        values.compactMap { name, value in value.map { "\(name): \($0.isEmpty ? "-" : $0.printable)" } }
            .joined(separator: "\n")
    }
}
