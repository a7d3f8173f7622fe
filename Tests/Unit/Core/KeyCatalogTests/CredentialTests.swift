import ClusterModel
import KeyCatalog
import Testing
import WireFormat

/// A ledger with usable master keys 4099, 4100, … and a type of cards.
struct CardLedger {
    var ledger: Ledger
    var time: Int64 = 1_000

    init(keys: Int = 1, family: CardFamily = .minidriver) throws {
        ledger = prepared()
        for number in 1...keys { try addMasterKey(UInt64(number)) }
        run(.defineType(Self.definition("staff", family)))
    }

    static func definition(_ name: String, _ family: CardFamily) -> CredentialTypeDefinition {
        CredentialTypeDefinition(
            name: name, family: family, keyKind: .tripleDES, factoryKey: .zero, serialForm: .hex,
            method: .sp800108CMAC)
    }

    mutating func addMasterKey(_ number: UInt64) throws {
        let identity = try generate(number, in: &ledger)
        ledger.apply(
            .recordReplica(
                identifier(number), identity: identity, endpoint: EndpointName("hsm-b"), proof: proof,
                isExtractable: true, at: 2))
        ledger.apply(
            .activateKey(identifier(number), identity: identity, keyCheckValue: proof.keyCheckValue))
    }

    @discardableResult
    mutating func run(_ command: CredentialCommand, ticket: [UInt8]? = nil) -> CatalogOutcome {
        time += 1
        return ledger.apply(.credentials(CredentialOrder(command, ticketHash: ticket, at: time)))
    }

    @discardableResult
    mutating func register(
        _ serials: [String], key: RegisteredKey = .active, holder: String = ""
    ) -> RegistrationTally? {
        let batch = CredentialBatch(
            type: "staff", status: [.assigned], key: key,
            items: serials.map { .init(serial: $0, holder: holder) })
        guard case .credentials(.registered(let tally)) = run(.register(batch)) else { return nil }
        return tally
    }

    func view(_ serial: String) -> CredentialView? {
        try? ledger.catalog.credentialView(CredentialName(type: "staff", serial: serial))
    }

    func page(_ query: CredentialListQuery) -> CredentialPage? {
        guard case .page(let page) = ledger.catalog.answer(.page(query)) else { return nil }
        return page
    }

    /// The catalog read back from its rows must be the one that was lived.
    func expectSameFromRows() throws {
        let read = try Catalog(rows: ledger.catalog.allRows)
        #expect(read == ledger.catalog)
        let written = try Catalog(rows: ledger.rows.values)
        #expect(written == ledger.catalog)
    }
}

func serial(_ number: Int) -> String {
    let digits = String(number, radix: 16, uppercase: true)
    return String(repeating: "0", count: 8 - digits.count) + digits
}

@Suite struct CredentialTests {
    /// What the first release has in its log.
    @Test func aRegistrationIsLoggedAsEver() throws {
        let released =
            "a16761756469746564a2625f30a16b63726564656e7469616c73a1625f30a26261741a6b49d20067636f6d6d616e64a16872"
            + "65676973746572a1625f30a4636b6579a167666163746f7279a06474797065657374616666667061636b65644b02304103"
            + "416e6e023042006673746174757305625f31a46261740166616374696f6e7363726564656e7469616c2e72656769737465"
            + "72666f726967696ea3656163746f726561646d696e65726f6c6573826d61646d696e6973747261746f726966726f6e742d"
            + "656e6469726571756573744944782430303030303030302d303030302d303030372d666666662d66666666666666666666"
            + "6666677375626a6563746a32206f66207374616666"
        let batch = CredentialBatch(
            type: "staff", status: [.assigned, .issued], key: .factory,
            items: [.init(serial: "0A", holder: "Ann"), .init(serial: "0B", holder: "")])
        let origin = RequestOrigin(
            actor: "admin", roles: [.administrator, .frontEnd], requestID: .init(high: 7, low: .max))
        let command = CatalogCommand.audited(
            .credentials(CredentialOrder(.register(batch), at: 1_800_000_000)),
            AuditNote(origin: origin, at: 1, action: "credential.register", subject: "2 of staff"))
        #expect(Hex.encode(try CBOREncoder.encode(command)) == released)
        let bytes = try #require(Hex.decode(released))
        #expect(try CBORDecoder.decode(CatalogCommand.self, from: bytes) == command)
    }

