// `hsmcluster sealing trust`: a security officer marks the keys for which one HSM may wrap sealed keys. The PINs stay
// in this process. The cluster supplies only public keys, and never the module that receives the PINs.

import ArgumentParser
import ClusterModel
import Foundation
import ManagementClient
import ManagementModel
import PKCS11
import TokenOperations

extension Sealing {
    struct Trust: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "As an HSM's security officer, trust the other HSMs and the recovery keys.",
            discussion: """
                Run it on a trusted machine that has the vendor's module, not on a node. The command logs in as the \
                HSM's user to verify that HSM's transport key, shows the fingerprints to compare, and then logs in \
                as the security officer. It withdraws the trust in keys that the cluster no longer uses. Each PIN \
                is tried once. Without a terminal, the PINs are the lines of standard input, the user's first.

                Examples:
                  hsmcluster sealing trust hsm-a --module /usr/lib/vendor/libpkcs11.so --check
                  hsmcluster sealing trust hsm-a --module /usr/lib/vendor/libpkcs11.so
                """)

        @Argument(help: "The endpoint's name.")
        var name: String

        @Option(
            help: ArgumentHelp("The HSM's PKCS#11 module on this machine.", valueName: "file"),
            completion: .file())
        var module: String

        @Option(
            help: ArgumentHelp(
                "The token. Defaults to the endpoint's label and serial number.", valueName: "uri"))
        var token: String?

        @Option(
            help: ArgumentHelp("A file containing the user PIN. Defaults to a prompt.", valueName: "file"),
            completion: .file())
        var pinFile: String?

        @Flag(help: "Only verify the HSM's transport key and show the fingerprints. Needs no officer's PIN.")
        var check = false

        @Flag(help: "Trust the listed keys without a prompt. Required without a terminal.")
        var yes = false

        @OptionGroup var options: GlobalOptions

        private struct Result: Encodable {
            struct Key: Encodable {
                var name: String
                var kind: String
                var fingerprint: String
                var trusted: Bool
            }

            var endpoint: String
            /// The HSM's own transport key, as verified on the token.
            var fingerprint: String
            var keys: [Key]
            /// Trusted keys that the cluster does not use.
            var obsolete: [String]

            var isComplete: Bool { obsolete.isEmpty && keys.allSatisfy(\.trusted) }

            var text: String {
                var table = Table("KEY", "KIND", "FINGERPRINT", "TRUST")
                for key in keys {
                    table.add(key.name, key.kind, key.fingerprint, key.trusted ? "trusted" : "to be added")
                }
                for old in obsolete { table.add("-", "no longer used", old, "to be withdrawn") }
                return
                    "Verified on the token: the transport key of \(endpoint.printable) is \(fingerprint).\n\n"
                    + table.text(otherwise: "")
            }
        }

        func run() async throws {
            let status = try await options.perform { client throws(ManagementClientError) in
                try await client.call(API.getSealing)
            }
            let result = try work(status)
            guard !check else {
                if options.output == .json { Output.json(result) } else { print(result.text) }
                return
            }
            if options.output == .text { print("\(name.printable) trusts all \(result.keys.count) keys.") }
            let after = try await options.perform { client throws(ManagementClientError) -> SealingStatus? in
                do throws(ManagementClientError) {
                    return try await client.call(
                        API.checkSealing, body: EndpointSelection(endpoints: [EndpointName(name)]),
                        requestID: RequestOptions.fresh)
                } catch {
                    // An officer may have only an auditor's account.
                    guard case .problem(let problem) = error.kind, problem.code == .notAllowed else {
                        throw error
                    }
                    return nil
                }
            }
            guard let after else {
                if options.output == .json { Output.json(result) }
                return Terminal.note(
                    "The cluster notices within ten minutes, or when an administrator or custodian runs "
                        + "'hsmcluster sealing status --check'.")
            }
            if let problem = after.endpoints.first(where: { $0.endpoint.rawValue == name })?.problem {
                return try options.fail(
                    .incomplete(
                        "The keys are marked, but the nodes report that \(problem).",
                        whatToDo: "Run 'hsmcluster sealing status --check', then repeat this command."))
            }
            guard options.output == .text else { return Output.json(result) }
            let waiting = after.endpoints.filter { $0.problem != nil }.map(\.endpoint.rawValue)
            print(
                waiting.isEmpty
                    ? "Every HSM is ready. 'hsmcluster sealing status' shows which keys are sealed."
                    : "Not ready yet: \(waiting.joined(separator: ", ")).".printable)
        }

        private func work(_ status: SealingStatus) throws -> Result {
            let (officer, fingerprint) = try options.reading { () throws(CommandFailure) in try open(status) }
            let keys = status.destinations.map(\.publicKey)
            func survey() throws -> Result {
                let trusted = try options.reading { () throws(CommandFailure) in
                    do throws(EndpointFailure) { return try officer.trustedFingerprints() } catch {
                        throw failure(error)
                    }
                }
                return Result(
                    endpoint: name, fingerprint: fingerprint,
                    keys: status.destinations.map {
                        let key = $0.publicKey.fingerprint
                        return .init(
                            name: $0.name, kind: $0.recoveryKey ? "recovery key" : "HSM", fingerprint: key,
                            trusted: trusted.contains(key))
                    }, obsolete: trusted.subtracting(keys.map(\.fingerprint)).sorted())
            }
            let before = try survey()
            guard !check else { return before }
            Terminal.note(before.text + "\n")
            guard !before.isComplete else { return before }
            try options.confirm(
                yes,
                "Whoever holds one of these keys can receive every master key. Compare each HSM's fingerprint with "
                    + "the one that its officer has verified, and each recovery key's with its custodians.",
                "Do all fingerprints match?")
            try options.reading { () throws(CommandFailure) in
                let pin = try Secret.asked("Security officer's PIN of \(name.printable): ")
                do throws(EndpointFailure) { try officer.trust(keys, officerPIN: pin) } catch {
                    throw failure(error)
                }
            }
            return try survey()
        }

        /// Opens the token and verifies its transport key, whose fingerprint it returns.
        private func open(_ status: SealingStatus) throws(CommandFailure) -> (SecurityOfficer, String) {
            guard status.state != "off" || !status.endpoints.isEmpty else {
                throw .usage("Sealed replication is off.", whatToDo: "Run 'hsmcluster sealing enable' first.")
            }
            guard let info = status.endpoints.first(where: { $0.endpoint.rawValue == name }) else {
                throw .usage(
                    "No HSM that can hold master keys is named '\(name.printable)'.",
                    whatToDo: "See 'hsmcluster sealing status'.")
            }
            guard let fingerprint = info.fingerprint else {
                throw .incomplete("\(info.problem ?? "The HSM is not prepared").")
            }
            if let other = status.endpoints.first(where: { $0.fingerprint == nil && $0.enforces != false }) {
                Terminal.note(
                    "note: \(other.endpoint) has no transport key yet; repeat this command when it has one."
                        .printable)
            }
            let uri = token ?? Self.uri(of: info)
            let found: Token
            do {
                found = try Module(path: module).token(matching: TokenSelector(uri: uri))
            } catch {
                throw .incomplete(
                    "The token \(uri) cannot be opened: \(error).",
                    whatToDo:
                        "Check --module and the module's configuration on this machine, or give --token.")
            }
            guard check || yes || Terminal.isInteractive else {
                throw .usage(
                    "The fingerprints cannot be confirmed without a terminal.",
                    whatToDo: "Compare them with --check, then add --yes.")
            }
            let pin = try Secret.obtained(from: pinFile, orAsk: "User PIN of \(name.printable): ")
            do throws(EndpointFailure) {
                let officer = try SecurityOfficer(token: found)
                try officer.verifyTransportKey(fingerprint, userPIN: pin)
                return (officer, fingerprint)
            } catch {
                throw failure(error)
            }
        }

        private static func uri(of info: EndpointSealingInfo) -> String {
            let parts = [("token", info.tokenLabel), ("serial", info.serialNumber)].compactMap { key, value in
                value?.addingPercentEncoding(withAllowedCharacters: .alphanumerics).map { "\(key)=\($0)" }
            }
            return "pkcs11:" + parts.joined(separator: ";")
        }

        private func failure(_ error: EndpointFailure) -> CommandFailure {
            switch error.kind {
            case .credentialRejected:
                .incomplete(
                    "\(name) has rejected the PIN.",
                    whatToDo: "Check the PIN before you try again. Wrong PINs can lock or erase an HSM.")
            case .keyMismatch:
                .incomplete(
                    "\(name): \(error.detail).",
                    whatToDo:
                        "Do not trust this key on any HSM. Check that --token names the endpoint's token.")
            default:
                .incomplete(
                    "\(name): \(error.detail).", whatToDo: "Correct the cause and repeat the command.")
            }
        }
    }
}
