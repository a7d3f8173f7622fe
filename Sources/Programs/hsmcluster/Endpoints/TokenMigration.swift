// What the commands that adopt, compare and hand over a token have in common: the survey, and one request for each
// object, with progress and a report.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

/// What has become of one object.
struct ObjectResult: Encodable, Sendable {
    var object: TokenObject
    var error: String?
    /// The error is the HSM's policy, and would recur.
    var isRefused: Bool = false

    private enum CodingKeys: CodingKey { case object, error }

    var differences: [ObjectDifference] { object.differences ?? [] }

    /// Whether the token and the partition agree, apart from accepted differences.
    var agrees: Bool { error == nil && differences.allSatisfy(\.accepted) }
}

struct TokenMigration: Sendable {
    /// As many as the leader copies to one HSM at a time.
    private static let atOnce: Int = 4

    let client: ManagementClient
    let scope: MigrationScope

    /// Repeats the request until the whole token has been read, or until it has made no progress for too long.
    func survey(patience: Duration) async throws(ManagementClientError) -> TokenSurvey {
        let listing: RequestID = RequestOptions.fresh
        var (last, end): (String?, ContinuousClock.Instant) = (nil, .now + patience)
        defer { Terminal.endProgress() }
        while true {
            var survey: TokenSurvey = try await client.call(API.surveyToken, (scope, listing))
            guard let progress = survey.progress else { return survey }
            if progress != last {
                Terminal.progress(progress.printable)
                (last, end) = (progress, .now + patience)
            } else if .now >= end {
                survey.problems.append(
                    "No progress while \(progress). See 'hsmcluster endpoints check \(scope.endpoint)'.")
                return survey
            }
            if survey.unread == nil { try? await Task.sleep(for: .milliseconds(300)) }
        }
    }

    /// Runs a request for each object. An error that concerns only one of them does not stop the others.
    func forEach(
        _ objects: [TokenObject],
        _ request: @escaping @Sendable (TokenObject) async throws(ManagementClientError) -> TokenObject
    ) async throws(ManagementClientError) -> [ObjectResult] {
        var outcomes: [ObjectResult] = objects.map { ObjectResult(object: $0) }
        var (progress, done): (Progress, Int) = (Progress(total: objects.count), 0)
        defer { progress.end() }
        let failure: ManagementClientError? = await SeveralAtOnce.run(objects, atOnce: Self.atOnce) {
            object async throws(ManagementClientError) -> ObjectResult in
            do throws(ManagementClientError) {
                return ObjectResult(object: try await request(object))
            } catch {
                guard case .problem(let problem) = error.kind, !problem.isOutcomeUnknown,
                    !problem.isNodeUnavailable,
                    ![401, 403].contains(problem.httpStatus) || problem.code == .approvalNeeded
                else { throw error }
                // The command is repeated with its own request ID, not with that of one object.
                let remedy: String =
                    problem.approval.map { "Ask the approvers to run 'hsmcluster approvals approve \($0)'." }
                    ?? problem.whatToDo
                return ObjectResult(
                    object: object, error: "\(problem.detail) \(remedy)",
                    isRefused: problem.code == .hsmPolicy)
            }
        } done: { position, outcome in
            (outcomes[position], done) = (outcome, done + 1)
            outcomes[position].object.count = objects[position].count
            progress.show(done)
            return true
        }
        if let failure { throw failure }
        return outcomes
    }

    func compare(_ objects: [TokenObject]) async throws(ManagementClientError) -> [ObjectResult] {
        try await forEach(objects) { object throws(ManagementClientError) in
            try await client.call(API.compareObject, (scope, object))
        }
    }

    /// - Parameters:
    ///   - terms: The request for any of the objects.
    ///   - run: Determines the request IDs, so that a repetition finds the approvals of the first attempt.
    func adopt(_ objects: [TokenObject], _ terms: AdoptObject, run: RequestID)
        async throws(ManagementClientError) -> [ObjectResult]
    {
        try await forEach(objects) { object throws(ManagementClientError) in
            var request: AdoptObject = terms
            (request.type, request.label, request.id) = (object.type, object.label, object.id)
            let id: RequestID = run.derived(
                for: "\(terms.dryRun == true) \(object.type) \(object.id) \(object.label)")
            return try await client.call(API.adoptObject, scope.endpoint, body: request, requestID: id)
        }
    }
}

/// The result of a command for a whole token.
struct MigrationReport: Encodable {
    var endpoint: EndpointName
    var partition: String
    var dryRun: Bool
    var passed: Bool = false
    var objects: [ObjectResult] = []
    var leftOut: [TokenObject] = []
    var problems: [String] = []
    var warnings: [String] = []

    init(_ scope: MigrationScope, dryRun: Bool = false) {
        (endpoint, partition, self.dryRun) = (scope.endpoint, scope.partition, dryRun)
    }

