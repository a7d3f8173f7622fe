import Failover

// The nodes around the modelled token hosts. The cluster simulator supplies its real nodes, and tests of the data path
// alone use a cluster that never changes. All times in this module are microseconds.

/// Identifies a token host, and so a route.
package struct HostAddress: Hashable, CustomStringConvertible, Sendable {
    package let hsm: Int
    package let node: Int

    package var description: String { "hsm-\(hsm + 1)@\(node + 1)" }
}

/// What the newest directory says about the cluster. The nodes and the number of HSMs never change.
package struct ClusterLayout: Equatable, Sendable {
    package var nodes: [Int]
    /// One entry for each HSM.
    package var isInService: [Bool]
    /// The number of the master key that the application uses.
    package var masterKey: UInt64 = 1
    /// The HSMs that have the keys.
    package var holders: [Int]

    package init(nodes: [Int], hsmCount: Int) {
        self.nodes = nodes
        isInService = Array(repeating: true, count: hsmCount)
        holders = Array(0..<hsmCount)
    }
}

package protocol ModelCluster {
    var layout: ClusterLayout { get }
    /// Runs the nodes while the application waits.
    func run(until time: Int64)
    /// Nil if the node is down.
    func condition(of host: HostAddress) -> RouteCondition?
    /// A token host rejects a key that its node does not know yet.
    func knowsMasterKey(node: Int) -> Bool
    /// What a degraded HSM does to one request.
    func degradation(of hsm: Int) -> (fails: Bool, delay: Int64)
}

/// Healthy nodes, each of which reaches every HSM.
struct StaticCluster: ModelCluster {
    let layout: ClusterLayout

    init(hsmCount: Int, nodeCount: Int) {
        layout = ClusterLayout(nodes: Array(0..<nodeCount), hsmCount: hsmCount)
    }

    func run(until time: Int64) {}
    func condition(of host: HostAddress) -> RouteCondition? {
        RouteCondition(isReady: true, distance: .direct)
    }
    func knowsMasterKey(node: Int) -> Bool { true }
    func degradation(of hsm: Int) -> (fails: Bool, delay: Int64) { (false, 0) }
}
