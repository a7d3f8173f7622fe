import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// The steps of a card's update. What is about to be given out is computed first, by a token host, then logged, and only
// then given: no card is thought to have what never came to be. Which key that will be, this node knows by its own
// catalog; where the log decides otherwise, it is computed once more.

/// What new keys of PIV cards are wrapped in.
private enum PIVCommand {
    /// The instruction SET MANAGEMENT KEY of PIV cards that have it (Yubico's PIV extensions).
    static let setManagementKey: [UInt8] = [0x00, 0xFF, 0xFF, 0xFF]
    /// The reference of the card management key (NIST SP 800-73-4 part 1, table 4b).
    static let managementKey: UInt8 = 0x9B
}

extension ClusterCards {
    package func beginUpdate(
        _ name: CredentialName, ticket: TicketValue?, requestID: RequestID
    ) async throws(ManagementError) -> CredentialInfo {
        try await demandTicket(
            CredentialOrder(.beginUpdate(name), ticketHash: ticket?.hash, at: Clock.moment.wallClock))
        try await prepareUpdate(name, ticket: ticket, requestID)
        return try await changed(.beginUpdate(name), ticket: ticket?.hash, requestID)
    }

    /// Gives an update up.
    package func abandonUpdate(
        _ name: CredentialName, requestID: RequestID
    ) async throws(ManagementError) -> CredentialInfo {
        if let plan = await onLoop({ $0.snapshot.catalog.updatePlan(name) }),
            let released = try await release(name, plan, ticket: nil)
        {
            return released
        }
        return try await changed(.abandonUpdate(name), requestID)
    }

    /// Answers a card's challenge.
    package func answerCard(
        _ name: CredentialName, _ request: CardChallenge, ticket: TicketValue?, requestID: RequestID
    ) async throws(ManagementError) -> CardAnswer {
        let types = try await credentialTypes()
        guard let type = types.first(where: { $0.name == name.type }),
            let kind = CardKeyKind(rawValue: type.key)
        else {
            throw ManagementError(CatalogRefusal.credential(.typeUnknown(name.type)), requestID: requestID)
        }
        // Checked before the answer is counted.
        let isPIV = type.family == CardFamily.piv.rawValue
        let length = request.challenge.count
        if isPIV, request.isManual {
            throw ManagementError(
                .credentialState, detail: "The management key of a PIV card cannot unblock its PIN.",
                whatToDo: "Use the card's PUK.", requestID: requestID)
        }
        if isPIV { try denyHelpDesk(unless: ticket) }
        guard isPIV || length.isMultiple(of: kind.blockBytes) else { throw Self.wrongLength(length, kind) }
        let own =
            isPIV
            ? Array(Identifier128.fresh().bytes.prefix(length))
            : GIDS.challenge(in: request.challenge)
        let computation = isPIV ? CardComputation.decrypt(request.challenge) : .encrypt(request.challenge)
        try await demandTicket(
            CredentialOrder(
                .beginTrial(name, challenge: [], triesLeft: request.triesLeft), ticketHash: ticket?.hash,
                at: Clock.moment.wallClock))
        if isPIV { try await checkWitness(length, of: name, ticket: ticket) }
        var expected = await onLoop { $0.snapshot.catalog.nextTrial(name, triesLeft: request.triesLeft) }
        if isPIV, expected?.keyKind.blockBytes != length { expected = nil }
        var response: [UInt8] = []
        if let expected {
            response = try await keyUse.compute(computation, with: expected.key, expected.keyKind, for: name)
        }
        let trial = try await beginTrial(name, request, own, ticket, requestID)
        if trial.key != expected?.key || trial.keyKind != expected?.keyKind {
            response = try await keyUse.compute(computation, with: trial.key, trial.keyKind, for: name)
        }
        return CardAnswer(
            attempt: trial.number, key: trial.choice.rawValue, response: Hex.encode(response),
            challenge: isPIV ? Hex.encode(trial.challenge) : nil)
    }

    /// Logs that an answer is about to be given. The same question again, because the answer got lost, is no other try.
    private func beginTrial(
        _ name: CredentialName, _ request: CardChallenge, _ own: [UInt8], _ ticket: TicketValue?,
        _ requestID: RequestID
    ) async throws(ManagementError) -> CredentialTrial {
        let question = Array(SHA256.hash(request.challenge).prefix(Self.questionBytes))
        var command = CredentialCommand.beginTrial(
            name, challenge: own, triesLeft: request.triesLeft, question: question)
        if request.isManual, own.isEmpty {
            command = .beginManualTrial(name, triesLeft: request.triesLeft, question: question)
        }
        return try await change(command, ticket: ticket?.hash, requestID, for: \.trial)
    }

    private static var questionBytes: Int { 8 }

    /// Says whether the card accepted an answer.
    package func reportCard(
        _ name: CredentialName, _ request: CardOutcome, ticket: TicketValue?, requestID: RequestID
    ) async throws(ManagementError) -> CredentialInfo {
        if let isTaken = request.isKeyTaken {
            try denyHelpDesk(unless: ticket)
            return try await changed(
                .noteKey(name, number: request.attempt, isTaken: isTaken), ticket: ticket?.hash, requestID)
        }
        if request.accepted {
            let query = CredentialQuery.openTrial(
                name, number: request.attempt, ticketHash: ticket?.hash, at: Clock.moment.wallClock)
            let trial = try await askCredentials(query, for: \.trial)
            // An answer that is not open any more was proved before, or is refused by the catalog.
            if let trial {
                guard try await isProved(trial, of: name, by: request.proof) else {
                    throw ManagementError(
                        .credentialState, detail: "The card has not proved that it has the key.",
                        whatToDo: "Send the card's response to the challenge as 'proof'.",
                        requestID: requestID)
                }
            }
        }
        let command = CredentialCommand.reportTrial(
            name, number: request.attempt, isAccepted: request.accepted)
        return try await changed(command, ticket: ticket?.hash, requestID)
    }

