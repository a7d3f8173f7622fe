// `hsmcluster key-stores`: the operator service key stores.

import ArgumentParser
import ManagementClient
import ManagementModel

/// `hsmcluster key-stores`.
struct KeyStore: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "key-stores",
        abstract: "Manage key stores.",
        subcommands: [
            Add.self, List.self, ShowCommand<KeyStoreStatus>.self, Activate.self, ChangePassphrase.self,
            Remove.self,
        ],
        defaultSubcommand: List.self)

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Create a key store, copy all master keys to it and activate it.",
            discussion: """
                For an HSM key store, every master key is copied to every endpoint in service and verified. \
                The new store then replaces the active one in a single step. If a key cannot be copied, the \
                active store does not change and the command reports the missing replicas. Repeat it, with \
                the same or a new request ID, to resume.

                With --software, keys are sealed in the catalog with AES-256-GCM, under a key derived from a \
                passphrase with scrypt. Every node needs the passphrase (softwareStore in node.yaml). While \
                an HSM store is active, the software store only generates new keys, which are copied to the \
                HSMs.

                Examples:
                  hsmcluster key-stores add "System Keystore" --software
                  hsmcluster key-stores add "HSM Keystore" --minimum-replicas 2
                """)

        @Argument(help: "The name: up to 64 letters, digits, spaces, '.', '_' and '-'.")
        var name: String

        @Option(
            help: ArgumentHelp(
                "The verified replicas that a master key needs. Defaults to replicas.minimum.",
                valueName: "number"))
        var minimumReplicas: Int?

        @Flag(help: "Store keys encrypted in the catalog instead of on the HSMs.")
        var software = false

        @OptionGroup var use: UseOptions
        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let body: CreateKeyStore
            do throws(ManagementError) {
                body = CreateKeyStore(
                    name: name, minimumReplicas: minimumReplicas, kind: software ? .software : .hsm,
                    use: try use.usage())
                try body.validate()
            } catch {
                return try options.fail(.usage(error.detail, whatToDo: error.whatToDo))
            }
            try await KeyStoreMaking(request: request, options: options).run(
                "Replicating keys to the key store"
            ) {
                client, id throws(ManagementClientError) in
                try await client.call(API.createKeyStore, body: body, requestID: id)
            }
        }
    }

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List key stores. The active one is marked with *.",
            discussion: """
                Example:
                  hsmcluster key-stores list
                """)

        @OptionGroup var consistency: StaleOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try await consistency.show(
                options, Tables.keyStores,
                fresh: { client throws(ManagementClientError) in try await client.call(API.listKeyStores) },
                stale: { client throws(ManagementClientError) in
                    try await client.call(API.listKeyStores.stale)
                })
        }
    }
}
