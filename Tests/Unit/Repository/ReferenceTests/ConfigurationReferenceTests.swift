import ClusterConfiguration
import Testing

@testable import PKCS11Provider

// Compares docs/reference/configuration.md with the parsers. Each parser lists its valid keys when it rejects an
// unknown one, so the tests insert an unknown key into every mapping of a sample file.

@Suite struct ConfigurationReferenceTests {
    /// `?` marks each mapping with a fixed set of keys. Add new mappings here.
    private static let node = """
        { ? cluster: c, node: 1, stateDirectory: /state,
          listen: { ? peers: "h:1", api: "h:2" },
          tls: { ? authority: a, certificate: c, key: k },
          nodes: [{ ? id: 1, address: "h:1", api: "https://h:2" }],
          endpoints: [{ ? name: a, module: /m.so, token: "pkcs11:token=a", pin: { file: p } }],
          replicas: { ? minimum: 1, sources: 1 },
          softwareStore: { ? passphrase: { file: p } },
          applications: { ? users: [{ ? name: u, passwordHash: "$6$saltsalt$0123456789abcdefghijklmnop" }] },
          routing: { ? endpoints: [{ ? name: a, failures: { ? } }] },
          controlPlane: { ? etcd: { ? endpoints: ["https://h:3"], tls: { ? authority: a, certificate: c, key: k },
            user: { ? name: u, password: { file: p } } } },
          access: { ? bootstrap: [admin] },
          audit: { ? }, deadlines: { ? }, keyProtection: { ? }, resultChecks: { ? }, replicaChecks: { ? },
          limits: { ? }, log: { ? level: info } }
        """
    private static let client = """
        { ? cluster: c, nodes: ["https://h:2"], tls: { ? authority: a, certificate: c, key: k } }
        """

    @Test func everyKeyOfNodeYAMLIsDocumentedOnce() throws {
        let keys = try keys(of: Self.node) { _ = try NodeConfiguration.parse($0, file: "/node.yaml") }
        expectAgreement(documented: try documented("node.yaml"), implemented: keys)
    }

    @Test func everyKeyOfClientYAMLIsDocumentedOnce() throws {
        let keys = try keys(of: Self.client) { _ = try ClientConfiguration.parse($0, file: "/client.yaml") }
        // The parser looks for stateDirectory only to recognize a node.yaml.
        expectAgreement(
            documented: try documented("client.yaml"), implemented: keys.filter { $0 != "stateDirectory" })
    }

    @Test func everyKeyOfProviderConfIsDocumentedOnce() throws {
        let error = try #require(throws: ConfigurationProblem.self) {
            try ProviderConfiguration(text: "unknown = 1")
        }
        expectAgreement(
            documented: try documented("provider.conf"),
            implemented: try names(in: error.what, after: "valid keys are "))
    }

    private func documented(_ file: String) throws -> [String] {
        try Entry.all(in: "configuration.md").filter { $0.section == file }.map(\.name)
    }

    /// The full names of the keys that `parse` accepts, except for mappings that only group other keys.
    private func keys(of sample: String, parse: (String) throws -> Void) throws -> [String] {
        var keys: [String] = []
        for marker in sample.ranges(of: "?") {
            var text = sample
            text.replaceSubrange(marker, with: "unknown: 1,")
            let error = try #require(throws: ConfigurationError.self) {
                try parse(text.replacing("?", with: ""))
            }
            let prefix = error.key.dropLast("unknown".count).replacing("[0]", with: "[]")
            keys += try names(in: String(error.description.dropLast()), after: "Valid names: ").map {
                "\(prefix)\($0)"
            }
        }
        return keys.filter { key in !keys.contains { $0.hasPrefix(key + ".") } }
    }

    private func names(in message: String, after introduction: String) throws -> [String] {
        let start = try #require(message.firstRange(of: introduction), "\(message)").upperBound
        return message[start...].split(separator: ", ").map(String.init)
    }
}
