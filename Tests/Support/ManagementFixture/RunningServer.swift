// A management server on a port of the system's choice, for the time of one test.

import Logging
import ManagementAPI
import ManagementModel
import ServiceLifecycle
import TransportSecurity

/// A server that listens.
package final class RunningServer: Sendable {
    /// The port on 127.0.0.1.
    package let port: Int
    /// What the server serves.
    package let resources: [String]
    private let server: ManagementServer
    private let group: ServiceGroup
    private let task: Task<Void, any Error>

    /// `https://127.0.0.1:port`.
    package var url: String { "https://127.0.0.1:\(port)" }

    /// Starts a server for the cluster `local` and waits until it listens; `isAlone` runs it outside a
    /// service group, so that only `cancel` stops it.
    package init(
        _ cluster: ScriptedCluster, _ certificate: TransportIdentity, isAlone: Bool = false,
        adjust: (inout ManagementServerConfiguration) -> Void = { _ in },
        stub: (inout ClusterService) -> Void = { _ in }
    ) async throws {
        var service = cluster.service
        stub(&service)
        var configuration = ManagementServerConfiguration(
            cluster: "local", host: "127.0.0.1", port: 0, authorityFile: certificate.authorityPath,
            certificateFile: certificate.certificateChainPath, keyFile: certificate.privateKeyPath)
        configuration.bootstrap = ["admin"]
        adjust(&configuration)
        var logger = Logger(label: "test")
        logger.logLevel = .critical
        let (ports, continuation) = AsyncStream.makeStream(of: Int.self)
        let server = try ManagementServer(
            configuration: configuration, service: service, logger: logger
        ) {
            port in
            continuation.yield(port)
            continuation.finish()
        }
        self.server = server
        resources = server.resources
        let group = ServiceGroup(configuration: .init(services: [server], logger: logger))
        task = Task {
            defer { continuation.finish() }
            if isAlone { try await server.run() } else { try await group.run() }
        }
        self.group = group
        var found: Int?
        for await port in ports { found = port }
        guard let found else {
            try await task.value
            throw CommandError(text: "the server stopped before it listened")
        }
        port = found
    }

    /// Has the server read its files anew.
    package func reloadIdentity() throws { try server.reloadIdentity() }

    /// Stops accepting, lets requests finish, and waits for the end.
    package func stop() async throws {
        await group.triggerGracefulShutdown()
        try await task.value
    }

    /// Cancels the task that serves, and waits for the end.
    package func cancel() async {
        task.cancel()
        _ = await task.result
    }

    /// Runs `body` with a server and stops it. `stub` can replace the handlers of single operations.
    package static func with(
        _ cluster: ScriptedCluster, adjust: (inout ManagementServerConfiguration) -> Void = { _ in },
        stub: (inout ClusterService) -> Void = { _ in },
        _ body: (RunningServer, TestCertificates) async throws -> Void
    ) async throws {
        let certificates = try await TestCertificates.shared.value
        let server = try await RunningServer(cluster, certificates.node, adjust: adjust, stub: stub)
        do {
            try await body(server, certificates)
        } catch {
            await server.cancel()
            throw error
        }
        try await server.stop()
    }
}
