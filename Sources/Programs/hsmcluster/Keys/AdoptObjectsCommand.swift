// `hsmcluster keys adopt`: takes over selected objects that other applications have on an HSM.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

struct AdoptObjects: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "adopt",
        abstract: "Adopt objects of other applications on an HSM into the default partition.",
        discussion: """
            Without a label, --id or --all, the objects are only listed. An adopted object keeps its label, CKA_ID \
            and attributes. The original is not modified. The command is safe to repeat. It fails for an object \
            that the application has replaced since its adoption. It leaves master keys out; 'endpoints adopt' \
            adopts a whole token into any partition.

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
        let isSelection = label != nil || id != nil
        let scope = MigrationScope(EndpointName(endpoint), partition: Partition.defaultName, .adoption)
        let outcomes = try await options.migrate(scope) {
            migration throws(ManagementClientError) -> [ObjectResult] in
            let objects = try await migration.survey(patience: options.timeout.duration).objects.filter {
                label.map(DecoratedLabel.withoutSuffix) ?? $0.label == $0.label
                    && id?.lowercased() ?? $0.id == $0.id
                    && ($0.type != .secretKey || KeyLabel.read($0.label) == .other)
            }
            // Objects of other classes are named, but do not fail a command that has never included them.
            let (adoptable, others) = (
                objects.filter { $0.type != .other }, objects.filter { $0.type == .other }
            )
            let left = others.map { ObjectResult(object: $0) }
            guard all || isSelection, let first = adoptable.first else {
                return try await migration.compare(adoptable) + left
            }
            var terms = AdoptObject(first, allowSingleReplica: allowSingleReplica)
            terms.allowSameName = allowSameName
            return try await migration.adopt(adoptable, terms, run: RequestOptions.fresh) + left
        }
        guard !isSelection || !outcomes.isEmpty else {
            return try options.fail(
                .usage(
                    "The endpoint has no such object.",
                    whatToDo: "Omit the label and --id to list its objects."))
        }
        options.present(outcomes) {
            MigrationReport.table($0, otherwise: "no objects of other applications") {
                $0.adoptionText(isDryRun: false)
            }
        }
        guard outcomes.allSatisfy({ $0.error == nil }) else { throw ExitCode(ExitStatus.failed) }
    }
}
