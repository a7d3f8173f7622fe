import ClusterModel
import Foundation
import KeyCatalog
import ManagementFixture
import ManagementModel
import RecoveryKit
import Testing
import WireFormat

// Recovery shares, and the keys that a backup contains for them.

@Suite struct KeyBackupTests {
    private struct Share: Decodable {
        var number: UInt8
        var data: String
    }

    private struct Verification: Decodable {
        var keys: [Outcome]
    }

    private struct Outcome: Decodable {
        var label: String
        var result: String
    }

    /// Every key of the recording except the purged one.
    private let labels: Set = [
        "CMS MK 00", "CMS MK 01", "CMS MK 4105", "CMS MK 4106", "CMS MK 4107", "CMS MK 4108", "CMS MK 4109",
        "audit key", "storage key", "web", "small", "store", "tls", "suspended", "deactivated", "compromised",
        "destroyed",
    ]

    private func manifest(of name: String, in release: Release) throws -> BackupManifest {
        let line = try BackupEnvelope.open(release.bytes(name)).manifest
        return try JSONDecoder().decode(BackupManifest.self, from: Data(line))
    }

    private func recoveryKey(of release: Release, shares numbers: [Int]) throws -> RSAKey {
        var parts: [UInt8: [UInt8]] = [:]
        for number in numbers {
            let share = try JSONDecoder().decode(
                Share.self, from: Data(release.bytes("vault.share-\(number)")))
            parts[share.number] = Hex.decode(share.data)
        }
        return try RSAKey(privateDER: SecretSharing.combine(parts))
    }

    @Test(arguments: Release.sinceThird, [[1, 2], [1, 3], [2, 3]])
    func anyTwoSharesRecoverTheEnrolledKey(release: Release, shares: [Int]) async throws {
        let key = try recoveryKey(of: release, shares: shares)
        let body = try release.text("vault.pem").split(separator: "\n").dropFirst().dropLast().joined()
        #expect(Data(key.publicDER) == Data(base64Encoded: body))
        let enrolled = try await release.withStores("whole-log") { $0.catalog.recovery.recoveryKeys }
        #expect(enrolled.map(\.name) == ["vault"])
        #expect(enrolled.first?.fingerprint == key.publicKey.fingerprint)
        #expect(enrolled.first?.publicKey.modulus == key.publicKey.modulus)
    }

    @Test(arguments: Release.sinceThird)
    func wrappedKeysUnwrapToTheRecordedCheckValues(release: Release) async throws {
        let recoveryKey = try recoveryKey(of: release, shares: [1, 3])
        let fingerprint = recoveryKey.publicKey.fingerprint
        let manifest = try manifest(of: "catalog.backup", in: release)
        let catalog = try await release.withStores("whole-log") { $0.catalog }
        #expect(Set(manifest.keys.map(\.label)) == labels)
        var checkValues: [String: String] = [:]
        for key in manifest.keys {
            let record = try CBORDecoder.decode(ManagedKey.self, from: Hex.decode(key.record) ?? [])
            #expect(record == catalog.keys[key.id] && key.state == record.keyState.rawValue)
            let copy = try #require(key.copies[fingerprint]?.key)
            let escrowed = try #require(catalog.recovery.escrow[key.id]?[fingerprint].first?.key)
            #expect(WrappedCopy(escrowed) == key.copies[fingerprint])
            let opened = try OpenedKey(copy, secretBytes: key.bytes, with: recoveryKey)
            if let master = record.master { checkValues[key.label] = opened.checkValue(master.algorithm) }
            if key.label == "web" {
                #expect(opened.modulus?.count == 256 && opened.modulus.map { Hex.encode($0) } == key.modulus)
            }
        }
        #expect(
            checkValues.sorted { $0.key < $1.key }.map(\.value) == release.checkValues)
    }

    @Test(arguments: Release.sinceFourth)
    func sealedKeysUnwrapToTheirCheckValues(release: Release) async throws {
        let recoveryKey = try recoveryKey(of: release, shares: [2, 3])
        let manifest = try manifest(of: "sealed.backup", in: release)
        let masters = try await release.withStores("sealed") { $0.catalog.masterKeysInOrder }
        #expect(masters.count == 2)
        for stored in masters {
            let key = try #require(manifest.keys.first { $0.id == stored.operation })
            let copy = try #require(key.copies[recoveryKey.publicKey.fingerprint]?.key)
            let opened = try OpenedKey(copy, secretBytes: key.bytes, with: recoveryKey)
            let (master, generated) = (try #require(stored.master), try #require(stored.generated))
            #expect(opened.checkValue(master.algorithm) == generated.proof.keyCheckValue)
        }
    }

    /// Only the command reads share files with their checksums.
    @Test(arguments: Release.sinceThird)
    func theCommandVerifiesEveryKeyWithTheShares(release: Release) async throws {
        let file = { (name: String) in release.folder.appending(path: name).path }
        let shares = (1...3).flatMap { ["--share", file("vault.share-\($0)")] }
        let result = try await Command.run(
            Command.built("hsmcluster"),
            ["backup", "verify", file("catalog.backup"), "--output", "json"] + shares)
        try #require(result.status == 0, "\(result.standardError)")
        let keys = try JSONDecoder().decode(Verification.self, from: Data(result.standardOutput.utf8)).keys
        #expect(Set(keys.filter { $0.result == "verified" }.map(\.label)) == labels)
    }

    @Test(arguments: Release.sinceThird)
    func aBackupWithoutARecoveryKeyOpens(release: Release) async throws {
        let manifest = try manifest(of: "without-keys.backup", in: release)
        #expect(manifest.cluster == "local" && manifest.recoveryKeys.isEmpty && manifest.keys.isEmpty)
        let restored = try Catalog(rows: CatalogBackup(file: release.bytes("without-keys.backup")).rows)
        let stored = try await release.withStores("on-etcd") { $0.catalog }
        #expect(restored.masterKeysInOrder == stored.masterKeysInOrder)
        #expect(restored.partitions == stored.partitions)
    }
}
