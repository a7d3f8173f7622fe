// `hsmcluster doctor`: looks at everything that a cluster needs, from every node, and says what to do.

import ArgumentParser
import ClusterModel
import Foundation
import ManagementClient
import ManagementModel

/// `hsmcluster doctor`.
struct Doctor: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Diagnose problems with nodes, clocks, disks, versions, HSMs and keys.",
        discussion: """
            Each node checks its endpoints. The command works without a quorum, changes nothing and \
            attempts no login. Exits with status 1 if it finds a problem.

            Examples:
              hsmcluster doctor
              hsmcluster doctor --output json | jq -r '.[].whatToDo'
            """)

    @OptionGroup var options: GlobalOptions

    func run() async throws {
        let access = try options.resolved()
        var findings: [Finding] = []
        var notes: [String] = []
        var availability: ClusterAvailability?
        try await options.perform(access: access) { client throws(ManagementClientError) in
            let view = try await client.call(API.getStatus)
            var answers: [NodeAnswer] = []
            for node in view.nodes where node.membership != .removed {
                answers.append(await NodeAnswer.ask(node, access))
            }
            findings = Self.judge(answers)
            findings += await Self.laggingNodes(answers, access)
            findings += await Self.securityFindings(answers, access)
            availability = (answers.compactMap(\.status).first(where: \.quorum) ?? view).availability
            notes += (view.conditions ?? []).filter { $0.severity == .info }.map(\.paragraph)
            if let sealing = try? await client.call(API.getSealing), !sealing.endpoints.isEmpty {
                notes += sealing.keys.map {
                    "note: \($0.label) in partition \($0.partition): \($0.text)".printable
                }
            }
            for object in view.publicDataObjects ?? [] {
                let subject = "data object '\(object.label)'"
                let text = "it is readable without login and stored unencrypted on nodes and in backups"
                if object.explicit {
                    notes.append("note: \(subject): \(text)".printable)
                } else {
                    findings.append(
                        Finding(
                            subject, text,
                            "Create it again with CKA_PRIVATE set, destroy the old one, and replace any secret it held."
                        ))
                }
            }
            let endpoints = answers.compactMap(\.status).flatMap(\.endpoints).filter { $0.state != .removed }
            for endpoint in Set(endpoints.map(\.name)).sorted() {
                for node in answers where node.status != nil {
                    findings += Finding.list(endpoint, await CheckAnswer.ask(endpoint, of: node.node, access))
                }
            }
        }
        switch options.output {
        case .json: Output.json(findings)
        case .text:
            if let availability, !findings.isEmpty { print(availability.text + "\n") }
            print(findings.isEmpty ? "no problems found" : findings.map(\.text).joined(separator: "\n"))
            if let availability, findings.isEmpty { print(availability.text) }
            for note in notes { print(note) }
        }
        guard findings.isEmpty else { throw ExitCode(ExitStatus.failed) }
    }

    /// How long a node may take to apply what another one knows to be committed.
    static let catchUpTime = Duration.seconds(3)

    /// The nodes that stay behind. Under load every follower lags briefly, so each is compared with a fixed index.
    static func laggingNodes(_ answers: [NodeAnswer], _ access: ManagementClientConfiguration) async
        -> [Finding]
    {
        guard let committed = answers.compactMap(\.status?.commitIndex).max() else { return [] }
        let deadline = ContinuousClock.now + catchUpTime
        var findings: [Finding] = []
        for answer in answers {
            guard var applied = answer.status?.appliedIndex, applied < committed else { continue }
            repeat {
                try? await Task.sleep(for: .milliseconds(200))
                applied = await NodeAnswer.ask(answer.node, access).status?.appliedIndex ?? applied
            } while applied < committed && ContinuousClock.now < deadline
            guard applied < committed else { continue }
            findings.append(
                Finding(
                    "node \(answer.node.id)",
                    "it is lagging: it has applied entry \(applied) of \(committed)",
                    "Check its log, its disk and its link to the leader. If its disk was rolled back, bring the other voters online."
                ))
        }
        return findings
    }

    static let longestClockDifference = Duration.seconds(2)

    /// What the nodes' answers say about the cluster, the worst first.
    static func judge(_ answers: [NodeAnswer]) -> [Finding] {
        var findings = answers.compactMap { answer in
            answer.failure.map {
                Finding(
                    "node \(answer.node.id)", "not responding: \($0)",
                    """
                    Check 'systemctl status hsmclusterd' on that node, and the network path to \
                    \(answer.node.api ?? "it").
                    """
                )
            }
        }
        let known = answers.compactMap { answer in answer.status.map { (answer, $0) } }
        findings = conditions(in: known.map(\.1)).map(Finding.init) + findings
        var seen: Set<String> = []
        for (answer, status) in known {
            for warning in status.conditions == nil ? status.warnings : [] where seen.insert(warning).inserted
            {
                findings.append(Finding("node \(answer.node.id)", warning, nil))
            }
            if let difference = answer.clockDifference, difference > longestClockDifference {
                findings.append(
                    Finding(
                        "node \(answer.node.id)", "its clock differs from this machine's by \(difference)",
                        "Synchronize all machines with the same time servers (chrony, systemd-timesyncd)."))
            }
        }
        let versions = Set(known.map(\.1.version)).sorted()
        if versions.count > 1 {
            findings.append(
                Finding(
                    "versions", "the nodes run \(versions.joined(separator: " and "))",
                    "Upgrade the rest, one node at a time."))
        }
        return findings
    }

    /// The conditions of all nodes, each once. What a node relays from a peer can be a second old.
    private static func conditions(in views: [ClusterStatus]) -> [Condition] {
        let overdue = Condition.Code.backupOverdue.rawValue
        let lacksBackup = Set(views.map(\.lastBackupAt)).count == 1
        var seen: Set<String> = []
        // To a node that is cut off, everything else seems to have failed.
        let misleading = views.contains(where: \.quorum) ? [Condition.Code.nodeUnreachable.rawValue] : []
        let all = views.flatMap { view in
            (view.conditions ?? []).filter { view.quorum || !misleading.contains($0.code) }
        }
        return all.sorted { $0.severity > $1.severity }.filter {
            condition in
            guard condition.severity > .info, !views.contains(where: { $0.node == condition.reportedBy })
            else { return false }
            return (condition.code != overdue || lacksBackup) && seen.insert(condition.cause).inserted
        }
    }
}

