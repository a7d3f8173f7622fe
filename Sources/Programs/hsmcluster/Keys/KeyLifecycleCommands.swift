import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

// The subcommands of `hsmcluster keys` that show and change key states.

enum KeyLifecycleCommands {
    static let all: [any ParsableCommand.Type] = [
        States.self, Suspend.self, Activate.self, Deactivate.self, Compromise.self, Undelete.self, Purge.self,
        LifecyclePolicyCommand.self, KeyHistoryCommand.self, VerifyKeyHistory.self,
    ]

    struct States: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List the state, sources and recovery keys of every key, including deleted keys.",
            discussion: "Example:\n  hsmcluster keys states")

        @Option(help: "Look only in this partition.")
        var partition: String?

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let keys = try await options.perform { client throws(ManagementClientError) in
                // A misspelled partition is an error, not an empty list.
                if let partition { _ = try await client.call(API.getPartition, partition) }
                return try await client.call(API.listKeyStates)
            }
            try options.requirePartitions(of: keys, toSelect: partition)
            options.present(
                keys.filter { partition == nil || $0.partition == partition }, as: Tables.keyStates)
        }
    }

    struct Suspend: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "suspend", abstract: "Stop all use of a key temporarily.",
            discussion: """
                Use 'keys activate' to resume.

                Example:
                  hsmcluster keys suspend web --reason "incident 4711"
                """)

        @OptionGroup var change: KeyStateOptions

        func run() async throws { try await change.run(.suspend) }
    }

    struct Activate: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "activate", abstract: "Resume the use of a suspended key.",
            discussion: """
                This does not change which master key is current.

                Example:
                  hsmcluster keys activate web
                """)

        @OptionGroup var change: KeyStateOptions

        @Flag(help: "Also reactivate a deactivated or compromised key, to correct a mistake.")
        var force = false

        func run() async throws { try await change.run(.activate, isForced: force) }
    }

    struct Deactivate: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "deactivate", abstract: "End a key's use for new data.",
            discussion: """
                The key can still decrypt, unwrap and verify. A master key still serves its registered cards.

                Example:
                  hsmcluster keys deactivate "CMS MK 4099"
                """)

        @OptionGroup var change: KeyStateOptions

        func run() async throws {
            try await change.run(.deactivate, confirming: "will no longer sign, encrypt, wrap or derive")
        }
    }

    struct Compromise: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "compromise", abstract: "Mark a key as compromised.",
            discussion: """
                A compromised master key serves only to update its registered cards to a new master key. \
                An application key can still decrypt, unwrap and verify.

                Example:
                  hsmcluster keys compromise "CMS MK 4099" --reason "HSM stolen"
                """)

        @OptionGroup var change: KeyStateOptions

        func run() async throws {
            try await change.run(.compromise, confirming: "will be marked as compromised")
        }
    }

    struct DestroyMasterKey: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "destroy", abstract: "Destroy a master key that no registered card needs.",
            discussion: """
                The key can be undeleted during the deletion delay; see 'keys policy'. Its label is never reused.

                Example:
                  hsmcluster master-keys destroy "CMS MK 4099"
                """)

        @OptionGroup var change: KeyStateOptions

        @Flag(help: "After a restore, do not wait until the cards have confirmed that they have other keys.")
        var force = false

        func run() async throws {
            try await change.run(
                .destroy, confirming: "will be destroyed", isForced: force, masterKeyOnly: true)
        }
    }

    struct Undelete: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "undelete", abstract: "Bring back a destroyed key during the deletion delay.",
            discussion: """
                The key returns with its previous state, attributes and public key.

                Example:
                  hsmcluster keys undelete web
                """)

        @OptionGroup var change: KeyStateOptions

        @Flag(help: "Undelete it even if another key has the same label and CKA_ID.")
        var force = false

        func run() async throws { try await change.run(.undelete, isForced: force) }
    }

    struct Purge: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "purge", abstract: "Remove a destroyed key from all HSMs now.",
            discussion: """
                'keys states' lists the HSMs that have not confirmed the removal. Existing backups keep the key.

                Example:
                  hsmcluster keys purge web
                """)

        @OptionGroup var change: KeyStateOptions

        func run() async throws {
            try await change.run(.purge, confirming: "will be removed from all HSMs and cannot be undeleted")
        }
    }
}

