import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// Identifying a card in a reader: its serial number format, its key algorithm, and the card of a ticket.

extension ClusterCards {
    package func setReaderSerials(
        type: String, _ request: SetReaderSerials, requestID: RequestID
    ) async throws(ManagementError) -> CredentialTypeInfo {
        try await change(.setReaderSerials(type: type, request.serials), requestID)
        return try await typeInfo(type)
    }

    package func recordAlgorithm(
        _ name: CredentialName, _ request: CardAlgorithm, ticket: TicketValue?, requestID: RequestID
    ) async throws(ManagementError) -> CredentialInfo {
        try await changed(
            .recordAlgorithm(name, request.key, supportsAES: request.supportsAES), ticket: ticket?.hash,
            requestID)
    }

    package func card(of ticket: TicketValue) async throws(ManagementError) -> TicketCard {
        let now = Clock.moment.wallClock
        let query = CredentialQuery.ticket(hash: ticket.hash, at: now)
        let catalog = await onLoop { $0.snapshot.catalog }
        var answer = catalog.answer(query)
        // This node may lag. The caller is unauthenticated, so queries to the leader are rate-limited.
        if case .refused = answer, loop.access.mayAsk(at: now) {
            answer = try await askCredentials(query, for: \.self)
        }
        guard case .credential(let view) = answer else {
            throw ManagementError(CredentialRefusal.ticketRefused, requestID: nil)
        }
        return TicketCard(CredentialInfo(view), try await typeInfo(view.name.type))
    }

    /// Checks the length of a PIV witness before the attempt is counted. After an interrupted move from triple DES to
    /// AES, the length also shows which key the card has.
    func checkWitness(_ length: Int, of name: CredentialName, ticket: TicketValue?)
        async throws(ManagementError)
    {
        let (kinds, expected) = await onLoop { loop in
            let catalog = loop.snapshot.catalog
            return (catalog.possibleAlgorithms(name), catalog.nextTrial(name, triesLeft: nil)?.keyKind)
        }
        if let kind = kinds.first(where: { $0.blockBytes == length }) {
            guard let expected, expected.blockBytes != length else { return }
            try await change(
                .recordAlgorithm(name, kind, supportsAES: nil), ticket: ticket?.hash, Identifier128.fresh())
            return
        }
        // This node may not have applied the previous step yet.
        let card = try await credential(name)
        guard let kind = card.key.flatMap({ CardKeyKind(rawValue: $0) }), kind.blockBytes != length else {
            return
        }
        if card.update?.keyHandedOut == true, kinds.count < 2, length == 8 || length == 16 { return }
        throw Self.wrongLength(length, kind)
    }

    static func wrongLength(_ length: Int, _ kind: CardKeyKind) -> ManagementError {
        .invalid(
            "the challenge has \(length) bytes, but the card's \(kind.rawValue) key requires \(kind.blockBytes)",
            "Send the complete challenge, and check the algorithm that is recorded for the card.")
    }

    /// Rejects a step that belongs only to key updates if the caller has just the help-desk role.
    func denyHelpDesk(unless ticket: TicketValue?) throws(ManagementError) {
        guard ticket == nil, let roles = CallContext.origin?.roles, roles.contains(.helpDesk),
            !roles.contains(.frontEnd)
        else { return }
        throw ManagementError(
            .notAllowed, detail: "The help-desk role can authenticate to a card only to unblock its PIN.")
    }
}
