import ClusterModel
import Testing

@testable import KeyCatalog

// Which keys cards have and get: those of a supplier, and longer ones than before.

private let card = CredentialName(type: "token", serial: "0A")

extension CardLedger {
    /// Defines cards of AES keys and registers one.
    fileprivate mutating func registerToken(key: RegisteredKey, supplier: OperationID? = nil) {
        var definition = Self.definition("token", .piv)
        definition.keyKind = .aes128
        definition.factoryKey = .counting
        definition.supplierKey = supplier
        run(.defineType(definition))
        run(
            .register(
                CredentialBatch(
                    type: "token", status: [], key: key, items: [.init(serial: "0A", holder: "")])))
    }

    fileprivate var token: CredentialView? { try? ledger.catalog.credentialView(card) }

    /// The card is asked with the key that the catalog chooses, and accepts the answer.
    fileprivate mutating func proveToken() throws -> CredentialTrial {
        guard case .credentials(.trial(let trial)) = run(.beginTrial(card, challenge: [], triesLeft: nil))
        else { throw Unexpected() }
        run(.reportTrial(card, number: trial.number, isAccepted: true))
        return trial
    }

    /// Imports the key of a supplier and makes it usable.
    fileprivate mutating func importSupplierKey(_ number: UInt64, _ label: String) -> CatalogOutcome {
        var intent = KeyIntent(
            operation: identifier(number), requestID: identifier(number + 1_000), keyStore: nil,
            algorithm: .aes128, parameters: ResolvedKeyParameters(.init(), defaultUsage: .factoryKey),
            createdAt: 0, highestLabelSeen: 0,
            ambiguousLabel: nil)
        intent.label = label
        intent.isFactoryKey = true
        let command = CatalogCommand.beginImport(intent, keyCheckValue: proof.keyCheckValue)
        #expect(command.description.version == 9)
        let begun = ledger.apply(command)
        guard case .key = begun,
            case .attempt(let attempt, _) = ledger.apply(
                .beginAttempt(identifier(number), endpoint: EndpointName("hsm-a")))
        else { return begun }
        ledger.apply(
            .recordGenerated(
                identifier(number), identity: attempt.identity, endpoint: EndpointName("hsm-a"), proof: proof,
                at: 1))
        ledger.apply(
            .recordReplica(
                identifier(number), identity: attempt.identity, endpoint: EndpointName("hsm-b"), proof: proof,
                isExtractable: true, at: 2))
        return ledger.apply(
            .activateKey(identifier(number), identity: attempt.identity, keyCheckValue: proof.keyCheckValue))
    }
}

@Suite struct CardKeyTests {
    @Test func cardsGetTheLongerKeyOfTheirTypeAtTheirNextUpdate() throws {
        var cards = try CardLedger()
        cards.registerToken(key: .active)
        #expect(cards.token?.isUpdateNeeded == false && cards.token?.keyKind == .aes128)

        cards.run(.changeKeyKind(type: "token", to: .aes256, method: .sp800108CMAC))
        #expect(cards.token?.isUpdateNeeded == true && cards.token?.keyKind == .aes128)
        #expect(cards.page(.init(isUpdateNeeded: true))?.credentials.count == 1)
        #expect(cards.page(.init())?.updateNeeded == 1)
        try cards.expectSameFromRows()

        cards.run(.beginUpdate(card))
        #expect(try cards.proveToken().keyKind == .aes128)
        guard case .credentials(.trial(let new)) = cards.run(.handOut(card, number: 1)),
            case .derived(_, let derivation) = new.key
        else { throw Unexpected() }
        #expect(new.keyKind == .aes256 && derivation.bits == 256)
        #expect(try cards.proveToken().keyKind == .aes256)
        #expect(cards.token?.isUpdateNeeded == false && cards.token?.keyKind == .aes256)
        #expect(cards.page(.init())?.updateNeeded == 0)
        try cards.expectSameFromRows()
    }

    @Test func newCardsOfATypeWithLongerKeysStillComeWithTheShorterOne() throws {
        var cards = try CardLedger()
        cards.registerToken(key: .factory)
        cards.run(.changeKeyKind(type: "token", to: .aes256, method: .sp800108CMAC))
        cards.run(.beginUpdate(card))
        let trial = try cards.proveToken()
        #expect(trial.key == .factory(.counting) && trial.keyKind == .aes128)
        #expect(cards.ledger.catalog.nextKey(card)?.keyKind == .aes256)
    }

