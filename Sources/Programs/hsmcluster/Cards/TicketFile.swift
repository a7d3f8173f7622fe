// Update tickets in files: the 64 digits that the console shows, or the text or JSON output of `credentials ticket`.

import Foundation
import ManagementClient
import ManagementModel

struct TicketFile {
    let ticket: String
    private let issued: IssuedTicket?

    init(_ path: String) throws(CommandFailure) {
        let text = try TextFile.text(of: path)
        issued = try? JSONDecoder().decode(IssuedTicket.self, from: Data(text.utf8))
        // Mail programs add quotation marks and wrap long lines.
        let words = text.split { !$0.isLetter && !$0.isNumber }.map { String($0) }
        guard
            let ticket = issued?.ticket ?? (words + [words.joined()]).first(where: { TicketValue($0) != nil })
        else {
            throw .usage(
                "'\(path.printable)' does not contain an update ticket.",
                whatToDo:
                    "Save the 64 hexadecimal digits from the console or from 'hsmcluster credentials ticket'."
            )
        }
        self.ticket = ticket
    }

    func card(_ client: ManagementClient) async throws(ManagementClientError) -> TicketCard {
        do {
            return try await client.call(API.getTicketCard, ticket: ticket)
        } catch {
            // A node of an earlier version cannot look tickets up.
            guard let issued, [.notFound, .unauthorized].contains(error.clusterError?.code) else {
                throw error
            }
            return TicketCard(
                type: issued.type, serial: issued.serial, numberFormat: nil, hasFactoryKey: false)
        }
    }
}
