import ClusterModel
import Testing

@testable import KeyCatalog

// Early purges, removed uses, linked copies and key activity, with and without `Catalog.hasKeySafeguards`.

private struct Keys {
    var ledger = prepared()
    var catalog: Catalog { ledger.catalog }

    init(limit: Int = 256, hasSafeguards: Bool = true) {
        apply(.establish(TokenOwner(cluster: "test", clusterID: 7, incarnation: 1), isNew: true))
        apply(.setPolicy(deletionDelay: nil, deletedKeyLimit: limit, rotationPeriod: nil))
        if hasSafeguards { apply(.enableKeySafeguards) }
        ledger.apply(
            .partitions(.create(name: "web", tokenLabel: "web", PartitionSettings()), identifier(5_000)))
    }

    subscript(id: UInt64) -> ManagedKey? { catalog.keys[identifier(id)] }
    var deleted: [OperationID] { catalog.recovery.deleted.sorted() }

    @discardableResult
    mutating func apply(_ command: RecoveryCommand, at time: Int64 = 0) -> CatalogOutcome {
        ledger.apply(.recovery(command, at: time))
    }

    mutating func change(_ id: UInt64, _ transition: KeyTransition, at time: Int64 = 0) {
        apply(.transition(identifier(id), transition, reason: "", isForced: false), at: time)
    }

    func order(
        _ id: UInt64, in slot: SlotNumber = 1, by creator: String = "application cms", at time: Int64 = 0
    )
        -> ObjectOrder
    {
        var order = ObjectOrder(
            requestID: identifier(id), operation: identifier(id), minimumReplicas: 1, repairSources: 1,
            createdAt: time)
        order.owner = ObjectOwner(partition: slot, creator: creator)
        return order
    }

    mutating func add(
        _ id: UInt64, in slot: SlotNumber = 1, by creator: String = "application cms", at time: Int64 = 0,
        from origin: KeyOrigin? = nil
    ) {
        var key = ApplicationKey.storageKey
        key.template.set(ObjectAttribute(CKA.DECRYPT, true))
        key.origin = origin
        let (operation, endpoint) = (identifier(id), EndpointName("hsm-a"))
        let command = CatalogCommand.object(.generate(key), order(id, in: slot, by: creator, at: time))
        ledger.apply(command)
        ledger.apply(.beginAttempt(operation, endpoint: endpoint))
        let identity = KeyIdentity(operation: operation, term: ledger.term, attempt: 1)
        ledger.apply(.recordGenerated(operation, identity: identity, endpoint: endpoint, proof: proof, at: 1))
        ledger.apply(.activateKey(operation, identity: identity, keyCheckValue: proof.keyCheckValue))
    }

    func setting(_ attribute: ObjectAttribute, of id: UInt64) -> CatalogCommand {
        .object(.change(number: self[id]?.number ?? 0, [attribute]), order(9_000))
    }

    func events(_ kind: KeyEvent.Kind, of id: UInt64) -> [KeyEvent] {
        self[id].map(catalog.history)?.filter { $0.kind == kind } ?? []
    }
}

@Suite struct KeySafeguardTests {
    @Test(arguments: [1, 2] as [SlotNumber])
    func temporaryKeysDoNotDisplaceOthers(slot: SlotNumber) {
        var keys = Keys(limit: 5)
        keys.add(1, at: 0)
        keys.add(2, by: "admin", at: 9_999)
        keys.add(3, at: 9_999)
        keys.change(3, .suspend)
        keys.add(4, in: slot, at: 9_980)
        for id: UInt64 in 1...4 { keys.change(id, .destroy, at: 10_000) }
        for id: UInt64 in 5...20 {
            keys.add(id, in: slot, at: 10_001)
            keys.change(id, .destroy, at: 10_003)
        }
        #expect(keys.deleted == [1, 2, 3, 4, 20].map(identifier))
    }

    @Test func limitHoldsWithoutTemporaryKeys() {
        var keys = Keys(limit: 2)
        for id: UInt64 in 1...4 { keys.add(id, at: Int64(id)) }
        for id: UInt64 in 1...4 { keys.change(id, .destroy, at: 10_000) }
        #expect(keys.deleted == [1, 2].map(identifier))
    }

