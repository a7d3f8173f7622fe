import ClusterModel
import Testing

@testable import KeyCatalog

// What the catalog knows of endpoints that cannot hold every key, and what older nodes are spared.

@Suite struct CatalogProfileTests {
    private static let (a, b) = (EndpointName("hsm-a"), EndpointName("hsm-b"))

    private func enrolment(_ name: EndpointName, _ wraps: [KeyWrap]?) -> CatalogCommand {
        .enrolEndpoint(
            name, serialNumber: "\(name)", tokenLabel: "\(name)",
            transportKey: TransportPublicKey(modulus: [1], publicExponent: [3], wraps: wraps))
    }

    @Test func olderNodesAreSparedWhatTheyWouldForget() {
        let profile = CatalogCommand.profileEndpoint(
            Self.a, serialNumber: "1", tokenLabel: "a", profile: .full)
        #expect(profile.version == 8)
        #expect(enrolment(Self.a, [.cbc]).version == 8)
        #expect(enrolment(Self.a, nil).version == 6, "endpoints like all before need no upgrade")
    }

    @Test func aTokenBelongsToItsEndpointOnceItIsEnrolled() {
        var (catalog, changes) = (Catalog(), [RowChange]())
        func note(_ serial: String, _ level: EndpointProfile.Level) -> String? {
            var profile = EndpointProfile.full
            profile.level = level
            let command = CatalogCommand.profileEndpoint(
                Self.a, serialNumber: serial, tokenLabel: "a", profile: profile)
            _ = catalog.apply(command, term: Term(1), index: LogIndex(1), changes: &changes)
            return catalog.endpoints[Self.a]?.serialNumber
        }
        _ = catalog.apply(.registerEndpoint(Self.a), term: Term(1), index: LogIndex(1), changes: &changes)
        #expect(note("1", .encrypts) == nil, "another token may bring the transport key")
        #expect(note("2", .keeps) == "2", "no transport key will ever come")
        #expect(note("3", .keeps) == "2")
    }

    @Test(arguments: [([KeyWrap.cbc], false), ([.plain, .padded, .cbc], true), ([.plain], true)])
    func aPairIsSentWhereBothKnowAWay(_ wraps: [KeyWrap], _ isSent: Bool) {
        var (catalog, changes) = (Catalog(), [RowChange]())
        let commands: [CatalogCommand] = [
            .registerEndpoint(Self.a), .registerEndpoint(Self.b), enrolment(Self.a, nil),
            enrolment(Self.b, wraps),
        ]
        for command in commands {
            _ = catalog.apply(command, term: Term(1), index: LogIndex(1), changes: &changes)
        }
        var key = ManagedKey(
            operation: .init(high: 1, low: 1), requestID: .init(high: 1, low: 2), number: 1,
            kind: .master(keyStore: "", algorithm: .aes256, usage: .derive), comment: "", createdAt: 0,
            minimumReplicas: 1,
            repairSources: 1, state: .usable, attempts: [],
            replicas: [Self.a: .init(isVerified: true, isExtractable: true, verifiedAt: 0)])
        #expect(catalog.lacks(key, on: Self.b), "a master key can always be sent")
        key.application = ApplicationKey(
            mechanism: ApplicationKey.Kind.rsa.generation, template: [], publicTemplate: nil)
        #expect(catalog.lacks(key, on: Self.b) == isSent)
        #expect(!catalog.lacks(key, on: Self.a))
    }
}
