package import ClusterModel
package import OperationWire

// The directory comes from the node on this machine, from remote nodes, or from a model in tests.

/// Safe to use from any thread.
package protocol DirectorySource: AnyObject, Sendable {
    /// The node of this machine, if its directory names it.
    var localNode: UInt64? { get }
    /// Changes whenever the directory does. Every call reads it, so it must be cheap.
    func epoch() -> UInt64
    /// The current directory; nil if there is none.
    func directory() -> Directory?
    /// Brings the directory up to date with the cluster, as far as nodes can be reached.
    /// - Returns: False if the cluster is unreachable, so that the directory may be arbitrarily old.
    func synchronize(until end: Instant) -> Bool
}

extension DirectorySource {
    package var localNode: UInt64? { nil }
    package func synchronize(until end: Instant) -> Bool { true }
}
