import ClusterModel
import KeyCatalog
import LogModel
import ManagementModel
import NodeCore
import Synchronization

// The endpoints as people see and change them while the cluster runs.

/// The HSM endpoints.
final class ClusterEndpoints: EndpointService, ServicePart {
    let handle: NodeHandle
    let tokenHostProgram: String
    /// True while a module is looked at for somebody.
    let isScanning = Atomic(false)

    init(handle: NodeHandle, tokenHostProgram: String) {
        self.handle = handle
        self.tokenHostProgram = tokenHostProgram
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

    /// Rejects a list of nodes that names one that would never open the endpoint, or that contradicts its site.
    func checkNodes(of definition: EndpointDefinition, _ requestID: RequestID) async throws(ManagementError) {
        guard let nodes = definition.nodes else { return }
        // Brings this node's list of members up to date.
        _ = try await catalogView()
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

    /// Changes an endpoint as an operator wants it.
    package func changeEndpoint(
        _ name: EndpointName, _ change: EndpointChange, requestID: RequestID
    ) async throws(ManagementError) -> EndpointStatus {
        if case .share(let share) = change, let store = share.store {
            try await checkPaths([name] + share.with, to: store, requestID)
        }
        return switch change {
        case .drain: try await done(.drainEndpoint(name), to: name, requestID)
        case .share(let share):
            try await done(
                .change(.hsm(.share([name] + share.with, store: share.store))), to: name, requestID)
        case .enable: try await done(.enableEndpoint(name), to: name, requestID)
        case .remove(let removal):
            try await done(.removeEndpoint(name, isForced: removal.force), to: name, requestID)
        // Each asks for one more try.
        case .retryLogin: try await done(.retryLogin(name), to: name, nil)
        }
    }

    private func done(
        _ request: ClientRequest, to name: EndpointName, _ requestID: RequestID?
    ) async throws(ManagementError) -> EndpointStatus {
        _ = try await ask(request, requestID: requestID)
        // It is done; how the endpoint is now, this node may have to tell by itself.
        let view = try? await catalogView()
        let report = await report()
        let record =
            view.map { $0.endpoints.first { $0.name == name } } ?? report.node.catalog.endpoints[name]
        return report.endpoint(name, record: record)
    }
}
