import ClusterModel
import Testing

@testable import KeyCatalog

// Per-card algorithms, import IDs, telephone unblocking and search.

@Suite struct CardFleetTests {
    private let card = CredentialName(type: "staff", serial: "0A")

    @Test(arguments: [false, true], [nil, 3, 5])
    func mistypedResponsesAreRetriedUntilOneTryIsLeft(isConfirmed: Bool, tries: Int?) throws {
        var cards = try CardLedger()
        cards.register(["0A"])
        if isConfirmed {
            cards.run(.beginTrial(card, challenge: [], triesLeft: nil))
            cards.run(.reportTrial(card, number: 1, isAccepted: true))
        }
        var failures = 0
        while failures < 9,
            case .credentials(.trial(let trial)) = cards.run(
                .beginManualTrial(card, triesLeft: tries.map { $0 - failures }, question: [UInt8(failures)]))
        {
            cards.run(.reportTrial(card, number: trial.number, isAccepted: false))
            failures += 1
        }
        #expect(failures == (tries ?? 3) - 1)
        try cards.expectSameFromRows()
    }

    @Test func aCardKeepsItsKeyWhenItsTypeMovesToAES() throws {
        var cards = try CardLedger(family: .piv)
        cards.register(["0A"])
        let key = try #require(cards.ledger.catalog.nextTrial(card, triesLeft: nil)).key
        cards.run(.moveToAES(type: "staff", to: .aes256, method: .sp800108CMAC))
        cards.run(.setReaderSerials(type: "staff", .decimal))
        cards.run(.beginUpdate(card))
        for (supportsAES, next) in [(false, CardKeyKind.tripleDES), (true, .aes256)] {
            cards.run(.recordAlgorithm(card, .tripleDES, supportsAES: supportsAES))
            #expect(cards.ledger.catalog.nextTrial(card, triesLeft: nil)?.key == key)
            #expect(cards.ledger.catalog.nextKey(card)?.keyKind == next)
            try cards.expectSameFromRows()
        }
    }

    @Test func theAlgorithmOfOneCardDoesNotAffectOthersAndIsFixedOnceConfirmed() throws {
        var cards = try CardLedger(family: .piv)
        cards.register(["0A"])
        cards.run(.recordAlgorithm(card, .aes192, supportsAES: true))
        cards.register(["0B"])
        cards.run(.beginTrial(card, challenge: [], triesLeft: nil))
        cards.run(.reportTrial(card, number: 1, isAccepted: true))
        cards.run(.recordAlgorithm(card, .tripleDES, supportsAES: false))
        #expect(["0A", "0B"].map { cards.view($0)?.keyKind } == [.aes192, .tripleDES])
        try cards.expectSameFromRows()
    }

    @Test func anUndoRemovesOnlyTheCardsOfItsImport() throws {
        var cards = try CardLedger()
        cards.register(["0A"])
        var batch = CredentialBatch(
            type: "staff", status: [], key: .factory,
            items: ["0A", "0B"].map { .init(serial: $0, holder: "") })
        batch.importID = 7
        cards.run(.register(batch))
        try cards.expectSameFromRows()
        cards.run(.revise(batch, .removal))
        #expect(cards.page(.init())?.credentials.map(\.name) == [card])
        #expect(CredentialCommand.register(batch).description.version == 11)
    }

    @Test func aHelpDeskAccountWaitsForTheUpgrade() {
        let order = AccessOrder(.createAccount(name: "desk", roles: [.helpDesk]), origin: nil, at: 1)
        #expect(CatalogCommand.access(order).version == 11)
    }

    @Test func searchIgnoresAccentsWordOrderAndSeparators() throws {
        var cards = try CardLedger()
        cards.register(["0A1B"], holder: "Łukasz O’Neß-Nguyễn, İpek Zoe\u{308} Ёлка 山田")
        cards.register(["0C"], holder: String(repeating: "Ⱥ", count: 256))
        cards.run(
            .change(
                CredentialName(type: "staff", serial: "0A1B"), adding: .retired, removing: [], holder: nil))
        let holders = ["lukasz", "o'ness", "oness", "NGUYEN", "ipek, lukasz", "zoë", "елка", "山田"]
        let serials = ["0x0a1b", "0A:1B", "0a 1b", "0A-1B", "=\"0A1B\""]
        for text in holders + serials {
            var query = CredentialListQuery()
            if holders.contains(text) { query.holder = text } else { query.serial = text }
            #expect(cards.page(query)?.credentials.map(\.name.serial) == ["0A1B"], "\(text)")
        }
    }

    @Test(arguments: [7, 1_000])
    func aSearchResumesWithoutGapsOrRepeats(limit: Int) throws {
        var cards = try CardLedger()
        let serials = (0..<500).map(serial)
        cards.register(serials, holder: "Example Cardholder")
        var found: [String] = []
        var after: [UInt8]?
        repeat {
            let page = cards.ledger.catalog.credentials.directory.search(
                after: after, limit: limit, budget: 200, .init(), CredentialMatcher(holder: nil, serial: "F"))
            found += page.records.map(\.serial)
            after = page.next
        } while after != nil
        #expect(found == serials.filter { $0.contains("F") })
    }
}
