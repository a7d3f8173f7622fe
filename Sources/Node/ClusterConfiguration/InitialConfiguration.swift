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
    /// The peer port. The API and application ports are 100 and 200 higher.
    package var basePort = usualBasePort
    package var servesApplications = false
    package var site: String?
    package var isWitness = false
    /// The client certificate that has every role.
    package var administrator: String?
    package var endpoints: [Endpoint] = []
    /// More settings in YAML.
    package var settings = ""

    /// An HSM whose PIN is in the file NAME.pin beside the configuration.
    package struct Endpoint: Hashable, Sendable, Codable {
        package var name: String
        package var module = ""
        package var token = ""
        package var nodes: [UInt64]?
        package var site: String?
        package var environment: [String: String] = [:]

        package init(name: String) { self.name = name }

        fileprivate var yaml: String {
            var lines = [
                "name: \(quoted(name))", "module: \(quoted(module))", "token: \(quoted(token))",
                "pin: { file: \(quoted(name + ".pin")) }",
            ]
            if let nodes { lines.append("nodes: \(nodes)") }
            if let site { lines.append("site: \(quoted(site))") }
            let variables = environment.map { "\(quoted($0.key)): \(quoted($0.value))" }.sorted()
            if !variables.isEmpty { lines.append("environment: { \(variables.joined(separator: ", ")) }") }
            return "\n  - " + lines.joined(separator: "\n    ")
        }
    }

    package init(cluster: String, node: UInt64, hosts: [UInt64: String], isJoining: Bool = false) {
        self.cluster = cluster
        self.node = node
        self.hosts = hosts
        self.isJoining = isJoining
    }

    package static let usualBasePort = 7_100
    package static let (apiOffset, applicationOffset) = (100, 200)

    /// Reads hosts in order from node 1, or as NUMBER=HOST. Nil if one is malformed or a number is repeated.
    package static func hosts(from arguments: [String]) -> [UInt64: String]? {
        var all: [UInt64: String] = [:]
        for (position, text) in arguments.enumerated() {
            let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            let number = parts.count == 2 ? UInt64(parts[0]) : UInt64(position + 1)
            guard let number, let host = parts.last, !host.isEmpty,
                all.updateValue(String(host), forKey: number) == nil
            else { return nil }
        }
        return all
    }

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
            let (peers, api) = (Self.address(host, basePort), Self.address(host, basePort + Self.apiOffset))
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

    private var additions: String {
        let lines: [String?] = [
            site.map { "site: \(quoted($0))" }, isWitness ? "witness: true" : nil,
            administrator.map { "access: { bootstrap: [\(quoted($0))] }  # this certificate has every role" },
            settings.isEmpty ? nil : settings,
        ]
        return lines.compactMap { $0.map { $0 + "\n" } }.joined()
    }

    private var text: String {
        let own = hosts[node] ?? ""
        return """
            # Node configuration. Paths are relative to this file, and unknown keys are errors. After a change, run
            # hsmclusterd --config \(Self.usualFile) --check, then restart the node.

            cluster: \(cluster)  # as in the certificates
            node: \(node)  # unique; never reuse a node number
            stateDirectory: /var/lib/hsmcluster

            listen:
              peers: "\(Self.address(own, basePort))"  # for other nodes
              api: "\(Self.address(own, basePort + Self.apiOffset))"  # for hsmcluster and front ends
              # For remote applications, which must log in:
              \(servesApplications ? "" : "# ")applications: "\(Self.address(own, basePort + Self.applicationOffset))"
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
            endpoints:\(endpoints.isEmpty ? " []" : endpoints.map(\.yaml).joined())

            # The verified replicas that a key needs to become usable, and the replicas that remain wrappable.
            # replicas: { minimum: 2, sources: 2 }
            # log: { level: info }
            \(additions)
            """
    }
}

private func quoted(_ text: String) -> String { "'\(text.replacing("'", with: "''"))'" }
