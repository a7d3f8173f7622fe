import ClusterModel
import Foundation
import KeyCatalog
import PKCS11
import Raft
import SoftwareVault
import Storage
import Testing

// What a node of the release has on its disk, opened as a node of this version opens it.

@Suite struct StoredStateTests {
    /// CKA_LABEL.
    private let label: UInt64 = 3

    @Test(arguments: Release.all)
    func keysOfEveryKindAreThere(release: Release) async throws {
        try await release.withStores("whole-log") { stores in
            let catalog = stores.catalog
            let masters = catalog.masterKeysInOrder
            #expect(
                catalog.masterKeys.map { "\($0.label): \($0.algorithm.rawValue), \($0.comment)" } == [
                    "CMS MK 00: des-ede2, ", "CMS MK 01: des-ede3, sealed", "CMS MK 4105: aes128, adopted",
                    "CMS MK 4106: aes256, made in an HSM", "CMS MK 4107: aes192, from a component",
                    "CMS MK 4108: aes128, wrapped", "CMS MK 4109: aes128, the last one",
                ])
            #expect(
                masters.map { $0.generated?.proof.keyCheckValue } == release.checkValues)
            #expect(masters.allSatisfy { $0.state == .usable && $0.verifiedEndpoints.count == 3 })
            #expect(catalog.activeMasterKey?.label == "CMS MK 4109")
            #expect(catalog.activeKeyStore?.name == "HSM Keystore" && catalog.keyStores.count == 2)
            // PartitionAndUserTests checks the keys and objects of later recordings.
            guard !release.isSinceThird else { return }
            let slots = Set(catalog.keysInOrder.map(\.partition) + catalog.objectsInOrder.map(\.partition))
            #expect(slots == [Partition.defaultSlot])
            #expect(!catalog.partitions.requiresLogin && !catalog.partitions.hidesDefaultPartition)
            // The pair that signs the audit has no name.
            let names = catalog.keysInOrder.compactMap(\.application).map { $0.template.value(label) ?? [] }
            #expect(names == ["", "web", "small", "store"].map { Array($0.utf8) })
            let objects = catalog.objectsInOrder.map { $0.attributes.value(label) ?? [] }
            #expect(objects == ["own", "note"].map { Array($0.utf8) })
        }
    }

    @Sendable private func passphrase() throws(EndpointFailure) -> SecretBytes {
        var bytes = Array("a throw-away passphrase".utf8)
        guard let secret = SecretBytes(moving: &bytes) else {
            throw EndpointFailure(.pinUnavailable, detail: "the passphrase is too long")
        }
        return secret
    }

    /// The vault opens what the release has sealed, and finds the keys' check values.
    @Test(arguments: Release.all)
    func sealedKeysAreOpened(release: Release) async throws {
        let vault = SoftwareVault(
            SoftwareVault.Source(fingerprint: { nil }, read: passphrase, readStored: passphrase))
        try await release.withStores("whole-log") { stores in
            let software = stores.catalog.keyStores["System Keystore"]?.software
            let parameters = try #require(software)
            let sealed = stores.catalog.masterKeysInOrder.filter { $0.sealed != nil }
            #expect(sealed.map(\.label) == ["CMS MK 00", "CMS MK 01"])
            for key in sealed {
                let value = try #require(key.sealed)
                let proof = try #require(key.generated).proof
                #expect(try vault.perform(.verify(parameters, value)) == .proof(proof))
            }
        }
    }

    @Test(arguments: Release.all)
    func cardsAccountsAndWhatWasDecidedAreThere(release: Release) async throws {
        try await release.withStores("whole-log") { stores in
            let catalog = stores.catalog
            let card = try catalog.credentialView(CredentialName(type: "staff", serial: "0A1B2C3D"))
            #expect(card.holder == "A. Example" && card.masterKey == "CMS MK 4108" && card.isUpdateNeeded)
            #expect(catalog.credentials.directory.count == 46)
            #expect(
                catalog.access.accounts.mapValues(\.roles) == [
                    "anna": [.administrator], "carl": [.auditor, .custodian], "cms": [.frontEnd],
                ])
            #expect(catalog.access.accounts["cms"]?.tokens.map(\.comment) == ["front end 2"])
            #expect(catalog.access.rules.approvals == [.generate] && catalog.access.approvals.count == 1)
            #expect(catalog.audit.count == release.auditRecords)
            // The three replicas of the purged key are removed as orphans too.
            #expect(catalog.orphans.count == (release.isSinceThird ? 4 : 1))
            #expect(catalog.orphans.values.allSatisfy { $0.state == .destroyed })
            #expect(catalog.membership?.former == [NodeID(4)])
        }
    }

    /// No backup of the first release was recorded.
    @Test(arguments: Release.all.dropFirst())
    func aBackupOpensWithEverythingInIt(release: Release) async throws {
        let file = try Data(contentsOf: release.folder.appending(path: "catalog.backup"))
        let backup = try CatalogBackup(file: Array(file))
        let restored = try Catalog(rows: backup.rows)
        #expect(backup.cluster == "local" && restored.credentials.directory.count == 46)
        #expect(restored.masterKeysInOrder.map { $0.generated?.proof.keyCheckValue } == release.checkValues)
        try await release.withStores("whole-log") { stores in
            #expect(restored.keys == stores.catalog.keys)
            #expect(restored.objectsInOrder == stores.catalog.objectsInOrder)
            #expect(restored.access.accounts == stores.catalog.access.accounts)
            #expect(restored.partitions == stores.catalog.partitions)
            #expect(restored.recovery == stores.catalog.recovery)
        }
    }

    /// Nodes of both versions apply the same entries while a cluster is being upgraded.
    @Test(arguments: Release.all)
    func theWholeLogGivesTheCatalogThatWasStored(release: Release) async throws {
        try await release.withStores("whole-log") { stores in
            var catalog = Catalog()
            #expect(stores.recovered.snapshot == nil && stores.recovered.entries.count == release.logEntries)
            try catalog.replay(stores.recovered.entries.filter { $0.index <= stores.appliedIndex })
            #expect(catalog.allRows == stores.catalog.allRows)
        }
    }

    @Test(arguments: Release.all)
    func aLogBehindASnapshotGoesOn(release: Release) async throws {
        try await release.withStores("with-snapshot") { stores in
            let snapshot = try #require(stores.recovered.snapshot)
            #expect(
                snapshot.lastIndex == LogIndex(release.snapshotIndex)
                    && stores.recovered.entries.count == release.entriesAfterSnapshot)
            let card = try stores.catalog.credentialView(CredentialName(type: "visitor", serial: "V-3"))
            #expect(card.holder == "behind the snapshot")
            // The next entry goes behind them.
            let last = try #require(stores.recovered.entries.last)
            let next = LogEntry(term: last.term, index: last.index.next, payload: .command([0xF6]))
            try stores.log.write(hardState: nil, truncateFrom: nil, entries: [next])
        }
    }
}