    /// Whether the card has shown that it has the key, too, as far as its kind can.
    private func isProved(
        _ trial: CredentialTrial, of name: CredentialName, by proof: [UInt8]?
    ) async throws(ManagementError) -> Bool {
        switch trial.family {
        case .piv:
            let expected = try await keyUse.compute(
                .encrypt(trial.challenge), with: trial.key, trial.keyKind, for: name)
            return proof.map { SecretComparison.equal($0, expected) } ?? false
        case .minidriver:
            guard let proof else { return true }
            let answer = try await keyUse.compute(.decrypt(proof), with: trial.key, trial.keyKind, for: name)
            return !trial.challenge.isEmpty
                && SecretComparison.equal(Array(answer.prefix(trial.challenge.count)), trial.challenge)
        }
    }

    /// The new key for a card.
    package func newKey(
        _ name: CredentialName, _ request: NewKeyRequest, ticket: TicketValue?, requestID: RequestID
    ) async throws(ManagementError) -> NewCardKey {
        let command = CredentialCommand.handOut(name, number: request.attempt)
        try await demandTicket(
            CredentialOrder(command, ticketHash: ticket?.hash, at: Clock.moment.wallClock))
        let expected = await onLoop { $0.snapshot.catalog.nextKey(name) }
        var made: MadeKey?
        if let expected { made = try await make(expected, for: name, requestID) }
        let trial = try await change(command, ticket: ticket?.hash, requestID, for: \.trial)
        if trial.key != expected?.key || trial.keyKind != expected?.keyKind {
            made = try await make(trial, for: name, requestID)
        }
        guard let made else { throw unexpected(requestID) }
        var key = made.value.bytes()
        defer { key.zero() }
        switch trial.family {
        case .minidriver:
            return NewCardKey(
                form: "key", value: Hex.encode(key), key: trial.keyKind.rawValue, kcv: made.checkValue)
        case .piv:
            let data = [trial.keyKind.pivAlgorithm, PIVCommand.managementKey, UInt8(key.count)]
            var command = PIVCommand.setManagementKey + [UInt8(data.count + key.count)] + data + key
            defer { command.zero() }
            return NewCardKey(form: "apdu", value: Hex.encode(command), key: trial.keyKind.rawValue)
        }
    }

    private struct MadeKey {
        var value: SecretValue
        var checkValue: String?
    }

    private func make(
        _ trial: CredentialTrial, for name: CredentialName, _ requestID: RequestID
    ) async throws(ManagementError) -> MadeKey {
        switch trial.key {
        case .factory(let factory):
            let zeros = [UInt8](repeating: 0, count: trial.keyKind.blockBytes)
            let block = try await keyUse.compute(.encrypt(zeros), with: trial.key, trial.keyKind, for: name)
            var bytes = factory.bytes(trial.keyKind)
            return MadeKey(
                value: SecretValue(moving: &bytes), checkValue: Hex.encode(block.prefix(3)).uppercased())
        // It does not leave the HSMs: nobody is given it as a new key.
        case .kept: throw unexpected(requestID)
        case .derived(let operation, let derivation):
            let node = await onLoop { $0.snapshot }
            let derived = try await keyUse.derive(
                derivation, from: try await keyUse.masterKey(operation, node), reveals: true, for: name, node)
            let known = Hex.encode(trial.checkValue).uppercased()
            guard known.isEmpty || derived.keyCheckValue == known else {
                throw ManagementError(
                    .derivationFailed, detail: "The new key is not the one that the campaign derived.",
                    whatToDo: "Check the endpoints with 'hsmcluster endpoints check'.", requestID: requestID)
            }
            guard let value = derived.value else { throw unexpected(requestID) }
            return MadeKey(value: value, checkValue: derived.keyCheckValue)
        }
    }

    /// Lets a card be tried again.
    package func tryAgain(
        _ name: CredentialName, _ request: TryAgain, requestID: RequestID
    ) async throws(ManagementError) -> CredentialInfo {
        try await changed(.allowAgain(name, triesLeft: request.triesLeft), requestID)
    }

    package func issueTicket(
        _ name: CredentialName, _ request: IssueTicket, requestID: RequestID
    ) async throws(ManagementError) -> IssuedTicket {
        let ticket = Identifier128.fresh().bytes + Identifier128.fresh().bytes
        let end = Clock.moment.wallClock + request.seconds
        let info = try await changed(
            .issueTicket(name, hash: SHA256.hash(ticket), expiresAt: end), requestID)
        return IssuedTicket(
            name: CredentialName(type: info.type, serial: info.serial), ticket: Hex.encode(ticket),
            expiresAt: end)
    }
}

/// GIDS cards, whose challenge is put together by the caller (docs/design/cards.md).
private enum GIDS {
    /// Theirs and the caller's, 16 bytes each, and 8 more that end with a mark.
    private static let length = 40

    /// The caller's part, which the card has to give back; empty for other minidriver cards.
    static func challenge(in whole: [UInt8]) -> [UInt8] {
        whole.count == length && whole.last == 0x80 ? Array(whole[16..<32]) : []
    }
}

/// Comparing what a card has to know.
private enum SecretComparison {
    /// Whether both are the same; the time taken tells only whether their lengths differ.
    static func equal(_ left: [UInt8], _ right: [UInt8]) -> Bool {
        guard left.count == right.count else { return false }
        return zip(left, right).reduce(0) { $0 | ($1.0 ^ $1.1) } == 0
    }
}
