// `hsmcluster endpoints hand-over`: makes a token usable by an application without the cluster.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

extension Endpoints {
    struct HandOver: AsyncParsableCommand {
        static let configuration: CommandConfiguration = CommandConfiguration(
            commandName: "hand-over",
            abstract: "Write a partition's objects to an HSM under their own names, and remove that HSM.",
            discussion: """
                Afterwards, the application can use the token directly. The target is an HSM of the cluster that \
                holds no keys of other partitions, or an empty token, which you define as for 'endpoints add'. \
                Stop the application first.

                The command drains the HSM, writes the objects, compares them with the partition, and destroys \
                the cluster's own objects on the token. Suspended and compromised keys are left out. The \
                partition stays as it is. After an interruption, repeat the command, or abandon the hand-over \
                with 'endpoints enable'.

                Examples:
                  hsmcluster endpoints hand-over hsm-a --dry-run
                  hsmcluster endpoints hand-over hsm-a --yes
                  hsmcluster endpoints hand-over spare --partition cms --template softhsm --label spare \\
                    --pin-file /etc/hsmcluster/spare.pin
                """)

        @OptionGroup var target: MigrationOptions
        @OptionGroup var accepted: IgnoreOptions

        @Flag(help: "Only report what would be written, and what prevents the hand-over.")
        var dryRun: Bool = false

        @Flag(help: "Skip the confirmation prompt. Required without a terminal.")
        var yes: Bool = false

        @OptionGroup(title: "Connection options for a new token") var definition: DefinitionOptions
        @OptionGroup var request: RequestOptions
        @OptionGroup var options: GlobalOptions

        /// The trials of a distant HSM that was just added take a while.
        private var patience: Duration { max(options.timeout.duration, .seconds(180)) }

        func run() async throws {
            let scope: MigrationScope = target.scope(.handOver, ignoring: accepted.ignore)
            let endpoint: AddEndpoint? =
                definition.isGiven ? try definition.request(target.name, share: nil, options.output) : nil
            var report: MigrationReport = MigrationReport(scope, dryRun: dryRun)
            var stage: TokenSurvey.Stage = try await options.migrate(scope) {
                migration throws(ManagementClientError) in
                try await plan(migration, &report, patience: options.timeout.duration)
            }
            guard stage != .unknown || endpoint != nil else {
                return try options.fail(
                    .usage(
                        "The cluster has no endpoint '\(target.name.printable)'.",
                        whatToDo:
                            "To hand over to a new token, define it with the options of 'endpoints add'."))
            }
            guard report.passed, !dryRun else {
                return try finish(
                    report,
                    report.passed
                        ? "The hand-over is possible. Nothing was changed."
                        : "The hand-over is not possible. Nothing was changed.")
            }
            try options.confirm(
                yes,
                ([
                    "\(target.name) will get the objects of partition \(target.partition), and will leave the cluster."
                ] + report.warnings)
                .map(\.printable).joined(separator: "\n"), "Hand it over?")
            try await options.migrate(scope) { migration throws(ManagementClientError) in
                if stage != .erasing {
                    let terms: BeginHandOver = BeginHandOver(
                        partition: scope.partition, ignore: scope.ignored, endpoint: endpoint)
                    _ = try await migration.client.call(
                        API.beginHandOver, scope.endpoint, body: terms, requestID: request.idOrNew)
                    if stage == .unknown || stage == .removed {
                        stage = try await plan(migration, &report, patience: patience)
                    }
                    if report.passed { try await write(migration, &report) }
                }
                if report.passed { try await erase(migration, &report) }
            }
            let abandon: String =
                "'hsmcluster endpoints \(endpoint == nil ? "enable" : "remove") \(scope.endpoint)'"
            try finish(
                report,
                report.passed
                    ? "\(scope.endpoint) has the objects of partition \(scope.partition.printable) and has left the cluster. "
                        + "Change its PIN, which the nodes still know."
                    : "The hand-over is incomplete, and \(scope.endpoint) stays drained. Repeat the command, or abandon it with \(abandon)."
            )
        }