/// What one node says of the cluster, or why it does not.
struct NodeAnswer {
    var node: NodeStatus
    var status: ClusterStatus?
    var failure: String?
    /// How far its clock is from ours, at least.
    var clockDifference: Duration?

    /// Asks exactly this node.
    static func ask(_ node: NodeStatus, _ access: ManagementClientConfiguration) async -> NodeAnswer {
        guard let api = node.api else {
            return NodeAnswer(node: node, failure: "its API address is unknown")
        }
        var access = access
        access.nodes = [api]
        do throws(ManagementClientError) {
            let before = Date()
            let status = try await ManagementClient.with(access) { client throws(ManagementClientError) in
                try await client.call(API.getStatus)
            }
            let after = Date()
            var answer = NodeAnswer(node: node, status: status)
            if let machine = status.machine {
                let clock = Date(timeIntervalSince1970: Double(machine.clockMilliseconds) / 1_000)
                let difference = max(before.timeIntervalSince(clock), clock.timeIntervalSince(after), 0)
                answer.clockDifference = .milliseconds(Int64(difference * 1_000))
            }
            return answer
        } catch {
            return NodeAnswer(node: node, failure: error.detail)
        }
    }
}

/// Something that needs to be done.
struct Finding: Encodable, Hashable {
    /// What it is about: a node, an endpoint as a node sees it, or a part of the cluster.
    var subject: String
    var finding: String
    /// Nil where the finding says it.
    var whatToDo: String?
    /// Nil for what only this command checks.
    var condition: Condition?

    init(_ condition: Condition) {
        let topic = String(condition.code.prefix { $0 != "-" })
        self.init(
            condition.affected.first.map { "\($0.kind) \($0.name)" } ?? topic, condition.cause,
            condition.remedy)
        self.condition = condition
    }

    init(_ subject: String, _ finding: String, _ whatToDo: String?) {
        self.subject = subject
        self.finding = finding
        self.whatToDo = whatToDo
    }

    static func list(_ endpoint: EndpointName, _ answer: CheckAnswer) -> [Finding] {
        let subject = "\(endpoint) on node \(answer.node)"
        if let error = answer.error { return [Finding(subject, "not checked: \(error)", nil)] }
        let steps = (answer.steps ?? []).filter { $0.outcome == .failed }
        let keys = (answer.masterKeys ?? []).filter { $0.outcome == .missing || $0.outcome == .different }
        return steps.map { Finding(subject, "\($0.name): \($0.detail)", $0.whatToDo) }
            + keys.map { Finding(subject, "\($0.label): \($0.outcome)", $0.detail) }
    }

    var text: String {
        if let condition { return condition.paragraph }
        let first = "\(subject): \(finding)".printable
        return whatToDo.map { "\(first)\n  \($0.printable)" } ?? first
    }
}
