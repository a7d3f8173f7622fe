import ClusterModel
import KeyCatalog
import Testing

/// A card as far as its keys are concerned: strict, with a counter of wrong answers.
private struct Card: Hashable {
    static let tries = 3
    var hasNext = false
    var wrong = 0
    var mostWrong = 0

    mutating func takes(_ choice: KeyChoice) -> Bool {
        guard (choice == .next) == hasNext else {
            wrong += 1
            mostWrong = max(mostWrong, wrong)
            return false
        }
        wrong = 0
        return true
    }
}

/// What a client does in one go at a card, and where it is cut off.
private enum Cut: CaseIterable {
    /// The answer was logged and never reached the card.
    case beforeCard
    /// The card took or refused it, and nobody heard of that.
    case beforeReport
    /// The card's verdict was reported; then the card was pulled.
    case afterReport
    /// The new key was logged as handed out and never reached the card.
    case beforeKey
    /// The card has the new key and did not get to prove it.
    case afterKey
    /// Nothing happened: the run went on to the proof.
    case nowhere
}

@Suite struct CardTrialTests {
    private static let name = CredentialName(type: "staff", serial: "0A")

    private enum End { case cutOff, complete, stuck }

    /// One run of an update, until it is cut off. `tells`: the card says how many tries it has left.
    private func attempt(
        _ cut: Cut, tells: Bool, _ cards: inout CardLedger, _ card: inout Card
    ) -> End {
        cards.run(.beginUpdate(Self.name))
        for _ in 0..<4 {
            let triesLeft = tells ? Card.tries - card.wrong : nil
            let outcome = cards.run(.beginTrial(Self.name, challenge: [], triesLeft: triesLeft))
            guard case .credentials(.trial(let trial)) = outcome else { return .stuck }
            if cut == .beforeCard { return .cutOff }
            let isAccepted = card.takes(trial.choice)
            if cut == .beforeReport { return .cutOff }
            cards.run(.reportTrial(Self.name, number: trial.number, isAccepted: isAccepted))
            if isAccepted, trial.choice == .next { return .complete }
            if cut == .afterReport { return .cutOff }
            guard isAccepted else { continue }
            let handed = cards.run(.handOut(Self.name, number: trial.number))
            guard case .credentials(.trial) = handed else {
                Issue.record("\(handed)")
                return .stuck
            }
            if cut == .beforeKey { return .cutOff }
            card.hasNext = true
            if cut == .afterKey { return .cutOff }
        }
        return .cutOff
    }

    /// Every sequence of up to five runs with a cut anywhere, then one without: the card never blocks itself. One that
    /// tells its counter always gets its new key; another one may need somebody to look at it.
    @Test(arguments: [true, false])
    func noSequenceOfCutsBlocksACard(tells: Bool) throws {
        var start = try CardLedger()
        start.register(["0A"])
        start.run(.beginTrial(Self.name, challenge: [], triesLeft: nil))
        start.run(.reportTrial(Self.name, number: 1, isAccepted: true))
        try start.addMasterKey(2)
        var states = [(cards: start, card: Card(), cuts: [Cut]())]
        var runs = 0
        var stuck = 0
        for _ in 0..<5 {
            var following: [(cards: CardLedger, card: Card, cuts: [Cut])] = []
            for state in states {
                for cut in Cut.allCases where cut != .nowhere {
                    var (cards, card, cuts) = state
                    cuts.append(cut)
                    guard attempt(cut, tells: tells, &cards, &card) != .complete else { continue }
                    following.append((cards, card, cuts))
                    runs += 1
                    guard card.wrong < Card.tries else {
                        Issue.record("blocked: \(card) after \(cuts)")
                        return
                    }
                    var end = attempt(.nowhere, tells: tells, &cards, &card)
                    if end == .stuck {
                        stuck += 1
                        let triesLeft = Card.tries - card.wrong
                        cards.run(.allowAgain(Self.name, triesLeft: triesLeft))
                        end = attempt(.nowhere, tells: true, &cards, &card)
                        // With one try left and two possible keys, nobody tries.
                        if triesLeft == 1 { end = .complete }
                    }
                    let isWell = card.mostWrong < Card.tries && end == .complete
                    #expect(isWell, "\(cuts), \(card)")
                }
            }
            states = following
        }
        #expect(runs > 1_000)
        #expect(!tells || stuck == 0)
    }

