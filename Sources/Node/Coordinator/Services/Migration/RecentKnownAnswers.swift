// The proof of an adopted key is whatever its HSM computes at that time, and a master key keeps it for good. A wrong
// proof would make the key look damaged after the HSM's repair. So the HSM has to pass a known-answer test first.

import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore
import Synchronization

/// The latest known-answer test that this node has run on each HSM for a migration. Concurrent requests share it.
/// Each caller states how old a passed test may be, and no other verdict is used twice.
final class RecentKnownAnswers: Sendable {
    enum Verdict: Sendable {
        case passed(ContinuousClock.Instant)
        case wrong(ManagementError)
        case unknown(ManagementError)
    }

    private struct Entry {
        var isRunning: Bool = false
        var verdict: Verdict?
    }

    private let entries: Mutex<[EndpointName: Entry]> = Mutex([:])

    /// Whether the caller has to run a test.
    fileprivate func begin(_ name: EndpointName, unlessPassedWithin age: Duration) -> Bool {
        entries.withLock { entries in
            var entry: Entry = entries[name] ?? Entry()
            guard !entry.isRunning else { return false }
            if case .passed(let time)? = entry.verdict {
                guard time.duration(to: .now) >= age else { return false }
            } else {
                entry.verdict = nil
            }
            entry.isRunning = true
            entries[name] = entry
            return true
        }
    }

    fileprivate func end(_ name: EndpointName, _ verdict: Verdict) {
        entries.withLock { $0[name] = Entry(verdict: verdict) }
    }

    fileprivate func state(of name: EndpointName) -> (isRunning: Bool, verdict: Verdict?) {
        entries.withLock { ($0[name]?.isRunning == true, $0[name]?.verdict) }
    }
}

extension ServicePart {
    /// The verdict of a test that is at most this old. On an HSM that is too slow to finish one in time, that of the
    /// previous test applies if it has passed. Nil if there is none.
    /// - Parameter insists: Without a previous verdict, waits until the test has ended.
    func knownAnswers(of name: EndpointName, age: Duration = .zero, insists: Bool = false) async
        -> RecentKnownAnswers.Verdict?
    {
        let (tests, end): (RecentKnownAnswers, ContinuousClock.Instant) = (
            handle.knownAnswers, .now + MigrationLimits.slice
        )
        if tests.begin(name, unlessPassedWithin: age) {
            Task { tests.end(name, await runKnownAnswers(on: name)) }
        }
        while case (true, let previous) = tests.state(of: name), .now < end || insists && previous == nil,
            !Task.isCancelled
        {
            try? await Task.sleep(for: .milliseconds(10))
        }
        return tests.state(of: name).verdict
    }

    func demandKnownAnswers(of name: EndpointName, age: Duration) async throws(ManagementError) {
        switch await knownAnswers(of: name, age: age, insists: true) {
        case .passed?: return
        case .wrong(let error)?, .unknown(let error)?: throw error
        case nil:
            throw ManagementError(
                .notEnoughEndpoints, detail: "The known-answer test of \(name) has not ended yet.",
                whatToDo: "Repeat the command.")
        }
    }

    private func runKnownAnswers(on name: EndpointName) async -> RecentKnownAnswers.Verdict {
        let result = await callPatiently(
            name, .hsm(.testVectors(isThorough: false)), within: MigrationLimits.call * 4)
        switch result {
        case .success(.hsm(.wrongFunctions(let functions, _, _))) where !functions.isEmpty:
            handle.activity.results.record([ResultReport(.suspect, on: name, key: nil)])
            return .wrong(
                ManagementError(
                    .endpointFaulty,
                    detail: "\(name) computes wrong results: \(EndpointFault.reason(forFailing: functions)).",
                    whatToDo: "Have it repaired, and see 'hsmcluster status'."))
        case .failure(let error) where !error.isPolicyRefusal: return .unknown(failure(result, name))
        // An HSM that allows none of the test's keys must still be usable.
        default: return .passed(.now)
        }
    }
}
