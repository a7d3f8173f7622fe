import ClusterConfiguration
import ClusterModel
import Dispatch
import Logging
import NodeCore
import TokenHostLink

// The token hosts of this node follow the list of endpoints that the pure node serves: one that was added gets a
// token host, one that was removed loses it, one that came back as something else gets a new one. A module that is
// missing on this machine is that token host's trouble, which it reports; the node goes on.

/// The endpoints of one node as they are opened: from its file, or else from the catalog.
struct ServedConfiguration {
    /// All of them, in the order of their names.
    var endpoints: [NodeConfiguration.Endpoint]

    init(_ configuration: NodeConfiguration, _ served: [ServedEndpoint]) {
        let files = configuration.endpoints
        endpoints = served.compactMap { served in
            if let definition = served.definition {
                return NodeConfiguration.Endpoint(served.name, definition)
            }
            return files.first { $0.name == served.name }
        }
    }
}

extension NodeConfiguration.Endpoint {
    init(_ name: EndpointName, _ definition: EndpointDefinition) {
        self.init(
            name: name, module: definition.module, token: definition.token, pin: definition.pin,
            environment: definition.environment, weight: definition.weight, priority: definition.priority)
        sessions = definition.sessions
        nodes = definition.nodes
        site = definition.site
        vendor = definition.vendor
    }
}

/// Starts and stops token hosts. Confined to the node's queue.
final class EndpointHosts: @unchecked Sendable {
    // Safe: every stored variable is touched only by code that runs on `queue`, which is serial.

    /// One endpoint that is served now.
    private struct Host {
        var served: ServedEndpoint
        var supervisor: TokenHostSupervisor
        /// Its PIN is a copy that the service manager made when it started.
        var hasCopiedPIN: Bool
    }

    private let configuration: NodeConfiguration
    private let program: String
    private let requestSocket: String?
    private let queue: DispatchQueue
    private let logger: Logger
    /// Told of every state, on the queue, with the life of the endpoint that it belongs to.
    private let onState: @Sendable (ServedEndpoint, TokenHostState) -> Void
    /// Told what applications ask of the cluster, from any queue, with the endpoint whose token host passes it on.
    private let onObjects: @Sendable (EndpointName) -> TokenHostSupervisor.ObjectHandler
    private let activity: ActivityRecorder
    private var hosts: [EndpointName: Host] = [:]
    private var wanted: [ServedEndpoint] = []
    /// Endpoints whose former token host has not ended yet: two would fight over the socket.
    private var retiring: Set<EndpointName> = []
    private var isStopped = false
    private var hasBegun = false
    private var terms: ServiceTerms?
    /// Endpoints of which the cluster has seen a rejected PIN since their token hosts started.
    private var rejected: Set<EndpointName> = []
    /// The vault of the software key store, on a node that has its passphrase.
    private var vault: TokenHostSupervisor?

    init(
        configuration: NodeConfiguration, program: String, requestSocket: String?, queue: DispatchQueue,
        logger: Logger, activity: ActivityRecorder,
        onState: @escaping @Sendable (ServedEndpoint, TokenHostState) -> Void,
        onObjects: @escaping @Sendable (EndpointName) -> TokenHostSupervisor.ObjectHandler
    ) {
        self.configuration = configuration
        self.program = program
        self.requestSocket = requestSocket
        self.queue = queue
        self.logger = logger
        self.onState = onState
        self.activity = activity
        self.onObjects = onObjects
    }

    /// Like `follow`, at the start of the node: ends what an earlier life has left behind.
    func begin(_ served: [ServedEndpoint]) {
        let strays = StateDirectory.endStrayTokenHosts(
            except: served.map(\.name), in: configuration.stateDirectory)
        for name in strays {
            logger.info(
                "stopping the token host of an endpoint that is no longer served",
                metadata: ["endpoint": "\(name)"])
        }
        beginVault()
        follow(served)
        hasBegun = true
    }

    /// Sends terms to all token hosts, including those that start later.
    func impose(_ terms: ServiceTerms) {
        guard terms != self.terms else { return }
        self.terms = terms
        for host in hosts.values { host.supervisor.impose(terms) }
    }

    /// What all token hosts have acknowledged of the policy index and the suspension; nil if that is unknown.
    var acknowledged: (policyIndex: UInt64, isSuspended: Bool)? {
        guard hasBegun, retiring.isEmpty, let terms else { return nil }
        var common = (policyIndex: terms.policyIndex, isSuspended: terms.isSuspended)
        for endpoint in wanted {
            guard let one = hosts[endpoint.name]?.supervisor.acknowledgedTerms else { return nil }
            common = (min(common.policyIndex, one.policyIndex), common.isSuspended && one.isSuspended)
        }
        return common
    }

    private func beginVault() {
        guard let passphrase = configuration.softwareStore, !configuration.isWitness else {
            return StateDirectory.endStrayVault(in: configuration.stateDirectory)
        }
        do {
            let (settings, path) = try StateDirectory.vault(passphrase, in: configuration.stateDirectory)
            let logger = logger
            let vault = TokenHostSupervisor(
                configuration: settings, configurationPath: path, executablePath: program,
                requestSocket: requestSocket, queue: DispatchQueue(label: "hsmcluster.vault"),
                onState: { state in
                    guard case .failed(let failure) = state else { return }
                    logger.warning("the vault of the software key store: \(failure.detail)")
                })
            self.vault = vault
            vault.start()
        } catch {
            logger.error("the vault of the software key store: \(error)")
        }
    }

