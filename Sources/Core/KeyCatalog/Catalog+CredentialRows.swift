import ClusterModel

// Checks that the loaded tables of cards are consistent with each other.

extension Catalog {
    mutating func completeCredentials() throws(CatalogRowError) {
        func wrong(_ table: any CatalogTable, _ detail: String) -> CatalogRowError {
            CatalogRowError(table: table.name, key: "", detail: detail)
        }
        let types = loading.types.sorted { $0.number < $1.number }
        let bindings = loading.bindings.sorted { $0.number < $1.number }
        loading = CredentialLoading()
        guard types.map({ Int($0.number) }) == Array(types.indices),
            case let present = types.filter({ $0.isRemoved != true }),
            Set(present.map(\.name)).count == present.count
        else { throw wrong(Table.credentialTypes, "a card type is missing or duplicated") }
        guard bindings.map({ Int($0.number) }) == Array(bindings.indices),
            bindings.allSatisfy({ Int($0.type) < types.count && keys[$0.masterKey] != nil })
        else { throw wrong(Table.keyBindings, "a binding is missing or has an unknown type or key") }
        credentials.load(types: types, bindings: bindings)
        credentials.campaigns.sort(by: Campaign.isBefore)
        do {
            try credentials.directory.finishLoading()
        } catch {
            throw wrong(Table.credentials, error.detail)
        }
        let isWhole = credentials.directory.refersOnly(
            toTypesBelow: types.count, bindingsBelow: bindings.count)
        guard isWhole else { throw wrong(Table.credentials, "a card has an unknown type or binding") }
        guard credentials.campaigns.allSatisfy({ $0.type.map { Int($0) < types.count } ?? true }),
            credentials.campaigns.allSatisfy({ campaign in
                let counts = [campaign.total, campaign.done, campaign.failed]
                return counts.allSatisfy((0...CredentialLimits.credentials).contains)
            }), credentials.campaigns.count(where: { $0.state == .running }) <= 1
        else { throw wrong(Table.campaigns, "invalid campaign") }
    }
}

/// Rows that make sense only together.
struct CredentialLoading: Hashable, Sendable {
    var types: [CredentialType] = []
    var bindings: [KeyBinding] = []
}
