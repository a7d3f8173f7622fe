import ClusterModel
import KeyCatalog
import Testing

// The catalog's own checks, which hold even if two requests pass the leader's checks at the same time.

@Suite struct PartitionTests {
    private func object(_ request: ObjectRequest, _ number: UInt64, in slot: SlotNumber?) -> CatalogCommand {
        var order = ObjectOrder(
            requestID: identifier(number), operation: identifier(number), minimumReplicas: 1,
            repairSources: 1, createdAt: 0)
        order.owner = slot.map { ObjectOwner(partition: $0) }
        return .object(request, order)
    }

    private func key(_ label: String, use: UInt64 = CKA.ENCRYPT) -> ObjectRequest {
        .generate(
            ApplicationKey(
                mechanism: 0x1080,
                template: [
                    ObjectAttribute(CKA.LABEL, Array(label.utf8)),
                    ObjectAttribute(CKA.VALUE_LEN, number: 32), ObjectAttribute(use, true),
                ], publicTemplate: nil))
    }

    @Test func ownersQuotasAndLabelsAreEnforcedAndStored() throws {
        var ledger = prepared()
        let first = ApplicationObjectLimits.firstNumber
        let create = CatalogCommand.partitions(
            .create(name: "web", tokenLabel: "web", PartitionSettings(quota: 2)), identifier(50))
        let steps: [(CatalogCommand, CatalogRefusal?)] = [
            (create, nil), (create, nil),
            (.partitions(.delete(name: "web"), identifier(50)), .requestConflict(identifier(50))),
            (object(.create([ObjectAttribute(CKA.CLASS, number: 0)]), 1, in: nil), nil),
            (object(.destroy(number: first), 2, in: 2), .objectUnknown(first)),
            (.partitions(.move(numbers: [first], to: "web"), identifier(51)), nil),
            (
                object(.change(number: first, [ObjectAttribute(CKA.LABEL, [65])]), 3, in: nil),
                .objectUnknown(first)
            ),
            (object(key("CMS MK 4099"), 4, in: 2), nil),
            (object(key("CMS MK 4099"), 4, in: 1), .requestConflict(identifier(4))),
            (object(key("CMS MK 4099"), 5, in: 2), .labelTaken("CMS MK 4099")),
            // Entries of older leaders have no owner, and replay with the result that they had.
            (object(key("kek", use: CKA.WRAP), 6, in: nil), .objectRefused(.inconsistent)),
            (object(key("kek", use: CKA.WRAP), 6, in: 2), nil),
            (object(key("third"), 7, in: 2), .partition(.quotaExceeded("web", limit: 2, isForKeys: true))),
            (
                .partitions(.delete(name: "web"), identifier(52)),
                .partition(.notEmpty("web", objects: 3, users: 0))
            ),
            (
                .partitions(
                    .recordUse([KeyUseCount(key: identifier(4), user: "cms", count: 2, lastUsedAt: 1)]),
                    identifier(53)), nil
            ),
        ]
        for (command, wanted) in steps {
            let before = ledger.catalog
            var refusal: CatalogRefusal?
            if case .refused(let found) = ledger.apply(command) { refusal = found }
            #expect(refusal == wanted, "\(command)")
            #expect(refusal == nil || ledger.catalog == before)
        }
        for rows in [Array(ledger.rows.values), ledger.catalog.allRows] {
            #expect(try Catalog(rows: rows) == ledger.catalog)
        }
    }

