// `hsmcluster sealing enable|disable|status`: sealed replication, in which the HSMs themselves limit for whom a master
// key can be wrapped.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

struct Sealing: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Have the HSMs wrap master keys only for keys that their security officers trust.",
        discussion: """
            Without sealed replication, anyone who has an HSM's user PIN can wrap a source replica with their own key.

            Examples:
              hsmcluster sealing enable
              hsmcluster sealing trust hsm-a --module /usr/lib/vendor/libpkcs11.so
              hsmcluster sealing status
            """,
        subcommands: [Status.self, Enable.self, Trust.self, Disable.self], defaultSubcommand: Status.self)

    struct Status: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Show which master keys are sealed, and what each HSM trusts.",
            discussion: "Example:\n  hsmcluster sealing status --check")

        @Flag(help: "Ask the HSMs now. Otherwise, their state can be ten minutes old.")
        var check = false

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let status = try await options.perform { client throws(ManagementClientError) in
                let status = try await client.call(API.getSealing)
                guard check else { return status }
                return try await client.call(
                    API.checkSealing, body: EndpointSelection(endpoints: status.endpoints.map(\.endpoint)),
                    requestID: RequestOptions.fresh)
            }
            Sealing.show(status, options)
        }
    }

    struct Enable: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Test the HSMs, create their sealed transport keys and wait for their officers.",
            discussion: """
                Sealing starts when every HSM's security officer has run 'hsmcluster sealing trust'. Existing \
                master keys are then converted, which cannot be undone. The exit status is 1 if an HSM does not \
                enforce the attributes or could not be tested.

                Example:
                  hsmcluster sealing enable
                """)

        /// An HSM can take minutes to generate an RSA key.
        private static let patience = Duration.seconds(120)

        @Flag(help: "Skip the confirmation prompt. Required without a terminal.")
        var yes = false

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try options.confirm(
                yes,
                "All master keys will be sealed for good. Adding an HSM or a recovery key will then need the "
                    + "security officer of every HSM.", "Enable sealed replication?")
            let status = try await options.perform { client throws(ManagementClientError) in
                var status = try await client.call(
                    API.setSealing, body: ChangeSealing(enabled: true), requestID: request.idOrNew)
                let end = ContinuousClock.now + Self.patience
                try await Terminal.showingProgress("Testing the HSMs") { () throws(ManagementClientError) in
                    while status.endpoints.contains(where: { $0.enforces == nil }), .now < end {
                        try? await Task.sleep(for: .milliseconds(300))
                        status = try await client.call(API.getSealing)
                    }
                }
                return status
            }
            Sealing.show(status, options)
            guard status.endpoints.allSatisfy({ $0.fingerprint != nil }) else {
                throw ExitCode(ExitStatus.failed)
            }
        }
    }

    struct Disable: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Stop sealing further master keys. Sealed keys stay sealed.",
            discussion: "Example:\n  hsmcluster sealing disable")

        @Flag(help: "Skip the confirmation prompt. Required without a terminal.")
        var yes = false

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            try options.confirm(
                yes, "Anyone with an HSM's user PIN will be able to wrap new and restored master keys.",
                "Disable sealed replication?")
            let status = try await options.perform { client throws(ManagementClientError) in
                try await client.call(
                    API.setSealing, body: ChangeSealing(enabled: false), requestID: request.idOrNew)
            }
            Sealing.show(status, options)
        }
    }

    static func show(_ status: SealingStatus, _ options: GlobalOptions) {
        if options.output == .json { Output.json(status) } else { print(status.text) }
    }
}

extension SealingStatus {
    fileprivate var text: String {
        let headline =
            activeSince.map { "Sealed replication has been active since \($0)." }
            ?? (state == "waiting"
                ? "Sealed replication starts when every HSM is ready. Until then, no further key is sealed."
                : "Sealed replication is off.")
        var hsms = Table("HSM", "TRANSPORT KEY", "STATE")
        var notes: [String] = []
        for info in endpoints {
            let state =
                info.enforces == false
                ? "unsuitable"
                : info.fingerprint == nil
                    ? "not prepared" : info.missingTrust.isEmpty ? "ready" : "needs its officer"
            hsms.add(info.endpoint.rawValue, info.fingerprint ?? "-", state)
            notes += [info.problem].compactMap(\.self)
            notes += info.unexpectedTrust.map {
                "\(info.endpoint) also trusts \($0), which the cluster does not use"
            }
        }
        var table = Table("MASTER KEY", "PARTITION", "STATE")
        for key in keys { table.add(key.label, key.partition, key.text) }
        return [
            headline, hsms.text(otherwise: ""), table.text(otherwise: "There are no master keys."),
            notes.map(\.printable).joined(separator: "\n"),
        ].filter { !$0.isEmpty }.joined(separator: "\n\n")
    }
}

extension KeySealingInfo {
    var text: String {
        sealedSince.map { "sealed since \($0) (\(sealedAtCreation ? "its creation" : "converted"))" }
            ?? problem.map { "not sealed: \($0)" } ?? "not sealed"
    }
}
