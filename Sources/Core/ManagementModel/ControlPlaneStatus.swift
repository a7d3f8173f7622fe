// The control plane in the API. Property names are the JSON keys.

/// Where the cluster stores its log, as one node sees it.
package struct ControlPlaneStatus: Hashable, Sendable, Codable {
    package enum Engine: String, Hashable, Sendable, Codable, CaseIterable {
        case builtin, etcd
    }

    /// The node's `controlPlane.etcd` section.
    package struct Etcd: Hashable, Sendable, Codable {
        package var endpoints: [String]
        package var prefix: String
        /// Why the node cannot use etcd, or could not migrate to it.
        package var error: String?
        /// The endpoints that failed the node's last check.
        package var unreachable: [String] = []

        package init(endpoints: [String], prefix: String) {
            self.endpoints = endpoints
            self.prefix = prefix
        }
    }

    package var engine: Engine
    /// Whether the node knows a leader.
    package var available: Bool
    package var etcd: Etcd?

    package init(engine: Engine, available: Bool, etcd: Etcd? = nil) {
        self.engine = engine
        self.available = available
        self.etcd = etcd
    }
}

/// The body of `POST /v1/controlplane/migrate`.
package struct MigrateControlPlane: CheckedBody {
    @JSONMember<ControlPlaneStatus.Engine> package var to: ControlPlaneStatus.Engine

    package enum CodingKeys: String, CodingKey, CaseIterable { case to }

    package init(to engine: ControlPlaneStatus.Engine) { to = engine }
}