    /// Serves exactly these from now on.
    func follow(_ served: [ServedEndpoint]) {
        dispatchPrecondition(condition: .onQueue(queue))
        guard !isStopped else { return }
        wanted = served
        for (name, host) in hosts where !served.contains(host.served) { retire(name, host) }
        for endpoint in served where hosts[endpoint.name] == nil && !retiring.contains(endpoint.name) {
            start(endpoint)
        }
    }

    /// Passes a call on; `completion` runs exactly once, on some queue.
    /// - Parameter pinned: The public keys for which keys may be wrapped.
    func call(
        _ endpoint: EndpointName, _ request: EndpointRequest, pinned: [TransportPublicKey],
        deadline: Duration,
        completion: @escaping @Sendable (Result<EndpointReply, EndpointFailure>) -> Void
    ) {
        dispatchPrecondition(condition: .onQueue(queue))
        if endpoint == .vault {
            guard let vault else {
                let failure = EndpointFailure(
                    .pinUnavailable,
                    detail:
                        "node \(configuration.node) does not have the passphrase of the software key "
                        + "store: set softwareStore in its configuration")
                return queue.async { completion(.failure(failure)) }
            }
            return vault.call(request, pinned: pinned, deadline: deadline, completion: completion)
        }
        guard let host = hosts[endpoint] else {
            let failure = EndpointFailure(.tokenHostLost, detail: "this node does not serve \(endpoint) now")
            return queue.async { completion(.failure(failure)) }
        }
        if request == .logIn || request == .forgetRejectedPIN, host.hasCopiedPIN,
            rejected.remove(endpoint) != nil
        {
            // Whoever allows another try has corrected the PIN; the copy is from before.
            retire(endpoint, host)
            let failure = EndpointFailure(
                .tokenHostLost,
                detail: "restarting the token host of \(endpoint) to reload the PIN")
            return queue.async { completion(.failure(failure)) }
        }
        host.supervisor.call(request, pinned: pinned, deadline: deadline, completion: completion)
    }

    /// Told again and again of which endpoints the cluster knows a rejected PIN.
    func note(rejected names: some Sequence<EndpointName>) {
        dispatchPrecondition(condition: .onQueue(queue))
        rejected.formUnion(names)
    }

    /// Ends the supervision; the token hosts go on by themselves unless `killHosts`. The vault never does: it serves
    /// this node only, and the next one may find another passphrase in its environment. The group is left when that is
    /// done.
    func stop(killHosts: Bool, _ group: DispatchGroup) {
        dispatchPrecondition(condition: .onQueue(queue))
        isStopped = true
        for supervisor in hosts.values.map(\.supervisor) {
            group.enter()
            supervisor.stop(killHost: killHosts) { group.leave() }
        }
        guard let vault else { return }
        group.enter()
        vault.stop(killHost: true) { group.leave() }
    }

    private func start(_ endpoint: ServedEndpoint) {
        guard
            let opening = ServedConfiguration(configuration, [endpoint]).endpoints.first
        else { return }
        do {
            let (settings, path) = try StateDirectory.tokenHost(
                opening, users: configuration.users, routing: configuration.routing.endpoint(opening.name),
                in: configuration.stateDirectory)
            let (queue, onState) = (queue, onState)
            let supervisor = TokenHostSupervisor(
                configuration: settings, configurationPath: path, executablePath: program,
                requestSocket: requestSocket,
                queue: DispatchQueue(label: "hsmcluster.tokenhost.\(endpoint.name)"),
                onState: { state in queue.async { onState(endpoint, state) } },
                onVitals: { [activity] in activity.record($0, on: endpoint.name) },
                onCrash: { [activity] in activity.record($0, on: endpoint.name) },
                onObjects: onObjects(endpoint.name))
            var hasCopiedPIN = false
            if requestSocket != nil, case .credential = opening.pin { hasCopiedPIN = true }
            hosts[endpoint.name] = Host(
                served: endpoint, supervisor: supervisor, hasCopiedPIN: hasCopiedPIN)
            if let terms { supervisor.impose(terms) }
            supervisor.start()
        } catch {
            logger.error("\(error)", metadata: ["endpoint": "\(endpoint.name)"])
            let failure = EndpointFailure(.moduleUnavailable, detail: "\(error)")
            queue.async { self.onState(endpoint, .failed(failure)) }
        }
    }

    private func retire(_ name: EndpointName, _ host: Host) {
        hosts[name] = nil
        retiring.insert(name)
        host.supervisor.stop(killHost: true) {
            self.queue.async {
                // The next life of the endpoint may be another token, of which this PIN says nothing.
                StateDirectory.forgetCredential(of: name, in: self.configuration.stateDirectory)
                self.retiring.remove(name)
                self.follow(self.wanted)
            }
        }
    }
}