    @Test func onlyAUserWhoIsAdmittedAgainGetsANewValidity() throws {
        var ledger = prepared()
        let user = ApplicationUser(name: "web", role: .user, passwordHash: "$6$a")
        let add = PartitionCommand.addUser(user, partition: "default", revokes: true)
        let enable = PartitionCommand.enableUser("web", revokes: true)
        let disable = PartitionCommand.disableUser("web", configured: nil)
        let remove = PartitionCommand.removeUser("web", isConfigured: false)
        let steps: [(command: PartitionCommand, validSince: UInt64?)] = [
            (add, nil), (enable, nil), (disable, nil), (enable, 4), (enable, 4), (remove, nil), (add, 7),
            // Entries of older leaders replay with the result that they had.
            (disable, 7), (.enableUser("web"), 7), (remove, nil), (.addUser(user, partition: "default"), nil),
        ]
        #expect(CatalogCommand.partitions(enable, identifier(1)).version == 12)
        for (index, step) in steps.enumerated() {
            _ = ledger.apply(.partitions(step.command, identifier(50 + UInt64(index))))
            #expect(ledger.catalog.partitions.revision == UInt64(index + 1))
            #expect(ledger.catalog.partitions.users["web"]?.validSince == step.validSince)
        }
        #expect(try Catalog(rows: Array(ledger.rows.values)) == ledger.catalog)
    }

    @Test func publicObjectsAreAnOptionThatOlderNodesMustNotIgnore() throws {
        var ledger = prepared()
        func change(_ name: String, to isPublic: Bool, _ number: UInt64) -> CatalogCommand {
            .partitions(.change(name: name, PartitionSettings(publicObjects: isPublic)), identifier(number))
        }
        let create = CatalogCommand.partitions(
            .create(name: "web", tokenLabel: "web", PartitionSettings()), identifier(50))
        #expect([create, change("web", to: false, 51)].map(\.version) == [11, 14])
        let steps: [(command: CatalogCommand, listed: [Bool])] = [
            (create, [true, false]), (change("web", to: true, 51), [true, true]),
            (change("default", to: false, 52), [true, true]), (change("web", to: false, 53), [true, false]),
        ]
        for step in steps {
            _ = ledger.apply(step.command)
            #expect(ledger.catalog.partitions.all.map(\.listsPublicObjects) == step.listed)
            #expect(try Catalog(rows: Array(ledger.rows.values)) == ledger.catalog)
        }
    }

    @Test func olderNodesMustNotIgnoreALocalAccount() {
        var user = ApplicationUser(name: "web", role: .user, passwordHash: "hash")
        user.localAccount = "www-data"
        let commands: [PartitionCommand] = [
            .addUser(user, partition: "default", revokes: true),
            .changeUser("web", role: nil, partition: nil, certificate: nil, localAccount: ""),
            .changeUser("web", role: nil, partition: nil, certificate: "web-1"),
        ]
        #expect(commands.map { CatalogCommand.partitions($0, identifier(50)).version } == [16, 16, 11])
    }

    @Test func aRepeatedRequestIsRecordedAsOneAndCannotSetAnotherPassword() {
        var ledger = prepared()
        let origin = RequestOrigin(actor: "anna", roles: [.administrator], requestID: identifier(50))
        let outcomes = ["$6$a", "$6$a", "$6$b"].map { hash in
            let user = ApplicationUser(name: "web", role: .user, passwordHash: hash)
            let command = CatalogCommand.partitions(.addUser(user, partition: "default"), identifier(50))
            let entry = ledger.catalog.entry(for: command, origin: origin, at: 1)
            return ledger.apply(entry)
        }
        #expect(outcomes == [.done, .done, .refused(.requestConflict(identifier(50)))])
        let audit = ledger.catalog.audit
        let subjects = (audit.next - 3..<audit.next - 1).compactMap { audit.line($0)?.record.subject }
        #expect(subjects.map { $0.hasPrefix("repeated request") } == [false, true])
    }

    @Test func everyFieldOfAKeyHasAStoredName() throws {
        var ledger = prepared()
        ledger.apply(intent(1))
        let fields = Mirror(reflecting: try #require(ledger.catalog.keys[identifier(1)])).children.compactMap(
            \.label)
        #expect(fields.filter { ManagedKey.CodingKeys(rawValue: $0) == nil } == ["kind"])
    }
}
