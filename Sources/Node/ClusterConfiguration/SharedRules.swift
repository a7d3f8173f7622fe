// Rules for values that node and client configurations have in common: the cluster's name, PEM files, node
// numbers, durations, paths.

import ClusterModel

enum SharedRules {
    /// 1 to 63 letters, digits, `.`, `_`, `-`: what the certificates' URIs can carry.
    static func cluster(_ root: inout MappingReader) throws(ConfigurationError) -> String {
        let value = try root.required("cluster", example: "production")
        let name = try root.text(of: value, "cluster", example: "production")
        guard CertificateName.isCluster(name) else {
            throw root.failure(
                "cluster", at: value.line, "invalid cluster name",
                "Use at most 63 letters, digits, '.', '_' and '-', as in the certificates.")
        }
        return name
    }

    static func nodeNumber(_ members: inout MappingReader, _ name: String) throws(ConfigurationError)
        -> NodeID
    {
        let value = try members.required(name, example: "1")
        let number = try members.number(of: value, name, in: 1...1_000_000, example: "1")
        return NodeID(UInt64(number))
    }

    static func listeners(
        _ root: inout MappingReader
    ) throws(ConfigurationError)
        -> (peers: NetworkAddress, api: NetworkAddress, applications: NetworkAddress?)
    {
        let example = "{ peers: \"127.0.0.1:7101\", api: \"127.0.0.1:7201\" }"
        let value = try root.required("listen", example: example)
        var members = try MappingReader(
            value, file: root.file, key: "listen", expected: "'listen: \(example)'")
        let peers = try address(&members, "peers", example: "127.0.0.1:7101")
        let api = try address(&members, "api", example: "127.0.0.1:7201")
        var applications: NetworkAddress?
        if members.optional("applications") != nil {
            applications = try address(&members, "applications", example: "127.0.0.1:7301")
        }
        try members.finish()
        guard peers != api else {
            throw root.failure(
                "listen.api", at: value.line, "both listeners have the same address",
                "Give them different ports.")
        }
        guard applications != peers, applications != api else {
            throw root.failure(
                "listen.applications", at: value.line, "another listener has the same address",
                "Give each listener a different port.")
        }
        return (peers, api, applications)
    }

    static func address(
        _ members: inout MappingReader, _ name: String, example: String
    ) throws(ConfigurationError) -> NetworkAddress {
        let value = try members.required(name, example: "\"\(example)\"")
        let text = try members.text(of: value, name, example: "\"\(example)\"")
        guard let address = NetworkAddress(text) else {
            throw members.failure(
                name, at: value.line, "expected an address with a port from 1 to 65535",
                "Write 'host:port', such as \"\(example)\", with an IPv6 address in brackets.")
        }
        return address
    }

    static func api(_ members: MappingReader, _ value: YAMLValue, _ name: String) throws(ConfigurationError)
        -> APIAddress
    {
        let text = try members.text(of: value, name, example: "\"https://127.0.0.1:7201\"")
        guard let address = APIAddress(text) else {
            throw members.failure(
                name, at: value.line, "invalid management API address",
                "Write 'https://host:port', such as \"https://127.0.0.1:7201\".")
        }
        return address
    }

    static func tls(
        _ root: inout MappingReader, _ paths: PathResolver, needsCertificate: Bool = true
    ) throws(ConfigurationError) -> NodeConfiguration.TLSFiles {
        let example = "{ authority: ca.pem, certificate: node.pem, key: node.key }"
        let value = try root.required("tls", example: example)
        let path = root.key.isEmpty ? "tls" : "\(root.key).tls"
        var members = try MappingReader(value, file: root.file, key: path, expected: "'tls: \(example)'")
        if !needsCertificate, members.optional("certificate") == nil, members.optional("key") == nil {
            let authority = paths.absolute(try members.text("authority", example: "ca.pem"))
            try members.finish()
            return NodeConfiguration.TLSFiles(authority: authority, certificate: "", key: "")
        }
        let authority = try members.text("authority", example: "ca.pem")
        let certificate = try members.text("certificate", example: "node.pem")
        let holdsKey = [".p12", ".pfx"].contains(where: certificate.lowercased().hasSuffix)
        let key =
            holdsKey && members.optional("key") == nil
            ? certificate : try members.text("key", example: "node.key")
        var files = NodeConfiguration.TLSFiles(
            authority: paths.absolute(authority), certificate: paths.absolute(certificate),
            key: paths.absolute(key))
        files.passphraseFile = try members.optionalText("passphraseFile", example: "node.passphrase").map(
            paths.absolute)
        try members.finish()
        return files
    }

    /// A number with the unit `ms`, `s` or `m`, from 100 ms to 10 min; nil when absent.
    static func duration(
        _ members: inout MappingReader, _ name: String, example: String
    ) throws(ConfigurationError) -> Duration? {
        guard let value = members.optional(name) else { return nil }
        let text = try members.text(of: value, name, example: example)
        let digits = text.prefix { $0.isASCII && $0.isNumber }
        let unit = text.dropFirst(digits.count)
        let milliseconds: Int? = ["ms": 1, "s": 1_000, "m": 60_000][String(unit)]
        guard let milliseconds, (1...9).contains(digits.count), let number = Int(digits) else {
            throw members.failure(
                name, at: value.line, "invalid duration",
                "Use an integer with a unit: 250ms, \(example) or 2m.")
        }
        guard (100...600_000).contains(number * milliseconds) else {
            throw members.failure(
                name, at: value.line, "the duration is out of range", "Use a duration from 100ms to 10m.")
        }
        return .milliseconds(number * milliseconds)
    }
}

/// Rules for the list of voters.
enum VoterRules {
    static let example = "[{ id: 1, address: \"10.0.0.1:7101\", api: \"https://10.0.0.1:7201\" }]"

    static func voters(_ root: inout MappingReader) throws(ConfigurationError) -> [NodeConfiguration.Voter] {
        let elements = try root.list("nodes", upTo: ConfigurationLimits.nodes, example: example)
        guard !elements.isEmpty else {
            throw root.failure("nodes", at: nil, "the list is empty", "Write 'nodes: \(example)'.")
        }
        var voters: [NodeConfiguration.Voter] = []
        for (position, element) in elements.enumerated() {
            let key = "nodes[\(position)]"
            var members = try MappingReader(
                element, file: root.file, key: key, expected: "'nodes: \(example)'")
            let id = try SharedRules.nodeNumber(&members, "id")
            let address = try SharedRules.address(&members, "address", example: "10.0.0.1:7101")
            let apiValue = try members.required("api", example: "\"https://10.0.0.1:7201\"")
            let api = try SharedRules.api(members, apiValue, "api")
            try members.finish()
            guard !voters.contains(where: { $0.id == id }) else {
                throw members.failure(
                    "id", at: element.line, "two nodes have this id", "Give each node a unique number.")
            }
            guard !voters.contains(where: { $0.address == address || $0.api == api }) else {
                throw members.failure(
                    "address", at: element.line, "two nodes have the same address",
                    "Give each node unique addresses.")
            }
            voters.append(NodeConfiguration.Voter(id: id, address: address, api: api))
        }
        return voters.sorted { $0.id < $1.id }
    }
}
