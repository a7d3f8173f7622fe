import ClusterConfiguration
import ClusterModel
import Foundation
import OperationWire
import Testing
import TokenHostLink

@testable import PKCS11Provider
@testable import TokenHost

// The files that people have written for a node, a client or an application of the release, with every key that there
// was, and those that the programs leave for each other.

@Suite struct NodeFileTests {
    private func tlsFiles(_ name: String, of release: Release) -> NodeConfiguration.TLSFiles {
        var files = NodeConfiguration.TLSFiles(
            authority: "/etc/hsm/ca.pem", certificate: "/etc/hsm/\(name).pem", key: "/etc/hsm/\(name).key")
        if release.isSinceThird { files.passphraseFile = "/etc/hsm/\(name).passphrase" }
        return files
    }

    @Test(arguments: Release.all)
    func aNodesConfigurationMeansWhatItDid(release: Release) throws {
        let read = try NodeConfiguration.parse(try release.text("node.yaml"), file: "/etc/hsm/node.yaml")
        #expect(read.cluster == "production" && read.node == NodeID(1) && read.isJoining)
        #expect(read.stateDirectory == "/var/lib/hsmcluster")
        #expect("\(read.peerListener) \(read.apiListener)" == "10.0.0.1:7100 10.0.0.1:7200")
        #expect(read.applicationListener?.description == "10.0.0.1:7300")
        #expect(read.tls == tlsFiles("node", of: release))
        #expect(
            read.nodes.map { "\($0.id) \($0.address) \($0.api)" } == [
                "1 10.0.0.1:7100 https://10.0.0.1:7200", "2 10.0.0.2:7100 https://10.0.0.2:7200",
            ])
        #expect(read.replicas.minimum == 3 && read.replicas.sources == 1)
        #expect(read.deadlines.endpointCall == .seconds(9) && read.deadlines.generation == .seconds(120))
        #expect(read.logLevel == .debug && read.auditInterval == .seconds(300))
        #expect(read.bootstrap == ["admin"] && read.revealers == ["anna"] && read.importers == ["carl"])
        #expect(read.hasNewAddresses == (release.commit != Release.first.commit))
        #expect(read.requestsPerSecond == 500)
        #expect(read.softwareStore == .credential("store.passphrase"))
        #expect(
            read.users.map { "\($0.name) \($0.role) \($0.passwordHash)" } == [
                "payments user $y$j9T$salt$hash", "auditor observer $6$salt$hash",
            ])
    }

    @Test(arguments: Release.all)
    func endpointsOfANodesConfigurationMeanWhatTheyDid(release: Release) throws {
        let read = try NodeConfiguration.parse(try release.text("node.yaml"), file: "/etc/hsm/node.yaml")
        var first = NodeConfiguration.Endpoint(
            name: EndpointName("hsm-a"), module: "/usr/lib/primus/libprimusP11.so",
            token: "pkcs11:token=PARTITION", pin: .credential("hsm-a.pin"),
            environment: ["SECUROSYS_PKCS11_CONF": "/etc/hsm/hsm-a.cfg", "MODE": "fast"], weight: 2,
            priority: 1)
        first.sessions = nil
        #expect(read.endpoints.first == first)
        #expect(
            read.endpoints.map(\.pin).dropFirst() == [.file("/etc/hsm/b.pin"), .environment("HSM_C_PIN")])
        #expect(read.routing.deadline == .seconds(1) && read.routing.hedge == .milliseconds(100))
        let routing = read.routing.endpoint(EndpointName("hsm-a"))
        #expect(routing.isStandby && routing.concurrency == 8 && routing.vendor == "primus")
        #expect(routing.overrides == "CKR_FUNCTION_FAILED = capacity\n")
    }

    @Test(arguments: Release.sinceThird)
    func siteProtectionAndEtcdSettingsKeepTheirMeaning(release: Release) throws {
        let read = try NodeConfiguration.parse(try release.text("node.yaml"), file: "/etc/hsm/node.yaml")
        #expect(read.site == "east" && !read.isWitness && read.allowsTLS12)
        #expect(read.applicationConnections == 100 && read.connectionsPerClient == 10)
        let endpoint = try #require(read.endpoints.dropFirst().first)
        #expect(endpoint.nodes == [NodeID(1), NodeID(2)])
        #expect(endpoint.site == "west" && endpoint.sessions == 16)
        #expect(read.keyProtection.allowedDerivations == [0x393])
        #expect(read.keyProtection.ignoredAttributes == [0x8000_1234])
        #expect(!read.keyProtection.sessionKeyFailover && read.keyProtection.restrictsMasterKeys)
        let etcd = try #require(read.etcd)
        #expect(etcd.endpoints == ["https://10.0.1.1:2379", "https://10.0.1.2:2379"])
        #expect(etcd.prefix == "/hsm/production/")
        #expect(
            etcd.tls
                == NodeConfiguration.TLSFiles(
                    authority: "/etc/hsm/etcd-ca.pem", certificate: "/etc/hsm/node-etcd.pem",
                    key: "/etc/hsm/node-etcd.key"))
        #expect(etcd.user?.name == "hsmcluster")
        #expect(etcd.user?.password == .file("/etc/hsm/node-etcd.password"))
    }

    @Test(arguments: Release.sinceFourth)
    func vendorStalenessAndResultChecksKeepTheirMeaning(release: Release) throws {
        let read = try NodeConfiguration.parse(try release.text("node.yaml"), file: "/etc/hsm/node.yaml")
        #expect(read.endpoints.map(\.vendor) == [nil, "luna", nil])
        #expect(read.keyProtection.maxStaleness == .seconds(300))
        #expect(read.resultChecks.masterKeys == .required && read.resultChecks.isSampleRequired)
        #expect(read.resultChecks.sample == 7)
    }

    @Test(arguments: Release.all)
    func aClientsConfigurationMeansWhatItDid(release: Release) throws {
        let read = try ClientConfiguration.parse(
            try release.text("client.yaml"), file: "/etc/hsm/client.yaml")
        #expect(read.cluster == "production" && read.tokenFile == "/etc/hsm/cms.token")
        #expect(read.nodes.map(\.description) == ["https://10.0.0.1:7200", "https://10.0.0.2:7200"])
        #expect(read.tls == tlsFiles("cms", of: release))
    }

    @Test(arguments: Release.all)
    func anApplicationsConfigurationMeansWhatItDid(release: Release) throws {
        let read = try ProviderConfiguration(text: try release.text("provider.conf"))
        #expect(read.logFile == (release.commit == Release.first.commit ? nil : "/var/log/cms/provider.log"))
        #expect(read.runDirectory == "/run/cms")
        #expect(read.site == (release.isSinceThird ? "east" : nil))
        #expect(
            read.nodes?.identity.passphrase
                == (release.isSinceThird ? .file("/etc/hsm/payments.passphrase") : nil))
        #expect(read.nodes?.nodes.map(\.description) == ["10.0.0.1:7300", "10.0.0.2:7300"])
        #expect(read.nodes?.identity.authorityPath == "/etc/hsm/ca.pem")
        #expect(read.nodes?.identity.certificateChainPath == "/etc/hsm/payments.pem")
        #expect(read.nodes?.identity.privateKeyPath == "/etc/hsm/payments.key")
        #expect(
            read.settings
                == LibrarySettings(
                    defaultUser: Array("cms".utf8), deadlineMilliseconds: 1_500, hedgeMilliseconds: 200,
                    failures: ["standard": "CKR_FUNCTION_FAILED = capacity\n"]))
    }

    /// A node that is restarted finds token hosts of before, and they find their own records.
    @Test(arguments: Release.all)
    func whatTheProgramsLeaveForEachOtherIsRead(release: Release) async throws {
        try await release.withNode("whole-log") { folder in
            let text = try String(contentsOf: folder.appending(path: "node.yaml"), encoding: .utf8)
            let node = try NodeConfiguration.parse(text, file: "/c/node-1/node.yaml")
            #expect(node.endpoints.map(\.name.rawValue) == ["hsm-a", "hsm-b", "hsm-c"])
            let endpoint = folder.appending(path: "endpoints/hsm-a").path
            let host = try TokenHostConfiguration(readingFile: "\(endpoint)/configuration.cbor")
            #expect(host.endpoint == EndpointName("hsm-a") && host.tokenURI == "pkcs11:token=hsm-a")
            #expect(host.users?.map(\.name) == ["app"] && host.isVault != true)
            let vault = try TokenHostConfiguration(
                readingFile: folder.appending(path: "vault/configuration.cbor").path)
            #expect(vault.isVault == true)
            let logins = try CredentialRecordFile(path: "\(endpoint)/credential").load()
            #expect(logins.state == .accepted && logins.accepted != nil && logins.rejected.isEmpty)
            let bytes = try Data(contentsOf: folder.appending(path: "run/directory"))
            let directory = try Directory(decoding: Array(bytes))
            #expect(directory.clusterName == "local" && directory.endpoints.count == 3)
            var labels = Set(directory.keys.map(\.label))
            // Once there are partitions, the private objects of slot 1 are only in its object list.
            if release.isSinceThird { labels.formUnion(try objectLabels(of: 1, in: folder)) }
            #expect(
                labels.isSuperset(of: ["CMS MK 4105", "CMS MK 4109", "web", "small", "store", "own", "note"]))
        }
    }

    private func objectLabels(of slot: SlotNumber, in folder: URL) throws -> Set<String> {
        let list = try Data(contentsOf: folder.appending(path: "run/\(ObjectListHeader.fileName(slot))"))
        return Set(try Directory(decoding: Array(list.dropFirst(ObjectListHeader.bytes))).keys.map(\.label))
    }

    @Test(arguments: Release.sinceThird)
    func objectListsOfPartitionsAreRead(release: Release) async throws {
        try await release.withNode("whole-log") { folder in
            let bytes = try Data(contentsOf: folder.appending(path: "run/directory"))
            let slots = try Directory(decoding: Array(bytes)).slots.map { "\($0.number) \($0.tokenLabel)" }
            #expect(slots == ["1 local", "2 Web Servers", "3 mail"])
            let (web, mail) = (try objectLabels(of: 2, in: folder), try objectLabels(of: 3, in: folder))
            #expect(web == ["tls", "web-secret", "moved-secret"])
            #expect(mail == ["suspended", "deactivated", "compromised"])
        }
    }
}
