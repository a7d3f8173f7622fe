import ClusterModel
import KeyCatalog
import LogModel
import NodeCore

// The operations that the engine needs from its runtime. Keys are relative to the configured prefix, and there is no
// operation for compaction, so the engine cannot affect other users of an etcd. Every call is safe to repeat.

package struct EtcdCall: LogCall {
    package enum Request: Sendable {
        case transaction(EtcdTransaction)
        case grantLease(seconds: Int)
        case renewLease(Int64)
        case revokeLease(Int64)
        case readLeaseTime(Int64)
        /// Replaces the previous watch. Yields any number of `changes`, and then at most one failure.
        case watch(Range<String>, revision: Int64)
        /// Has no response.
        case stopWatch
        /// On the node's queue, a large catalog would delay the renewal of the lease.
        indirect case encode(Catalog, SnapshotMetadata)
        case decode([UInt8])
    }

    package var id: UInt64
    package var request: Request
}

package struct EtcdResult: LogCallResult {
    package enum Response: Sendable {
        /// `values` holds the results of all reads in the branch that was taken.
        case transaction(succeeded: Bool, revision: Int64, values: [String: [UInt8]])
        /// Nil if the lease no longer exists, also in response to a transaction that uses it.
        case lease(Int64?)
        /// The time that etcd granted; nil if the lease no longer exists.
        case leaseTime(Duration?)
        /// A nil value is a deletion.
        case changes([(key: String, value: [UInt8]?)])
        case encoded([UInt8])
        indirect case decoded(Catalog, rows: [RowChange])
        case failed(EtcdFailure)
    }

    package var id: UInt64
    package var response: Response

    package init(id: UInt64, response: Response) {
        self.id = id
        self.response = response
    }
}

/// A call that failed may still have taken effect.
package struct EtcdFailure: Error, Hashable, Sendable {
    package var reason: String
    /// True for what also happens while etcd elects a leader, such as a timeout.
    package var isTransient: Bool

    package init(_ reason: String, isTransient: Bool) {
        self.reason = reason
        self.isTransient = isTransient
    }
}

package struct EtcdTransaction: Sendable {
    package enum Operation: Sendable {
        /// A limit of 0 reads the whole range.
        case read(Range<String>, limit: Int = 0)
        case put(String, [UInt8], lease: Int64 = 0)
        case delete(Range<String>)
    }

    /// The values that keys must have; nil if the key must not exist.
    package var conditions: [(key: String, value: [UInt8]?)] = []
    package var success: [Operation]
    package var failure: [Operation] = []
    /// How long one member is waited for.
    package var timeout = Duration.seconds(2)
}

extension Range<String> {
    static func key(_ key: String) -> Self { key..<key + "\0" }
    /// All keys under `name/`. "0" follows "/" in ASCII.
    static func folder(_ name: String) -> Self { name + "/"..<name + "0" }
}
