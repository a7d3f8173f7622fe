import ClusterModel

// "Let another node lead", without a name, means once. The term in which a request was first taken is remembered, so
// that whoever is asked again, after a lost answer and through whichever node, can tell whether it has happened since.

/// Requests to hand leadership over, the latest last, at most `CatalogLimits.transfers`.
package struct TransferNotes: Hashable, Sendable, Codable {
    package struct Note: Hashable, Sendable, Codable {
        /// The client's request.
        package var requestID: RequestID
        /// The term of the leader that took it first.
        package var term: Term
    }

    package var notes: [Note] = []
}

extension Catalog {
    /// The term of the leader that took the request first; nil for one that was never taken, or long ago.
    package func term(ofTransfer requestID: RequestID) -> Term? {
        transfers.notes.first { $0.requestID == requestID }?.term
    }

    mutating func noteTransfer(
        _ requestID: RequestID, _ term: Term, _ changes: inout [RowChange]
    ) -> CatalogOutcome {
        guard self.term(ofTransfer: requestID) == nil else { return .done }
        transfers.notes.append(TransferNotes.Note(requestID: requestID, term: term))
        transfers.notes.removeFirst(max(0, transfers.notes.count - CatalogLimits.transfers))
        changes.append(Table.transfers.row(transfers))
        return .done
    }
}
