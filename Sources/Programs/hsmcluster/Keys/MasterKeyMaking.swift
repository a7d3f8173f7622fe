// What generating and importing a master key have in common: a warning about withdrawn algorithms, the question
// before a step that cannot be undone, and the call with its request id, its progress and its answer.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

/// One of the ways to make a master key, in the words that a person reads.
struct MasterKeyMaking {
    /// `Generating`, `Importing`.
    var doing: String
    /// `Generated`, `Imported`.
    var done: String
    var algorithm: KeyAlgorithm
    var request: RequestOptions
    var options: GlobalOptions

    /// Warns, asks unless `yes`, makes the key and shows it.
    func run(
        yes: Bool, announcement: String, question: String,
        _ make: (ManagementClient, RequestID) async throws(ManagementClientError) -> MasterKeyStatus
    ) async throws {
        let access = try options.resolved()
        if algorithm.isWithdrawn {
            Terminal.note(
                "warning: \(algorithm.displayName) (triple DES) was withdrawn by NIST at the end of "
                    + "2023. Use it only for smart cards that do not support AES.")
        }
        if !yes { try ask(announcement, question) }
        let id = request.idOrNew
        if request.requestID == nil { Terminal.note("request id: \(id)") }
        try await options.perform(access: access) { client throws(ManagementClientError) in
            let key = try await Terminal.showingProgress("\(doing) an \(algorithm.displayName) master key") {
                () async throws(ManagementClientError) in
                try await make(client, id)
            }
            switch options.output {
            case .json: Output.json(key)
            case .text: print(text(key))
            }
        }
    }

    private func ask(_ announcement: String, _ question: String) throws {
        guard Terminal.isInteractive else {
            return try options.fail(
                .usage(
                    """
                    \(doing) a master key cannot be undone and requires confirmation, but no terminal is \
                    available.
                    """,
                    whatToDo: "Run the command again with --yes."))
        }
        Terminal.note(announcement)
        guard Terminal.confirms(question) else { return try options.fail(.declined) }
    }

    private func text(_ key: MasterKeyStatus) -> String {
        let verified = key.replicas.filter(\.verified).map(\.endpoint.rawValue).joined(separator: ", ")
        let missing = key.replicas.filter { !$0.verified }.map(\.endpoint.rawValue)
        let place =
            key.sealed == true && verified.isEmpty
            ? "in the software key store"
            : "verified replicas on \(verified.isEmpty ? "no endpoint" : verified)"
        let state = key.state == .active && !key.active ? "older than the current key" : "state \(key.state)"
        var text =
            "\(done) \(key.label)\(key.active ? " *" : ""): \(key.algorithm), KCV \(key.kcv ?? "-"), "
            + "\(key.factoryKey == true ? "factory key" : state), \(place)."
        if !missing.isEmpty { text += " Not yet on \(missing.joined(separator: ", "))." }
        for note in key.notes ?? [] { text += " \(note)" }
        return text.printable
    }
}