    @Test func aCardThatNeverProvedItsKeyGetsTwoAnswersUntilSomebodyLooksAtIt() throws {
        var cards = try CardLedger()
        cards.register(["0A"])
        for _ in 0..<2 { cards.run(.beginTrial(Self.name, challenge: [], triesLeft: nil)) }
        #expect(
            cards.run(.beginTrial(Self.name, challenge: [], triesLeft: nil))
                == .refused(.credential(.trial(.unproven(answers: 2)))))
        #expect(cards.view("0A")?.isStuck == true)
        cards.run(.allowAgain(Self.name, triesLeft: 3))
        let again = cards.run(.beginTrial(Self.name, challenge: [], triesLeft: nil))
        guard case .credentials(.trial) = again else {
            Issue.record("\(again)")
            return
        }
    }

    @Test func aRefusedKeyIsNotTriedAgainAndACardWithFewTriesIsLeftAlone() throws {
        var cards = try CardLedger()
        cards.register(["0A"])
        #expect(
            cards.run(.beginTrial(Self.name, challenge: [], triesLeft: 1))
                == .refused(.credential(.trial(.fewTriesLeft(1)))))
        cards.run(.beginTrial(Self.name, challenge: [], triesLeft: 3))
        cards.run(.reportTrial(Self.name, number: 1, isAccepted: false))
        #expect(
            cards.run(.beginTrial(Self.name, challenge: [], triesLeft: 3))
                == .refused(.credential(.trial(.allRefused))))
    }

    @Test func aKeyLeavesOnlyForACardThatJustAcceptedItsOwn() throws {
        var cards = try CardLedger()
        cards.register(["0A"])
        try cards.addMasterKey(2)
        cards.run(.beginUpdate(Self.name))
        #expect(
            cards.run(.handOut(Self.name, number: 0)) == .refused(.credential(.trial(.notAccepted))))
        cards.run(.beginTrial(Self.name, challenge: [], triesLeft: nil))
        #expect(
            cards.run(.handOut(Self.name, number: 1)) == .refused(.credential(.trial(.notAccepted))))
        cards.run(.reportTrial(Self.name, number: 1, isAccepted: true))
        cards.run(.beginTrial(Self.name, challenge: [], triesLeft: nil))
        #expect(
            cards.run(.handOut(Self.name, number: 1)) == .refused(.credential(.trial(.anotherTrial(2)))))
    }

    @Test func anUpdateCanBeGivenUpUntilTheKeyHasLeft() throws {
        var cards = try CardLedger()
        cards.register(["0A"])
        try cards.addMasterKey(2)
        cards.run(.beginUpdate(Self.name))
        cards.run(.abandonUpdate(Self.name))
        #expect(cards.view("0A")?.nextMasterKey == nil)
        cards.run(.beginUpdate(Self.name))
        cards.run(.beginTrial(Self.name, challenge: [], triesLeft: nil))
        cards.run(.reportTrial(Self.name, number: 1, isAccepted: true))
        cards.run(.handOut(Self.name, number: 1))
        #expect(
            cards.run(.abandonUpdate(Self.name)) == .refused(.credential(.trial(.handedOut))))
        // A third key has to wait until it is known which of two the card has.
        try cards.addMasterKey(3)
        cards.run(.beginUpdate(Self.name))
        #expect(cards.view("0A")?.nextMasterKey == "CMS MK 4100")
        try cards.expectSameFromRows()
    }

    @Test func aTicketIsForOneUpdateOfOneCardAndEnds() throws {
        var cards = try CardLedger()
        cards.register(["0A", "0B"])
        let hash = [UInt8](repeating: 7, count: 32)
        #expect(
            cards.run(.issueTicket(Self.name, hash: hash, expiresAt: 5_000))
                == .refused(.credential(.upToDate(Self.name))))
        try cards.addMasterKey(2)
        cards.run(.issueTicket(Self.name, hash: hash, expiresAt: 5_000))
        let other = CredentialName(type: "staff", serial: "0B")
        #expect(
            cards.run(.beginUpdate(other), ticket: hash) == .refused(.credential(.ticketRefused)))
        #expect(
            cards.run(.allowAgain(Self.name, triesLeft: 3), ticket: hash)
                == .refused(.credential(.ticketRefused)))
        cards.run(.beginUpdate(Self.name), ticket: hash)
        cards.run(.beginTrial(Self.name, challenge: [], triesLeft: nil), ticket: hash)
        cards.run(.reportTrial(Self.name, number: 1, isAccepted: true), ticket: hash)
        cards.run(.handOut(Self.name, number: 1), ticket: hash)
        cards.run(.beginTrial(Self.name, challenge: [], triesLeft: nil), ticket: hash)
        try cards.expectSameFromRows()
        cards.run(.reportTrial(Self.name, number: 2, isAccepted: true), ticket: hash)
        #expect(cards.view("0A")?.masterKey == "CMS MK 4100")
        #expect(
            cards.run(.beginUpdate(Self.name), ticket: hash) == .refused(.credential(.ticketRefused)))
        cards.run(.issueTicket(other, hash: hash, expiresAt: cards.time + 2))
        cards.time += 100
        #expect(cards.run(.beginUpdate(other), ticket: hash) == .refused(.credential(.ticketRefused)))
    }

    @Test func theOutcomeThatCompletesAnUpdateMayBeToldAgainWithItsTicket() throws {
        var cards = try CardLedger()
        cards.register(["0A"])
        try cards.addMasterKey(2)
        let hash = [UInt8](repeating: 7, count: 32)
        cards.run(.issueTicket(Self.name, hash: hash, expiresAt: 5_000))
        cards.run(.beginUpdate(Self.name), ticket: hash)
        cards.run(.beginTrial(Self.name, challenge: [], triesLeft: nil), ticket: hash)
        cards.run(.reportTrial(Self.name, number: 1, isAccepted: true), ticket: hash)
        cards.run(.handOut(Self.name, number: 1), ticket: hash)
        cards.run(.beginTrial(Self.name, challenge: [], triesLeft: nil), ticket: hash)
        for _ in 0..<2 {
            let told = cards.run(.reportTrial(Self.name, number: 2, isAccepted: true), ticket: hash)
            guard case .credentials(.credential(let view)) = told else {
                Issue.record("\(told)")
                return
            }
            #expect(view.masterKey == "CMS MK 4100" && !view.isStuck)
        }
        for order in [
            CredentialCommand.reportTrial(Self.name, number: 1, isAccepted: true), .beginUpdate(Self.name),
            .beginTrial(Self.name, challenge: [], triesLeft: nil),
        ] {
            #expect(cards.run(order, ticket: hash) == .refused(.credential(.ticketRefused)))
        }
        try cards.expectSameFromRows()
    }

    /// Else the service would take the card to have a key that never left.
    @Test func anOutcomeThatIsToldAgainDoesNotMoveTheCardToTheKeyAfter() throws {
        var cards = try CardLedger()
        cards.register(["0A"])
        try cards.addMasterKey(2)
        cards.run(.beginUpdate(Self.name))
        cards.run(.beginTrial(Self.name, challenge: [], triesLeft: nil))
        cards.run(.reportTrial(Self.name, number: 1, isAccepted: true))
        cards.run(.handOut(Self.name, number: 1))
        cards.run(.beginTrial(Self.name, challenge: [], triesLeft: nil))
        cards.run(.reportTrial(Self.name, number: 2, isAccepted: true))
        #expect(cards.view("0A")?.masterKey == "CMS MK 4100")
        try cards.addMasterKey(3)
        cards.run(.beginUpdate(Self.name))
        cards.run(.reportTrial(Self.name, number: 2, isAccepted: true))
        #expect(cards.view("0A")?.masterKey == "CMS MK 4100")
        #expect(cards.view("0A")?.nextMasterKey == "CMS MK 4101")
        try cards.expectSameFromRows()
    }

    /// The client asks again because the answer got lost: the card has taken none, so none is counted.
    @Test func theSameQuestionAgainIsNoOtherTry() throws {
        var cards = try CardLedger()
        cards.register(["0A"])
        func ask(_ question: [UInt8], triesLeft: Int? = nil) -> CatalogOutcome {
            cards.run(
                .beginTrial(Self.name, challenge: [5], triesLeft: triesLeft, question: question))
        }
        let first = ask([1, 2])
        for _ in 0..<5 { #expect(ask([1, 2]) == first) }
        #expect(cards.view("0A")?.openAnswers == 1)
        try cards.expectSameFromRows()
        // Another question, or another number of tries, is another answer.
        #expect(ask([1, 3]) != first)
        #expect(cards.view("0A")?.openAnswers == 2)
        cards.run(.reportTrial(Self.name, number: 2, isAccepted: true))
        // Its counter has fallen: the card has taken the answer, and refused it.
        _ = ask([1, 3], triesLeft: 3)
        #expect(ask([1, 3], triesLeft: 2) == .refused(.credential(.trial(.allRefused))))
        try cards.expectSameFromRows()
    }

    @Test func aCampaignPreparesEachCardOnceWhicheverLeaderTakesTheStep() throws {
        var cards = try CardLedger()
        for start in [0, 450] { cards.register((start..<start + 450).map(serial)) }
        try cards.addMasterKey(2)
        cards.register(["FF"])
        let id = identifier(77)
        cards.run(.startCampaign(id, type: nil))
        #expect(
            cards.run(.startCampaign(identifier(78), type: nil))
                == .refused(.credential(.campaignRunning(id))))
        var steps = 0
        while let campaign = cards.ledger.catalog.runningCampaign {
            #expect(campaign.total == 900)
            let page = cards.ledger.catalog.campaignPage(campaign, limit: 250)
            let step = CampaignStep(
                id: id, from: campaign.cursor, cursor: page.cards.last?.record.key ?? [],
                isLast: !page.hasMore,
                prepared: page.cards.map {
                    .init(type: $0.record.type, serial: $0.record.serial, checkValue: [1, 2, 3])
                }, failed: 0, problem: nil)
            cards.run(.advanceCampaign(step))
            // A deposed leader's step comes late.
            cards.run(.advanceCampaign(step))
            try cards.expectSameFromRows()
            steps += 1
        }
        #expect(steps == 4)
        guard let campaign = cards.ledger.catalog.credentials.campaigns.last else { return }
        #expect(campaign.state == .finished && campaign.done == 900)
        #expect(cards.ledger.catalog.credentials.directory.underWay == 900)
        #expect(cards.view("FF")?.nextMasterKey == nil)
    }
}
