// Finds the record of a card in a reader. A wrong match would give the card another card's key, so anything but a
// single, unambiguous match is rejected.

import CardReaders
import ClusterModel
import ManagementClient
import ManagementModel

struct CardRegistry {
    private let directory: RemoteDirectory
    private let types: [CredentialTypeInfo]

    init(_ client: ManagementClient) async throws(ManagementClientError) {
        directory = RemoteDirectory(client: client)
        types = try await client.call(API.listCredentialTypes)
    }

    /// Nil if the card is not registered.
    func find(_ card: ReaderCard) async throws -> CredentialInfo? {
        var matches: [(record: CredentialInfo, card: TicketCard)] = []
        for type in types where type.family == card.family.rawValue {
            for serial in Set(card.identity.serials(type.numberFormat)).sorted() {
                guard let record = try await directory.card(CredentialName(type: type.name, serial: serial)),
                    record.serial == serial
                else { continue }
                matches.append((record, TicketCard(record, type)))
            }
        }
        // A retired card may have been registered again under another type.
        let inUse = matches.filter { !$0.record.status.contains("Retired") }
        if inUse.count == 1, matches.count(where: { $0.card.type == inUse[0].card.type }) == 1 {
            matches = inUse
        }
        guard matches.count > 1 || matches.contains(where: { card.identity.isAmbiguous($0.card) }) else {
            return matches.first?.record
        }
        throw Self.ambiguity(matches.map(\.card), card.identity)
    }

    static func ambiguity(_ records: [TicketCard], _ identity: CardIdentity) -> ReaderError {
        let names = records.map { "\($0.type)/\($0.serial)" }.joined(separator: " and ")
        let isSameSpelling = records.count > 1 && Set(records.map(\.serial)).count == 1
        guard !isSameSpelling,
            let undeclared = records.first(where: {
                $0.numberFormat == nil && $0.serial != identity.identifier
            })
        else {
            return ReaderError(other: "ambiguous match with \(names); remove or retire the wrong record")
        }
        return ReaderError(
            other:
                "ambiguous match with \(names), which could be decimal or hexadecimal; declare the format with "
                + "'hsmcluster credentials types set-serials \(undeclared.type) --serials decimal' (or hex)")
    }
}
