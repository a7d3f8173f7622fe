// What a node offers about credentials; part of `ClusterService`, with the same rules.

import ClusterModel

/// Types of cards, and cards.
package protocol CredentialService: Sendable {
    /// The types in the order of their definition.
    func credentialTypes() async throws(ManagementError) -> [CredentialTypeInfo]

    /// Defines a type; the same definition again changes nothing. `credential-conflict` when the name is another
    /// type's.
    func defineCredentialType(
        _ request: DefineCredentialType, requestID: RequestID
    ) async throws(ManagementError) -> CredentialTypeInfo

    /// Defines a type in the place of another one of its name that has no cards.
    func replaceCredentialType(
        _ request: DefineCredentialType, requestID: RequestID
    ) async throws(ManagementError) -> CredentialTypeInfo

    /// Forgets a type that has no cards, and says which are left; one that is not there is forgotten already.
    func removeCredentialType(
        _ name: String, requestID: RequestID
    ) async throws(ManagementError) -> [CredentialTypeInfo]

    /// Records how keys of a type are derived. `credential-conflict` when another method is recorded.
    func setDiversification(
        type: String, _ request: SetDiversification, requestID: RequestID
    ) async throws(ManagementError) -> CredentialTypeInfo

    /// Gives cards of a type keys of another length from their next update on. `credential-state` when the type's keys
    /// have one length only, or no such key can be derived.
    func changeCardKey(
        type: String, _ request: ChangeCardKey, requestID: RequestID
    ) async throws(ManagementError) -> CredentialTypeInfo

    /// Registers cards; those that are there are counted and left as they are. With a revision, corrects or removes
    /// registered cards instead, except those that have proved their key.
    func registerCredentials(
        _ request: RegisterCredentials, requestID: RequestID
    ) async throws(ManagementError) -> RegistrationResult

    func credentials(_ query: ListCredentials) async throws(ManagementError) -> CredentialListPage

    /// One card. `credential-unknown` when there is none.
    func credential(_ name: CredentialName) async throws(ManagementError) -> CredentialInfo

    /// What was done to a card, newest first, as far back as the audit is kept.
    func cardHistory(_ name: CredentialName) async throws(ManagementError) -> [CardEvent]

    /// Changes what is known of a card.
    func changeCredential(
        _ name: CredentialName, _ request: ChangeCredential, requestID: RequestID
    ) async throws(ManagementError) -> CredentialInfo

    /// Begins to give a card a key of the master key in use; asked again, it says how far that is. `credential-state`
    /// when the card has such a key.
    func beginUpdate(
        _ name: CredentialName, ticket: TicketValue?, requestID: RequestID
    ) async throws(ManagementError) -> CredentialInfo

    /// Begins to give a retired card its factory key back; the steps are those of an update.
    func beginReset(
        _ name: CredentialName, requestID: RequestID
    ) async throws(ManagementError) -> CredentialInfo

    /// Gives an update up, as long as the new key has not left.
    func abandonUpdate(
        _ name: CredentialName, requestID: RequestID
    ) async throws(ManagementError) -> CredentialInfo

    /// Answers a card's challenge with the key that it has, as far as is known; for an update, and to unblock a PIN.
    /// The outcome is to be reported. `card-at-risk` when the card could block itself.
    func answerCard(
        _ name: CredentialName, _ request: CardChallenge, ticket: TicketValue?, requestID: RequestID
    ) async throws(ManagementError) -> CardAnswer

    /// Says whether the card accepted an answer. Accepting one that was computed with the new key completes the update.
    func reportCard(
        _ name: CredentialName, _ request: CardOutcome, ticket: TicketValue?, requestID: RequestID
    ) async throws(ManagementError) -> CredentialInfo

    /// The new key, for a card that has just accepted an answer with its present one.
    func newKey(
        _ name: CredentialName, _ request: NewKeyRequest, ticket: TicketValue?, requestID: RequestID
    ) async throws(ManagementError) -> NewCardKey

    /// Lets a card be tried again at which somebody has looked.
    func tryAgain(
        _ name: CredentialName, _ request: TryAgain, requestID: RequestID
    ) async throws(ManagementError) -> CredentialInfo

    /// Issues a ticket for one update of a card; an earlier one is not valid any more.
    func issueTicket(
        _ name: CredentialName, _ request: IssueTicket, requestID: RequestID
    ) async throws(ManagementError) -> IssuedTicket

    /// Declares whether the records of a PIV type hold card numbers in hexadecimal or in decimal.
    func setReaderSerials(
        type: String, _ request: SetReaderSerials, requestID: RequestID
    ) async throws(ManagementError) -> CredentialTypeInfo

    /// Records the algorithm that a PIV card reports.
    func recordAlgorithm(
        _ name: CredentialName, _ request: CardAlgorithm, ticket: TicketValue?, requestID: RequestID
    ) async throws(ManagementError) -> CredentialInfo

    /// The card that a ticket was issued for.
    func card(of ticket: TicketValue) async throws(ManagementError) -> TicketCard

    /// The campaigns, oldest first.
    func campaigns() async throws(ManagementError) -> [CampaignInfo]

    /// Starts a campaign; the leader works on it, whoever that is. `credential-conflict` while another one runs.
    func startCampaign(
        _ request: StartCampaign, requestID: RequestID
    ) async throws(ManagementError) -> CampaignInfo

    /// Stops a campaign. What it has prepared stays.
    func cancelCampaign(
        _ id: RequestID, requestID: RequestID
    ) async throws(ManagementError) -> CampaignInfo
}
