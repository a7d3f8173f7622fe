import Testing

@testable import KeyCatalog

// State without a table descriptor would be lost at a restart and missing from snapshots.

@Suite struct TableTests {
    private let registries = ["credentials", "access", "recovery"]
    /// Properties that are rebuilt from the tables, or are not part of the replicated state.
    private let unstored = [
        "planted", "loading", "keyIndex", "objectIndex", "keyRequests", "unfinishedKeys", "pendingOperations",
        "unsettledOrphans", "typeNumbers", "bindingNumbers", "owners", "deleted", "cause",
    ]
    /// The tables that are not named after their properties.
    private let tableNames = [
        "declaredMechanisms": "mechanisms", "types": "credentialTypes", "bindings": "keyBindings",
        "directory": "credentials", "tickets": "updateTickets", "rules": "access", "settings": "recovery",
        "histories": "keyHistories",
    ]

    @Test func everyStoredPropertyHasOneDescriptor() {
        let properties = Mirror(reflecting: Catalog()).children.flatMap { child in
            registries.contains(child.label ?? "") ? Array(Mirror(reflecting: child.value).children) : [child]
        }
        let expected = properties.compactMap(\.label).filter { !unstored.contains($0) }.map {
            tableNames[$0] ?? $0
        }
        let declared = Catalog.Table.all.map { $0.name }
        #expect(expected.sorted() == declared.sorted())
    }
}
