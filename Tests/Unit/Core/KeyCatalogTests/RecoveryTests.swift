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
    private func addKey(
        _ number: UInt64, isMaster: Bool = false, in slot: SlotNumber? = nil, label: String? = nil,
        to ledger: inout Ledger
    ) -> KeyIdentity {
        var key = ApplicationKey.storageKey
        if let label { key.template.set(ObjectAttribute(CKA.LABEL, Array(label.utf8))) }
        let id = identifier(number)
        var order = ObjectOrder(
            requestID: id, operation: id, minimumReplicas: 2, repairSources: 2, createdAt: 0)
        order.owner = slot.map { ObjectOwner(partition: $0) }
        ledger.apply(isMaster ? intent(number) : .object(.generate(key), order))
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

    private func restored(_ old: Ledger, skipping: UInt16? = nil) throws -> Ledger {
        let backup = CatalogBackup(
            cluster: "test", node: NodeID(1), madeAt: 5, index: old.index, term: old.term,
            rows: old.catalog.allRows)
        var ledger = Ledger(catalog: try Catalog(rows: backup.rows), index: old.index, term: old.term.next)
        ledger.catalog.beginLineage(2, founder: NodeID(1), records: [], at: old.index)
        ledger.catalog.beginIncarnation(
            cluster: "test", from: backup, on: NodeID(1), at: 10, skippedLabels: skipping)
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

    @Test func aKeyIsPurgedOnlyAfterBothTheAnnouncedAndTheMeasuredTime() throws {
        let week: Int64 = 7 * 86_400
        var ledger = cluster()
        addKey(1, to: &ledger)
        func isPurged(at time: Int64) -> Bool {
            ledger.accepts(.expire(identifier(1)), at: time)
            return ledger.catalog.keys[identifier(1)]?.isDestroyed == true
        }
        ledger.change(1, .destroy)
        ledger.accepts(.recordElapsed(seconds: 0))
        ledger.accepts(.recordElapsed(seconds: week - 1))
        #expect(!isPurged(at: .max))
        // The delay starts again.
        ledger.change(1, .undelete)
        ledger.change(1, .destroy)
        #expect(!isPurged(at: .max))
        ledger.accepts(.recordElapsed(seconds: week))
        #expect(!isPurged(at: .max))
        ledger.accepts(.recordElapsed(seconds: 2 * week))
        #expect(try Catalog(rows: ledger.rows.values) == ledger.catalog)
        #expect(!isPurged(at: week - 1))
        #expect(isPurged(at: week))
    }

    @Test func aClockThatIsBehindDoesNotMakeADeletionTheOldest() {
        var ledger = cluster()
        ledger.accepts(.setPolicy(deletionDelay: nil, deletedKeyLimit: 2, rotationPeriod: nil))
        for (number, time): (UInt64, Int64) in [(1, 5_000), (2, 10), (3, 5_002)] {
            addKey(number, to: &ledger)
            ledger.accepts(.transition(identifier(number), .destroy, reason: "", isForced: false), at: time)
            ledger.accepts(.recordElapsed(seconds: Int64(number)))
        }
        #expect(ledger.catalog.recovery.deleted.sorted() == [2, 3].map(identifier))
    }

    @Test func aRestoreWithAClockThatIsBehindStillDoubtsEveryCard() throws {
        var cards = try CardLedger(keys: 2)
        cards.register(["0A"], key: .factory)
        let catalog = try restored(cards.ledger).catalog
        #expect(catalog.recovery.settings?.rollback?.at == cards.time)
        #expect(catalog.unconfirmedCards(thatMayHave: try catalog.knownKey(identifier(2))) == 1)
    }

    @Test func skippedLabelsAreReservedInBothRanges() throws {
        var old = cluster()
        addKey(1, isMaster: true, to: &old)
        let catalog = try restored(old, skipping: 5).catalog
        let labels: [KeyLabel.Reading] = [.generated(4_104), .generated(4_105), .copied(4), .copied(5)]
        #expect(labels.map(catalog.reservedLabels.contains) == [true, false, true, false])
        #expect([true, false].allSatisfy { catalog.lostLabelsRefusal(isSoftware: $0) == nil })
    }

    @Test func onlyAnOperatorAccountsForTheLabelsOfARefilledHSM() throws {
        var old = cluster()
        let transportKey = TransportPublicKey(modulus: [1], publicExponent: [3])
        old.apply(.enrolEndpoint(a, serialNumber: "1", tokenLabel: "a", transportKey: transportKey))
        for number: UInt64 in 1...2 { addKey(number, isMaster: true, to: &old) }
        var ledger = try restored(old)
        #expect(ledger.catalog.needsLabelSearch && ledger.catalog.unsearchableEndpoints.isEmpty)
        ledger.accepts(.refill([a]))
        let another = TransportPublicKey(modulus: [2], publicExponent: [3])
        ledger.apply(.enrolEndpoint(a, serialNumber: "1", tokenLabel: "a", transportKey: another))
        #expect(ledger.catalog.unsearchableEndpoints == [a])
        // A backup of this state still lacks the labels.
        #expect(try restored(ledger).catalog.unsearchableEndpoints == [a])

        let labels = ["web", "CMS MK 4099", "CMS MK 07"]
        #expect(labels.map { ledger.accepts(.reserveLabels(through: $0)) } == [false, false, true])
        #expect(ledger.catalog.lostLabelsRefusal(isSoftware: false) != nil)
        ledger.accepts(.reserveLabels(through: "CMS MK 4110"))
        #expect(ledger.catalog.lostLabelsRefusal(isSoftware: false) == nil)
        #expect(ledger.catalog.reservedLabels.highestGenerated == 4_110)
        #expect(
            [false, true].map { ledger.catalog.isReserved("CMS MK 11", forImport: $0) } == [true, false])
    }

    @Test func aSearchOfTheHSMsDoesNotAccountForSoftwareKeys() throws {
        var ledger = try restored(Ledger())
        ledger.accepts(.finishLabelSearch(ReservedLabels()))
        #expect(
            [true, false].map { ledger.catalog.lostLabelsRefusal(isSoftware: $0) != nil } == [true, false])
        ledger.accepts(.reserveLabels(through: "CMS MK 03"))
        #expect(ledger.catalog.lostLabelsRefusal(isSoftware: true) == nil)
        #expect(ledger.catalog.reservedLabels.nextCopied == 4)
    }

    @Test func onlyAnOperatorAccountsForThePartitionLabelsOfLostApplicationKeys() throws {
        var old = cluster()
        old.apply(
            .partitions(.create(name: "cms", tokenLabel: "cms", PartitionSettings()), identifier(50)))
        let slot = try #require(old.catalog.partitions.named("cms")?.slot)
        addKey(1, in: slot, label: "CMS MK 4100", to: &old)
        func free(_ ledger: Ledger) -> [String] {
            ["web", "CMS MK 00", "CMS MK 4109", "CMS MK 4110", "CMS MK 4111"].filter {
                ledger.catalog.lostLabelRefusal(for: [ObjectAttribute(CKA.LABEL, Array($0.utf8))], in: slot)
                    == nil
            }
        }
        var ledger = try restored(old)
        #expect(free(ledger) == ["web"])
        ledger.accepts(.finishLabelSearch(ReservedLabels(), foundApplicationKeys: false))
        #expect(free(ledger) == ["web"] && ledger.catalog.partitionLabelsRefusal != nil)
        let first = [ObjectAttribute(CKA.LABEL, Array("CMS MK 00".utf8))]
        #expect(ledger.catalog.lostLabelRefusal(for: first, in: slot + 1) == nil)

        #expect(free(try restored(old, skipping: 3)) == ["web"])
        ledger = try restored(old)
        ledger.accepts(.reserveLabels(through: "CMS MK 4200"))
        #expect(free(ledger) == ["web"])

        ledger = try restored(old)
        ledger.accepts(.finishLabelSearch(ReservedLabels(), foundApplicationKeys: true))
        #expect(ledger.catalog.partitionLabelsRefusal?.advice.contains("--partition cms") == true)
        let statements = [
            ("CMS MK 4110", "other"), ("CMS MK 4099", "cms"), ("CMS MK 07", "cms"), ("none", "cms"),
        ]
        #expect(statements.filter { ledger.accepts(.reserveLabels(through: $0, partition: $1)) }.isEmpty)
        ledger.accepts(.reserveLabels(through: "CMS MK 4110", partition: "cms"))
        #expect(free(ledger) == ["web", "CMS MK 4111"])
        ledger.apply(
            .partitions(.create(name: "new", tokenLabel: "new", PartitionSettings()), identifier(51)))
        #expect(ledger.catalog.lostLabelRefusal(for: first, in: slot + 1) != nil)
        ledger.accepts(.reserveLabels(through: "none", partition: "new"))
        #expect(ledger.catalog.lostLabelRefusal(for: first, in: slot + 1) == nil)
        #expect(ledger.catalog.reservedLabels == ReservedLabels())
        #expect(free(try restored(ledger)) == ["web"])
    }

    @Test func aPartitionLabelStaysWithItsKeyAfterAPurgeARenameOrAMove() throws {
        var ledger = cluster(isNew: false)
        for (name, request): (String, UInt64) in [("cms", 50), ("other", 51)] {
            ledger.apply(
                .partitions(.create(name: name, tokenLabel: name, PartitionSettings()), identifier(request)))
        }
        let slot = try #require(ledger.catalog.partitions.named("cms")?.slot)
        func label(_ number: UInt64) -> [ObjectAttribute] {
            [ObjectAttribute(CKA.LABEL, Array("CMS MK 0\(number)".utf8))]
        }
        func key(_ number: UInt64) throws -> ManagedKey { try ledger.catalog.knownKey(identifier(number)) }
        for number: UInt64 in 1...3 { addKey(number, in: slot, label: "CMS MK 0\(number)", to: &ledger) }
        addKey(4, in: slot + 1, label: "CMS MK 01", to: &ledger)
        let (renamed, moved, namesake) = (try key(2).number, try key(3).number, try key(4).number)
        var order = ObjectOrder(
            requestID: identifier(52), operation: identifier(52), minimumReplicas: 2, repairSources: 2,
            createdAt: 0)
        order.owner = ObjectOwner(partition: slot)
        ledger.change(1, .destroy)
        ledger.apply(
            .object(.change(number: renamed, [ObjectAttribute(CKA.LABEL, Array("old".utf8))]), order))
        ledger.apply(.partitions(.move(numbers: [moved], to: "other"), identifier(53)))
        #expect(try key(1).isDestroyed && key(2).applicationLabel == "old" && key(3).partition == slot + 1)

        let catalog = try Catalog(rows: ledger.rows.values)
        func free(in slot: SlotNumber, for key: ManagedKey? = nil) -> [UInt64] {
            (1...4).filter { catalog.labelRefusal(for: label($0), in: slot, key: key) == nil }
        }
        #expect(free(in: slot) == [4])
        #expect(free(in: slot + 1) == [2, 4])
        #expect(try free(in: slot, for: key(2)) == [2, 4])
        #expect(catalog.labelRefusal(toMove: [moved], to: "cms") == nil)
        #expect(catalog.labelRefusal(toMove: [namesake], to: "cms") == .labelTaken("CMS MK 01"))
    }

    @Test func anOlderEntryForARecoveryBlocksNoLabels() {
        for (command, blocks): (RecoveryCommand, Bool) in [
            (.noteRecovery, false), (.noteRecoveryAndLostLabels, true),
        ] {
            var ledger = cluster()
            ledger.catalog.beginLineage(2, founder: NodeID(1), records: [], at: ledger.index)
            ledger.accepts(command)
            #expect(
                ledger.catalog.needsLabelSearch == blocks && command.description.version == (blocks ? 13 : 11)
            )
        }
    }

    @Test func aRecoveredStorageKeyIsHiddenAndNeverDisplacesAnother() throws {
        var ledger = try restored(cluster())
        let found = [1, 2].map { (number: UInt64) in
            let operation = ledger.catalog.storageKeyRequest.operation(from: identifier(number << 8))
            let identity = KeyIdentity(operation: operation, term: Term(1), attempt: 1)
            var key = ManagedKey(found: identity, label: "HSMCluster key \(number)", .storageKey, at: 10)
            _ = key.addFound(identity, on: a, proof, isExtractable: true, at: 10)
            return key
        }
        #expect(found.map { ledger.accepts(.recover($0)) } == [true, true])
        let keys = try found.map { try ledger.catalog.knownKey($0.operation) }
        #expect(ledger.catalog.storageKey?.operation == found[0].operation && ledger.catalog.auditKey == nil)
        #expect(keys.allSatisfy { $0.state == .usable && !$0.isShown && $0.displayName == "storage key" })
    }

    @Test func theLimitPurgesTheOldestApplicationKeyAndNeverAMasterKey() {
        var ledger = cluster()
        ledger.accepts(.setPolicy(deletionDelay: nil, deletedKeyLimit: 2, rotationPeriod: nil))
        for number: UInt64 in 1...5 { addKey(number, isMaster: number <= 2, to: &ledger) }
        for number: UInt64 in 1...5 { ledger.change(number, .destroy) }
        #expect(ledger.catalog.recovery.deleted.sorted() == [1, 4, 5].map(identifier))
        #expect(ledger.catalog.activeMasterKey?.keyState == .active)
    }

    @Test func onePartitionDoesNotPurgeTheDeletedKeysOfAnother() {
        var ledger = cluster()
        ledger.accepts(.setPolicy(deletionDelay: nil, deletedKeyLimit: 3, rotationPeriod: nil))
        ledger.apply(
            .partitions(.create(name: "web", tokenLabel: "web", PartitionSettings(quota: 9)), identifier(50)))
        for number: UInt64 in 1...6 {
            addKey(number, in: number == 1 ? 1 : 2, to: &ledger)
            ledger.change(number, .destroy)
        }
        #expect(ledger.catalog.recovery.deleted.sorted() == [1, 5, 6].map(identifier))
    }

    @Test func onlyTheClustersOwnKeysAreMarkedOnTheTokens() {
        let own = Catalog().storageKeyRequest
        let operations = [1, 2].map { own.operation(from: identifier($0)) }
        #expect(operations[0].isReserved && operations[0] != operations[1])
        #expect(identifier(9).operation(from: identifier(1)) == identifier(1))
    }

    @Test func everyDualControlRuleCoversRecoveryKeys() {
        #expect(ApprovalAction.allCases.allSatisfy { ApprovalAction.recoveryKeys.isRequired(by: [$0]) })
        #expect(!ApprovalAction.recoveryKeys.isRequired(by: []))
    }

    @Test(arguments: [true, false])
    func aKeyThatACardMayHaveReceivedAfterTheBackupIsNotDestroyed(isForced: Bool) throws {
        var cards = try CardLedger(keys: 2)
        cards.time = 0
        cards.register(["0A"], key: .factory)
        cards.ledger = try restored(cards.ledger)
        cards.ledger.accepts(
            .recordOwnership(
                a, serialNumber: "1", TokenOwnership(marker: nil, isOwned: true, isZeroized: false)))
        try cards.addMasterKey(3)
        // The first key had been superseded before the backup.
        let results = [1, 2].map { cards.ledger.change($0, .destroy) }
        #expect(results == [true, false])

        if !isForced {
            let name = CredentialName(type: "staff", serial: "0A")
            cards.run(.beginTrial(name, challenge: [], triesLeft: 3))
            cards.run(.reportTrial(name, number: 1, isAccepted: true))
        }
        cards.ledger.accepts(.transition(identifier(2), .destroy, reason: "", isForced: isForced))
        #expect(cards.ledger.catalog.keys[identifier(2)]?.keyState == .destroyed)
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

    @Test(arguments: [true, false])
    func aKeyReturnsOnlyIfItsNameIsFree(isDelayed: Bool) throws {
        var ledger = cluster(isNew: isDelayed)
        addKey(1, label: "web", to: &ledger)
        let saved = try ledger.catalog.knownKey(identifier(1))
        ledger.change(1, .destroy)
        addKey(2, label: "web", to: &ledger)
        let command: RecoveryCommand =
            isDelayed ? .transition(identifier(1), .undelete, reason: "", isForced: false) : .reinstate(saved)
        let whileTaken = ledger.accepts(command)
        ledger.change(2, .destroy)
        let whenFree = ledger.accepts(command)
        #expect(!whileTaken && whenFree)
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
