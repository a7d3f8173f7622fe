import ClusterModel

// The `controlPlane.etcd` section of node.yaml.

package struct EtcdConfiguration: Hashable, Sendable {
    package struct User: Hashable, Sendable {
        package var name: String
        package var password: PINReference
    }

    /// Client URLs without a trailing slash.
    package var endpoints: [String]
    /// Ends with a slash.
    package var prefix: String
    /// Nil for the system's CAs. The certificate and key are empty if there is no client certificate.
    package var tls: NodeConfiguration.TLSFiles?
    package var user: User?

    package init(endpoints: [String], prefix: String) {
        self.endpoints = endpoints
        self.prefix = prefix
    }

    private static let example = "[https://etcd-1.example.com:2379]"

    static func read(_ root: inout MappingReader, cluster: String, _ paths: PathResolver)
        throws(ConfigurationError) -> Self?
    {
        guard let section = root.optional("controlPlane") else { return nil }
        let mapping = "{ endpoints: \(example) }"
        var engines = try MappingReader(
            section, file: root.file, key: "controlPlane", expected: "'controlPlane: { etcd: \(mapping) }'")
        let value = try engines.required("etcd", example: mapping)
        try engines.finish()
        var members = try MappingReader(
            value, file: root.file, key: "controlPlane.etcd", expected: "'etcd: \(mapping)'")
        var etcd = Self(endpoints: try endpoints(&members), prefix: try prefix(&members, cluster: cluster))
        if let tls = members.optional("tls") {
            guard etcd.endpoints.allSatisfy({ $0.hasPrefix("https://") }) else {
                throw members.failure(
                    "tls", at: tls.line, "an endpoint does not use TLS", "Use https:// for all endpoints.")
            }
            etcd.tls = try SharedRules.tls(&members, paths, needsCertificate: false)
        }
        if let value = members.optional("user") {
            var user = try MappingReader(
                value, file: root.file, key: "controlPlane.etcd.user",
                expected: "'user: { name: hsmcluster, password: { file: etcd.password } }'")
            etcd.user = User(
                name: try user.text("name", example: "hsmcluster"),
                password: try SecretSourceRules(name: "password", what: "password", stem: "etcd").source(
                    &user, paths))
            try user.finish()
        }
        try members.finish()
        return etcd
    }

    private static func endpoints(_ members: inout MappingReader) throws(ConfigurationError) -> [String] {
        var endpoints: [String] = []
        for value in try members.list("endpoints", upTo: 16, example: example) {
            let text = try members.text(of: value, "endpoints", example: example)
            guard let scheme = ["https://", "http://"].first(where: text.hasPrefix),
                let address = APIAddress("https://" + text.dropFirst(scheme.count))?.address
            else {
                throw members.failure(
                    "endpoints", at: value.line, "expected a URL with a host and a port",
                    "Write 'endpoints: \(example)'.")
            }
            guard scheme == "https://" || isLoopback(address.host) else {
                throw members.failure(
                    "endpoints", at: value.line, "http:// is allowed only for loopback addresses",
                    "Use https://. Anyone who can alter this traffic controls the cluster.")
            }
            endpoints.append("\(scheme)\(address)")
        }
        guard !endpoints.isEmpty else {
            throw members.failure(
                "endpoints", at: members.line, "the list is empty", "Write 'endpoints: \(example)'.")
        }
        return endpoints
    }

    private static func isLoopback(_ host: String) -> Bool {
        let octets = host.split(separator: ".", omittingEmptySubsequences: false).map { UInt8($0) }
        return host == "localhost" || host == "::1"
            || octets.count == 4 && octets[0] == 127 && !octets.contains(nil)
    }

    private static func prefix(_ members: inout MappingReader, cluster: String) throws(ConfigurationError)
        -> String
    {
        let standard = "/hsmcluster/\(cluster)/"
        let text = try members.optionalText("prefix", example: standard) ?? standard
        guard text.utf8.count <= 256, text.contains(where: { $0 != "/" }) else {
            throw members.failure(
                "prefix", at: members.optional("prefix")?.line,
                "the prefix must contain a name and have at most 256 bytes", "Write 'prefix: \(standard)'.")
        }
        return text.hasSuffix("/") ? text : text + "/"
    }
}
