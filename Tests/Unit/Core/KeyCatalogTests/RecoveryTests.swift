import ClusterModel
import Testing

@testable import KeyCatalog

// The catalog's rules for restores, deletion, key states and sources.

@Suite struct RecoveryTests {
    private let a = EndpointName("hsm-a"), b = EndpointName("hsm-b"), c = EndpointName("hsm-c")

    private func cluster(isNew: Bool = true) -> Ledger {
        var ledger = prepared()
        ledger.accepts(.establish(TokenOwner(cluster: "test", clusterID: 7, incarnation: 1), isNew: isNew))
        return ledger
    }

    /// A key with sources on hsm-a and hsm-b, and a restricted replica on hsm-c.
    @discardableResult
    private func addKey(_ number: UInt64, isMaster: Bool = false, to ledger: inout Ledger) -> KeyIdentity {
        let id = identifier(number)
        let order = ObjectOrder(
            requestID: id, operation: id, minimumReplicas: 2, repairSources: 2, createdAt: 0)
        ledger.apply(isMaster ? intent(number) : .object(.generate(.storageKey), order))
        ledger.apply(.beginAttempt(id, endpoint: a))
        let identity = KeyIdentity(operation: id, term: ledger.term, attempt: 1)
        ledger.apply(.recordGenerated(id, identity: identity, endpoint: a, proof: proof, at: 1))
        for name in [b, c] {
            ledger.apply(
                .recordReplica(
                    id, identity: identity, endpoint: name, proof: proof, isExtractable: name == b, at: 1))
        }
        ledger.apply(.activateKey(id, identity: identity, keyCheckValue: proof.keyCheckValue))
        return identity
    }

    private func restored(_ old: Ledger) throws -> Ledger {
        let backup = CatalogBackup(
            cluster: "test", node: NodeID(1), madeAt: 5, index: old.index, term: old.term,
            rows: old.catalog.allRows)
        var ledger = Ledger(catalog: try Catalog(rows: backup.rows), index: old.index, term: old.term.next)
        ledger.catalog.beginLineage(2, founder: NodeID(1), records: [], at: old.index)
        ledger.catalog.beginIncarnation(cluster: "test", from: backup, on: NodeID(1), at: 10)
        return ledger
    }

    @Test(arguments: [true, false])
    func onlyANewClusterDelaysDeletion(isNew: Bool) throws {
        var ledger = cluster(isNew: isNew)
        let identity = addKey(1, to: &ledger)
        ledger.change(1, .destroy)
        ledger.accepts(.expire(identifier(1)), at: 7 * 86_400 - 1)
        #expect(ledger.catalog.isOrphan(identity) == !isNew)
        #expect(try Catalog(rows: ledger.rows.values) == ledger.catalog)
        ledger.accepts(.expire(identifier(1)), at: 7 * 86_400)
        #expect(ledger.catalog.openOrphans.count == 3)
    }

    @Test func theLimitPurgesTheOldestApplicationKeyAndNeverAMasterKey() {
        var ledger = cluster()
        ledger.accepts(.setPolicy(deletionDelay: nil, deletedKeyLimit: 2, rotationPeriod: nil))
        for number: UInt64 in 1...5 { addKey(number, isMaster: number <= 2, to: &ledger) }
        for number: UInt64 in 1...5 { ledger.change(number, .destroy) }
        #expect(ledger.catalog.recovery.deleted.sorted() == [1, 4, 5].map(identifier))
        #expect(ledger.catalog.activeMasterKey?.keyState == .active)
    }

    @Test func transitionsFollowTheStandard() {
        let steps: [KeyTransition] = [.activate, .suspend, .deactivate, .compromise, .destroy]
        let table = steps.map { first in
            steps.map { second in
                var ledger = cluster()
                addKey(1, to: &ledger)
                ledger.change(1, first)
                return ledger.change(1, second) ? "x" : "-"
            }.joined()
        }
        #expect(table == ["xxxxx", "xxxxx", "--xxx", "---xx", "----x"])
    }

    @Test func aRestoreQuarantinesWhatTheLostHistoryMayHaveKept() throws {
        var old = cluster()
        let pending = try generate(1, in: &old)
        let laterAttempt = KeyIdentity(operation: pending.operation, term: Term(9), attempt: 2)
        let (deleted, purged) = (addKey(2, to: &old), addKey(3, to: &old))
        for number: UInt64 in [2, 3] { old.change(number, .destroy) }
        old.change(3, .purge)

        var ledger = try restored(old)
        ledger.accepts(.expire(identifier(2)), at: .max)
        let orphans = [pending, laterAttempt, deleted, purged].filter(ledger.catalog.isOrphan)
        #expect(orphans.isEmpty && ledger.catalog.openOrphans.isEmpty)
        #expect(throws: CatalogRefusal.labelTaken("CMS MK 4099")) { try ledger.catalog.claim("CMS MK 4099") }

        let whileReadOnly = ledger.change(2, .purge)
        ledger.accepts(
            .recordOwnership(
                a, serialNumber: "1", TokenOwnership(marker: nil, isOwned: true, isZeroized: false)))
        ledger.change(2, .purge)
        #expect(!whileReadOnly && ledger.catalog.isOrphan(deleted))
    }

    @Test func aReinstatedKeyKeepsItsLastStateAndEscapesItsDestruction() throws {
        var ledger = cluster(isNew: false)
        let old = addKey(1, to: &ledger)
        let saved = try ledger.catalog.knownKey(old.operation)
        ledger.change(1, .compromise)
        ledger.change(1, .destroy)
        var forged = saved
        forged.generated?.proof.probe = "01"
        let results = [forged, saved].map { ledger.accepts(.reinstate($0)) }
        #expect(results == [false, true])
        let key = try ledger.catalog.knownKey(old.operation)
        #expect(key.keyState == .compromised && ledger.catalog.isOrphan(old))
    }

    @Test func aStandbySourceIsDemotedOnlyWhenTheDrainedOneIsBack() {
        var ledger = cluster()
        let identity = addKey(1, to: &ledger)
        let id = identity.operation
        ledger.apply(.drainEndpoint(a))
        ledger.apply(
            .recordReplica(id, identity: identity, endpoint: c, proof: proof, isExtractable: true, at: 2))
        var results = [ledger.accepts(.demoteSource(id, c))]
        ledger.apply(.enableEndpoint(a))
        results += [b, c].map { ledger.accepts(.demoteSource(id, $0)) }
        #expect(results == [false, false, true])
    }

    @Test func aRemovedHSMStaysAnUnconfirmedHolder() throws {
        var ledger = cluster(isNew: false)
        let identity = addKey(1, to: &ledger)
        ledger.apply(.removeEndpoint(c, isForced: false))
        ledger.change(1, .destroy)
        ledger.accepts(.confirmDestruction(identity, a))
        let holders = ledger.catalog.unconfirmedHolders(of: try ledger.catalog.knownKey(identity.operation))
        #expect(holders.map(\.endpoint) == ["hsm-b", "hsm-c"])
    }
}

extension Ledger {
    @discardableResult
    fileprivate mutating func accepts(_ command: RecoveryCommand, at time: Int64 = 0) -> Bool {
        if case .refused = apply(.recovery(command, at: time)) { false } else { true }
    }

    @discardableResult
    fileprivate mutating func change(_ number: UInt64, _ transition: KeyTransition) -> Bool {
        accepts(.transition(identifier(number), transition, reason: "", isForced: false))
    }
}
