import ClusterModel
import Testing

@testable import KeyCatalog

// Slips with cards are put right as long as a card has not proved its key.

extension CardLedger {
    fileprivate mutating func revise(
        _ serials: [String], _ revision: CredentialRevision, key: RegisteredKey = .factory
    ) -> RegistrationTally? {
        let batch = CredentialBatch(
            type: "staff", status: [], key: key, items: serials.map { .init(serial: $0, holder: "") })
        guard case .credentials(.registered(let tally)) = run(.revise(batch, revision)) else { return nil }
        return tally
    }

    /// The card accepts the answer that it is given.
    fileprivate mutating func prove(_ serial: String) {
        let name = CredentialName(type: "staff", serial: serial)
        guard case .credentials(.trial(let trial)) = run(.beginTrial(name, challenge: [], triesLeft: 3))
        else {
            return
        }
        run(.reportTrial(name, number: trial.number, isAccepted: true))
    }
}

@Suite struct CredentialRevisionTests {
    private let card = CredentialName(type: "staff", serial: "0A")

    @Test func aWrongKeyIsPutRightUntilTheCardHasProvedOne() throws {
        var cards = try CardLedger()
        cards.register(["0A", "0B"])
        // The card has its factory key, and refuses the answer that was computed with the recorded one.
        guard
            case .credentials(.trial(let trial)) = cards.run(
                .beginTrial(card, challenge: [], triesLeft: 3))
        else { throw Unexpected() }
        cards.run(.reportTrial(card, number: trial.number, isAccepted: false))
        #expect(cards.view("0A")?.isStuck == true)

        #expect(cards.revise(["0A", "0C"], .key) == RegistrationTally(revised: 1, proven: 0))
        let view = try #require(cards.view("0A"))
        #expect(view.masterKey == nil && !view.isStuck && !view.status.contains(.initiated))
        cards.prove("0A")
        let kept = cards.revise(["0A"], .key, key: .active)
        #expect(kept == RegistrationTally(differingSerials: ["0A"], revised: 0, proven: 1))
        #expect(cards.view("0A")?.masterKey == nil)
        try cards.expectSameFromRows()
    }

    @Test func aCardWithAnotherKeyIsReportedWhenItIsRegisteredAgain() throws {
        var cards = try CardLedger()
        cards.register(["0A", "0B"], key: .factory)
        cards.prove("0B")
        let again = cards.register(["0A", "0B"], key: .active)
        let tally = try #require(again)
        #expect(tally.differing == 1 && tally.otherKeys == 1 && tally.differingSerials == ["0A"])
        // A newer master key makes no difference: the cards had the one that was in use.
        cards.register(["0C"])
        try cards.addMasterKey(2)
        #expect(cards.register(["0C"]) == RegistrationTally(present: 1))
    }

