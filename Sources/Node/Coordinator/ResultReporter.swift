import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore
import Synchronization

// Passes reports about HSMs' results to the leader and the audit log. Without a quorum they wait in memory.

final class ResultReporter: Sendable {
    private struct Waiting {
        var report: ResultReport
        var since = ContinuousClock.now
    }

    private struct State {
        var evidence: [Waiting] = []
        /// Counts, by their report without the count.
        var unchecked: [ResultReport: Int] = [:]
        var isSending = false
        var nextCounts = ContinuousClock.now
        var nextAttempt = ContinuousClock.now
    }

    private static let limit = 1_024
    /// Each batch of counts costs a log entry.
    private static let countInterval = Duration.seconds(10)
    private static let retryPause = Duration.milliseconds(500)

    private let loop: NodeLoop
    private let state = Mutex(State())

    init(loop: NodeLoop) { self.loop = loop }

    func record(_ reports: [ResultReport]) {
        guard !reports.isEmpty else { return }
        queue(reports.map { Waiting(report: $0) })
        let origin = CallContext.origin
        loop.queue.async { [loop] in
            for report in reports where report.finding != .rejectedInput {
                // With one HSM, every result is unchecked and the records would say nothing.
                if case .unchecked = report.finding, loop.catalog.presentEndpoints.count < 2 { continue }
                loop.audit.record(Self.event(for: report, origin, loop.catalog))
            }
        }
    }

    private static func event(for report: ResultReport, _ origin: RequestOrigin?, _ catalog: Catalog)
        -> AuditEvent
    {
        let key = report.key.flatMap { catalog.keys[$0] }.map { "key \(catalog.auditName(of: $0))" }
        let subject = ["endpoint \(report.endpoint)", key, report.card.map { "card \($0)" }].compactMap(
            \.self)
        var event = AuditEvent(
            .rejection, actor: report.caller?.actor ?? origin?.actor ?? "node", action: "result.disputed",
            subject: subject.joined(separator: ", "), outcome: "results differ",
            source: report.caller?.source ?? origin?.source)
        if case .unchecked(let count) = report.finding {
            (event.kind, event.action, event.outcome, event.count) = (
                .keyUse, "result.unchecked", "done", count
            )
        }
        return event
    }

    private func queue(_ items: [Waiting]) {
        state.withLock { state in
            for item in items {
                guard case .unchecked(let count) = item.report.finding, count > 0 else {
                    if state.evidence.count < Self.limit { state.evidence.append(item) }
                    continue
                }
                // Beyond the limit, results are counted without their details.
                let fits = state.unchecked.count < Self.limit
                let report = ResultReport(
                    .unchecked(count: 0), on: item.report.endpoint, key: fits ? item.report.key : nil,
                    card: fits ? item.report.card : nil)
                state.unchecked[report, default: 0] += count
            }
        }
    }

    /// Sends what is due. Called on the node's queue.
    func flush(_ node: Node) {
        let batch: [Waiting] = state.withLock { state in
            guard !state.isSending, !state.evidence.isEmpty || !state.unchecked.isEmpty,
                state.nextAttempt <= .now,
                !state.evidence.isEmpty || state.nextCounts <= .now, node.reachesMajority
            else { return [] }
            // The counts come first, so that the record of a fault names their keys and cards.
            let counts = exchange(&state.unchecked, with: [:]).map { report, count in
                var waiting = Waiting(report: report)
                waiting.report.finding = .unchecked(count: count)
                return waiting
            }
            if !counts.isEmpty { state.nextCounts = .now + Self.countInterval }
            state.isSending = true
            return counts + exchange(&state.evidence, with: [])
        }
        guard !batch.isEmpty else { return }
        let reports = batch.map { item in
            var report = item.report
            report.ageMilliseconds += item.since.duration(to: .now).wholeMilliseconds
            return report
        }
        loop.queue.async { [self] in
            _ = loop.ask(.reportResults(reports), fresh: .fresh()) { [self] reply in
                if case .refused = reply {
                    queue(batch)
                    state.withLock { $0.nextAttempt = .now + Self.retryPause }
                }
                state.withLock { $0.isSending = false }
            }
        }
    }
}
