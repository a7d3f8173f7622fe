internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// Writes failed calls to the log, and reports them and the provider's version for the cluster's application list.

/// The failures of one slot.
final class FailureReports: Sendable {
    fileprivate struct State {
        /// What was logged since `periodStart`. A new period empties it.
        var logged: Set<FailedCall> = []
        var periodStart = Instant(nanoseconds: 0)
        var unsent: [(call: FailedCall, at: Instant)] = []
        var uncounted: UInt32 = 0
    }

    /// The same failure is logged once in this time, and at most `periodLimit` different ones.
    fileprivate static let period = Duration.seconds(10)
    fileprivate static let periodLimit = 16
    /// Many programs exit after a failure, so the call waits this long for the report to arrive.
    fileprivate static let patience: Duration = .milliseconds(100)
    fileprivate static let retryNanoseconds: Int64 = 1_000_000_000
    /// A restarted token host has forgotten the version.
    fileprivate static let repeatNanoseconds: Int64 = 10_000_000_000

    fileprivate let state = Mutex(State())
    fileprivate let dueAt = Atomic<Int64>(.min)
    /// The position of a route that has worked, and therefore knows the login.
    fileprivate let route = Atomic<Int>(0)
    fileprivate let failovers = Atomic<UInt64>(0)

    fileprivate func reportSoon(after now: Instant) {
        _ = dueAt.min(now.nanoseconds + Self.retryNanoseconds, ordering: .relaxed)
    }

    fileprivate func take(in slot: SlotNumber, at now: Instant) -> ProviderReport {
        state.withLock { state in
            defer { (state.unsent, state.uncounted) = ([], 0) }
            let failures = state.unsent.map { entry in
                var call = entry.call
                call.ageSeconds = UInt32(clamping: (now - entry.at).wholeMilliseconds / 1_000)
                return call
            }
            var report = ProviderReport(
                version: SoftwareVersion.current, failures: failures, uncountedErrors: state.uncounted)
            report.failovers = failovers.load(ordering: .relaxed)
            report.slot = slot
            return report
        }
    }
}

extension Library {
    /// - Parameter function: The Swift name of an exported function, such as `cSign(_:)`.
    func record(_ refusal: Refusal, in function: StaticString) {
        guard refusal.isFailure(of: function) else { return }
        let name = function.description.utf8.dropFirst().prefix { $0 != UInt8(ascii: "(") }
        let call = FailedCall(
            function: "C_" + String(decoding: name, as: UTF8.self), returnValue: UInt64(refusal.code),
            reason: refusal.explanation)
        let now = clock.now()
        let isNew = failures.state.withLock { state in
            if refusal.origin == nil { state.uncounted &+= 1 }
            if now - state.periodStart >= FailureReports.period {
                (state.logged, state.periodStart) = ([], now)
            }
            guard state.logged.count < FailureReports.periodLimit, state.logged.insert(call).inserted else {
                return false
            }
            state.unsent = (state.unsent.filter { $0.call != call } + [(call, now)]).suffix(
                ProviderReport.failureLimit)
            return true
        }
        failures.reportSoon(after: now)
        guard isNew else { return }
        Notice.failure(
            "\(call.function) returned \(call.returnValueName): \(call.reason)", isRoutine: refusal.isRoutine)
        reportFailures()
    }

    /// Sends what is unreported, if a token host is ready.
    func reportFailures() {
        let (unsent, uncounted) = failures.state.withLock { ($0.unsent, $0.uncounted) }
        guard !unsent.isEmpty || uncounted > 0, let view = directories.knownView else { return }
        let candidates = [failures.route.load(ordering: .relaxed)] + Array(view.usable)
        let ready = candidates.first {
            view.usable.contains($0) && transport.condition(of: view.routes[$0]).isReady
        }
        guard let ready else { return }
        let now = clock.now()
        let report: ProviderReport = failures.take(in: slot, at: now)
        var call: ProviderCall = ProviderCall(view: view).bound(
            to: ready, within: FailureReports.patience, from: now)
        var plan: SingleRequest = SingleRequest { _ in .report(report) }
        do throws(CallError) {
            _ = try run(&call, &plan)
            return
        } catch { guard error.isOutage else { return } }
        // The nodes merge a failure that arrives twice.
        failures.state.withLock { $0.unsent = (unsent + $0.unsent).suffix(ProviderReport.failureLimit) }
    }

    /// Counts the routes that a successful call has tried in vain.
    func noteFailover(from routes: EndpointSet, of view: DirectoryView, at now: Instant) {
        failures.failovers.add(1, ordering: .relaxed)
        failures.reportSoon(after: now)
        for route in routes {
            let count: UInt64 = view.endpoints[route].failovers.add(1, ordering: .relaxed).newValue
            transport.note(failovers: count, from: view.routes[route])
        }
    }

    /// Call after a success on this route. Does not wait.
    func reportIfDue(to endpoint: Int, of view: DirectoryView, at now: Instant) {
        let due = failures.dueAt.load(ordering: .relaxed)
        guard now.nanoseconds >= due,
            failures.dueAt.compareExchange(
                expected: due, desired: now.nanoseconds + FailureReports.repeatNanoseconds, ordering: .relaxed
            ).exchanged
        else { return }
        failures.route.store(endpoint, ordering: .relaxed)
        tell(.report(failures.take(in: slot, at: now)), session: 0, to: endpoint, of: view)
    }
}
