// The HTTPS server of one node: Hummingbird over NIOSSL, TLS 1.3 only. A client may come with a certificate; one that
// is not of the cluster's authority does not get as far as HTTP. Who calls is found out per request, where a refusal
// can be explained.

import Foundation
import Hummingbird
import HummingbirdCore
import Logging
import ManagementModel
import NIOCore
import ServiceLifecycle

/// Serves the management API of one node until it is cancelled or shut down gracefully.
package struct ManagementServer: Service {
    private let application: Application<KnownMethods>
    private let events: EventHubs
    private let identity: ServerIdentity
    /// What it serves, such as `GET /v1/nodes/{id}`.
    package let resources: [String]

    /// Sets the server up; reads the PEM files. Nothing listens before `run`.
    ///
    /// - Parameters:
    ///   - configuration: Where and how to serve.
    ///   - service: What answers.
    ///   - logger: Gets one line for each request that changes something or fails.
    ///   - onListening: Called once with the port, when connections are accepted.
    package init(
        configuration: ManagementServerConfiguration, service: ClusterService, logger: Logger,
        onListening: @escaping @Sendable (Int) async -> Void = { _ in }
    ) throws(ManagementServerError) {
        let identity = try ServerIdentity(configuration)
        self.identity = identity
        let handshakes = HandshakeLog(logger: logger)
        let statusGate = CallGate(limit: configuration.maximumCalls)
        events = EventHubs(
            service: service, limit: configuration.maximumStreams, patience: configuration.streamPatience)
        let router = Router(context: ManagementContext.self, options: .autoGenerateHeadEndpoints)
        let callers = CallerFinder(
            cluster: configuration.cluster, bootstrap: configuration.bootstrap, service: service,
            lockOut: LockOut(), now: { Int64(Date.now.timeIntervalSince1970) })
        let (requests, refusals) = (RequestCount(), RefusalCount())
        router.add(middleware: RequestMeter(count: requests))
        router.add(middleware: CrossOrigin(origins: KnownOrigins(service: service, gate: statusGate)))
        let rates = configuration.requestsPerSecond.map(RateLimit.init)
        router.add(
            middleware: ProblemMiddleware(
                callers: callers, rates: rates, refusals: refusals, logger: logger))
        router.add(middleware: RequestTerms())
        resources = Routes(
            service: service, gate: CallGate(limit: configuration.maximumCalls),
            statusGate: statusGate, hubs: events,
            keyGate: CallGate(limit: configuration.maximumConnections), requests: requests,
            refusals: refusals, rates: rates,
            longest: configuration.requestDeadline,
            revealers: configuration.revealers, mayImportMasterKeys: configuration.mayImportMasterKeys,
            callers: callers
        ).add(to: router)
        let http = HTTP1Channel.Configuration(
            additionalChannelHandlers: [HandshakeFailureHandler(log: handshakes), ContinueHandler()],
            idleTimeout: TimeAmount(configuration.idleTimeout),
            httpDecoderConfiguration: .init(
                maxHeaderFieldSize: 8_192, maxHeaderListSize: 16_384, maxHeaderFieldCount: 64))
        application = Application(
            responder: KnownMethods(router: router.buildResponder()),
            server: HTTPServerBuilder { responder in
                SecureHTTP(http: HTTP1Channel(responder: responder, configuration: http), identity: identity)
            },
            configuration: ApplicationConfiguration(
                address: .hostname(configuration.host, port: configuration.port),
                availableConnectionsDelegate: MaximumAvailableConnections(
                    configuration.maximumConnections, logger: logger)),
            onServerRunning: { channel in await onListening(channel.localAddress?.port ?? 0) },
            logger: logger)
    }

    /// Loads the certificates as a start does.
    package static func check(_ configuration: ManagementServerConfiguration) throws(ManagementServerError) {
        _ = try ServerIdentity(configuration)
    }

    /// Reads the PEM files anew. Later connections use them; those that stand stay.
    /// - Throws: what is wrong with the files; the earlier ones stay in use then.
    package func reloadIdentity() throws(ManagementServerError) { try identity.reload() }

    /// Serves until the task is cancelled or the surrounding service group shuts down gracefully; requests
    /// under way are finished in both cases. Throws when the address cannot be listened on.
    ///
    /// The serving task itself is never cancelled: NIO stops the process when a connection that has just been
    /// accepted is dropped by a cancelled task ("Deinited NIOAsyncWriter", apple/swift-nio #3481).
    package func run() async throws {
        let group = ServiceGroup(
            configuration: ServiceGroupConfiguration(services: [application], logger: application.logger))
        let serving = Task(executorPreference: ReadingThreads.shared) { try await group.run() }
        // Streams of events would not end by themselves, and the server waits for all requests.
        let events = events
        try await withTaskCancellationHandler {
            try await withGracefulShutdownHandler {
                try await serving.value
            } onGracefulShutdown: {
                events.end()
                Task { await group.triggerGracefulShutdown() }
            }
        } onCancel: {
            events.end()
            Task { await group.triggerGracefulShutdown() }
        }
    }
}