    @Test func cardsOfTripleDESKeepTheirKindAndACampaignIsNotCrossed() throws {
        var cards = try CardLedger()
        #expect(cards.run(.changeKeyKind(type: "staff", to: .aes256, method: .sp800108CMAC)).isRefused)
        cards.registerToken(key: .active)
        try cards.addMasterKey(2)
        cards.run(.startCampaign(identifier(77), type: nil))
        #expect(
            cards.run(.changeKeyKind(type: "token", to: .aes256, method: .sp800108CMAC))
                == .refused(.credential(.campaignRunning(identifier(77)))))
    }

    @Test func aSuppliersKeyAnswersNewCardsAndNeverBecomesTheOneInUse() throws {
        var cards = try CardLedger()
        guard case .key(let key) = cards.importSupplierKey(50, "ACME 2026") else { throw Unexpected() }
        #expect(key.state == .usable && key.label == "ACME 2026")
        #expect(cards.ledger.catalog.activeMasterKey?.label == "CMS MK 4099")
        // Master keys go on without a gap, and the name is taken.
        try cards.addMasterKey(2)
        #expect(cards.ledger.catalog.activeMasterKey?.label == "CMS MK 4100")
        #expect(cards.importSupplierKey(51, "ACME 2026") == .refused(.labelTaken("ACME 2026")))
        #expect(cards.importSupplierKey(52, "CMS MK 4200").isRefused)

        cards.registerToken(key: .factory, supplier: key.operation)
        #expect(cards.token?.masterKey == nil && cards.token?.isUpdateNeeded == false)
        cards.run(.beginUpdate(card))
        #expect(try cards.proveToken().key == .kept(key.operation))
        guard case .types(let types) = cards.ledger.catalog.answer(.types) else { throw Unexpected() }
        #expect(types.last?.supplierKey == "ACME 2026")
        try cards.expectSameFromRows()
    }

    /// The supplier's key opens all its cards, so it is given to nobody.
    @Test func aRetiredCardGetsThePublishedKeyAndNotItsSuppliers() throws {
        var cards = try CardLedger()
        _ = cards.importSupplierKey(50, "ACME 2026")
        cards.registerToken(key: .active, supplier: identifier(50))
        cards.run(.change(card, adding: .retired, removing: [], holder: nil))
        cards.run(.beginReset(card))
        _ = try cards.proveToken()
        #expect(cards.ledger.catalog.nextKey(card)?.key == .factory(.counting))
    }

    /// The client had the new key when the card was gone, or the card has taken it and was gone before it could prove
    /// that.
    @Test(arguments: [false, true])
    func aCardThatIsGoneIsAskedWithTheKeyThatItIsKnownToHave(_ isTaken: Bool) throws {
        var cards = try CardLedger()
        cards.registerToken(key: .factory)
        cards.run(.beginUpdate(card))
        _ = try cards.proveToken()
        #expect(cards.run(.noteKey(card, number: 1, isTaken: isTaken)).isRefused)
        cards.run(.handOut(card, number: 1))
        #expect(cards.ledger.catalog.nextTrial(card, triesLeft: nil)?.choice == .next)
        if isTaken {
            // Asked with the new key already, of which nobody has heard: without the note, the other one is next.
            cards.run(.beginTrial(card, challenge: [], triesLeft: nil))
            #expect(cards.ledger.catalog.nextTrial(card, triesLeft: nil)?.choice == .current)
        }
        let right: KeyChoice = isTaken ? .next : .current
        cards.run(.noteKey(card, number: 1, isTaken: isTaken))
        #expect(cards.ledger.catalog.nextTrial(card, triesLeft: nil)?.choice == right)
        // It was not true after all: the card refuses, and is not lost.
        guard case .credentials(.trial(let trial)) = cards.run(.beginTrial(card, challenge: [], triesLeft: 3))
        else { throw Unexpected() }
        cards.run(.reportTrial(card, number: trial.number, isAccepted: false))
        #expect(cards.token?.isStuck == true)
        cards.run(.allowAgain(card, triesLeft: 2))
        cards.run(.beginTrial(card, challenge: [], triesLeft: 2))
        #expect(cards.ledger.catalog.nextTrial(card, triesLeft: 2)?.choice == .current)
        #expect(cards.token?.isStuck == false)
    }

    @Test func aMasterKeysCommentIsChangedAfterItWasMade() throws {
        var cards = try CardLedger()
        let command = CatalogCommand.commentKey(identifier(1), "before the move")
        #expect(command.description.version == 9)
        #expect(cards.ledger.apply(command) == .done)
        #expect(cards.ledger.catalog.keys[identifier(1)]?.comment == "before the move")
        #expect(cards.ledger.apply(.commentKey(identifier(1), "two\nlines")).isRefused)
        #expect(cards.ledger.apply(.commentKey(identifier(9), "")).isRefused)
        try cards.expectSameFromRows()
    }
}