    @Test func registeringAgainChangesNothing() throws {
        var cards = try CardLedger()
        #expect(cards.register(["0A", "0B"]) == RegistrationTally(added: 2))
        let before = cards.ledger.catalog
        #expect(cards.register(["0b", "0A"]) == RegistrationTally(present: 2))
        #expect(cards.ledger.catalog == before)
        #expect(
            cards.register(["0A"], holder: "Another")
                == RegistrationTally(differing: 1, differingSerials: ["0A"]))
        #expect(cards.ledger.catalog == before)
    }

    @Test func aSerialNumberTwiceInOneBatchIsOneCard() throws {
        var cards = try CardLedger()
        #expect(cards.register(["0A", "0a"]) == RegistrationTally(added: 1, present: 1))
        #expect(cards.ledger.catalog.credentials.directory.count == 1)
    }

    @Test func whatIsNoSerialNumberOrNoTypeIsRefusedWhole() throws {
        var cards = try CardLedger()
        #expect(cards.register(["0A", "XY"]) == nil)
        #expect(cards.ledger.catalog.credentials.directory.count == 0)
        let batch = CredentialBatch(
            type: "x", status: [], key: .active, items: [.init(serial: "0A", holder: "")])
        #expect(cards.run(.register(batch)) == .refused(.credential(.typeUnknown("x"))))
    }

    @Test func cardsOnOlderMasterKeysNeedAnUpdateAndNewOnesDoNot() throws {
        var cards = try CardLedger()
        cards.register(["0A"])
        #expect(cards.view("0A")?.isUpdateNeeded == false)
        try cards.addMasterKey(2)
        cards.register(["0B"])
        #expect(cards.view("0A")?.isUpdateNeeded == true)
        #expect(cards.view("0A")?.masterKey == "CMS MK 4099")
        #expect(cards.view("0B")?.isUpdateNeeded == false)
        #expect(cards.page(.init(isUpdateNeeded: true))?.credentials.map(\.name.serial) == ["0A"])
        #expect(cards.page(.init(masterKey: "CMS MK 4100"))?.credentials.map(\.name.serial) == ["0B"])
        #expect(cards.ledger.catalog.credentials.count(on: identifier(1)) == 1)
        #expect(cards.ledger.catalog.credentials.count(on: identifier(2)) == 1)
        try cards.expectSameFromRows()
    }

    @Test func theMethodOfATypeAndMasterKeyIsRecordedWhenItIsFirstUsedAndStays() throws {
        var cards = try CardLedger()
        cards.register(["0A"])
        cards.run(.setMethod(type: "staff", method: .an10922, masterKey: nil))
        cards.register(["0B"])
        #expect(cards.view("0B")?.method == .sp800108CMAC)
        try cards.addMasterKey(2)
        cards.register(["0C"])
        #expect(cards.view("0C")?.method == .an10922)
        #expect(cards.view("0A")?.method == .sp800108CMAC)
        #expect(
            cards.run(.setMethod(type: "staff", method: .emv, masterKey: identifier(2)))
                == .refused(.credential(.methodRecorded(.an10922))))
        try cards.expectSameFromRows()
    }

    @Test func aTypeIsDefinedOnce() throws {
        var cards = try CardLedger()
        let same = cards.run(.defineType(CardLedger.definition("staff", .minidriver)))
        guard case .credentials(.type(let type)) = same else {
            Issue.record("\(same)")
            return
        }
        #expect(type.number == 0)
        #expect(
            cards.run(.defineType(CardLedger.definition("staff", .piv)))
                == .refused(.credential(.typeExists("staff"))))
    }

    @Test func aRetiredCardStaysKnownAndCountsNoMore() throws {
        var cards = try CardLedger()
        cards.register(["0A", "0B"])
        let name = CredentialName(type: "staff", serial: "0A")
        cards.run(.change(name, adding: [.retired], removing: [], holder: nil))
        #expect(cards.ledger.catalog.credentials.count(on: identifier(1)) == 1)
        #expect(cards.page(.init())?.credentials.map(\.name.serial) == ["0B"])
        #expect(cards.page(.init(status: .retired))?.credentials.map(\.name.serial) == ["0A"])
        #expect(cards.register(["0A"])?.differing == 1)
        #expect(
            cards.run(.beginUpdate(name)) == .refused(.credential(.retired(name))))
        cards.run(.change(name, adding: [], removing: [.retired], holder: nil))
        #expect(cards.view("0A")?.status.contains(.retired) == true)
        try cards.expectSameFromRows()
    }

    @Test func pagesShowEveryCardOnceInOrderWhateverTheirSize() throws {
        var cards = try CardLedger(keys: 2)
        // Out of order, so that leaves split in their middles.
        var generator = SeededGenerator(seed: 7)
        var numbers = Array(0..<3_000)
        numbers.shuffle(using: &generator)
        for start in stride(from: 0, to: numbers.count, by: 400) {
            let batch = numbers[start..<min(start + 400, numbers.count)]
            cards.register(
                batch.map(serial), key: start % 800 == 0 ? .active : .master(identifier(1)), holder: "H")
        }
        let all = (0..<3_000).map(serial)
        for limit in [1_000, 37] {
            var seen: [String] = []
            var query = CredentialListQuery(limit: limit)
            while let page = cards.page(query) {
                seen += page.credentials.map(\.name.serial)
                query.after = page.next
                if page.next == nil { break }
            }
            #expect(seen == all)
        }
        let needed = cards.ledger.catalog.credentials.count(on: identifier(1))
        #expect(cards.page(.init())?.updateNeeded == needed)
        var found = 0
        var query = CredentialListQuery(isUpdateNeeded: true, limit: 100)
        while let page = cards.page(query) {
            found += page.credentials.count
            let areOld = page.credentials.allSatisfy(\.isUpdateNeeded)
            #expect(areOld)
            query.after = page.next
            if page.next == nil { break }
        }
        #expect(found == needed)
        try cards.expectSameFromRows()
    }

    @Test func typesHaveTheirOwnSerialNumbersAndPages() throws {
        var cards = try CardLedger()
        cards.run(.defineType(CardLedger.definition("token", .piv)))
        cards.register(["0A", "0B"])
        let batch = CredentialBatch(
            type: "token", status: [], key: .factory, items: [.init(serial: "0A", holder: "")])
        cards.run(.register(batch))
        #expect(cards.page(.init(type: "token"))?.credentials.map(\.name.type) == ["token"])
        #expect(cards.page(.init(type: "staff"))?.credentials.count == 2)
        #expect(cards.page(.init(type: "staff", limit: 1))?.credentials.map(\.name.serial) == ["0A"])
        let token = try cards.ledger.catalog.credentialView(CredentialName(type: "token", serial: "0A"))
        #expect(token.masterKey == nil)
        #expect(!token.status.contains(.initiated))
        #expect(!token.isUpdateNeeded)
    }

    @Test func damagedLeavesAreRefused() throws {
        var cards = try CardLedger()
        let many = (0..<500).map(serial)
        cards.register(many)
        let rows = cards.ledger.catalog.allRows
        let leaves = rows.indices.filter { rows[$0].table == "credentials" }
        #expect(leaves.count > 2)
        let damages: [(inout [RowChange]) -> Void] = [
            { $0.remove(at: leaves[0]) },
            { $0[leaves[0]].value?.removeLast() },
            { $0[leaves[0]].value = [2] },
            { $0[leaves[0]].value = $0[leaves[1]].value },
            { $0.removeAll { $0.table == "keyBindings" } },
            { $0.removeAll { $0.table == "credentialTypes" } },
        ]
        for damage in damages {
            var damaged = rows
            damage(&damaged)
            let isRead = (try? Catalog(rows: damaged)) != nil
            #expect(!isRead)
        }
    }

    @Test func aMethodGivesDifferentInputsForDifferentCards() {
        var ledger = Ledger()
        let definition = CredentialTypeDefinition(
            name: "t", family: .piv, keyKind: .aes256, factoryKey: .zero, serialForm: .hex,
            method: .sp800108CMAC)
        ledger.apply(.credentials(CredentialOrder(.defineType(definition), at: 0)))
        guard let type = ledger.catalog.credentials.types.first else {
            Issue.record("the type is not there")
            return
        }
        for method in DiversificationMethod.allCases {
            let first = type.derivation(of: "0011223344556677889A", method: method, from: .aes256)
            let second = type.derivation(of: "0011223344556677889B", method: method, from: .aes256)
            #expect(first.input != second.input)
            #expect(first.bits == 256)
        }
        let blocks = type.derivation(of: "0A", method: .ecbEncryptData, from: .aes256).input
        #expect(blocks.count == 32 && blocks[0] == 1 && blocks[16] == 2)
    }
}