struct KeyStateOptions: ParsableArguments {
    @OptionGroup var name: KeyArgument

    @Option(help: "A reason, recorded in the audit log and the key's history.")
    var reason: String?

    @Flag(help: "Skip any confirmation prompt.")
    var yes = false

    @OptionGroup var request: RequestOptions
    @OptionGroup var options: GlobalOptions

    fileprivate func run(
        _ action: KeyTransition, confirming effect: String? = nil, isForced: Bool = false,
        masterKeyOnly: Bool = false
    ) async throws {
        let isMaster =
            masterKeyOnly || name.key.hasPrefix(KeyLabel.prefix)
            || UInt64(name.key) ?? .max < ApplicationObjectLimits.firstNumber
        if let effect {
            // The argument may be a bare number. A deleted key is not in the inventory.
            let item =
                yes || !Terminal.isInteractive || action == .purge
                ? nil
                : try await options.perform { client throws(ManagementClientError) in
                    try? await client.call(API.findKey, name.selector)
                }
            let place = (item?.partition ?? name.partition).map { " in partition \($0.printable)" } ?? ""
            let warning = isMaster ? " " + ChangeKeyState.unknownCardsWarning : ""
            try options.confirm(
                yes, "'\((item?.label ?? name.key).printable)'\(place) \(effect).\(warning)", "Continue?")
        }
        var body = ChangeKeyState(key: name.key, action: action, reason: reason, force: isForced ? true : nil)
        (body.partition, body.masterKeyOnly) = (name.partition, masterKeyOnly ? true : nil)
        try await options.perform { client throws(ManagementClientError) in
            let key = try await client.call(API.changeKeyState, body: body, requestID: request.idOrNew)
            if options.output == .json { Output.json(key) } else { print(Tables.keyStates([key])) }
            // The confirmation has shown the warning about cards.
            if let warning = key.warning,
                yes || effect == nil || warning != ChangeKeyState.unknownCardsWarning
            {
                Terminal.note("warning: \(warning.printable)")
            }
        }
    }
}

extension GlobalOptions {
    /// Nodes of earlier versions neither report a key's partition nor select by it.
    func requirePartitions(of keys: [KeyLifecycleInfo], toSelect partition: String?) throws {
        guard partition != nil, keys.contains(where: { $0.partition == nil }) else { return }
        let problem = ManagementError(
            .upgradePending, detail: "The node does not support --partition for this command.",
            whatToDo: "Use --node to select an upgraded node.")
        try fail(CommandFailure(local: problem))
    }
}

extension Tables {
    static func keyStates(_ keys: [KeyLifecycleInfo]) -> String {
        func list(_ items: [String]) -> String { items.isEmpty ? "-" : items.joined(separator: ", ") }
        var table = Table(
            "KEY", "NUMBER", "KIND", "STATE", "REPLICAS", "SOURCES", "RECOVERY KEYS", "DELETION", "PARTITION")
        for key in keys {
            var deletion = key.state == KeyState.destroyed.rawValue ? "purged" : "-"
            if key.undeletable { deletion = "can be undeleted until " + (key.purgeAt ?? "it is purged") }
            if !key.unconfirmed.isEmpty { deletion = "not yet confirmed by " + list(key.unconfirmed) }
            table.add(
                key.label, "\(key.number)", key.kind, key.state, list(key.replicas.map(\.rawValue)),
                list(key.sources.map(\.rawValue)), list(key.recoveryKeys), deletion, key.partition ?? "-")
        }
        return table.text(otherwise: "no keys")
    }
}
