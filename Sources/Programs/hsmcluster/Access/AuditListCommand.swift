// `hsmcluster audit list`.

import ArgumentParser
import ClusterModel
import Foundation
import ManagementClient
import ManagementModel

extension Audit {
    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "List the latest records in chronological order.",
            discussion: """
                Examples:
                  hsmcluster audit list
                  hsmcluster audit list --after 1200 --limit 50
                  hsmcluster audit list --since 2h --actor alice
                  hsmcluster audit list --action key.use --key-name tls --until 2026-01-31
                """)

        @Option(help: "Start after this record number.")
        var after: UInt64?

        @Option(help: "End before this record number, to page backwards.")
        var before: UInt64?

        @Option(
            help: "The earliest time: 2026-01-31T12:00:00Z, a day in UTC, or a period before now such as 2h.")
        var since: Time?

        @Option(help: "The latest time, in the same forms.")
        var until: Time?

        @Option(help: "Only records of this account or application user.")
        var actor: String?

        @Option(help: "Only this action, such as key.use, or this group of actions, such as key.")
        var action: String?

        @Option(help: "Only records about the keys with this label, or the key with this ID.")
        var keyName: String?

        @Option(help: "The maximum number of records, 1 to 1000.")
        var limit = 50

        @OptionGroup var options: GlobalOptions

        func validate() throws {
            guard (1...1_000).contains(limit) else { throw ValidationError("--limit must be 1 to 1000.") }
            guard options.key.map(FileManager.default.fileExists) != false else {
                throw ValidationError(
                    "--key is the file of your TLS key. To filter by a cluster key, use --key-name.")
            }
        }

        func run() async throws {
            var question = AuditQuestion(after: after ?? 0, limit: limit, isNewest: after == nil)
            (question.filter.since, question.filter.until) = (
                since?.seconds.lowerBound, until?.seconds.upperBound
            )
            (question.filter.actor, question.filter.action) = (actor, action)
            (question.filter.key, question.filter.before) = (keyName, before)
            let list = try await options.perform { [question] client throws(ManagementClientError) in
                try await client.call(API.getAudit, question)
            }
            guard question.filter.isEmpty || list.filtered == true else {
                CommandFailure.incomplete("The node cannot filter the audit log.", whatToDo: "Upgrade it.")
                    .report(options.output)
                throw ExitCode(ExitStatus.failed)
            }
            if options.output == .json { return Output.json(list) }
            var table = Table("NUMBER", "TIME", "WHO", "ACTION", "WHAT", "OUTCOME")
            for record in list.records {
                let isSignature = record.action == AuditChain.signingAction
                table.add(
                    "\(record.number)", record.at, record.actor, record.action,
                    isSignature ? String(record.subject.prefix(while: { $0 != " " })) : record.subject,
                    isSignature ? "signed" : record.outcome)
            }
            print(table.text(otherwise: "no audit records"))
        }
    }

    /// A time with its zone, a day in UTC, or a period before now.
    struct Time: ExpressibleByArgument {
        var seconds: ClosedRange<Int64>

        init?(argument: String) {
            let ago = LifecyclePolicyCommand.Period(argument: argument).map {
                Int64(Date.now.timeIntervalSince1970) - $0.seconds
            }
            let zoned = ISO8601DateFormatter().date(from: argument).map { Int64($0.timeIntervalSince1970) }
            if let time = Timestamp.seconds(of: argument) ?? zoned ?? ago {
                seconds = max(0, time)...max(0, time)
            } else if let day = Timestamp.seconds(of: argument + "T00:00:00Z") {
                seconds = day...day + 86_399
            } else {
                return nil
            }
        }
    }
}
