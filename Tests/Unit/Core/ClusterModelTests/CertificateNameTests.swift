import ClusterModel
import Testing

// A certificate has one holder, and a holder one spelling.

@Suite struct CertificateNameTests {
    @Test(arguments: [
        ("hsmcluster://cms-1/node/12", CertificateName.Holder.node(NodeID(12)), "node 12"),
        ("hsmcluster://cms-1/client/eve@example.com", .client("eve@example.com"), "client eve@example.com"),
        ("hsmcluster://cms-1/client/007", .client("007"), "client 007"),
    ])
    func aNameIsReadAsItIsWritten(uri: String, holder: CertificateName.Holder, text: String) {
        let name = CertificateName(uri)
        #expect(name?.clusterName == "cms-1" && name?.holder == holder && name?.description == uri)
        #expect(holder.description == text)
    }

    @Test(arguments: [
        "hsmcluster://cms-1/node/012", "hsmcluster://cms-1/node/+12", "hsmcluster://cms-1/node/-1",
        "hsmcluster://cms-1/node/0", "hsmcluster://cms-1/node/", "hsmcluster:///node/1",
        "hsmcluster://cms-1/node/12/", "hsmcluster://cms-1/nodes/12", "HSMCLUSTER://cms-1/node/12",
        "hsmcluster://a b/node/1", "hsmcluster://cms-1/node/99999999999999999999", "https://cms-1/node/12",
        "",
        "hsmcluster://cms-1/client/a b", "hsmcluster://cms-1/client/", "hsmcluster://cms-1//admin",
        "hsmcluster://cms-1",
        "hsmcluster://cms-1/client/ä", "hsmcluster:/cms-1/client/a", "hsmcluster://cms-1/client/a/b",
        "hsmcluster://cms-1/client/" + String(repeating: "a", count: 65),
    ])
    func noOtherSpellingNamesAnybody(uri: String) { #expect(CertificateName(uri) == nil) }

    @Test func aCertificateWithTwoNamesHasNone() {
        let (one, other) = ("hsmcluster://local/client/a", "hsmcluster://local/node/1")
        #expect(CertificateName(among: ["https://example.com", one])?.holder == .client("a"))
        for uris in [[], ["https://example.com"], [one, other], [one, one], [one, "hsmcluster:odd"]] {
            #expect(CertificateName(among: uris) == nil)
        }
    }

    @Test func clusterNamesAreBounded() {
        #expect(CertificateName.isCluster(String(repeating: "a", count: 63)))
        for name in [String(repeating: "a", count: 64), "", "a/b", "ä"] {
            #expect(!CertificateName.isCluster(name))
        }
    }
}
