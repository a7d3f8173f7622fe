import ClusterModel
import KeyCatalog
import Testing

// The catalog's partitions, application users and key states.

@Suite struct PartitionAndUserTests {
    @Test(arguments: Release.sinceThird, ["whole-log", "with-snapshot"])
    func partitionsKeepTheirSettingsAndContents(release: Release, archive: String) async throws {
        let catalog = try await release.withStores(archive) { $0.catalog }
        var web = Partition(slot: 2, name: "web")
        (web.tokenLabel, web.quota, web.allowsExport) = ("Web Servers", 50, true)
        var mail = Partition(slot: 3, name: "mail")
        (mail.tokenLabel, mail.quota, mail.allowsSingleReplica) = ("mail", 1_000, true)
        #expect(catalog.partitions.all == [Partition(slot: 1, name: "default"), web, mail])
        // The slot of the deleted partition stays used.
        #expect(catalog.partitions.lastSlot == 4)
        #expect(catalog.partitions.requiresLogin && catalog.partitions.hidesDefaultPartition)
        let keys = catalog.keysInOrder.filter { $0.application != nil }
        #expect(
            keys.map { "\($0.partition) \($0.displayName)" } == [
                "1 audit key", "1 web", "1 small", "1 store", "2 tls", "1 storage key", "3 suspended",
                "3 deactivated", "3 compromised", "3 destroyed", "3 purged",
            ])
        #expect(
            catalog.objectsInOrder.map { "\($0.partition) \($0.labelText)" } == [
                "1 own", "1 note", "1 default-secret", "2 web-secret", "2 moved-secret",
            ])
        let uses = catalog.keyUse[try catalog.applicationKey("tls").operation]
        #expect(uses?.map { "\($0.user) \($0.count)" } == ["nginx 1"])
    }

    @Test(arguments: Release.sinceThird)
    func usersKeepTheirStates(release: Release) async throws {
        let registry = try await release.withStores("whole-log") { $0.catalog.partitions }
        #expect(
            registry.users.mapValues { "\($0.partition) \($0.role.rawValue)" } == [
                "cms": "1 user", "nginx": "2 user", "postfix": "3 observer", "disabled": "2 user",
                "reenabled": "2 use-only",
            ])
        #expect(registry.users.values.filter { $0.isDisabled == true }.map(\.name) == ["disabled"])
        #expect(registry.removedUsers == ["removed"])
        let rotated = try #require(registry.users["postfix"])
        let expiry = try #require(rotated.previousExpiresAt)
        #expect(rotated.acceptedHashes(slot: 3, from: .certificate("mail-1"), at: expiry - 1).count == 2)
        #expect(
            rotated.acceptedHashes(slot: 3, from: .certificate("mail-1"), at: expiry) == [
                rotated.passwordHash
            ])
        #expect(rotated.acceptedHashes(slot: 3, from: .unknown, at: expiry).isEmpty)
    }

    @Test(arguments: Release.sinceThird)
    func keysKeepTheirStates(release: Release) async throws {
        let catalog = try await release.withStores("whole-log") { $0.catalog }
        let delay: Int64 = 30 * 86_400
        let policy = catalog.recovery.policy
        #expect(policy.deletionDelaySeconds == delay && policy.deletedKeyLimit == 10)
        #expect(policy.rotationPeriodSeconds == 730 * 86_400)
        #expect(try catalog.applicationKey("tls").keyState == .active)
        for state in [KeyState.suspended, .deactivated, .compromised, .destroyed] {
            #expect(try catalog.applicationKey(state.rawValue).keyState == state)
        }
        let suspension = catalog.history(of: try catalog.applicationKey("suspended")).last {
            $0.kind == .state
        }
        #expect(suspension?.subject == "suspended" && suspension?.cause?.reason == "incident 4711")

        let destroyed = try catalog.applicationKey("destroyed")
        let destroyedAt = try #require(destroyed.lifecycle?.destroyedAt)
        #expect(destroyed.isDeleted && destroyed.verifiedEndpoints.count == 3)
        #expect(destroyed.lifecycle?.purgeAt == destroyedAt + delay)
        #expect(catalog.recovery.deleted == [destroyed.operation])
        let purged = try catalog.applicationKey("purged")
        #expect(purged.isDestroyed && catalog.unconfirmedHolders(of: purged).isEmpty)
    }
}
