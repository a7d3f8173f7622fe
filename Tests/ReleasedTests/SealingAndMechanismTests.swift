import ClusterModel
import Foundation
import KeyCatalog
import OperationWire
import Testing

// The catalog of the cluster with sealed replication and declared mechanisms.

@Suite struct SealingAndMechanismTests {
    private let declared = [
        VendorMechanism(
            type: 0x8000_0B01, name: "CKM_ACME_KDF", vendors: ["acme", "softhsm"],
            layout: "key, pointer, length"),
        VendorMechanism(
            type: 0x8000_0B02, name: "CKM_ACME_WRAP", vendors: ["acme"], layout: "optional bytes(4-16)"),
    ]

    @Test(arguments: Release.sinceFourth)
    func theDatabaseAndTheBackupKeepSealedKeysAndDeclarations(release: Release) async throws {
        let stored = try await release.withStores("sealed") { $0.catalog }
        let restored = try Catalog(rows: CatalogBackup(file: release.bytes("sealed.backup")).rows)
        for catalog in [stored, restored] {
            #expect(catalog.declaredMechanisms == declared)
            #expect(catalog.sealsKeys)
            #expect(catalog.trustedDestinations.map(\.name) == ["hsm-a", "hsm-b", "vault"])
            for name in catalog.sealingEndpoints {
                #expect(catalog.sealingProblem(of: name) == nil)
                #expect(catalog.unexpectedTrust(on: name).isEmpty)
            }
            // The first key was converted, and the second was created sealed.
            let keys = catalog.masterKeysInOrder
            #expect(keys.map { $0.sealedSince == $0.createdAt } == [false, true])
            #expect(keys.allSatisfy { $0.sealedSince != nil && $0.verifiedEndpoints.count == 2 })
        }
    }

    @Test(arguments: Release.sinceFourth)
    func theLogReplaysToTheStoredCatalog(release: Release) async throws {
        try await release.withStores("sealed") { stores in
            var catalog = Catalog()
            try catalog.replay(stores.recovered.entries.filter { $0.index <= stores.appliedIndex })
            #expect(catalog.allRows == stores.catalog.allRows)
        }
    }

    @Test(arguments: Release.sinceFourth)
    func theKeyPolicyKeepsTheDeclarations(release: Release) async throws {
        let bytes = try await release.withNode("sealed") {
            try Data(contentsOf: $0.appending(path: "run/key-policy"))
        }
        #expect(try KeyPolicy(decoding: Array(bytes)).declaredMechanisms == declared)
    }
}