    @Test func removingAnyUseNeedsApproval() {
        var keys = Keys()
        keys.add(1)
        func rule(_ attribute: ObjectAttribute) -> ApprovalAction? {
            guard
                case .approval(let rule, _, _) = keys.setting(attribute, of: 1).description.dualControl(
                    in: keys.catalog)
            else { return nil }
            return rule
        }
        #expect(rule(ObjectAttribute(CKA.DECRYPT, false)) == .destruction)
        #expect(rule(ObjectAttribute(CKA.SIGN, false)) == nil)
        #expect(rule(ObjectAttribute(CKA.LABEL, [0])) == nil)
    }

    @Test(arguments: ["undelete", "restore", "purge and restore"], [true, false])
    func removedUsesReturn(way: String, hasSafeguards: Bool) throws {
        var keys = Keys(hasSafeguards: hasSafeguards)
        keys.add(1)
        func remove(_ use: UInt64) {
            let command = keys.setting(ObjectAttribute(use, false), of: 1)
            keys.ledger.apply(command)
        }
        remove(CKA.ENCRYPT)
        let saved = try #require(keys[1])
        remove(CKA.DECRYPT)
        if way != "restore" { keys.change(1, .destroy) }
        if way == "purge and restore" { keys.change(1, .purge) }
        if way == "undelete" { keys.change(1, .undelete) } else { keys.apply(.reinstate(saved)) }
        let template = try #require(keys[1]?.application?.effectiveTemplate)
        #expect(keys[1]?.keyState == .active)
        #expect(template.flag(CKA.DECRYPT) == hasSafeguards)
        #expect(template.flag(CKA.ENCRYPT) == (hasSafeguards && way == "undelete"))
        #expect(keys.events(.uses, of: 1).count == (hasSafeguards ? 3 : 0))
    }

    @Test(arguments: [1, 2, 3] as [UInt64])
    func compromiseReachesEveryCopy(first: UInt64) throws {
        var keys = Keys()
        keys.add(1)
        keys.add(2, from: .tokenKey(identifier(1)))
        keys.add(3, from: .tokenKey(identifier(2)))
        keys.add(4, from: .tokenKey(identifier(1)))
        keys.add(5)
        keys.change(4, .destroy)
        keys.change(first, .compromise)
        keys.change(4, .undelete)
        keys.add(6, from: .tokenKey(identifier(1)))
        let states = (1...6 as ClosedRange<UInt64>).map { keys[$0]?.keyState }
        #expect(states == [.compromised, .compromised, .compromised, .compromised, .active, nil])
        #expect(keys.events(.duplicated, of: 1).count == 2)
        #expect(try Catalog(rows: keys.ledger.rows.values) == keys.catalog)
    }

    @Test func copiesOfOneSessionKeyAreLinkedWithinTheirPartition() {
        var keys = Keys()
        keys.add(1, from: .sessionKey(digest: [1]))
        keys.add(2, from: .sessionKey(digest: [1]))
        keys.add(3, from: .sessionKey(digest: [2]))
        keys.add(4, in: 2, from: .sessionKey(digest: [1]))
        keys.add(5, from: .sessionKey(digest: []))
        keys.add(6, from: .sessionKey(digest: []))
        keys.change(1, .compromise)
        keys.change(5, .compromise)
        keys.add(7, from: .sessionKey(digest: [1]))
        let states = (1...7 as ClosedRange<UInt64>).map { keys[$0]?.keyState }
        #expect(states == [.compromised, .compromised, .active, .active, .compromised, .active, nil])
    }

    @Test func denialsCannotFloodAHistory() {
        var keys = Keys()
        keys.add(1)
        for round in 0..<300 {
            let denial = KeyActivity(
                .denied, key: identifier(1), subject: "sign", actor: "user \(round % 100)", at: Int64(round))
            keys.apply(.recordKeyActivity([denial]))
        }
        keys.apply(
            .recordKeyActivity([KeyActivity(.exported, key: identifier(1), subject: "", actor: "a", at: 7)]))
        let denials = keys.events(.denied, of: 1)
        #expect(denials.count == Catalog.activityLimit + 1)
        #expect(denials.compactMap(\.count).reduce(0, +) == 300)
        #expect(denials.first?.count == 3 && denials.first?.lastAt == 200)
        #expect(keys.events(.exported, of: 1).map(\.cause?.actor) == ["a"])
    }
}
