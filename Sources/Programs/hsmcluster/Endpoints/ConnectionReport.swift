// The results of checking an endpoint on all nodes, with a summary in the terms that a CMS uses.

import ClusterModel
import ManagementClient
import ManagementModel

/// What the nodes say of one connection.
struct ConnectionReport: Encodable {
    var endpoint: EndpointName
    var passed: Bool
    var nodes: [CheckAnswer]

    init(endpoint: EndpointName, nodes: [CheckAnswer]) {
        self.endpoint = endpoint
        self.nodes = nodes
        passed = nodes.allSatisfy(\.passed)
    }

    /// Checks the named endpoints, or all of them if `names` is empty.
    static func collect(_ names: [String], _ options: GlobalOptions) async throws -> [ConnectionReport] {
        let access = try options.resolved()
        var reports: [ConnectionReport] = []
        try await options.perform(access: access) { client throws(ManagementClientError) in
            var endpoints = names.map { EndpointName($0) }
            if endpoints.isEmpty {
                endpoints = try await client.call(API.listEndpoints).filter { $0.state != .removed }.map(
                    \.name)
            }
            for endpoint in endpoints {
                let nodes = try await Endpoints.Check.ask(endpoint, client, access)
                reports.append(ConnectionReport(endpoint: endpoint, nodes: nodes))
            }
        }
        return reports
    }

    static func text(_ reports: [ConnectionReport]) -> String {
        reports.isEmpty ? "no endpoints" : reports.map(\.text).joined(separator: "\n")
    }

    /// Whether every node reached the token and logged in, whatever stands on it.
    private var isConnected: Bool {
        nodes.allSatisfy { answer in
            answer.steps?.allSatisfy {
                [EndpointCheck.Step.masterKeys, EndpointCheck.Step.knownAnswers].contains($0.name)
                    || $0.outcome != .failed
            } ?? false
        }
    }

    private var knownAnswerFailure: String? {
        let steps = nodes.flatMap { $0.steps ?? [] }
        return steps.contains { $0.name == EndpointCheck.Step.knownAnswers && $0.outcome == .failed }
            ? "the known-answer test FAILED" : nil
    }

    /// What the endpoint has of the key store: nil as long as none uses it.
    private var keys: String? {
        let keys = nodes.flatMap { $0.masterKeys ?? [] }
        guard !keys.isEmpty else { return nil }
        let bad = keys.filter { $0.outcome != .verified }
        guard !bad.isEmpty else { return "keys successfully verified" }
        var labels: [String] = []
        for key in bad where !labels.contains(key.label) { labels.append(key.label) }
        return "NOT all keys verified: \(labels.joined(separator: ", "))"
    }

    var text: String {
        let isLoggedIn = nodes.allSatisfy {
            $0.steps?.contains { $0.name == "login" && $0.outcome == .passed } == true
        }
        let failure = isLoggedIn ? "connected, but a later step FAILED" : "not every node has a connection"
        let title = isConnected ? "server connection successfully established" : failure
        let lines = nodes.flatMap { $0.text.split(separator: "\n") }.map { "  \($0)" }
        let summary = [title, knownAnswerFailure, keys].compactMap { $0 }.joined(separator: "; ")
        return (["\(endpoint): \(summary)"] + lines).joined(separator: "\n").printableLines
    }
}

extension String {
    /// Like `printable`, line by line.
    fileprivate var printableLines: String {
        split(separator: "\n", omittingEmptySubsequences: false).map { String($0).printable }
            .joined(separator: "\n")
    }
}
