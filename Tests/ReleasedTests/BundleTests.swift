import ClusterConfiguration
import ClusterModel
import Foundation
import Testing

@testable import PKCS11Provider
@testable import hsmcluster

// The files of `hsmcluster setup`, which later versions read to add nodes and to renew certificates.

@Suite struct BundleTests {
    private func text(_ name: String, of release: Release) async throws -> String {
        try await release.withCopy(of: ["bundles"]) {
            try String(contentsOf: $0.appending(path: name), encoding: .utf8)
        }
    }

    private func bundle(_ name: String, of release: Release) async throws -> SetupBundle {
        let text = try await text("\(name).bundle", of: release)
        let bundle = try SetupBundle(text: text, named: name)
        // A renewal rewrites the bundle, and a released installer must still read it.
        #expect(bundle.text == text)
        return bundle
    }

    @Test(arguments: Release.sinceFourth, [1, 3])
    func aNodeBundleOpensAndMatchesThePlan(release: Release, node: Int) async throws {
        let bundle = try await bundle("setup/node-\(node)", of: release)
        #expect(bundle.kind == .node)
        #expect(
            bundle.files.keys.sorted() == ["ca.pem", "node-\(node).key", "node-\(node).pem", "node.yaml"])
        let file = "/etc/hsmcluster/node.yaml"
        let read = try NodeConfiguration.parse(bundle.files["node.yaml"] ?? "", file: file)
        #expect(read.cluster == "production" && read.allowsTLS12)
        #expect(read.isWitness == (node == 3))
        #expect(read.endpoints.map(\.token) == ["pkcs11:token=A", "pkcs11:token=hsm-b"])

        let json = try await text("setup/cluster.json", of: release)
        let plan = try JSONDecoder().decode(ClusterPlan.self, from: Data(json.utf8))
        try #require(plan.nodes.map(\.id) == [1, 2, 3])
        let generated = try plan.configuration(of: plan.nodes[node - 1])
        #expect(try NodeConfiguration.parse(generated, file: file) == read)
    }

    @Test(arguments: Release.sinceFourth, ["payments", "cms"])
    func anApplicationBundleOpens(release: Release, name: String) async throws {
        let bundle = try await bundle("ca/\(name)", of: release)
        #expect(bundle.kind == (name == "cms" ? .windows : .linux))
        let files = ["application", "ca.pem", "\(name).key", "\(name).pem", "\(name).pin", "provider.conf"]
        #expect(bundle.files.keys.sorted() == files)
        #expect(bundle.settings("slot") == [name == "cms" ? "1" : "2"])
        #expect(bundle.settings("addresses") == ["127.0.0.1:7300"])
        #expect(bundle.settings("nodes", in: "provider.conf") == ["127.0.0.1:7300"])
        // Only the Windows provider accepts Windows paths.
        guard bundle.kind == .linux else { return }
        let read = try ProviderConfiguration(text: bundle.files["provider.conf"] ?? "")
        #expect(read.nodes?.identity.privateKeyPath == "/etc/hsmcluster/payments.key")
    }
}
