import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// The known-answer test on an operator's request.

extension ClusterEndpoints {
    private static let testDeadline: Duration = .seconds(20)

    /// Throws unless a faulty HSM now passes its test. Its damaged master keys are excluded before it can serve them.
    func testIfFaulty(_ name: EndpointName, _ requestID: RequestID) async throws(ManagementError) {
        let view: CatalogView = try await catalogView()
        guard view.endpoints.contains(where: { $0.name == name && $0.fault != nil }) else { return }
        let end: ContinuousClock.Instant = .now + Self.testDeadline
        let step: EndpointCheck.Step = await knownAnswerStep(name, isThorough: true)
        guard step.outcome == .passed else {
            throw ManagementError(
                .endpointFaulty, detail: "\(name) stays out of service: \(step.detail).", requestID: requestID
            )
        }
        let catalog: Catalog = await onLoop { $0.snapshot }.catalog
        let involved: [String] = catalog.endpoints[name]?.fault?.keys ?? []
        // Newest first. A master key that is not reached in time is still compared or checked at each use.
        for key in catalog.keysInOrder.reversed()
        where .now < end && key.state == .usable && key.replicas[name]?.isVerified == true
            && (key.countsAsMasterKey || involved.contains(catalog.auditName(of: key)))
        {
            guard await isIntact(key, on: name) == false else { continue }
            let exclusion: CatalogCommand = .dropReplica(
                key.operation, endpoint: name, problem: ManagedKey.Replica.damaged)
            _ = try await ask(.change(exclusion), requestID: requestID)
        }
    }

    func knownAnswerStep(_ name: EndpointName, isThorough: Bool = false) async -> EndpointCheck.Step {
        let title: String = "known answers"
        switch await call(name, .hsm(.testVectors(isThorough: isThorough)), within: Self.testDeadline) {
        case .success(.hsm(.wrongFunctions([]))): return .init(title, .passed, detail: "no result was wrong")
        case .success(.hsm(.wrongFunctions(let functions))):
            handle.activity.results.record([ResultReport(.suspect, on: name, key: nil)])
            return .init(
                title, .failed,
                detail: "it failed the known-answer test of \(functions.joined(separator: ", "))",
                whatToDo: "Have the HSM repaired or replace it. The cluster takes it out of service.")
        case .success: return .init(title, .skipped, detail: "the token host returned an unexpected response")
        case .failure(let failure):
            return .init(title, .skipped, detail: "it could not be tested (\(failure.detail))")
        }
    }
}

extension ServicePart {
    /// Whether a replica reproduces its key's proof; nil if that is unknown.
    func isIntact(_ key: ManagedKey, on name: EndpointName) async -> Bool? {
        guard let generated = key.generated else { return nil }
        return generated.proof.isReproduced(
            by: await call(name, key.proving(generated.identity), within: EndpointCheckLimits.callDeadline))
    }
}