    @Test func aWrongImportLeavesNothingBehindAndCanBeRepeated() throws {
        var cards = try CardLedger()
        cards.register(["0A", "0B"], holder: "Ann")
        cards.register(["0C"])
        cards.prove("0C")
        #expect(cards.revise(["0A", "0B", "0C"], .removal)?.revised == 2)
        let directory = cards.ledger.catalog.credentials.directory
        #expect(directory.count == 1 && directory.removed == 2)
        #expect(cards.view("0A") == nil && cards.page(.init())?.credentials.map(\.name.serial) == ["0C"])
        #expect(
            !cards.ledger.rows.values.contains {
                String(decoding: $0.value ?? [], as: UTF8.self).contains("Ann")
            })
        try cards.expectSameFromRows()
        #expect(cards.register(["0A"], key: .factory) == RegistrationTally(added: 1))
        #expect(cards.view("0A")?.holder == "")
        #expect(cards.ledger.catalog.credentials.directory.removed == 1)
        try cards.expectSameFromRows()
    }

    @Test func aTypeIsCorrectedOrForgottenWhileItHasNoCards() throws {
        var cards = try CardLedger()
        var definition = CardLedger.definition("staff", .piv)
        cards.register(["0A"])
        #expect(cards.run(.reviseType("staff", definition)).isRefused)
        #expect(cards.run(.reviseType("staff", nil)).isRefused)
        _ = cards.revise(["0A"], .removal)
        definition.keyKind = .aes256
        cards.run(.reviseType("staff", definition))
        let type = try #require(cards.ledger.catalog.credentials.type(named: "staff"))
        #expect(type.keyKind == .aes256 && type.family == .piv)
        #expect(cards.ledger.catalog.credentials.binding(type: type.number, masterKey: identifier(1)) == nil)
        try cards.expectSameFromRows()
        cards.run(.reviseType("staff", nil))
        #expect(cards.ledger.catalog.answer(.types) == .types([]))
        try cards.expectSameFromRows()
        // The name is free again.
        cards.run(.defineType(CardLedger.definition("staff", .minidriver)))
        #expect(cards.register(["0A"]) == RegistrationTally(added: 1))
        try cards.expectSameFromRows()
    }

    /// What stores of the first release hold: the key counts as handed out, and no key could be derived.
    @Test func aCardWhoseNewKeyCannotBeDerivedIsFreed() throws {
        var cards = try CardLedger()
        cards.register(["0A"])
        cards.run(.setMethod(type: "staff", method: .an10922, masterKey: nil))
        try cards.addMasterKey(2)
        cards.run(.beginUpdate(card))
        cards.prove("0A")
        cards.run(.handOut(card, number: 1))
        #expect(cards.run(.abandonUpdate(card)) == .refused(.credential(.trial(.handedOut))))
        #expect(cards.view("0A")?.nextMethod == .an10922)

        cards.run(
            .replaceMethod(type: "staff", masterKey: identifier(2), from: .an10922, to: .sp800108CMAC))
        // Only what was tried is given up.
        cards.run(.releaseUpdate(card, .visa2))
        #expect(cards.view("0A")?.isHandedOut == true)
        cards.run(.releaseUpdate(card, .an10922))
        #expect(cards.view("0A")?.isHandedOut == false)

        cards.run(.beginUpdate(card))
        #expect(cards.view("0A")?.nextMethod == .sp800108CMAC)
        // The card has its old key for certain: nothing else is tried.
        guard
            case .credentials(.trial(let trial)) = cards.run(
                .beginTrial(card, challenge: [], triesLeft: nil))
        else { throw Unexpected() }
        #expect(trial.choice == .current)
        cards.run(.reportTrial(card, number: trial.number, isAccepted: true))
        #expect(!cards.run(.handOut(card, number: trial.number)).isRefused)
        try cards.expectSameFromRows()
    }

    @Test func namesHave256CharactersOfAnyScript() throws {
        var cards = try CardLedger()
        let names = ["\u{1F469}\u{200D}\u{1F393}", "𠮷", "ü", "न"].map {
            String(
                String.UnicodeScalarView(Array(repeating: $0, count: 256).joined().unicodeScalars.prefix(256))
            )
        }
        for (number, name) in names.enumerated() {
            #expect(cards.register([serial(number)], holder: name) == RegistrationTally(added: 1))
            #expect(cards.view(serial(number))?.holder == name)
        }
        #expect(cards.register(["FF"], holder: names[2] + "x") == nil)
        cards.run(
            .change(
                CredentialName(type: "staff", serial: serial(1)), adding: [], removing: [], holder: nil,
                note: String(repeating: "𠮷", count: 200)))
        #expect(cards.view(serial(1))?.note?.unicodeScalars.count == 200)
        #expect(cards.view(serial(1))?.holder == names[1])
        try cards.expectSameFromRows()
    }

    @Test func cardsAreFoundByPartsOfHolderAndSerialNumberOfAnyType() throws {
        var cards = try CardLedger()
        cards.register(["0A11", "0B11"], holder: "Zoë Example")
        cards.register(["0C11"], key: .factory, holder: "Ann")
        func found(_ change: (inout CredentialListQuery) -> Void) -> [String]? {
            var query = CredentialListQuery()
            change(&query)
            return cards.page(query)?.credentials.map(\.name.serial)
        }
        #expect(found { $0.holder = "zoË" } == ["0A11", "0B11"])
        #expect(found { $0.serial = "b1" } == ["0B11"])
        #expect(found { ($0.holder, $0.serial) = ("ann", "0b") } == [])
        #expect(found { $0.masterKey = CredentialListQuery.factoryKey } == ["0C11"])
        var query = CredentialListQuery(limit: 1)
        query.holder = "example"
        let first = try #require(cards.page(query))
        query.after = first.next
        #expect(first.credentials.map(\.name.serial) == ["0A11"])
        #expect(cards.page(query)?.credentials.map(\.name.serial) == ["0B11"])
    }

    @Test func aRetiredCardGetsItsFactoryKeyBack() throws {
        var cards = try CardLedger()
        cards.register(["0A"])
        #expect(cards.run(.beginReset(card)).isRefused)
        cards.run(.change(card, adding: .retired, removing: [], holder: nil))
        cards.run(.beginReset(card))
        cards.prove("0A")
        guard
            case .credentials(.trial(let key)) = cards.run(
                .handOut(card, number: cards.ledger.catalog.nextKey(card)?.number ?? 0))
        else { throw Unexpected() }
        #expect(key.key == .factory(.zero))
        try cards.expectSameFromRows()
        cards.prove("0A")
        let view = try #require(cards.view("0A"))
        #expect(view.masterKey == nil && view.nextMasterKey == nil && view.status == [.assigned, .retired])
        #expect(
            cards.run(.beginTrial(card, challenge: [], triesLeft: 3)) == .refused(.credential(.retired(card)))
        )
        try cards.expectSameFromRows()
    }

    @Test func olderNodesAreNotGivenWhatTheyWouldRefuse() {
        func version(_ command: CredentialCommand) -> UInt64 {
            CatalogCommand.credentials(CredentialOrder(command, at: 1)).version
        }
        func batch(_ holder: String) -> CredentialBatch {
            CredentialBatch(
                type: "staff", status: [], key: .active,
                items: [.init(serial: "0A", holder: "Ann"), .init(serial: "0B", holder: holder)])
        }
        #expect(version(.register(batch(String(repeating: "x", count: 64)))) == 6)
        #expect(version(.register(batch(String(repeating: "ü", count: 33)))) == 8)
        #expect(version(.register(batch(String(repeating: "𠮷", count: 64)))) == 8)
        #expect(version(.revise(batch(""), .key)) == 8)
        #expect(version(.change(card, adding: .issued, removing: [], holder: nil)) == 6)
        #expect(version(.change(card, adding: [], removing: [], holder: nil, note: "lost")) == 8)
    }
}

struct Unexpected: Error {}

extension CatalogOutcome {
    var isRefused: Bool { if case .refused = self { true } else { false } }
}
