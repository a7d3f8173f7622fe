import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// The known-answer test on an operator's request.

extension ClusterEndpoints {
    private static let testDeadline: Duration = .seconds(20)
    /// Leaves a request the time to enable the endpoint afterwards.
    private static let testResponseTime: Duration = .seconds(24)

    /// Throws unless a faulty HSM now passes its test. Its damaged master keys are excluded before it can serve them.
    /// On a distant or busy HSM the test outlasts a request, so it runs as a job.
    func testIfFaulty(_ name: EndpointName, _ requestID: RequestID) async throws(ManagementError) {
        let view: CatalogView = try await catalogView()
        guard let fault = view.endpoints.first(where: { $0.name == name })?.fault else { return }
        // The fault names the job, so that a client which repeats the command with another request ID finds it too.
        let id: RequestID = RequestID(high: 0, low: UInt64(truncatingIfNeeded: fault.detectedAt))
        let check: EndpointCheck = try await qualifications.poll(
            API.enableEndpoint.info, id, name, on: configuration.node, waiting: Self.testResponseTime
        ) { [self] job throws(ManagementError) in
            try await test(name, after: fault, for: job, requestID)
        }
        guard check.progress != nil else { return }
        throw ManagementError(
            .testPending, detail: "Node \(configuration.node) is still testing \(name).", requestID: requestID
        )
    }

    private func test(
        _ name: EndpointName, after fault: EndpointFault, for job: QualificationJob, _ requestID: RequestID
    ) async throws(ManagementError) -> EndpointCheck {
        let step: EndpointCheck.Step = await knownAnswerStep(name, after: fault, for: job)
        guard step.outcome == .passed else {
            throw ManagementError(
                .endpointFaulty, detail: "\(name) stays out of service: \(step.detail).", requestID: requestID
            )
        }
        let end: ContinuousClock.Instant = .now + Self.testDeadline
        let catalog: Catalog = await onLoop { $0.snapshot }.catalog
        // Newest first. A master key that is not reached in time is still compared or checked at each use.
        for key in catalog.keysInOrder.reversed()
        where .now < end && key.state == .usable && key.replicas[name]?.isVerified == true
            && (key.countsAsMasterKey || fault.keys.contains(catalog.auditName(of: key)))
        {
            guard await loop.isIntact(key.operation, on: name) == false else { continue }
            let exclusion: CatalogCommand = .dropReplica(
                key.operation, endpoint: name, problem: ManagedKey.Replica.damaged)
            _ = try await ask(.change(exclusion), requestID: requestID)
        }
        return EndpointCheck(endpoint: name, node: configuration.node, steps: [step])
    }

    func knownAnswerStep(
        _ name: EndpointName, after fault: EndpointFault? = nil, for job: QualificationJob? = nil
    ) async -> EndpointCheck.Step {
        let title: String = EndpointCheck.Step.knownAnswers
        let request: EndpointRequest = .hsm(.testVectors(isThorough: fault != nil))
        // A job would have the time to hang the token host of every node in turn, so it keeps to one route. That of a
        // check is the node's own, whereas any working route can show that a fault has ended.
        let answer: Result<EndpointReply, EndpointFailure> =
            if job == nil {
                await call(name, request, within: Self.testDeadline)
            } else if fault != nil, let route = await onLoop({ $0.snapshot }).routes(to: name).first {
                await call(name, request, via: route, within: KeyTypeTrials.longDeadline)
            } else {
                await callOwnRoute(name, request, within: KeyTypeTrials.longDeadline)
            }
        switch answer {
        case .success(.hsm(.wrongFunctions([], _, let rejecting?))) where !rejecting.isEmpty:
            return .init(
                title, .failed, detail: "it rejects correct MACs in \(rejecting.joined(separator: ", "))",
                whatToDo: "Check the HSM's own log, and whether its audit log is full. Then check again.")
        case .success(.hsm(.wrongFunctions([], let passed, _))):
            if let untested = fault?.failedFunctions.first(where: { passed?.contains($0) == false }) {
                return .init(
                    title, .skipped,
                    detail: "it returns no result for \(untested), which it had computed wrongly")
            }
            return .init(title, .passed, detail: "no result was wrong")
        case .success(.hsm(.wrongFunctions(let functions, _, _))):
            handle.activity.results.record([ResultReport(.suspect, on: name, key: nil)])
            return .init(
                title, .failed,
                detail: EndpointFault.reason(forFailing: functions),
                whatToDo: "Have the HSM repaired or replace it. The cluster takes it out of service.")
        case .success: return .init(title, .skipped, detail: "the token host returned an unexpected response")
        case .failure(let failure) where failure.kind == .busy:
            return .init(
                title, .failed, detail: "it could not be tested (\(failure.detail))",
                whatToDo: "Correct the errors that the HSM reports, or reduce its load, and check again.")
        case .failure(let failure):
            return .init(title, .skipped, detail: "it could not be tested (\(failure.detail))")
        }
    }
}
