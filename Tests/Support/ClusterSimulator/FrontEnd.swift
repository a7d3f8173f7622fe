import ClusterModel
import KeyCatalog
import NodeCore

// The front end of a CMS beside the other clients: it begins with a software key store or adds one, brings master keys
// in, moves everything to the HSMs, changes the passphrase, and starts campaigns. Its dice are its own, and only some
// seeds have it, so that all others stay as they were. The cards are in SimulatedCards.swift.

/// What a seed's front end does.
struct FrontEndWork {
    /// About how long it waits between two steps; nil when there is none.
    var pause: VirtualTime?
    /// Whether it makes the first key store, a software one.
    var beginsInSoftware = false
    /// How many cards it has.
    var cards = 0
    /// How often a card is pulled at a step, or its client goes away.
    var interruption = 0.0

    init() {}

    init(_ dice: inout Dice) {
        let isThere = dice.chance(0.2)
        let pause = VirtualTime(dice.pick([200_000, 600_000, 2_000_000]))
        beginsInSoftware = dice.chance(0.5)
        cards = 1 + dice.below(3)
        interruption = dice.pick([0, 0.05, 0.2, 0.4])
        if isThere { self.pause = pause }
    }
}

/// What a front end knows.
struct FrontEnd {
    /// How many key stores it has asked for.
    var stores = 0
    /// The last secret that came from outside. They are small numbers, which no HSM draws.
    var lastSecret: UInt64 = 0
    /// Imports and sealed keys of which it has not heard the end.
    var open: [ClientOperation.Kind] = []
    /// How many changes of the passphrase it has begun.
    var passphrases: UInt8 = 0
    var cards: [SimulatedCard] = []
}

extension Simulation {
    func planFrontEnd() {
        guard let pause = swarm.frontEnd.pause else { return }
        if frontEnd.cards.isEmpty {
            for number in 0..<swarm.frontEnd.cards {
                frontEnd.cards.append(SimulatedCard(number, tellsTries: frontEndDice.chance(0.6)))
                plan(after: frontEndDice.between(500_000, 4 * pause), "card") { $0.cardActs(number) }
            }
        }
        // It comes first where the CMS is to begin with its own key store.
        let isFirst = frontEnd.stores == 0 && swarm.frontEnd.beginsInSoftware
        plan(after: isFirst ? 1_000 : frontEndDice.between(pause / 2, 2 * pause), "front end") { simulation in
            guard simulation.isFaulty else { return }
            if let kind = simulation.nextOfFrontEnd() {
                simulation.ask(
                    kind, of: simulation.frontEndDice.below(simulation.nodes.count), client: nil)
            }
            simulation.planFrontEnd()
        }
    }

    private func nextOfFrontEnd() -> ClientOperation.Kind? {
        let catalog = checker.catalog
        if frontEnd.stores == 0 || frontEndDice.chance(0.15) { return nextStore() }
        if !frontEnd.open.isEmpty, frontEndDice.chance(0.5) { return frontEndDice.pick(frontEnd.open) }
        switch frontEndDice.below(10) {
        case 0..<3: return keep(sealedKey())
        case 3..<6: return keep(importedKey())
        case 6:
            guard let store = catalog.keyStores.values.filter({ !$0.isActive }).map(\.name).min() else {
                return nil
            }
            return .activateKeyStore(name: store)
        case 7: return nextOfPassphrase()
        case 8:
            return .credentials(.startCampaign(freshIdentifier(of: 5, nil), type: nil), card: nil)
        default: return nextOfCampaign()
        }
    }

    private func keep(_ kind: ClientOperation.Kind?) -> ClientOperation.Kind? {
        if let kind { frontEnd.open.append(kind) }
        return kind
    }

    /// The first one in software where the seed wants it, later ones on the HSMs.
    private func nextStore() -> ClientOperation.Kind {
        if frontEnd.stores == 0 || frontEndDice.chance(0.5) { frontEnd.stores += 1 }
        return keyStore(number: frontEnd.stores)
    }

    func keyStore(number: Int) -> ClientOperation.Kind {
        let isSoftware = number == 1 && swarm.frontEnd.beginsInSoftware
        return .addKeyStore(
            name: "cms-\(number)", isSoftware: isSoftware, freshIdentifier(of: 6, UInt64(number)))
    }

    // MARK: Keys

    private func newSecret() -> UInt64 {
        frontEnd.lastSecret += 1
        return frontEnd.lastSecret
    }

