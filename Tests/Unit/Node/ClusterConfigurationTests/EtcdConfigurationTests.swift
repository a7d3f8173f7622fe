import ClusterConfiguration
import Testing

// The `controlPlane` section of node.yaml.

@Suite struct EtcdConfigurationTests {
    private func parse(_ section: String) throws -> EtcdConfiguration? {
        let text = """
            cluster: production
            node: 1
            witness: true
            stateDirectory: state
            listen: { peers: "127.0.0.1:7100", api: "127.0.0.1:7200" }
            tls: { authority: ca.pem, certificate: node.pem, key: node.key }
            nodes: [{ id: 1, address: "127.0.0.1:7100", api: "https://127.0.0.1:7200" }]
            controlPlane: { etcd: { \(section) } }
            """
        return try NodeConfiguration.parse(text, file: "/etc/hsmcluster/node.yaml").etcd
    }

    @Test(arguments: [("", "/hsmcluster/production/"), (", prefix: /a", "/a/")])
    func thePrefixEndsWithASlash(setting: String, prefix: String) throws {
        let expected = EtcdConfiguration(endpoints: ["http://[::1]:2379"], prefix: prefix)
        #expect(try parse("endpoints: ['http://[::1]:2379/']" + setting) == expected)
    }

    @Test(arguments: [
        ("endpoints: []", "endpoints"), ("endpoints: ['etcd:2379']", "endpoints"),
        ("endpoints: ['http://127.0.0.1.example.com:2379']", "endpoints"),
        ("endpoints: ['http://localhost:2379'], tls: { authority: ca.pem }", "tls"),
        ("endpoints: ['https://etcd:2379'], prefix: /", "prefix"),
        ("endpoints: ['https://etcd:2379'], user: { name: a, password: secret }", "user.password"),
    ])
    func mistakesNameTheirKey(section: String, key: String) {
        let error = #expect(throws: ConfigurationError.self) { try parse(section) }
        #expect(error?.key == "controlPlane.etcd." + key)
    }
}
