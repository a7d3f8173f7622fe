// The first configuration of a node, for somebody who has never seen one: it works as it is, and says what else there
// is.

import ClusterModel

/// What a node's file cannot do without.
package struct InitialConfiguration: Hashable, Sendable {
    package var cluster: String
    /// This node's number.
    package var node: UInt64
    /// The nodes' addresses or names by their numbers, this node's included.
    package var hosts: [UInt64: String]
    /// True when the cluster runs already.
    package var isJoining = false

    package init(cluster: String, node: UInt64, hosts: [UInt64: String], isJoining: Bool = false) {
        self.cluster = cluster
        self.node = node
        self.hosts = hosts
        self.isJoining = isJoining
    }

    private static let (peers, api, applications) = (7_100, 7_200, 7_300)

    /// Where the service looks.
    package static let usualFile = "/etc/hsmcluster/node.yaml"

    /// The file's text. `file` names it in errors.
    /// - Throws: what is wrong with the answers, as if they stood in the file.
    package func text(for file: String) throws(ConfigurationError) -> String {
        _ = try NodeConfiguration.parse(text, file: file)
        return text
    }

    private static func address(_ host: String, _ port: Int) -> String {
        NetworkAddress(host: host, port: port).description
    }

    private var nodes: String {
        hosts.sorted { $0.key < $1.key }.map { number, host in
            let (peers, api) = (Self.address(host, Self.peers), Self.address(host, Self.api))
            return "  - { id: \(number), address: \"\(peers)\", api: \"https://\(api)\" }"
        }.joined(separator: "\n")
    }

    private static let founders = """
        # The initial members, including this node. Identical on all nodes, and read only at the first start.
        """
    private static let members = """
        # To join a running cluster, start this node, then run 'hsmcluster nodes add' and 'nodes promote'.
        join: true
        # This node and at least one member.
        """

    private var text: String {
        let own = hosts[node] ?? ""
        return """
            # Node configuration. Paths are relative to this file, and unknown keys are errors. After a change, run
            # hsmclusterd --config \(Self.usualFile) --check, then restart the node.

            cluster: \(cluster)  # as in the certificates
            node: \(node)  # unique; never reuse a node number
            stateDirectory: /var/lib/hsmcluster

            listen:
              peers: "\(Self.address(own, Self.peers))"  # for other nodes
              api: "\(Self.address(own, Self.api))"  # for hsmcluster and front ends
              # For remote applications, which must log in:
              # applications: "\(Self.address(own, Self.applications))"
            # applications: { users: [{ name: payments, role: user, passwordHash: '…' }] }  # openssl passwd -6

            # Renewed files are reloaded without a restart.
            tls: { authority: ca.pem, certificate: node-\(node).pem, key: node-\(node).key }

            \(isJoining ? Self.members : Self.founders)
            nodes:
            \(nodes)

            # Add HSMs to the running cluster with 'hsmcluster endpoints add', or list them here on every node:
            #   - name: hsm-a
            #     module: /usr/local/primus/lib/libprimusP11.so
            #     token: "pkcs11:token=PARTITION"  # RFC 7512, without a PIN
            #     pin: { credential: hsm-a.pin }  # or { file: PATH } or { environment: NAME }
            endpoints: []

            # The verified replicas that a key needs to become usable, and the replicas that remain wrappable.
            # replicas: { minimum: 2, sources: 2 }
            # log: { level: info }

            """
    }
}
