// What a person's or a script's machine is told: which nodes there are and with which certificate to come.

/// The configuration of a client. Paths are absolute.
package struct ClientConfiguration: Hashable, Sendable {
    /// The cluster's name.
    package var cluster: String
    /// The nodes' management APIs, in the order in which they are tried.
    package var nodes: [APIAddress]
    /// The client's certificate, key and the cluster's authority; certificate and key are empty where a token takes
    /// their place.
    package var tls: NodeConfiguration.TLSFiles
    /// The file with the client's token, if it has one.
    package var tokenFile: String?

    /// Reads and checks a client's configuration file. Whether the PEM files exist is left to whoever opens
    /// them, since the command line may name others. Blocks on the file system.
    /// `needsIdentity` is false if the caller has a certificate or token from another source.
    package static func load(
        file: String, needsIdentity: Bool = true
    ) throws(ConfigurationError) -> ClientConfiguration {
        try parse(try ConfigurationFile.text(of: file), file: file, needsIdentity: needsIdentity)
    }

    /// Reads a configuration's text. `file` names it in errors; paths are relative to its folder. The configuration of
    /// a node does, too: it says where the cluster is. What the node itself may do, such as a backup, needs no token
    /// then.
    package static func parse(
        _ text: String, file: String, needsIdentity: Bool = true
    ) throws(ConfigurationError) -> ClientConfiguration {
        let document = try YAMLDocument(file: file).parse(text)
        var root = try MappingReader(document, file: file, key: "", expected: "'cluster: NAME' and so on")
        if root.optional("stateDirectory") != nil { return try ClientConfiguration(ofNode: text, file: file) }
        let cluster = try SharedRules.cluster(&root)
        let example = "[\"https://127.0.0.1:7201\"]"
        let elements = try root.list("nodes", upTo: ConfigurationLimits.nodes, example: example)
        var nodes: [APIAddress] = []
        for (position, element) in elements.enumerated() {
            let address = try SharedRules.api(root, element, "nodes[\(position)]")
            guard !nodes.contains(address) else {
                throw root.failure(
                    "nodes[\(position)]", at: element.line, "duplicate node", "Remove one of them.")
            }
            nodes.append(address)
        }
        guard !nodes.isEmpty else {
            throw root.failure("nodes", at: nil, "the list is empty", "Write 'nodes: \(example)'.")
        }
        let paths = PathResolver(file: file)
        let tokenFile = try root.optionalText("tokenFile", example: "cms.token").map(paths.absolute)
        let tls = try SharedRules.tls(&root, paths, needsCertificate: needsIdentity && tokenFile == nil)
        try root.finish()
        return ClientConfiguration(cluster: cluster, nodes: nodes, tls: tls, tokenFile: tokenFile)
    }

    private init(ofNode text: String, file: String) throws(ConfigurationError) {
        let node = try NodeConfiguration.parse(text, file: file)
        var tls = node.tls
        // A node's key is for its service and for root; everybody else on that machine comes with a token.
        if !ConfigurationFile.isReadable(tls.key) { (tls.certificate, tls.key) = ("", "") }
        // The own node first: it is near.
        let nodes = node.nodes.filter { $0.id == node.node } + node.nodes.filter { $0.id != node.node }
        self.init(
            cluster: node.cluster, nodes: nodes.map(\.api), tls: tls)
    }

    private init(
        cluster: String, nodes: [APIAddress], tls: NodeConfiguration.TLSFiles, tokenFile: String? = nil
    ) {
        self.cluster = cluster
        self.nodes = nodes
        self.tls = tls
        self.tokenFile = tokenFile
    }

    /// The file to read when none is named: `$HSMCLUSTER_CONFIG`, else the first that exists of
    /// `~/.config/hsmcluster/client.yaml` and `/etc/hsmcluster/client.yaml`, else the node's own where there is one
    /// that this user may read; nil when there is none.
    ///
    /// A file named by the environment is returned whether or not it exists, so that a typing error shows.
    package static func defaultFile(environment: [String: String]) -> String? {
        if let named = environment["HSMCLUSTER_CONFIG"], !named.isEmpty { return named }
        var candidates = ["/etc/hsmcluster/client.yaml"]
        if let home = environment["HOME"], !home.isEmpty {
            candidates.insert("\(home)/.config/hsmcluster/client.yaml", at: 0)
        }
        return candidates.first { ConfigurationFile.exists($0) }
            ?? (ConfigurationFile.isReadable(InitialConfiguration.usualFile)
                ? InitialConfiguration.usualFile : nil)
    }
}
