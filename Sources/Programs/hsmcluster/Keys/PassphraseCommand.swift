// `hsmcluster key-stores change-passphrase`. The passphrase itself never comes near this program: the nodes read it.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

extension KeyStore {
    struct ChangePassphrase: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "change-passphrase",
            abstract: "Change the passphrase of the software key store.",
            discussion: """
                On every node, insert the new passphrase as a line before the old one in the source \
                configured as softwareStore. A file is reloaded automatically. Then run this command. When \
                all voters have the new passphrase, all keys are re-encrypted atomically; until then, the \
                old passphrase stays in effect. Finally, remove the old line from every node.

                Use --force to skip an unavailable node. It will need the new passphrase when it returns.

                Examples:
                  hsmcluster key-stores change-passphrase "System Keystore"
                  hsmcluster key-stores change-passphrase "System Keystore" --abandon
                """)

        @Argument(help: "The name of the key store.")
        var name: String

        @Flag(help: "Do not wait for nodes that lack the new passphrase.")
        var force = false

        @Flag(help: "Cancel an unfinished change and keep the old passphrase.")
        var abandon = false

        @Option(help: ArgumentHelp("How long to wait for all nodes, in seconds.", valueName: "seconds"))
        var patience = 30

        @Flag(help: "Accepted for use in scripts; has no effect.")
        var yes = false

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        private static let pause = Duration.milliseconds(300)

        func run() async throws {
            guard !force || !abandon else {
                return try options.fail(.usage("--force and --abandon are mutually exclusive."))
            }
            guard (0...86_400).contains(patience) else {
                return try options.fail(.usage("--patience must be 0 to 86400."))
            }
            let body = ManagementModel.ChangePassphrase(name: name, isForced: force, isAbandoned: abandon)
            let id = request.idOrNew
            var before: KeyStoreStatus?
            let store = try await options.perform { client throws(ManagementClientError) in
                if abandon { before = try await client.call(API.listKeyStores).first { $0.name == name } }
                return try await Terminal.showingProgress("Waiting until every node has the new passphrase") {
                    () async throws(ManagementClientError) in
                    var now = try await client.call(API.changePassphrase, body: body, requestID: id)
                    let end = ContinuousClock.now + .seconds(patience)
                    while now.passphraseChange != nil, ContinuousClock.now < end {
                        try? await Task.sleep(for: Self.pause)
                        // Not the request again: somebody else may have given the change up.
                        now = try await client.call(API.listKeyStores).first { $0.name == name } ?? now
                    }
                    return now
                }
            }
            // Both outcomes end the pending change. After a wrong report, the passphrase in use could be deleted.
            if abandon {
                guard before?.passphraseChange != nil || request.requestID != nil,
                    before?.passphraseChangedBy == store.passphraseChangedBy
                else {
                    return try options.fail(
                        .incomplete(
                            "No passphrase change was pending; an earlier one may have completed.",
                            whatToDo: "Keep both passphrases until the audit log shows which is in use."))
                }
            } else if store.passphraseChange == nil, store.passphraseChangedBy != id {
                return try options.fail(
                    .incomplete(
                        "The node does not confirm the change. It may have been abandoned or replaced.",
                        whatToDo: "Keep both passphrases, and run the command again."))
            }
            switch options.output {
            case .json: Output.json(store)
            case .text: print(text(store).printable)
            }
            if store.passphraseChange != nil { throw ExitCode(ExitStatus.pending) }
        }

        private func text(_ store: KeyStoreStatus) -> String {
            if let change = store.passphraseChange {
                let nodes = change.waitingFor.map(\.description).joined(separator: ", ")
                return
                    "The old passphrase of '\(store.name)' is still in use: node \(nodes) does not "
                    + "have the new one. Add it on the line before the old one, and the change resumes "
                    + "automatically. See the nodes' logs."
            }
            if abandon { return "The passphrase of '\(store.name)' is unchanged." }
            return
                "The keys of '\(store.name)' are sealed under the new passphrase. Remove the old one from every node."
        }
    }
}
