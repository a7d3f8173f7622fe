// `hsmcluster endpoints check`: every node is asked by itself, since each opens the module of its own machine.

import ArgumentParser
import ClusterModel
import ManagementClient
import ManagementModel

extension Endpoints {
    struct Check: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Check modules, tokens, logins, mechanisms and master keys from every node.",
            discussion: """
                The check itself attempts no login. If the PIN is new, it waits until one node has tested \
                it. On a distant or saturated HSM, each node can take a minute or more. Exits with status 1 \
                if a check fails on any node.

                Examples:
                  hsmcluster endpoints check
                  hsmcluster endpoints check hsm-a --output json | jq '.[] | select(.passed | not)'
                """)

        @Argument(help: "The endpoint to check (default: all).")
        var name: String?

        @OptionGroup var options: GlobalOptions

        func run() async throws {
            let reports = try await ConnectionReport.collect(name.map { [$0] } ?? [], options)
            let answers = reports.flatMap(\.nodes)
            switch options.output {
            case .json: Output.json(answers)
            case .text where name == nil: print(ConnectionReport.text(reports))
            case .text: print(answers.map(\.text).joined(separator: "\n"))
            }
            guard reports.allSatisfy(\.passed) else { throw ExitCode(ExitStatus.failed) }
        }

        /// What every node answers. When nobody knows the endpoint, its name is wrong: then this throws.
        static func ask(
            _ endpoint: EndpointName, _ client: ManagementClient, _ access: ManagementClientConfiguration
        ) async throws(ManagementClientError) -> [CheckAnswer] {
            var answers: [CheckAnswer] = []
            for node in try await client.call(API.listNodes).filter({ $0.membership != .removed }) {
                var answer = await CheckAnswer.ask(endpoint, of: node, access)
                answer.endpoint = endpoint
                answers.append(answer)
            }
            let refusals = answers.compactMap(\.refusal)
            if let first = refusals.first, refusals.count == answers.count { throw first }
            return answers
        }
    }
}

extension EndpointCheck {
    /// Repeats a request with the same ID until the node has finished the trials.
    static func finished(
        _ id: RequestID, showsProgress: Bool = Terminal.showsProgress,
        _ ask: (RequestID) async throws(ManagementClientError) -> EndpointCheck
    ) async throws(ManagementClientError) -> EndpointCheck {
        var shown: String?
        defer { if shown != nil { Terminal.endProgress() } }
        while true {
            let check: EndpointCheck = try await ask(id)
            guard let progress = check.progress else { return check }
            guard showsProgress, progress != shown else { continue }
            Terminal.progress("\(check.endpoint) on node \(check.node): \(progress)".printable)
            shown = progress
        }
    }
}

/// What one node answered, or why it did not.
struct CheckAnswer: Encodable {
    var node: NodeID
    var passed: Bool
    var steps: [EndpointCheck.Step]?
    var masterKeys: [EndpointCheck.Key]?
    var error: String?
    var endpoint: EndpointName?
    /// Set when the node does not know the endpoint.
    var refusal: ManagementClientError?

    private enum CodingKeys: String, CodingKey { case node, passed, steps, masterKeys, error, endpoint }

    /// Asks exactly this node.
    static func ask(
        _ name: EndpointName, of node: NodeStatus, _ access: ManagementClientConfiguration
    ) async -> CheckAnswer {
        guard let api = node.api else {
            return CheckAnswer(node: node.id, passed: false, error: "its API address is unknown")
        }
        var access = access
        access.nodes = [api]
        access.questionPatience = access.deadline
        do throws(ManagementClientError) {
            let check = try await ManagementClient.with(access) { client throws(ManagementClientError) in
                try await EndpointCheck.finished(RequestOptions.fresh) { id throws(ManagementClientError) in
                    try await client.call(API.checkEndpoint, (name, id))
                }
            }
            return CheckAnswer(
                node: check.node, passed: check.passed, steps: check.steps, masterKeys: check.masterKeys)
        } catch {
            var answer = CheckAnswer(node: node.id, passed: false, error: "\(error.title): \(error.detail)")
            if case .problem(let problem) = error.kind, problem.code == .endpointUnknown {
                answer.refusal = error
            }
            return answer
        }
    }

    var text: String {
        if let error { return "node \(node): not checked: \(error)".printable }
        var lines = ["node \(node): \(passed ? "passed" : "FAILED")"]
        for step in steps ?? [] {
            lines.append("  \(step.name): \(step.outcome): \(step.detail)".printable)
            if let whatToDo = step.whatToDo { lines.append("    \(whatToDo)".printable) }
        }
        for key in masterKeys ?? [] {
            lines.append("  \(key.label): \(key.outcome)\(key.detail.map { ", \($0)" } ?? "")".printable)
        }
        return lines.joined(separator: "\n")
    }
}
