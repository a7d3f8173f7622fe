// Operations for giving cards new keys.

import ClusterModel

extension API {
    static let cardUpdates = OperationGroup(
        "Cards",
        [
            beginUpdate, abandonUpdate, resetCard, answerCard, reportCard, getNewCardKey, tryAgain,
            issueTicket, recordAlgorithm, getTicketCard, listCampaigns, startCampaign, cancelCampaign,
        ])

    package static let beginUpdate = ManagementOperation<CredentialName, NoBody, CredentialInfo>(
        "beginUpdate", .post, "/v1/credentials/{type}/{serial}/update", .card,
        for: .rolesOrTicket([.frontEnd]), "Start a key update",
        errors: [.credentialUnknown, .credentialState, .ticketRefused])

    package static let abandonUpdate = ManagementOperation<CredentialName, NoBody, CredentialInfo>(
        "abandonUpdate", .post, "/v1/credentials/{type}/{serial}/abandon", .card, for: .frontEnd,
        "Cancel a key update", errors: [.credentialUnknown, .credentialState])

    package static let resetCard = ManagementOperation<CredentialName, NoBody, CredentialInfo>(
        "resetCard", .post, "/v1/credentials/{type}/{serial}/reset", .card, for: .frontEnd,
        "Start restoring the factory key of a retired card", errors: [.credentialUnknown, .credentialState])

    package static let answerCard = ManagementOperation<CredentialName, CardChallenge, CardAnswer>(
        "answerCard", .post, "/v1/credentials/{type}/{serial}/challenges", .card, for: .cardAuthentication,
        "Compute the response to a card's challenge", errors: [.cardAtRisk, .ticketRefused],
        examples: [#"{"challenge": "A892D75601617C5D", "triesLeft": 3}"#])

    package static let reportCard = ManagementOperation<CredentialName, CardOutcome, CredentialInfo>(
        "reportCard", .post, "/v1/credentials/{type}/{serial}/outcomes", .card, for: .cardAuthentication,
        "Report an authentication result", errors: [.ticketRefused],
        examples: [#"{"attempt": 1, "accepted": true}"#])

    package static let getNewCardKey = ManagementOperation<CredentialName, NewKeyRequest, NewCardKey>(
        "getNewCardKey", .post, "/v1/credentials/{type}/{serial}/keys", .card,
        for: .rolesOrTicket([.frontEnd]), "Get a card's new key", errors: [.credentialState, .ticketRefused],
        examples: [#"{"attempt": 1}"#])

    package static let tryAgain = ManagementOperation<CredentialName, TryAgain, CredentialInfo>(
        "tryAgain", .post, "/v1/credentials/{type}/{serial}/try-again", .card, for: .helpDesk,
        "Allow further authentication attempts", errors: [.cardAtRisk], examples: [#"{"triesLeft": 3}"#])

    package static let issueTicket = ManagementOperation<CredentialName, IssueTicket, IssuedTicket>(
        "issueTicket", .post, "/v1/credentials/{type}/{serial}/tickets", .card, for: .helpDesk,
        "Issue an update ticket", status: 201, examples: [#"{"seconds": 604800}"#])

    package static let recordAlgorithm = ManagementOperation<CredentialName, CardAlgorithm, CredentialInfo>(
        "recordAlgorithm", .post, "/v1/credentials/{type}/{serial}/algorithm", .pivCard,
        for: .rolesOrTicket([.frontEnd]), "Record the algorithm that a PIV card reports",
        examples: [#"{"key": "aes192", "supportsAES": true}"#])

    package static let getTicketCard = ManagementOperation<Void, NoBody, TicketCard>(
        "getTicketCard", .get, "/v1/update-ticket", .none, for: .cardAuthentication,
        "Get the card of an update ticket", errors: [.ticketRefused])

    package static let listCampaigns = ManagementOperation<Void, NoBody, [CampaignInfo]>(
        "listCampaigns", .get, "/v1/credential-campaigns", .none, for: .reading(.frontEnd), "List campaigns")

    package static let startCampaign = ManagementOperation<Void, StartCampaign, CampaignInfo>(
        "startCampaign", .post, "/v1/credential-campaigns", .none, for: .frontEnd, "Start a campaign",
        status: 201, errors: [.credentialConflict], examples: [#"{"type": "staff"}"#])

    package static let cancelCampaign = ManagementOperation<RequestID, NoBody, CampaignInfo>(
        "cancelCampaign", .post, "/v1/credential-campaigns/{id}/cancel", .campaign, for: .frontEnd,
        "Cancel a campaign", errors: [.credentialUnknown])
}
