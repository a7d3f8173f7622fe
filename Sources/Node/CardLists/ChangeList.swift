import ClusterModel
import ManagementModel

// Lists of changes to registered cards, and of cards that need a ticket. Every row is checked against the card's record
// before anything is applied.

package struct ChangeList: Sendable {
    package struct Item: Sendable {
        package var name: CredentialName
        /// Only the values that differ from the record.
        package var change: ChangeCredential
    }

    private struct Values: Equatable {
        var change: ChangeCredential
        /// When the card was last changed, as of the export that the row comes from.
        var changedAt: String?
    }

    package static let fields = ["type", "serial", "holder", "note", "states", "changedAt"]

    package private(set) var items: [Item] = []
    package private(set) var unchanged = 0

    /// - Parameters:
    ///   - defaults: Applies where a row has no value.
    ///   - clears: Whether an empty cell clears the value.
    package init(
        _ reader: ListReader, type: String, defaults: ChangeCredential, clears: Bool,
        _ directory: some CardDirectory
    ) async throws {
        var rows = try CardRows(reader, types: try await directory.types(), defaultType: type) {
            row throws(ListError) in
            var change = defaults
            change.holder = row.text("holder") ?? (clears && row.has("holder") ? "" : change.holder)
            change.note = row.text("note") ?? (clears && row.has("note") ? "" : change.note)
            if let states = try row.states() ?? (clears && row.has("states") ? [] : nil) {
                change.adding.formUnion(states.subtracting(.initiated))
                change.removing.formUnion(
                    CredentialStatus.known.subtracting([.initiated, .retired, change.adding]))
            }
            do throws(ManagementError) { try change.validate() } catch { throw ListError(error) }
            return Values(change: change, changedAt: row["changedAt"])
        }
        for (entry, card) in try await rows.records(in: directory) {
            var change = entry.value.change
            change.adding.subtract(card.states)
            change.removing.formIntersection(card.states)
            if change.holder == card.holder { change.holder = nil }
            if change.note == card.note ?? "" { change.note = nil }
            if change == ChangeCredential() {
                unchanged += 1
            } else if card.states.contains(.retired) {
                rows.problems.add(entry.line, "the card is retired and cannot be changed", isConflict: true)
            } else if let exported = entry.value.changedAt, exported != card.changedAt {
                // Even a row that nobody has edited would revert the later change.
                rows.problems.add(
                    entry.line,
                    "the card was changed after this row was exported. Delete the row or export again; to overwrite "
                        + "the change, use --ignore-column changedAt", isConflict: true)
            } else {
                items.append(Item(name: entry.name, change: change))
            }
        }
        try rows.problems.check()
    }
}

package struct TicketList: Sendable {
    package static let fields = ["type", "serial", "holder"]

    package private(set) var names: [CredentialName] = []
    /// Cards that are retired or up to date.
    package private(set) var skipped: [CredentialName] = []

    package init(_ reader: ListReader, type: String, _ directory: some CardDirectory) async throws {
        var rows = try CardRows(reader, types: try await directory.types(), defaultType: type) {
            $0.text("holder")
        }
        for (entry, card) in try await rows.records(in: directory) {
            if !card.states.contains(.retired),
                card.updateNeeded || card.update != nil || card.masterKey == nil
            {
                names.append(entry.name)
            } else {
                skipped.append(entry.name)
            }
        }
        try rows.problems.check()
        guard names.count <= CredentialLimits.tickets else {
            throw ListError(
                "At most \(CredentialLimits.tickets) tickets can be valid at a time.",
                remedy: "Split the file.")
        }
    }
}
