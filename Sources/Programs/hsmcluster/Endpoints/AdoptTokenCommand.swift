// `hsmcluster endpoints adopt|compare`: moves the objects of an application behind the cluster, and checks the result.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

extension Endpoints {
    struct Adopt: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            abstract: "Adopt all keys, certificates and data objects on an HSM into a partition.",
            discussion: """
                Each object keeps its label, CKA_ID and attributes, and keys are replicated to the other HSMs. \
                The originals are not modified, so the application keeps working. The command can be interrupted \
                and repeated. It fails if an object is left behind. Run 'endpoints compare' before the cut-over.

                Examples:
                  hsmcluster endpoints adopt hsm-a --dry-run
                  hsmcluster endpoints adopt hsm-a --partition cms --allow-single-replica --yes
                """)

        @OptionGroup var target: MigrationOptions

        @Flag(help: "Only report what would become of each object.")
        var dryRun: Bool = false

        @Flag(help: "Also adopt keys that cannot be replicated. They are unavailable while this HSM is.")
        var allowSingleReplica: Bool = false

        @Flag(
            help:
                "Also adopt objects whose label and CKA_ID name an object that was moved to another partition."
        )
        var allowSameName: Bool = false

        @Flag(help: "Skip the confirmation prompt. Required without a terminal.")
        var yes: Bool = false

        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let (scope, id): (MigrationScope, RequestID) = (target.scope(.adoption), request.idOrNew)
            try options.confirm(
                yes || dryRun,
                "The objects on \(target.name.printable) will be copied into partition \(target.partition.printable). "
                    + "The adoption of a master key cannot be undone.", "Adopt them?")
            var report: MigrationReport = MigrationReport(scope, dryRun: dryRun)
            try await options.migrate(scope) { migration throws(ManagementClientError) in
                let survey: TokenSurvey = try await migration.survey(patience: options.timeout.duration)
                report.problems = survey.problems
                guard let first = survey.objects.first, survey.problems.isEmpty || dryRun else { return }
                var terms: AdoptObject = AdoptObject(first, allowSingleReplica: allowSingleReplica)
                (terms.partition, terms.allowSameName, terms.dryRun) = (
                    scope.partition, allowSameName, dryRun
                )
                if !dryRun {
                    _ = try await migration.client.call(
                        API.beginAdoption, scope.endpoint,
                        body: BeginAdoption(
                            partition: scope.partition, allowSingleReplica: allowSingleReplica), requestID: id
                    )
                    terms.adoption = id
                }
                report.objects = try await migration.adopt(survey.objects, terms, run: id)
            }
            report.warnings = report.objects.acceptedDifferences
            let failed: Int = report.objects.objectCount { $0.error != nil }
            report.passed = failed == 0 && report.problems.isEmpty
            try report.finish(options, summary: summary(of: report, failed: failed, id)) {
                $0.adoptionText(isDryRun: dryRun)
            }
        }

        private func summary(of report: MigrationReport, failed: Int, _ id: RequestID) -> String {
            guard !report.objects.isEmpty else {
                return report.passed
                    ? "\(report.endpoint) has no objects of other applications." : "Nothing was adopted."
            }
            let replicas: [Int] = report.objects.compactMap(\.object.replicas?.count)
            let changed: Int = report.objects.objectCount { $0.error == nil && !$0.agrees }
            let total: Int = report.objects.objectCount()
            var text: String =
                "\(total - failed) of \(counted(total, "object")) \(dryRun ? "can be" : total == 1 ? "is" : "are") in "
                + "partition \(report.partition.printable). Redundant keys: \(replicas.count { $0 > 1 }). "
                + "Keys on one HSM: \(replicas.count { $0 < 2 }). Objects with other attributes: \(changed)."
            if dryRun { return text + " Nothing was changed." }
            if report.objects.contains(where: { $0.error?.contains("approvals approve") == true }) {
                text += " After the approvals, repeat the command with --request-id \(id)."
            }
            return text
                + " Before the cut-over, run 'hsmcluster endpoints compare \(report.endpoint) --partition \(report.partition.printable)'."
        }
    }

    struct Compare: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            abstract: "Compare the objects on an HSM with those of a partition.",
            discussion: """
                Compares every attribute, the values of certificates and data objects, and a computation with \
                each key. Lists the objects that differ, and exits with status 1 if there are any. Run it after \
                stopping the application, as the last step before the cut-over.

                Examples:
                  hsmcluster endpoints compare hsm-a
                  hsmcluster endpoints compare hsm-a --partition cms --ignore CKA_EXTRACTABLE
                """)

        @OptionGroup var target: MigrationOptions
        @OptionGroup var accepted: IgnoreOptions
        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let scope: MigrationScope = target.scope(.comparison, ignoring: accepted.ignore)
            var report: MigrationReport = MigrationReport(scope)
            try await options.migrate(scope) { migration throws(ManagementClientError) in
                let survey: TokenSurvey = try await migration.survey(patience: options.timeout.duration)
                (report.problems, report.objects) = (
                    survey.problems, try await migration.compare(survey.objects)
                )
            }
            report.warnings = report.objects.acceptedDifferences
            let different: Int = report.objects.objectCount { !$0.agrees }
            report.passed = different == 0 && report.problems.isEmpty
            let sides: String = "\(scope.endpoint) and partition \(scope.partition.printable)"
            let total: String = counted(report.objects.objectCount(), "object")
            try report.finish(
                options,
                summary: report.passed
                    ? "\(sides) agree in \(total)." : "\(sides) differ in \(different) of \(total)."
            ) { $0.agrees ? nil : $0.differences.filter { !$0.accepted }.map(\.text).joined(separator: "; ") }
        }
    }
}
