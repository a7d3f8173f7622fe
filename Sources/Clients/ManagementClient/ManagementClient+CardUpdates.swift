// Calls with which a card gets a new key. `ticket` is what an administrator issued; without one the caller has to be an
// administrator.

import ClusterModel
import ManagementModel

extension ManagementClient {
    /// Begins an update, or says how far it is.
    package func beginUpdate(
        _ name: CredentialName, ticket: String? = nil, requestID: RequestID
    ) async throws(ManagementClientError) -> CredentialInfo {
        try await change(Self.path(name) + "/update", body: String?.none, ticket: ticket, requestID)
    }

    /// Begins to give a retired card its factory key back.
    package func beginReset(
        _ name: CredentialName, requestID: RequestID
    ) async throws(ManagementClientError) -> CredentialInfo {
        try await change(Self.path(name) + "/reset", body: String?.none, requestID)
    }

    /// Gives an update up.
    package func abandonUpdate(
        _ name: CredentialName, requestID: RequestID
    ) async throws(ManagementClientError) -> CredentialInfo {
        try await change(Self.path(name) + "/abandon", body: String?.none, requestID)
    }

    /// Answers a card's challenge.
    package func answerCard(
        _ name: CredentialName, _ request: CardChallenge, ticket: String? = nil, requestID: RequestID
    ) async throws(ManagementClientError) -> CardAnswer {
        let path = Self.path(name) + "/challenges"
        do {
            return try await change(path, body: request, ticket: ticket, requestID)
        } catch {
            guard error.isUnknownMember("manual") else { throw error }
            let plain = CardChallenge(challenge: request.challenge, triesLeft: request.triesLeft)
            return try await change(path, body: plain, ticket: ticket, requestID)
        }
    }

    /// Records the algorithm that a PIV card reports.
    package func recordAlgorithm(
        _ name: CredentialName, _ request: CardAlgorithm, ticket: String? = nil, requestID: RequestID
    ) async throws(ManagementClientError) -> CredentialInfo {
        try await change(Self.path(name) + "/algorithm", body: request, ticket: ticket, requestID)
    }

    /// The card that a ticket was issued for.
    package func card(ofTicket ticket: String) async throws(ManagementClientError) -> TicketCard {
        try await ask("/v1/update-ticket", ticket: ticket)
    }

    /// Says whether the card accepted an answer.
    package func reportCard(
        _ name: CredentialName, _ request: CardOutcome, ticket: String? = nil, requestID: RequestID
    ) async throws(ManagementClientError) -> CredentialInfo {
        try await change(Self.path(name) + "/outcomes", body: request, ticket: ticket, requestID)
    }

    /// The new key for a card that has just accepted an answer.
    package func newKey(
        _ name: CredentialName, _ request: NewKeyRequest, ticket: String? = nil, requestID: RequestID
    ) async throws(ManagementClientError) -> NewCardKey {
        try await change(Self.path(name) + "/keys", body: request, ticket: ticket, requestID)
    }

    /// Lets a card be tried again at which somebody has looked.
    package func tryAgain(
        _ name: CredentialName, _ request: TryAgain, requestID: RequestID
    ) async throws(ManagementClientError) -> CredentialInfo {
        try await change(Self.path(name) + "/try-again", body: request, requestID)
    }

    /// Issues a ticket for one update of a card.
    package func issueTicket(
        _ name: CredentialName, _ request: IssueTicket, requestID: RequestID
    ) async throws(ManagementClientError) -> IssuedTicket {
        try await change(Self.path(name) + "/tickets", body: request, requestID)
    }

    /// The campaigns, oldest first.
    package func campaigns() async throws(ManagementClientError) -> [CampaignInfo] {
        try await ask("/v1/credential-campaigns")
    }

    package func startCampaign(
        _ request: StartCampaign, requestID: RequestID
    ) async throws(ManagementClientError) -> CampaignInfo {
        try await change("/v1/credential-campaigns", body: request, requestID)
    }

    /// Stops a campaign.
    package func cancelCampaign(
        _ id: RequestID, requestID: RequestID
    ) async throws(ManagementClientError) -> CampaignInfo {
        try await change("/v1/credential-campaigns/\(id)/cancel", body: String?.none, requestID)
    }
}