    /// Prints the report, and exits with an error unless it has passed.
    /// - Parameter state: The text for an object; nil omits it from the table.
    func finish(_ options: GlobalOptions, summary: String, state: (ObjectResult) -> String?) throws {
        options.present(self) { _ in
            var lines: [String] = [Self.table(objects, otherwise: "", state: state)].filter { !$0.isEmpty }
            lines += leftOut.map {
                "left out: \($0.type.rawValue) '\($0.label)', because \($0.detail ?? "")".printable
            }
            lines += warnings.map { "warning: \($0)".printable } + problems.map { "problem: \($0)".printable }
            return (lines + [summary]).joined(separator: "\n")
        }
        guard passed else { throw ExitCode(ExitStatus.failed) }
    }

    static func table(_ outcomes: [ObjectResult], otherwise: String, state: (ObjectResult) -> String?)
        -> String
    {
        var table: Table = Table("LABEL", "ID", "TYPE", "STATE")
        for outcome in outcomes {
            guard let text = outcome.error.map({ "failed: \($0)" }) ?? state(outcome) else { continue }
            let object: TokenObject = outcome.object
            table.add(
                object.label.isEmpty ? "-" : object.label, object.id.isEmpty ? "-" : object.id,
                object.type.rawValue, text)
        }
        return table.text(otherwise: otherwise)
    }
}

extension ObjectDifference {
    var text: String {
        let what: String =
            switch kind {
            case Self.tokenOnly: "only on the token"
            case Self.partitionOnly, Self.unexportable: "only in the partition"
            case Self.value: "another value"
            case Self.proof: "not compared"
            case Self.replicas: "the cluster has no replica"
            default: "\(kind) is \(token ?? "") on the token and \(partition ?? "") in the partition"
            }
        return what + (reason.map { " (\($0))" } ?? "")
    }
}

extension ObjectResult {
    /// What an adoption has done with the object, or would do.
    func adoptionText(isDryRun: Bool) -> String {
        if let number = object.differsFrom { return "differs from object \(number)" }
        guard object.adopted || object.action == .create else {
            return object.compared == false ? "not compared" : "not adopted"
        }
        var text: String =
            switch object.action {
            case .create?: isDryRun ? "will be adopted" : "adopted"
            case .update?: isDryRun ? "adopted, attributes will be updated" : "adopted, attributes updated"
            default: "adopted"
            }
        if let replicas = object.replicas {
            text +=
                (replicas.count == 1 ? ", only on " : ", on ")
                + replicas.map(\.rawValue).joined(separator: ", ")
        }
        return
            ([text + (object.detail.map { " (\($0))" } ?? "")]
            + differences.filter { !$0.accepted }.map(\.text)).joined(separator: "; ")
    }
}

extension [ObjectResult] {
    /// One result stands for all objects with its name.
    func objectCount(where isIncluded: (ObjectResult) -> Bool = { _ in true }) -> Int {
        filter(isIncluded).reduce(0) { $0 + ($1.object.count ?? 1) }
    }

    /// One sentence for each kind of accepted difference, in place of a line for each object.
    var acceptedDifferences: [String] {
        var counts: [String: (kinds: Set<String>, objects: Set<TokenObject>)] = [:]
        for outcome in self {
            for difference in outcome.differences where difference.accepted {
                counts[difference.reason ?? "they are ignored", default: ([], [])].kinds.insert(
                    difference.kind == ObjectDifference.unexportable
                        ? ObjectDifference.partitionOnly : difference.kind)
                counts[difference.reason ?? "they are ignored"]?.objects.insert(outcome.object)
            }
        }
        return counts.map { reason, group in
            "Accepted differences of \(counted(group.objects.count, "object")) in \(group.kinds.sorted().joined(separator: ", ")): \(reason)."
        }.sorted()
    }
}

/// `1 key` or `2 keys`.
func counted(_ count: Int, _ noun: String) -> String { "\(count) \(noun)\(count == 1 ? "" : "s")" }

/// The options that select a token and a partition.
struct MigrationOptions: ParsableArguments {
    @Argument(help: "The endpoint's name.")
    var name: String

    @Option(help: ArgumentHelp("The partition.", valueName: "name"))
    var partition: String = Partition.defaultName

    func scope(_ purpose: MigrationScope.Purpose, ignoring ignored: [String] = []) -> MigrationScope {
        MigrationScope(EndpointName(name), partition: partition, purpose, ignored: ignored)
    }
}

struct IgnoreOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            """
            Accept a kind of difference: an attribute such as CKA_SENSITIVE, token-only, partition-only, state, \
            proof for a key that its HSM cannot compare, or other-partitions to let a hand-over destroy the \
            replicas of other partitions' keys. May be repeated.
            """, valueName: "kind"))
    var ignore: [String] = []

    func validate() throws {
        do throws(ManagementError) {
            try ObjectDifference.validate(ignored: ignore)
        } catch {
            throw ValidationError("\(error.detail) \(error.whatToDo)")
        }
    }
}

extension GlobalOptions {
    /// A question about a token can take a node longer than the usual ones.
    func migrate<Value>(
        _ scope: MigrationScope, _ body: (TokenMigration) async throws(ManagementClientError) -> Value
    )
        async throws -> Value
    {
        var access: ManagementClientConfiguration = try resolved()
        access.questionPatience = access.deadline
        return try await perform(access: access) { client throws(ManagementClientError) in
            try await body(TokenMigration(client: client, scope: scope))
        }
    }
}
