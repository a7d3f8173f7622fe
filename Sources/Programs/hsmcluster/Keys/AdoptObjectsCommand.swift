// `hsmcluster keys adopt`: takes over the keys and certificates that other applications have on an HSM.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

struct AdoptObjects: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "adopt",
        abstract: "Adopt the keys and certificates of other applications on an HSM.",
        discussion: """
            Without a label, --id or --all, the objects are only listed. An adopted object keeps its label, CKA_ID \
            and uses, and appears in the default partition. The original is not modified. The command is safe to \
            repeat. It fails for an object that the application has replaced since its adoption. For master keys, \
            use 'master-keys adopt'.

            Examples:
              hsmcluster keys adopt --endpoint hsm-a
              hsmcluster keys adopt --endpoint hsm-a "TLS server"
              hsmcluster keys adopt --endpoint hsm-a --all
            """)

    @Argument(help: "Adopt the objects with this label.")
    var label: String?

    @Option(help: ArgumentHelp("The endpoint that has the objects.", valueName: "name"))
    var endpoint: String

    @Option(help: ArgumentHelp("Adopt the objects with this CKA_ID.", valueName: "hex"))
    var id: String?

    @Flag(help: "Adopt all objects.")
    var all = false

    @Flag(help: "Also adopt keys that cannot be replicated. They are unavailable while this HSM is.")
    var allowSingleReplica = false

    @Flag(help: "Also adopt objects whose label and CKA_ID name a different object in another partition.")
    var allowSameName = false

    @OptionGroup var options: GlobalOptions

    private struct Outcome: Encodable {
        var object: TokenObject
        var error: String?
    }

    func validate() throws {
        guard !all || label == nil && id == nil else {
            throw ValidationError("--all excludes a label and --id.")
        }
        guard !allowSingleReplica || all || label != nil || id != nil else {
            throw ValidationError("--allow-single-replica requires a label, --id or --all.")
        }
        guard !allowSameName || all || label != nil || id != nil else {
            throw ValidationError("--allow-same-name requires a label, --id or --all.")
        }
    }

    func run() async throws {
        let (name, isSelection) = (EndpointName(endpoint), label != nil || id != nil)
        var outcomes: [Outcome] = []
        var access = try options.resolved()
        access.questionPatience = access.deadline
        try await options.perform(access: access) { client throws(ManagementClientError) in
            for object in try await client.call(API.listTokenObjects, name)
            where label ?? object.label == object.label && id?.lowercased() ?? object.id == object.id {
                var outcome = Outcome(object: object)
                if all || isSelection, !object.adopted {
                    do throws(ManagementClientError) {
                        var request = AdoptObject(object, allowSingleReplica: allowSingleReplica)
                        // Older nodes reject the member, even if it is false.
                        if allowSameName { request.allowSameName = true }
                        outcome.object = try await client.call(
                            API.adoptObject, name, body: request, requestID: RequestOptions.fresh)
                    } catch {
                        guard case .problem(let problem) = error.kind, !problem.isOutcomeUnknown else {
                            throw error
                        }
                        outcome.error = "\(problem.detail) \(problem.whatToDo)"
                    }
                }
                outcomes.append(outcome)
            }
        }
        guard !isSelection || !outcomes.isEmpty else {
            return try options.fail(
                .usage(
                    "The endpoint has no such object.",
                    whatToDo: "Omit the label and --id to list its objects."))
        }
        show(outcomes)
        guard outcomes.allSatisfy({ $0.error == nil }) else { throw ExitCode(ExitStatus.failed) }
    }

    private static func state(of object: TokenObject) -> String {
        if let number = object.differsFrom { return "differs from object \(number)" }
        guard object.adopted else { return object.compared == false ? "not compared" : "not adopted" }
        guard let replicas = object.replicas else { return "adopted" }
        return "adopted, on " + replicas.map(\.rawValue).joined(separator: ", ")
    }

    private func show(_ outcomes: [Outcome]) {
        guard options.output == .text else { return Output.json(outcomes) }
        var table = Table("LABEL", "ID", "TYPE", "STATE")
        for outcome in outcomes {
            let object = outcome.object
            table.add(
                object.label, object.id.isEmpty ? "-" : object.id, object.type.rawValue,
                outcome.error.map { "failed: \($0)" } ?? Self.state(of: object))
        }
        print(table.text(otherwise: "no objects of other applications"))
    }
}
