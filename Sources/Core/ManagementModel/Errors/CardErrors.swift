// Error codes for smart cards, their types and update tickets.

extension ManagementError.Code {
    package static let cardAtRisk = Self(
        "card-at-risk", status: 409, topic: .cards, title: "Another attempt could block the card",
        meaning: "Another failure could block the card. See `credentials try-again`.",
        whatToDo:
            "Check the card and its record, then allow another attempt with 'hsmcluster credentials "
            + "try-again TYPE SERIAL --tries-left N'.")

    package static let credentialConflict = Self(
        "credential-conflict", status: 409, topic: .cards, title: "Conflict with an existing record",
        meaning: "The request conflicts with an existing type, method or campaign.",
        whatToDo: "See 'hsmcluster credentials types list'.")

    package static let credentialState = Self(
        "credential-state", status: 409, topic: .cards, title: "Not allowed in the card's current state",
        meaning: "The card's state does not allow the operation.",
        whatToDo: "See 'hsmcluster credentials show TYPE SERIAL'.")

    package static let credentialUnknown = Self(
        "credential-unknown", status: 404, topic: .cards, title: "No such credential",
        meaning: "The card or card type does not exist.",
        whatToDo: "See 'hsmcluster credentials list' and 'hsmcluster credentials types list'.")

    package static let ticketRefused = Self(
        "ticket-refused", status: 403, topic: .cards, title: "The update ticket is not valid",
        meaning: "The ticket has expired, has been used, or is for another card.",
        whatToDo: "Request a new ticket.")
}
