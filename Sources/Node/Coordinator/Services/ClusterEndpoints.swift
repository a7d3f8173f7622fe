import ClusterModel
import KeyCatalog
import LogModel
import ManagementModel
import NodeCore
import Synchronization

// The endpoints as people see and change them while the cluster runs.

/// The HSM endpoints.
final class ClusterEndpoints: ServicePart {
    let handle: NodeHandle
    let tokenHostProgram: String
    /// True while a module is looked at for somebody.
    let isScanning = Atomic(false)
    let qualifications: QualificationJobs = QualificationJobs()

    init(handle: NodeHandle, tokenHostProgram: String) {
        self.handle = handle
        self.tokenHostProgram = tokenHostProgram
    }

    func register(in service: inout ClusterService) {
        service.handle(API.listEndpoints) { [self] _ in try await endpoints() }
        service.handle(API.addEndpoint) { [self] in try await addEndpoint($0.body, requestID: $0.id) }
        service.handle(API.tryEndpoint) { [self] in
            try await tryEndpoint($0.body, job: $0.parameters, requestID: $0.id)
        }
        service.handle(API.checkEndpoint) { [self] in
            try await checkEndpoint($0.parameters.name, job: $0.parameters.job)
        }
        service.handle(API.qualifyEndpoint) { [self] in
            try await qualifyEndpoint($0.parameters.name, keyTypes: $0.parameters.keyTypes, requestID: $0.id)
        }
        ClusterMigration(self).register(in: &service)
        service.handle(API.listConnectionTemplates) { [self] _ in await connectionTemplates() }
        service.handle(API.scanModule) { [self] in try await scanModule($0.body) }
        service.handle(API.shareEndpoint) { [self] in try await share($0.parameters, $0.body, $0.id) }
        service.handle(API.drainEndpoint) { [self] in
            try await drain($0.parameters.name, isConfirmed: $0.parameters.isConfirmed, $0.id)
        }
        service.handle(API.enableEndpoint) { [self] in try await enable($0.parameters, $0.id) }
        service.handle(API.removeEndpoint) { [self] in try await remove($0.parameters, $0.body, $0.id) }
        // No request ID, because each request asks for one more attempt.
        service.handle(API.retryLogin) { [self] in
            try await done(.retryLogin($0.parameters), to: $0.parameters, nil)
        }
    }

    /// The endpoints: the agreed part linearizable, the observations as this node has them. One that was removed is
    /// shown only as long as this node's configuration file still names it.
    package func endpoints() async throws(ManagementError) -> [EndpointStatus] {
        let view = try await catalogView()
        let report = await report()
        return view.endpoints.filter { report.isListed($0) }.map { report.endpoint($0.name, record: $0) }
    }

    /// Lets a new endpoint take part.
    package func addEndpoint(
        _ request: AddEndpoint, requestID: RequestID
    ) async throws(ManagementError) -> EndpointStatus {
        try await checkNodes(of: request.definition, requestID)
        return try await done(
            .addEndpoint(request.name, request.definition, requestID: requestID), to: request.name, requestID)
    }

    private func drain(_ name: EndpointName, isConfirmed: Bool, _ requestID: RequestID)
        async throws(ManagementError) -> EndpointStatus
    {
        if !isConfirmed {
            await noticeLostOriginals(besides: name)
            try await readBarrier()
            if let outage = await report().outage(byDraining: name) {
                throw ManagementError(.confirmationNeeded, detail: outage)
            }
        }
        return try await done(.drainEndpoint(name), to: name, requestID)
    }

    private func enable(_ name: EndpointName, _ requestID: RequestID) async throws(ManagementError)
        -> EndpointStatus
    {
        try await testIfFaulty(name, requestID)
        _ = try await ask(.enableEndpoint(name), requestID: requestID)
        // The leader returns the endpoint to service in a step of its own.
        let end: ContinuousClock.Instant = .now + .seconds(2)
        while true {
            let status: EndpointStatus = await status(of: name)
            if status.state != .outOfService || .now >= end || Task.isCancelled { return status }
            try? await Task.sleep(for: EndpointCheckLimits.pause)
        }
    }

    private func remove(_ name: EndpointName, _ request: RemoveEndpoint, _ requestID: RequestID)
        async throws(ManagementError) -> EndpointStatus
    {
        let warning: String? = await report().removalWarning(for: name)
        var status: EndpointStatus = try await done(
            .removeEndpoint(name, isForced: request.force), to: name, requestID)
        status.removalWarning = warning
        return status
    }

    /// Rejects a list of nodes that names one that would never open the endpoint, or that contradicts its site.
    func checkNodes(of definition: EndpointDefinition, _ requestID: RequestID) async throws(ManagementError) {
        guard let nodes = definition.nodes else { return }
        // Brings this node's list of members up to date.
        try await readBarrier()
        let node = await onLoop { $0.snapshot }
        // A misspelt site would count as a second site, although the HSM is lost together with the first.
        let sites = Set(nodes.map(node.site(of:)))
        if let site = definition.site, sites.count == 1, let common = sites.first.flatMap(\.self),
            common != site
        {
            throw ManagementError(
                .invalidRequest, detail: "The listed nodes are all in site \(common), not in \(site).",
                whatToDo: "Correct or omit the site, or list a node of that site.", requestID: requestID)
        }
        guard let unfit = nodes.first(where: { !node.log.configuration.isMember($0) || node.isWitness($0) })
        else { return }
        throw ManagementError(
            .invalidRequest,
            detail: "Node \(unfit) is \(node.isWitness(unfit) ? "a witness" : "not a member").",
            whatToDo: "List only members that reach the HSM; see 'hsmcluster nodes list'.",
            requestID: requestID)
    }

    private func share(_ name: EndpointName, _ request: ShareEndpoint, _ requestID: RequestID)
        async throws(ManagementError) -> EndpointStatus
    {
        if let store = request.store { try await checkPaths([name] + request.with, to: store, requestID) }
        return try await done(
            .change(.hsm(.share([name] + request.with, store: request.store))), to: name, requestID)
    }

    private func done(
        _ request: ClientRequest, to name: EndpointName, _ requestID: RequestID?
    ) async throws(ManagementError) -> EndpointStatus {
        _ = try await ask(request, requestID: requestID)
        return await status(of: name)
    }

    /// For the response to a change that is done, so it falls back on what this node knows.
    func status(of name: EndpointName) async -> EndpointStatus {
        let view = try? await catalogView()
        let report = await report()
        // The client's next call must be routed by the state that it is told here.
        await onLoop { $0.look() }
        let record =
            view.map { $0.endpoints.first { $0.name == name } } ?? report.node.catalog.endpoints[name]
        return report.endpoint(name, record: record)
    }
}