        /// Finds the objects to write, and whatever prevents the hand-over.
        private func plan(_ migration: TokenMigration, _ report: inout MigrationReport, patience: Duration)
            async throws(ManagementClientError) -> TokenSurvey.Stage
        {
            let survey: TokenSurvey = try await migration.survey(patience: patience)
            (report.problems, report.leftOut, report.warnings) = (
                survey.problems, survey.leftOut, survey.warnings
            )
            if survey.stage == .unknown || survey.stage == .removed {
                if dryRun {
                    report.warnings.append("The token has not been opened, and is assumed to be empty.")
                }
                report.objects = survey.objects.map { listed in
                    var object: TokenObject = listed
                    var difference: ObjectDifference = ObjectDifference(
                        listed.detail == nil ? ObjectDifference.partitionOnly : ObjectDifference.unexportable,
                        reason: listed.detail)
                    // The token may have the vendor's copy, which shows once it is open.
                    difference.accepted = !dryRun || accepted.ignore.contains(ObjectDifference.partitionOnly)
                    (object.detail, object.differences) = (nil, [difference])
                    return ObjectResult(object: object)
                }
            } else {
                report.objects = try await migration.compare(survey.objects)
            }
            for position in report.objects.indices {
                let isMissing: Bool = report.objects[position].differences.contains {
                    $0.kind == ObjectDifference.partitionOnly
                }
                report.objects[position].object.action = isMissing ? .create : TokenObject.Action.none
                report.objects[position].object.differences?.removeAll {
                    $0.kind == ObjectDifference.partitionOnly
                }
            }
            report.passed = report.problems.isEmpty && report.objects.allSatisfy(\.agrees)
            return survey.stage
        }

        /// Writes the missing objects, and compares the token with the partition.
        private func write(_ migration: TokenMigration, _ report: inout MigrationReport)
            async throws(ManagementClientError)
        {
            let missing: [TokenObject] = report.objects.map(\.object).filter { $0.action == .create }
            let written: [ObjectResult] = try await migration.forEach(missing) {
                object throws(ManagementClientError) in
                try await migration.client.call(
                    API.handOverObject, migration.scope.endpoint, body: HandOverObject(object),
                    requestID: RequestOptions.fresh)
            }
            let results: [ForeignObject: ObjectResult] = Dictionary(written.map { ($0.object.name, $0) }) {
                first, _ in first
            }
            let survey: TokenSurvey = try await migration.survey(patience: patience)
            (report.problems, report.objects) = (survey.problems, try await migration.compare(survey.objects))
            for (position, compared) in report.objects.enumerated() {
                let result: ObjectResult? = results[compared.object.name]
                report.objects[position].object.action =
                    result?.error == nil ? result?.object.action ?? TokenObject.Action.none : nil
                if !compared.agrees {
                    report.objects[position].error = result?.error ?? compared.error
                } else if compared.isLeftOut, let result {
                    // Consent to leave objects out does not cover those that a repetition may write.
                    if result.isRefused {
                        report.objects[position].object.detail = result.error
                    } else {
                        report.objects[position].error = result.error
                    }
                }
            }
            report.passed = report.problems.isEmpty && report.objects.allSatisfy(\.agrees)
        }

        private func erase(_ migration: TokenMigration, _ report: inout MigrationReport)
            async throws(ManagementClientError)
        {
            var step: FinishHandOver = FinishHandOver(listing: RequestOptions.fresh, after: nil)
            var kept: [String] = []
            defer { Terminal.endProgress() }
            while true {
                let progress: HandOverProgress = try await migration.client.call(
                    API.finishHandOver, migration.scope.endpoint, body: step, requestID: RequestOptions.fresh)
                (kept, step.after) = (kept + progress.kept, progress.next)
                if progress.finished { break }
                Terminal.progress("removing the cluster's objects, \(progress.remaining) left")
            }
            guard !kept.isEmpty else { return }
            report.warnings.append(
                "The HSM has refused to destroy \(counted(kept.count, "object")) of the cluster, such as '\(kept[0])'. "
                    + "Remove them with the vendor's tools.")
        }

        private func finish(_ report: MigrationReport, _ summary: String) throws {
            var report: MigrationReport = report
            report.warnings += report.objects.acceptedDifferences
            var summary: String = summary
            let leftOut: Int = report.objects.objectCount { $0.agrees && $0.isLeftOut }
            if leftOut > 0 { summary += " Objects that are left out: \(leftOut)." }
            if report.objects.flatMap(\.differences).contains(where: {
                !$0.accepted && $0.kind.hasPrefix("CKA_")
            }) {
                summary +=
                    " Correct the attributes that differ on either side, or accept each with --ignore and its name."
            }
            try report.finish(options, summary: summary) { outcome in
                let open: [String] = outcome.differences.filter { !$0.accepted }.map(\.text)
                guard open.isEmpty else { return open.joined(separator: "; ") }
                if outcome.isLeftOut {
                    let reason: String? =
                        outcome.object.detail ?? outcome.differences.compactMap(\.reason).first
                    return "left out" + (reason.map { ": \($0)" } ?? "")
                }
                return outcome.object.action == TokenObject.Action.none
                    ? "present" : outcome.object.adopted && !dryRun ? "written" : "to be written"
            }
        }
    }
}

extension ObjectResult {
    fileprivate var isLeftOut: Bool {
        differences.contains {
            [ObjectDifference.partitionOnly, ObjectDifference.unexportable].contains($0.kind)
        }
    }
}
