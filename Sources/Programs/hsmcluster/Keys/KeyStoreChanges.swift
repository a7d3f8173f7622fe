// `hsmcluster key-stores activate|remove`, and `master-keys activate`, which only ever says why there is no way back.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

/// Making or activating a key store: the call with its request id, its progress and its answer.
struct KeyStoreMaking {
    var request: RequestOptions
    var options: GlobalOptions

    func run(
        _ progress: String,
        _ make: (ManagementClient, RequestID) async throws(ManagementClientError) -> KeyStoreStatus
    ) async throws {
        let id = request.idOrNew
        try await options.perform { client throws(ManagementClientError) in
            let store = try await Terminal.showingProgress(progress) {
                () async throws(ManagementClientError) in
                try await make(client, id)
            }
            switch options.output {
            case .json: Output.json(store)
            case .text: print(Self.text(store).printable)
            }
        }
    }

    private static func text(_ store: KeyStoreStatus) -> String {
        guard store.active else {
            return "The key store '\(store.name)' has been created but is not active."
        }
        let former = store.replaced.map { " The key store '\($0)' has been deactivated." } ?? ""
        return "The key store '\(store.name)' has been created and activated.\(former)"
    }
}

extension KeyStore {
    struct Activate: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Copy any missing master keys to a key store and activate it.",
            discussion: """
                The previous store is deactivated in the same step. A software key store cannot be activated \
                once a key has been generated on an HSM, because that key never leaves the HSMs.

                Example:
                  hsmcluster key-stores activate "HSM Keystore"
                """)

        @Argument(help: "The name of the key store.")
        var name: String

        @Flag(help: "Skip the confirmation prompt. Required without a terminal.")
        var yes = false

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try options.confirm(
                yes, "The key store '\(name.printable)' will become the active key store.", "Activate it?")
            let body = NamedKeyStore(name: name)
            try await KeyStoreMaking(request: request, options: options).run("Activating the key store") {
                client, id throws(ManagementClientError) in
                try await client.call(API.activateKeyStore, body: body, requestID: id)
            }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Remove an inactive key store. Cannot be undone.",
            discussion: """
                Removing a software key store deletes its sealed keys. Removing the last HSM key store \
                destroys the HSM replicas of sealed keys. The command is rejected if a key would be lost.

                Example:
                  hsmcluster key-stores remove "System Keystore" --yes
                """)

        @Argument(help: "The name of the key store.")
        var name: String

        @Flag(help: "Skip the confirmation prompt. Required without a terminal.")
        var yes = false

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try options.confirm(
                yes, "The key store '\(name.printable)' and any data stored only in it will be removed.",
                "Remove it?")
            let (body, id) = (NamedKeyStore(name: name), request.idOrNew)
            try await options.perform { client throws(ManagementClientError) in
                let stores = try await client.call(API.removeKeyStore, body: body, requestID: id)
                switch options.output {
                case .json: Output.json(stores)
                case .text: print(Tables.keyStores(stores))
                }
            }
        }
    }
}

extension MasterKey {
    struct Activate: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "activate",
            abstract: "Confirm that a master key is active. Rollback is not supported.",
            discussion: """
                The newest master key is always the active one. Cards that use older keys continue to work \
                and can be updated. The exit status is 0 if the key is already active, and 2 otherwise.

                Example:
                  hsmcluster master-keys activate "CMS MK 4099"
                """)

        @Argument(help: "The key label.")
        var label: String

        @Flag(help: "Accepted for use in scripts; has no effect.")
        var yes = false

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let body = NamedMasterKey(label: label)
            try await options.perform { client throws(ManagementClientError) in
                let key = try await client.call(
                    API.activateMasterKey, body: body, requestID: RequestOptions.fresh)
                switch options.output {
                case .json: Output.json(key)
                case .text: print("\(key.label) * is the active master key.".printable)
                }
            }
        }
    }
}

extension GlobalOptions {
    /// Asks before something that cannot be undone, unless `yes`.
    func confirm(_ yes: Bool, _ announcement: String, _ question: String) throws {
        guard !yes else { return }
        guard Terminal.isInteractive else {
            return try fail(
                .usage(
                    "Confirmation is required, but no terminal is available.",
                    whatToDo: "Run the command again with --yes."))
        }
        Terminal.note(announcement)
        guard Terminal.confirms(question) else { return try fail(.declined) }
    }
}
