import ClusterModel
import WireFormat

// The rows of credentials. The value of a row of table `credentials` is a leaf as it stands in memory: writing, sending
// and reading one copies nothing.

extension Catalog {
    /// All rows about credentials, in a fixed order.
    var credentialRows: [RowChange] {
        var rows = credentials.types.map { row(Table.credentialTypes, "\($0.number)", $0) }
        rows += credentials.bindings.map { row(Table.keyBindings, "\($0.number)", $0) }
        rows += credentials.directory.leaves.map {
            RowChange(table: Table.credentials, key: "\($0.number)", value: $0.bytes)
        }
        rows += credentials.tickets.keys.sorted().map {
            row(Table.updateTickets, $0, credentials.tickets[$0])
        }
        rows += credentials.campaigns.map { row(Table.campaigns, "\($0.id)", $0) }
        return rows
    }

    mutating func takeCredentials(_ row: RowChange, _ value: [UInt8]) throws {
        switch row.table {
        case Table.credentialTypes:
            let type = try CBORDecoder.decode(CredentialType.self, from: value)
            try expect(row, "\(type.number)")
            loading.types.append(type)
        case Table.keyBindings:
            let binding = try CBORDecoder.decode(KeyBinding.self, from: value)
            try expect(row, "\(binding.number)")
            loading.bindings.append(binding)
        case Table.updateTickets:
            let ticket = try CBORDecoder.decode(UpdateTicket.self, from: value)
            try expect(row, CredentialRegistry.ticketKey(type: ticket.type, serial: ticket.serial))
            credentials.tickets[row.key] = ticket
        case Table.campaigns:
            let campaign = try CBORDecoder.decode(Campaign.self, from: value)
            try expect(row, "\(campaign.id)")
            credentials.campaigns.append(campaign)
        default:
            guard let number = UInt32(row.key) else {
                throw CatalogRowError(table: row.table, key: row.key, detail: "invalid leaf number")
            }
            try expect(row, "\(number)")
            do {
                credentials.directory.load(try CredentialLeaf(number: number, row: value))
            } catch {
                throw CatalogRowError(table: row.table, key: row.key, detail: error.detail)
            }
        }
    }

    mutating func completeCredentials() throws(CatalogRowError) {
        func wrong(_ table: String, _ detail: String) -> CatalogRowError {
            CatalogRowError(table: table, key: "", detail: detail)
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