    /// What a vault of some node would hand to the leader.
    private func sealedKey() -> ClientOperation.Kind? {
        guard let software = checker.catalog.softwareKeyStore?.software else { return nil }
        let operation = freshIdentifier(of: 7, nil)
        let secret = newSecret()
        return .sealKey(
            ClientRequest.SealKey(
                requestID: freshIdentifier(of: 8, nil), algorithm: .aes256,
                sealed: SealedKey(
                    operation: operation, algorithm: .aes256, value: Self.sealed(secret, software),
                    saltMark: software.saltMark), proof: Self.proof(of: secret, operation.challenge),
                isImported: false))
    }

    /// What a token host would make of the components.
    private func importedKey() -> ClientOperation.Kind? {
        let secret = newSecret()
        return .importKey(
            ClientRequest.ImportKey(
                requestID: freshIdentifier(of: 9, nil), keyStore: nil, algorithm: .aes128,
                keyCheckValue: Self.proof(of: secret, []).keyCheckValue, packages: packages(of: secret)))
    }

    /// A key wrapped for every token.
    func packages(of secret: UInt64) -> [ClientRequest.ImportKey.Package] {
        tokens.map {
            .init(
                endpoint: $0.name,
                key: WrappedKey(
                    encryptedWrappingKey: $0.modulus, encryptedKey: ByteOrder.bigEndian(secret),
                    usesSHA256: false))
        }
    }

    // MARK: What nodes do beside the pure core (Coordinator)

    /// Begins a change of the passphrase, or takes its next step as the nodes would.
    private func nextOfPassphrase() -> ClientOperation.Kind? {
        guard let store = checker.catalog.softwareKeyStore else { return nil }
        guard let resealing = store.resealing else {
            frontEnd.passphrases &+= 1
            return .reseal(
                .begin(
                    store.name, Self.parameters(frontEnd.passphrases), isForced: false,
                    requestID: freshIdentifier(of: 10, UInt64(frontEnd.passphrases))))
        }
        let mark = resealing.parameters.saltMark
        let missing = checker.configuration.voters.filter { !resealing.confirmedBy.contains($0) }
        if let node = missing.first { return .reseal(.confirm(node, saltMark: mark)) }
        // What some node knows, which may be behind: a key that was made since must not be lost.
        guard let node = nodes[frontEndDice.below(nodes.count)].node else { return nil }
        let keys = node.catalog.sealedKeys.map { key in
            var key = key
            key.value.nonce = Self.sealed(0, resealing.parameters).nonce
            key.saltMark = mark
            return key
        }
        return .reseal(.finish(keys, saltMark: mark))
    }

    /// The next page of a campaign, as a leader takes it, or one that was a leader.
    private func nextOfCampaign() -> ClientOperation.Kind? {
        guard let node = nodes[frontEndDice.below(nodes.count)].node,
            let campaign = node.catalog.runningCampaign
        else { return nil }
        let page = node.catalog.campaignPage(campaign, limit: 2)
        return .credentials(
            .advanceCampaign(
                CampaignStep(
                    id: campaign.id, from: campaign.cursor, cursor: page.cards.last?.record.key ?? [],
                    isLast: !page.hasMore,
                    prepared: page.cards.map {
                        .init(type: $0.record.type, serial: $0.record.serial, checkValue: [1, 2, 3])
                    }, failed: 0, problem: nil)), card: nil)
    }

    /// A front end has its answer, or none.
    func frontEndOutcome(_ kind: ClientOperation.Kind, _ reply: ClientReply?) {
        switch kind {
        case .sealKey, .importKey:
            guard reply?.isFinal == true else { return }
            frontEnd.open.removeAll { $0.keyRequest == kind.keyRequest }
        default: break
        }
    }

    // MARK: In the end

    /// The HSMs take over from a software key store, and every card gets a key of the master key in use.
    func finishFrontEnd(_ number: Int, by end: VirtualTime) {
        guard swarm.frontEnd.pause != nil, !isHeldBack else { return }
        if checker.catalog.activeKeyStore?.isSoftware != false {
            frontEnd.stores += 2
            let last = frontEnd.stores
            expect(of: number, by: end) { $0.keyStore(number: last) }
        }
    }
}

extension ClientOperation.Kind {
    var keyRequest: RequestID? {
        switch self {
        case .generate(let generate): generate.requestID
        case .sealKey(let seal): seal.requestID
        case .importKey(let imported), .importObject(let imported, _): imported.requestID
        case .object(_, let request): request
        default: nil
        }
    }
}
