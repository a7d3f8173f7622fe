import ClusterModel
import Foundation
import ManagementModel

// The registered cards, as lists need them. The command line implements this over the API, and a node directly.

package protocol CardDirectory: Sendable {
    func types() async throws -> [CredentialTypeInfo]
    func masterKeyLabels() async throws -> [String]
    func page(_ query: ListCredentials) async throws -> CredentialListPage
    /// Nil if the card is not registered.
    func card(_ name: CredentialName) async throws -> CredentialInfo?
    /// Sends a request with `isCheck` and returns why it would be rejected.
    func problem(with request: RegisterCredentials) async throws -> ManagementError?
}

extension CardDirectory {
    /// The records of the registered cards among `names`.
    func cards(_ names: [CredentialName]) async throws -> [CredentialName: CredentialInfo] {
        var found: [CredentialName: CredentialInfo] = [:]
        // A request for one card costs about as much as 50 entries of a page.
        guard try await page(ListCredentials(limit: 1)).inUse < 50 * names.count else {
            for name in names { found[name] = try await card(name) }
            return found
        }
        let wanted = Set(names)
        for type in Set(names.map(\.type)) {
            try await forEachCard(ListCredentials(type: type)) { card in
                let name = CredentialName(type: card.type, serial: card.serial)
                if wanted.contains(name) { found[name] = card }
            }
        }
        return found
    }

    /// Visits all matching cards, by default including retired ones.
    package func forEachCard(_ query: ListCredentials, _ body: (CredentialInfo) throws -> Void) async throws {
        var query = query
        (query.limit, query.includesRetired) = (CredentialLimits.page, query.includesRetired ?? true)
        repeat {
            try Task.checkCancellation()
            let page = try await page(query)
            for card in page.credentials { try body(card) }
            query.after = page.next
        } while query.after != nil
    }

    /// Writes the matching cards in the format that `ImportList` and `ChangeList` read.
    package func export(
        _ query: ListCredentials, as format: ListFormat, limit: Int = .max
    ) async throws -> (file: Data, cards: Int, retired: Int) {
        var writer = ListWriter(
            format,
            headings: [
                "type", "serial", "holder", "states", "key", "note", "updateNeeded", "registeredAt",
                "changedAt", "keyAlgorithm",
            ])
        var (cards, retired) = (0, 0)
        try await forEachCard(query) { card in
            cards += 1
            guard cards <= limit else {
                throw ListError(
                    "More than \(limit) cards match.", remedy: "Narrow the search, or use the command line.")
            }
            if card.states.contains(.retired) { retired += 1 }
            writer.add([
                card.type, card.serial, card.holder, card.states.words.joined(separator: ";"),
                card.masterKey ?? RegisterCredentials.factoryKey, card.note ?? "",
                card.updateNeeded ? "yes" : "no",
                card.registeredAt, card.changedAt, card.key ?? "",
            ])
        }
        return (try writer.finish(), cards, retired)
    }
}

extension CredentialInfo {
    /// The stored states, without those that describe an update.
    var states: CredentialStatus {
        CredentialStatus(CredentialStatus.names.filter { status.contains($0.name) }.map(\.status))
    }
}
