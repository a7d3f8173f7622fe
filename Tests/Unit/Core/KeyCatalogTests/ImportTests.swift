// Keys from outside in the catalog: the log holds what they must prove to be, and never the key.

import ClusterModel
import KeyCatalog
import Testing

private func importIntent(_ number: UInt64, request: UInt64? = nil, value: String) -> CatalogCommand {
    .beginImport(
        KeyIntent(
            operation: identifier(number), requestID: identifier(request ?? number + 1_000), keyStore: nil,
            algorithm: .aes256, parameters: ResolvedKeyParameters(.init(), defaultUsage: .derive),
            createdAt: 0, highestLabelSeen: 0,
            ambiguousLabel: nil), keyCheckValue: value)
}

@Suite struct ImportTests {
    @Test func anImportTakesTheNextNumberAndRemembersWhatItMustBe() throws {
        var ledger = prepared()
        _ = try generate(1, in: &ledger)
        guard case .key(let key) = ledger.apply(importIntent(2, value: "DC95C0")) else {
            throw CatalogRefusal.operationUnknown(identifier(2))
        }
        #expect(key.label == "CMS MK 4100")
        #expect(key.importedCheckValue == "DC95C0")
        // It survives a restart, and rows of before it existed are read as generated keys.
        let again = try Catalog(rows: ledger.rows.values)
        #expect(again == ledger.catalog)
        #expect(again.keys[identifier(1)]?.importedCheckValue == nil)
    }

    @Test func theSameRequestWithAnotherKeyIsAConflict() {
        var ledger = prepared()
        ledger.apply(importIntent(1, value: "DC95C0"))
        guard case .key(let key) = ledger.apply(importIntent(2, request: 1_001, value: "DC95C0")) else {
            Issue.record("not the same key")
            return
        }
        #expect(key.operation == identifier(1))
        for other in [importIntent(2, request: 1_001, value: "AAAAAA"), intent(2, request: 1_001)] {
            #expect(ledger.apply(other) == .refused(.requestConflict(identifier(1_001))))
        }
    }

    @Test func aCheckValueOfAnotherLengthIsRefused() {
        var ledger = prepared()
        let outcome = ledger.apply(importIntent(1, value: "DC"))
        #expect(outcome == .refused(.outOfBounds("the check value must have six hexadecimal digits")))
        #expect(ledger.catalog.keys.isEmpty)
    }
}
