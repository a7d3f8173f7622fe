// Measures the CPU time of card searches in a catalog of a million cards, across all pages of the search.

import ClusterModel
import Foundation
import KeyCatalog

@main
enum CardSearchBenchmark {
    private static let cards = 1_000_000
    private static let rounds = 5

    static func main() throws {
        let catalog = filledCatalog()
        let searches: [(holder: String?, serial: String?)] = [
            ("muller 999999", nil), ("nobody", nil), (nil, "4f:00:00:0f:42:3f"), (nil, "ABCDEF"),
        ]
        for search in searches {
            var query = CredentialListQuery()
            (query.holder, query.serial) = search
            let runs = try (0..<rounds).map { _ in try run(query, in: catalog) }.sorted {
                $0.milliseconds < $1.milliseconds
            }
            let median = runs[rounds / 2]
            print(
                "'\(search.holder ?? search.serial ?? "")': \(median.found) of \(cards) cards, \(median.milliseconds) ms of CPU"
            )
        }
    }

    private struct SearchRejected: Error { let answer: CredentialAnswer }

    private static func run(_ query: CredentialListQuery, in catalog: Catalog) throws -> (
        found: Int, milliseconds: Int
    ) {
        var (query, found) = (query, 0)
        let start = clock()
        repeat {
            let answer = catalog.answer(.page(query))
            guard case .page(let page) = answer else { throw SearchRejected(answer: answer) }
            found += page.credentials.count
            query.after = page.next
        } while query.after != nil
        return (found, (clock() - start) / 1_000)
    }

    private static func filledCatalog() -> Catalog {
        var catalog = Catalog()
        func apply(_ command: CredentialCommand) {
            var changes: [RowChange] = []
            _ = catalog.apply(
                .credentials(CredentialOrder(command, at: 1_800_000_000)), term: Term(1), index: LogIndex(1),
                changes: &changes)
        }
        apply(
            .defineType(
                .init(
                    name: "staff", family: .minidriver, keyKind: .tripleDES, factoryKey: .zero,
                    serialForm: .hex, method: .sp800108CMAC)))
        let names = ["Müller Example", "Example Cardholder", "Test Person"]
        for start in stride(from: 0, to: cards, by: CredentialLimits.batch) {
            let items = (start..<start + CredentialLimits.batch).map {
                CredentialBatch.Item(
                    serial: String(0x4F00_0000_0000 + $0, radix: 16),
                    holder: "\(names[$0 % names.count]) \($0)")
            }
            apply(.register(CredentialBatch(type: "staff", status: [], key: .factory, items: items)))
        }
        precondition(catalog.credentials.directory.count == cards)
        return catalog
    }
}
