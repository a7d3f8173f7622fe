// Shared between the API, which splits a list into parts, and the node, which sends each part to token hosts.

import Synchronization

/// The token hosts that one request has crashed, so that all its operations share one limit of crashes.
package final class CrashedHosts: Sendable {
    /// Set around a request that consists of several operations.
    @TaskLocal package static var current: CrashedHosts?

    /// The HSM of each route.
    private let routes = Mutex<[String: String]>([:])

    package init() {}

    package var count: Int { routes.withLock { $0.count } }

    package var hsms: Set<String> { routes.withLock { Set($0.values) } }

    package func insert(route: String, to hsm: String) { routes.withLock { $0[route] = hsm } }
}
