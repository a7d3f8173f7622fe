// Shared between the API, which splits a list into parts, and the node, which sends each part to token hosts.

import Synchronization

/// The token hosts that one request has crashed, so that all its operations share one limit of crashes.
package final class CrashedHosts: Sendable {
    /// Set around a request that consists of several operations.
    @TaskLocal package static var current: CrashedHosts?

    /// The HSM of each route.
    private let routes = Mutex<[String: String]>([:])
    private let stopped = Atomic<Bool>(false)

    package init() {}

    package var count: Int { routes.withLock { $0.count } }

    package var hsms: Set<String> { routes.withLock { Set($0.values) } }

    /// The request itself is the likely cause: it has crashed the hosts of two HSMs, or `stop` was called.
    package var isStopped: Bool { stopped.load(ordering: .relaxed) }

    /// An operation has reached its limit of crashes, and no HSM has shown that it can be computed.
    package func stop() { stopped.store(true, ordering: .relaxed) }

    package func insert(route: String, to hsm: String) {
        routes.withLock { $0[route] = hsm }
        if hsms.count > 1 { stop() }
    }
}
