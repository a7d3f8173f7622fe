// Failures as the command line shows them: one line for people, with `--output json` one more line for
// scripts, and an exit status from the documented list.

import ArgumentParser
import ClusterConfiguration
import Foundation
import ManagementClient
import ManagementModel

/// The documented exit statuses.
enum ExitStatus {
    static let failed: Int32 = 1
    static let refused: Int32 = 2
    static let unavailable: Int32 = 3
    static let pending: Int32 = 4
    static let usage: Int32 = 64
    static let notAuthorized: Int32 = 77
}

struct CommandFailure: Error, Encodable {
    /// A stable name of the kind of failure.
    var code: String
    var title: String
    var detail: String
    var whatToDo: String
    /// True when the same command, with the same request id, may succeed later.
    var retryable: Bool
    /// The HTTP status, when the cluster answered.
    var status: Int?
    var requestID: String?
    var exitStatus: Int32

    /// A mistake on the command line.
    static func usage(_ detail: String, whatToDo: String = "") -> CommandFailure {
        CommandFailure(
            code: "usage", title: detail, detail: detail, whatToDo: whatToDo, retryable: false,
            exitStatus: ExitStatus.usage)
    }

    static let noConfiguration = CommandFailure(
        code: "configuration", title: "There is no client configuration",
        detail:
            "Neither --config nor $HSMCLUSTER_CONFIG is set, and no file exists in the default locations.",
        whatToDo:
            "Create ~/.config/hsmcluster/client.yaml, or use --node and --ca with --token-file or --cert and --key.",
        retryable: false, exitStatus: ExitStatus.usage)

    /// The command ran, but did not do all of its job.
    static func incomplete(_ detail: String, whatToDo: String = "", exitStatus: Int32 = ExitStatus.failed)
        -> CommandFailure
    {
        CommandFailure(
            code: "incomplete", title: "The command is incomplete", detail: detail, whatToDo: whatToDo,
            retryable: false, exitStatus: exitStatus)
    }

    /// Answered 'no' at the question.
    static let declined = CommandFailure(
        code: "declined", title: "Nothing was done", detail: "The operation was not confirmed.",
        whatToDo: "", retryable: false, exitStatus: ExitStatus.failed)

    static func lostOutput(_ problem: String, whatToDo: String) -> CommandFailure {
        CommandFailure(
            code: "output-lost", title: "The output could not be written",
            detail: "Standard output: \(problem).", whatToDo: whatToDo, retryable: false,
            exitStatus: ExitStatus.failed)
    }

    init(configuration error: ConfigurationError) {
        var place = error.file
        if let line = error.line { place += ":\(line)" }
        if !error.key.isEmpty { place += ": \(error.key)" }
        self.init(
            code: "configuration", title: "The client configuration is invalid",
            detail: "\(place): \(error.problem).", whatToDo: error.whatToDo, retryable: false,
            exitStatus: ExitStatus.usage)
    }

    init(_ error: ManagementClientError) {
        self.init(
            code: "", title: error.title, detail: error.detail, whatToDo: error.whatToDo, retryable: true,
            requestID: error.requestID?.description, exitStatus: ExitStatus.failed)
        switch error.kind {
        case .problem(let problem):
            code = problem.code.rawValue
            retryable = problem.retryable
            status = problem.httpStatus
            exitStatus = Self.exitStatus(of: problem)
        case .unreachable:
            code = "unreachable"
            exitStatus = ExitStatus.unavailable
        case .timeout:
            code = "timeout"
            exitStatus = ExitStatus.unavailable
        case .certificate:
            (code, retryable, exitStatus) = ("certificate", false, ExitStatus.notAuthorized)
        case .configuration:
            (code, retryable, exitStatus) = ("configuration", false, ExitStatus.usage)
        case .unexpectedAnswer:
            (code, retryable, exitStatus) = ("unexpected-answer", false, ExitStatus.failed)
        }
        if error.isOutcomeUnknown { exitStatus = ExitStatus.pending }
    }

    private init(
        code: String, title: String, detail: String, whatToDo: String, retryable: Bool,
        requestID: String? = nil, exitStatus: Int32
    ) {
        self.code = code
        self.title = title
        self.detail = detail
        self.whatToDo = whatToDo
        self.retryable = retryable
        self.requestID = requestID
        self.exitStatus = exitStatus
    }

    /// A request that this program refuses before anybody is asked, with the code that the cluster would give.
    init(local error: ManagementError) {
        self.init(
            code: error.code.rawValue, title: error.title, detail: error.detail, whatToDo: error.whatToDo,
            retryable: false, exitStatus: Self.exitStatus(of: error))
    }

    private static func exitStatus(of problem: ManagementError) -> Int32 {
        switch problem.httpStatus {
        case 401, 403: ExitStatus.notAuthorized
        case 503: ExitStatus.unavailable
        case 202, 504: ExitStatus.pending
        case 400..<500: ExitStatus.refused
        default: ExitStatus.failed
        }
    }

    /// `error: <title>. <detail> <what to do>` on standard error; for scripts a line of JSON after it.
    func report(_ format: OutputFormat) {
        var sentences = [title.hasSuffix(".") ? title : "\(title)."]
        if detail != title { sentences.append(detail) }
        sentences.append(whatToDo)
        if exitStatus == ExitStatus.pending, let requestID {
            sentences.append("The request id is \(requestID).")
        }
        let text = sentences.filter { !$0.isEmpty }.joined(separator: " ")
        Terminal.note("error: \(text.printable)")
        if format == .json { reportAsJSON() }
    }

    func reportAsJSON() {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        if let data = try? encoder.encode(self) { Terminal.note(String(decoding: data, as: UTF8.self)) }
    }
}

extension OutputFormat {
    /// Returns the result of `body`, or reports its failure and exits.
    func reporting<Value>(_ body: () throws(CommandFailure) -> Value) throws -> Value {
        do throws(CommandFailure) {
            return try body()
        } catch {
            error.report(self)
            throw ExitCode(error.exitStatus)
        }
    }
}

extension GlobalOptions {
    /// Runs `body` with a client; reports a failure and exits with its status.
    func perform<Value>(
        _ body: (ManagementClient) async throws(ManagementClientError) -> Value
    ) async throws -> Value {
        try await perform(access: try resolved(), body)
    }

    /// Like `perform(_:)`, for an access that has been resolved before.
    func perform<Value>(
        access: ManagementClientConfiguration,
        _ body: (ManagementClient) async throws(ManagementClientError) -> Value
    ) async throws -> Value {
        do throws(ManagementClientError) {
            return try await ManagementClient.with(access, body)
        } catch {
            let failure = CommandFailure(error)
            failure.report(output)
            throw ExitCode(failure.exitStatus)
        }
    }

    /// Whom to call (see `access`); reports a mistake in the configuration and exits with its status.
    func resolved(withoutIdentity: Bool = false) throws -> ManagementClientConfiguration {
        try reading { () throws(CommandFailure) in try access(withoutIdentity: withoutIdentity).client }
    }

    /// What `body` makes; reports its failure and exits with its status.
    func reading<Value>(_ body: () throws(CommandFailure) -> Value) throws -> Value {
        try output.reporting(body)
    }

    /// Reports a failure and exits with its status.
    func fail(_ failure: CommandFailure) throws {
        failure.report(output)
        throw ExitCode(failure.exitStatus)
    }
}
