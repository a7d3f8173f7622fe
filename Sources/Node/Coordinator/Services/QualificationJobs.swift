import ClusterModel
import ManagementModel
import Synchronization

// On a distant or saturated HSM, even the trials of a check outlast a request. They therefore run as a job, and the
// client repeats its request, with the same ID, until it gets the report instead of the progress.

/// One run of trials in the background.
final class QualificationJob: Sendable {
    private struct State {
        var progress: String = "opening the HSM"
        var askedAt: ContinuousClock.Instant = .now
        var result: Result<EndpointCheck, ManagementError>?
    }

    private static let patience: Duration = .seconds(60)

    private let state: Mutex<State> = Mutex(State())

    /// Whether its client has stopped asking.
    var isAbandoned: Bool { state.withLock { ContinuousClock.now - $0.askedAt > Self.patience } }

    init(_ work: @escaping @Sendable (QualificationJob) async throws(ManagementError) -> EndpointCheck) {
        Task {
            let result: Result<EndpointCheck, ManagementError> = await Result.catching {
                () async throws(ManagementError) in try await work(self)
            }
            state.withLock { $0.result = result }
        }
    }

    var progress: String {
        get { state.withLock { $0.progress } }
        set { state.withLock { $0.progress = newValue } }
    }

    /// Nil if the job has not finished by then.
    func result(by end: ContinuousClock.Instant) async -> Result<EndpointCheck, ManagementError>? {
        state.withLock { $0.askedAt = .now }
        while state.withLock({ $0.result == nil }), ContinuousClock.now < end, !Task.isCancelled {
            try? await Task.sleep(for: .milliseconds(20))
        }
        return state.withLock { $0.result }
    }
}

/// The jobs of this node. One is dropped when its result has been fetched, or after it has been abandoned.
final class QualificationJobs: Sendable {
    private struct Key: Hashable {
        /// Keeps the report of one operation from the roles that may call only another.
        var operation: String
        var request: RequestID
        var endpoint: EndpointName
    }

    private let jobs: Mutex<[Key: QualificationJob]> = Mutex([:])

    /// Starts the job of this request unless it exists, and returns its report or its progress.
    func poll(
        _ operation: OperationInfo, _ request: RequestID, _ endpoint: EndpointName, on node: NodeID,
        waiting responseTime: Duration = .seconds(2),
        _ work: @escaping @Sendable (QualificationJob) async throws(ManagementError) -> EndpointCheck
    ) async throws(ManagementError) -> EndpointCheck {
        let key: Key = Key(operation: operation.id, request: request, endpoint: endpoint)
        let job: QualificationJob = jobs.withLock { jobs in
            jobs = jobs.filter { !$0.value.isAbandoned }
            let job: QualificationJob = jobs[key] ?? QualificationJob(work)
            jobs[key] = job
            return job
        }
        guard let result = await job.result(by: .now + responseTime) else {
            var pending: EndpointCheck = EndpointCheck(endpoint: endpoint, node: node, steps: [])
            (pending.passed, pending.progress) = (false, job.progress)
            return pending
        }
        jobs.withLock { $0[key] = nil }
        return try result.get()
    }
}
