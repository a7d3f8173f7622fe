// The resources /v1/usage and /v1/applications, and the event `load`. All of them cover the whole cluster.

import ClusterModel

package struct UsagePoint: Hashable, Sendable, Codable {
    package var at: Int64
    package var operationsPerSecond: Double
    package var errorsPerSecond: Double
    package var p50Microseconds: Int64?
    package var p99Microseconds: Int64?

    /// The calls of the `seconds` before `at`.
    package init(_ calls: LatencyHistogram, seconds: Double, at: Int64) {
        func rate(_ count: UInt64) -> Double { (Double(count) / max(seconds, 0.001) * 100).rounded() / 100 }
        self.at = at
        operationsPerSecond = rate(calls.count)
        errorsPerSecond = rate(calls.failures)
        p50Microseconds = calls.quantile(0.5).map { $0 / 1_000 }
        p99Microseconds = calls.quantile(0.99).map { $0 / 1_000 }
    }
}

package struct UsageSeries: Hashable, Sendable, Codable {
    package enum Dimension: String, Sendable, CaseIterable {
        case cluster, endpoint, partition, application
    }

    package var by: String
    package var name: String
    package var current: UsagePoint
    package var history: [UsagePoint]

    package init(by: Dimension, name: String, current: UsagePoint, history: [UsagePoint]) {
        self.by = by.rawValue
        self.name = name
        self.current = current
        self.history = history
    }
}

package struct UsageReport: Hashable, Sendable, Codable {
    package var series: [UsageSeries]
    package var missingNodes: [NodeID]

    package init(series: [UsageSeries], missingNodes: [NodeID]) {
        self.series = series
        self.missingNodes = missingNodes
    }
}

/// The load of the last seconds.
package struct LoadReport: Hashable, Sendable, Codable {
    package struct Endpoint: Hashable, Sendable, Codable {
        package var name: EndpointName
        package var operationsPerSecond: Double
        package var p50Microseconds: Int64?
        package var p99Microseconds: Int64?
        /// Calls in progress.
        package var outstanding: Int
        /// Failed calls in the last second.
        package var failures: UInt64

        package init(_ name: EndpointName, _ point: UsagePoint, outstanding: Int, failures: UInt64) {
            self.name = name
            operationsPerSecond = point.operationsPerSecond
            p50Microseconds = point.p50Microseconds
            p99Microseconds = point.p99Microseconds
            self.outstanding = outstanding
            self.failures = failures
        }
    }

    package var endpoints: [Endpoint]
    /// The members whose calls are not included.
    package var missingNodes: [NodeID]?

    package init(endpoints: [Endpoint], missingNodes: [NodeID]? = nil) {
        self.endpoints = endpoints
        self.missingNodes = missingNodes
    }
}

package struct ApplicationRoute: Hashable, Sendable, Codable {
    package var node: NodeID
    package var endpoint: EndpointName

    package init(node: NodeID, endpoint: EndpointName) {
        self.node = node
        self.endpoint = endpoint
    }
}

package struct ApplicationError: Hashable, Sendable, Codable {
    package var at: String
    package var function: String
    package var returnValue: String
    package var reason: String
    /// Who was logged in at the time.
    package var user: String?

    package init(_ call: FailedCall, by user: String?, at seconds: Int64) {
        self.user = user
        at = Timestamp.text(secondsSince1970: seconds)
        (function, returnValue, reason) = (call.function, call.returnValueName, call.reason)
    }
}

package struct ApplicationInfo: Hashable, Sendable, Codable {
    package var id: String
    package var client: String
    package var address: String?
    package var process: UInt32
    package var user: String?
    package var partition: String?
    package var connected = false
    package var providerVersion: String?
    package var certificateExpiresAt: String?
    package var routes: [ApplicationRoute] = []
    package var failovers: UInt64 = 0
    package var lastErrors: [ApplicationError] = []

    package init(id: String, client: String, process: UInt32) {
        self.id = id
        self.client = client
        self.process = process
    }
}

package struct ApplicationList: Hashable, Sendable, Codable, PagedResponse {
    package var applications: [ApplicationInfo]
    package var missingNodes: [NodeID]
    package var next: String?

    package init(applications: [ApplicationInfo], missingNodes: [NodeID]) {
        self.applications = applications
        self.missingNodes = missingNodes
    }

    package var nextCursor: String? { next }
}

package struct ApplicationQuery: Hashable, Sendable {
    package var user: String?
    package var partition: String?
    package var after: String?
    package var limit = ParameterDescription.pageItems

    package init(user: String?, partition: String?) {
        self.user = user
        self.partition = partition
    }
}
