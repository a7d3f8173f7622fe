// `hsmcluster keys`: the inventory of keys in all partitions.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

extension ApplicationKeyType: ExpressibleByArgument {}

struct Keys: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "List and manage the keys in all partitions.",
        subcommands: [List.self, Show.self, Generate.self, AdoptObjects.self, Move.self, Destroy.self]
            + KeyLifecycleCommands.all, defaultSubcommand: List.self)

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List keys with their partition, type, uses and last use.",
            discussion: """
                Example:
                  hsmcluster keys list --partition web
                """)

        @Option(help: "Look only in this partition.")
        var partition: String?

        @Option(help: "List only keys with this label.")
        var label: String?

        @Flag(help: "Also list certificates, public keys and data objects.")
        var all = false

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await options.perform { client throws(ManagementClientError) in
                options.present(
                    try await client.inventory(partition: partition, label: label, includesAll: all),
                    as: Tables.inventory)
            }
        }
    }

    struct Show: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Show a key's replicas, public key and use counts.",
            discussion: """
                Use counts are approximate, and up to about 10 seconds old.

                Example:
                  hsmcluster keys show tls --partition web
                  hsmcluster keys show tls --output json | jq -r .publicKey > tls.pub
                """)

        @OptionGroup var name: KeyArgument

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await options.perform { client throws(ManagementClientError) in
                options.present(try await client.call(API.findKey, name.selector), as: Tables.inventoryItem)
            }
        }
    }

    struct Generate: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Generate a secret key or key pair for applications.",
            discussion: """
                Example:
                  hsmcluster keys generate tls --partition web --type p256 --use sign
                """)

        @Argument(help: "The CKA_LABEL.")
        var label: String

        @Option(help: "The key type.")
        var type: ApplicationKeyType

        @Option(help: "The partition.")
        var partition = Partition.defaultName

        @Option(help: "Comma-separated uses, such as sign,decrypt; defaults to the usual ones of the type.")
        var use: String?

        @Option(help: "The CKA_ID in hexadecimal; defaults to a random one.")
        var ckaID: String?

        @Flag(help: "Set CKA_EXTRACTABLE. The partition must allow export.")
        var exportable = false

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let uses = try use?.split(separator: ",").map { word in
                guard let known = ApplicationKeyUse(rawValue: String(word)) else {
                    throw ValidationError(
                        "--use takes \(ApplicationKeyUse.allCases.map(\.rawValue).joined(separator: ", ")).")
                }
                return known
            }
            let body = GenerateApplicationKey(
                label: label, type: type, partition: partition, uses: uses, ckaID: ckaID,
                exportable: exportable)
            let id = request.idOrNew
            try await options.perform { client throws(ManagementClientError) in
                options.present(
                    try await client.call(API.generateKey, body: body, requestID: id),
                    as: Tables.inventoryItem)
            }
        }
    }

    struct Move: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Move keys and other objects to another partition.",
            discussion: """
                A private key, its public key and its certificates move together if they share a CKA_ID. Users of \
                the old partition lose access at once. Master keys cannot be moved.

                Example:
                  hsmcluster keys move tls --to web
                  hsmcluster keys move --creator nginx --partition default --to web
                """)

        @Argument(help: "IDs or labels.")
        var keys: [String] = []

        @Option(help: "The new partition.")
        var to: String

        @Option(help: "Look only in this partition.")
        var partition: String?

        @Option(help: "Move everything that this application user has created.")
        var creator: String?

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            guard !keys.isEmpty || creator != nil else {
                throw ValidationError("Name at least one key, or give --creator.")
            }
            var (named, inventory) = ([InventoryItem](), [InventoryItem]())
            try await options.perform { client throws(ManagementClientError) in
                for key in keys {
                    named.append(try await client.call(API.findKey, KeySelector(key, in: partition)))
                }
                inventory = try await client.inventory(partition: partition, includesAll: true)
            }
            var items = named.flatMap(KeyCompanions(inventory: inventory).group(of:))
            if let creator {
                let created = inventory.filter {
                    $0.creator == ApplicationCaller(user: creator).actor && $0.kind != "master-key"
                }
                guard !created.isEmpty else {
                    let problem = ManagementError.invalid(
                        "no object was created by '\(creator.quotable)'", "See 'hsmcluster keys list --all'.")
                    return try options.fail(CommandFailure(local: problem))
                }
                items += created
            }
            try await options.apply(
                API.moveKeys, (), MoveKeys(ids: Set(items.map(\.id)).sorted(), to: to), request,
                as: Tables.inventory)
        }
    }

    struct Destroy: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Destroy an application key, key pair, certificate or data object.",
            discussion: """
                During the deletion delay (see 'hsmcluster keys policy'), 'hsmcluster keys undelete' restores a key.

                Example:
                  hsmcluster keys destroy tls --partition web --yes
                """)

        @OptionGroup var name: KeyArgument

        @Flag(help: "Do not ask for confirmation.")
        var yes = false

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let item = try await options.perform { client throws(ManagementClientError) in
                try await client.call(API.findKey, self.name.selector)
            }
            let name = "\(item.kind) '\(item.label.printable)' (\(item.id)) in partition \(item.partition)"
            try options.confirm(yes, "Last recorded use: \(item.lastUsedAt ?? "none").", "Destroy \(name)?")
            try await options.apply(API.destroyKey, item.id, NoBody(), request) { _ in
                "Destroyed \(name)."
            }
        }
    }
}
