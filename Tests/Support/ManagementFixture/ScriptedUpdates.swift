// Updates of the scripted cluster: the answer to a challenge is the challenge.

import ClusterModel
import ManagementModel

extension ScriptedCluster {
    private func demand(_ ticket: TicketValue?) throws(ManagementError) {
        guard let ticket, ticket.hash != TicketValue(Self.validTicket)?.hash else { return }
        throw ManagementError(.ticketRefused, detail: "Only one ticket is valid here.")
    }

    package static let validTicket = String(repeating: "ab", count: 32)

    /// Shows the card with an update.
    package func beginUpdate(
        _ name: CredentialName, ticket: TicketValue?, requestID: RequestID
    ) async throws(ManagementError) -> CredentialInfo {
        try demand(ticket)
        var card = try await credential(name)
        card.update = .init(masterKey: "CMS MK 4100", keyHandedOut: false)
        cards[name] = card
        return card
    }

    /// Shows the card with an update.
    package func beginReset(
        _ name: CredentialName, requestID: RequestID
    ) async throws(ManagementError) -> CredentialInfo {
        try await beginUpdate(name, ticket: nil, requestID: requestID)
    }

    /// Shows the card without.
    package func abandonUpdate(
        _ name: CredentialName, requestID: RequestID
    ) async throws(ManagementError) -> CredentialInfo {
        var card = try await credential(name)
        card.update = nil
        cards[name] = card
        return card
    }

    /// The challenge itself.
    package func answerCard(
        _ name: CredentialName, _ request: CardChallenge, ticket: TicketValue?, requestID: RequestID
    ) async throws(ManagementError) -> CardAnswer {
        try demand(ticket)
        _ = try await credential(name)
        if request.triesLeft == 1 {
            throw ManagementError(.cardAtRisk, detail: "The card has only 1 tries left.")
        }
        return CardAnswer(
            attempt: 1, key: "current", response: Hex.encode(request.challenge), challenge: nil)
    }

    /// Shows the card.
    package func reportCard(
        _ name: CredentialName, _ request: CardOutcome, ticket: TicketValue?, requestID: RequestID
    ) async throws(ManagementError) -> CredentialInfo {
        try demand(ticket)
        return try await credential(name)
    }

    /// A key of zeros.
    package func newKey(
        _ name: CredentialName, _ request: NewKeyRequest, ticket: TicketValue?, requestID: RequestID
    ) async throws(ManagementError) -> NewCardKey {
        try demand(ticket)
        _ = try await credential(name)
        return NewCardKey(form: "key", value: String(repeating: "00", count: 24), key: "des-ede3")
    }

    /// Shows the card.
    package func tryAgain(
        _ name: CredentialName, _ request: TryAgain, requestID: RequestID
    ) async throws(ManagementError) -> CredentialInfo {
        try await credential(name)
    }

    package func issueTicket(
        _ name: CredentialName, _ request: IssueTicket, requestID: RequestID
    ) async throws(ManagementError) -> IssuedTicket {
        _ = try await credential(name)
        return IssuedTicket(name: name, ticket: Self.validTicket, expiresAt: request.seconds)
    }

    package func setReaderSerials(
        type: String, _ request: SetReaderSerials, requestID: RequestID
    ) async throws(ManagementError) -> CredentialTypeInfo {
        try await act()
        guard let position = cardTypes.firstIndex(where: { $0.name == type }) else {
            throw ManagementError(.credentialUnknown, detail: "The card type does not exist.")
        }
        cardTypes[position].readerSerials = request.serials.rawValue
        return cardTypes[position]
    }

    package func recordAlgorithm(
        _ name: CredentialName, _ request: CardAlgorithm, ticket: TicketValue?, requestID: RequestID
    ) async throws(ManagementError) -> CredentialInfo {
        try demand(ticket)
        cards[name]?.key = request.key.rawValue
        return try await credential(name)
    }

    package func card(of ticket: TicketValue) async throws(ManagementError) -> TicketCard {
        try demand(ticket)
        return TicketCard(type: "staff", serial: "0A", numberFormat: nil, hasFactoryKey: true)
    }

    /// None.
    package func campaigns() async throws(ManagementError) -> [CampaignInfo] {
        try await act()
        return []
    }

    /// A campaign that is finished.
    package func startCampaign(
        _ request: StartCampaign, requestID: RequestID
    ) async throws(ManagementError) -> CampaignInfo {
        try await act()
        return CampaignInfo(
            id: requestID, type: request.type, masterKey: "CMS MK 4100", state: "finished", total: 3, done: 3,
            failed: 0, problem: nil, startedAt: 0, changedAt: 0)
    }

    /// There is none to stop.
    package func cancelCampaign(
        _ id: RequestID, requestID: RequestID
    ) async throws(ManagementError) -> CampaignInfo {
        try await act()
        throw ManagementError(.credentialUnknown, detail: "No campaign has the id \(id).")
    }
}
