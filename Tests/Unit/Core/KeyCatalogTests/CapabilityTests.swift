import ClusterModel
import KeyCatalog
import Testing

// What enters a capability record, and what follows from it for new keys.

struct CapabilityTests {
    private let names = ["a", "b", "c"].map { EndpointName($0) }
    private let p256 = curve(0)
    private let p384 = curve(1)
    private var catalog = Catalog()

    init() {
        for name in names {
            apply(.registerEndpoint(name))
            qualify(name, finding: [])
        }
    }

    private static func curve(_ position: Int) -> KeyVariant {
        KeyVariant(.ec, size: ApplicationKey.Kind.ec.descriptor.variants[position].size)
    }

    private mutating func apply(_ command: CatalogCommand) {
        var changes: [RowChange] = []
        _ = catalog.apply(command, term: Term(1), index: LogIndex(1), changes: &changes)
    }

    private mutating func qualify(_ name: EndpointName, finding restrictions: [HSMRestriction]) {
        var found = Qualification(profile: .full, usedTokenObjects: true)
        found.profile.restrictions = restrictions.map(\.rawValue)
        apply(.hsm(.recordTrials(name, TrialResults(found, after: .full))))
    }

    private mutating func record(
        _ refused: [Capability], on position: Int, isDoubtful: Bool? = nil, revision: String = "1"
    ) {
        var entry = KeyCapabilities(p384)
        entry.refusals = refused.map { .init($0, reason: "no curve") }
        (entry.isDoubtful, entry.revision) = (isDoubtful, revision)
        apply(.hsm(.recordCapabilities(names[position], [entry])))
    }

    private func reach(_ variant: KeyVariant, isImported: Bool = false) -> String {
        catalog.widestReach(of: KeyShape(variant, isImported: isImported), among: names).map(\.rawValue)
            .joined()
    }

    @Test mutating func aRefusalConcernsOneVariant() {
        record([.generate, .import], on: 0)
        record([.import], on: 2)
        #expect(reach(p256) == "abc")
        #expect(reach(p384) == "cb", "the HSM that cannot import is the origin")
        #expect(reach(p384, isImported: true) == "b")
        let obstacle = catalog.policyObstacle(to: KeyShape(p384, isImported: true), minimum: 2, among: names)
        #expect(obstacle?.contains("c cannot import p384 keys (no curve)") == true)
    }

    @Test mutating func aDoubtfulTrialWithdrawsNothingUntilTheFirmwareChanges() {
        record([], on: 0)
        record([.generate, .import], on: 0, isDoubtful: true)
        #expect(reach(p384) == "abc")
        record([.generate, .import], on: 0, isDoubtful: true, revision: "2")
        #expect(reach(p384) == "bc")
    }

    @Test mutating func aChangeOfPolicyDiscardsTheEntries() {
        record([.generate, .import], on: 0)
        qualify(names[0], finding: [])
        #expect(reach(p384) == "bc")
        qualify(names[0], finding: [.noCopy])
        #expect(reach(p384) == "abc")
    }

    @Test mutating func anAddedHSMTakesNoDefaultUseFromKeysThatDidNotNeedIt() {
        qualify(names[0], finding: [.noExport])
        qualify(names[1], finding: [.noExport])
        qualify(names[2], finding: [.noWrapWithDecrypt])
        let limits = catalog.defaultUseLimits(minimum: 2)
        var key = ApplicationKey(
            mechanism: CKM.AES_KEY_GEN, template: [ObjectAttribute(CKA.VALUE_LEN, number: 16)],
            publicTemplate: nil)
        #expect(!key.completed(within: limits).template.flag(CKA.WRAP), "only the third HSM can export it")
        key.isImported = true
        #expect(key.completed(within: limits).template.flag(CKA.WRAP))
    }

    @Test func aSubstituteCheckValueLeavesTheDecisionToTheProbe() {
        let recorded = KeyProof(
            keyCheckValue: KeyProof.substituteCheckValue(probe: "0a1b2c3d"), probe: "0a1b2c3d")
        #expect(recorded.keyCheckValue == "?0A1B2" && recorded.knownCheckValue == nil)
        #expect(KeyProof(keyCheckValue: "4EBA73", probe: "0a1b2c3d").matches(recorded))
        #expect(!KeyProof(keyCheckValue: "", probe: "0a1b2c3e").matches(recorded))
    }

    @Test func variantsHaveDistinctNames() {
        #expect(Set(KeyVariant.standard.map(\.name)).count == KeyVariant.standard.count)
        let secp256k1 = ObjectAttribute(CKA.EC_PARAMS, [6, 5, 0x2B, 0x81, 4, 0, 0x0A])
        #expect(KeyVariant(.ec, size: secp256k1).name == "ec-1.3.132.0.10")
        let modulus = ObjectAttribute(CKA.MODULUS, [0] + [UInt8](repeating: 0xFF, count: 256))
        #expect(KeyVariant(.rsa, attributes: [modulus]).name == "rsa2048")
    }
}
