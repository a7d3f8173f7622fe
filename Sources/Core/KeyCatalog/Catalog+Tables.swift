import ClusterModel
import WireFormat

// One descriptor for each table of the catalog. Names, keys and the order of rows are stored formats.

extension Catalog {
    /// Every row of the catalog, in a fixed order: two equal catalogs give equal rows.
    package var allRows: [RowChange] { Table.all.flatMap { $0.rows(in: self) } }

    enum Table {
        /// In the order of a snapshot.
        static let all: [any CatalogTable] = [
            keyStores, keys, endpoints, orphans, duplicates, nodes, objects, credentialTypes, keyBindings,
            credentials, updateTickets, campaigns, accounts, approvals, access, audit, partitions, keyUse,
            recovery, escrow, keyHistories, cardSearches, mechanisms, membership, topology, transfers,
            requests, counters,
        ]
        static let byName = Dictionary(uniqueKeysWithValues: all.map { ($0.name, $0) })

        static let keyStores = RecordTable<KeyStore>(
            name: "keyStores", key: { $0.name }, records: { $0.keyStores.valuesByKey },
            insert: { $0.keyStores[$1.name] = $1 })
        static let keys = RawTable(
            name: "keys", snapshot: { $0.rows(of: $1.keys) },
            insert: { catalog, key, value in
                var record = try CBORDecoder.decode(ManagedKey.self, from: value)
                record.internAttributes()
                try InvalidRow.check(key, equals: record.operation.description)
                // A repeated request must find one key, whatever order the rows came in.
                guard catalog.keys.updateValue(record, forKey: record.operation) == nil,
                    catalog.keyRequests.updateValue(record.operation, forKey: record.requestID) == nil
                else { throw InvalidRow(detail: "duplicate key") }
                catalog.keyIndex.replace(nil, with: record, row: value)
            })
        static let endpoints = RecordTable<EndpointRecord>(
            name: "endpoints", key: { $0.name.rawValue }, records: { $0.endpoints.valuesByKey },
            insert: { $0.endpoints[$1.name] = $1 })
        static let orphans = RecordTable<Orphan>(
            name: "orphans", key: { Orphan.rowKey($0.endpoint, $0.identity) },
            records: { $0.orphans.valuesByKey },
            insert: { $0.orphans[Orphan.rowKey($1.endpoint, $1.identity)] = $1 })
        static let duplicates = RecordTable<Duplicate>(
            name: "duplicates", key: { Orphan.rowKey($0.endpoint, $0.identity) },
            records: { $0.duplicates.valuesByKey },
            insert: { $0.duplicates[Orphan.rowKey($1.endpoint, $1.identity)] = $1 })
        static let nodes = RecordTable<NodeRecord>(
            name: "nodes", key: { $0.id.description }, records: { $0.nodes.valuesByKey },
            insert: { $0.nodes[$1.id] = $1 })
        static let objects = RawTable(
            name: "objects", snapshot: { $0.rows(of: $1.objects) },
            insert: { catalog, key, value in
                let record: ApplicationObject = try CBORDecoder.decode(ApplicationObject.self, from: value)
                try InvalidRow.check(key, equals: "\(record.number)")
                catalog.objectIndex.replace(
                    catalog.objects.updateValue(record, forKey: record.number), with: record, row: value)
            })
        static let credentialTypes = RecordTable<CredentialType>(
            name: "credentialTypes", key: { "\($0.number)" }, records: { $0.credentials.types },
            insert: { $0.loading.types.append($1) })
        static let keyBindings = RecordTable<KeyBinding>(
            name: "keyBindings", key: { "\($0.number)" }, records: { $0.credentials.bindings },
            insert: { $0.loading.bindings.append($1) })
        /// A row is a leaf as it is in memory, so writing, sending and reading one copies nothing.
        static let credentials = RawTable(
            name: "credentials",
            snapshot: { table, catalog in
                catalog.credentials.directory.leaves.map { table.row("\($0.number)", bytes: $0.bytes) }
            },
            insert: { catalog, key, value in
                guard let number = UInt32(key) else { throw InvalidRow(detail: "invalid leaf number") }
                try InvalidRow.check(key, equals: "\(number)")
                do throws(PackedCredentialError) {
                    catalog.credentials.directory.load(try CredentialLeaf(number: number, row: value))
                } catch {
                    throw InvalidRow(detail: error.detail)
                }
            })
        static let updateTickets = RecordTable<UpdateTicket>(
            name: "updateTickets", key: { CredentialRegistry.ticketKey(type: $0.type, serial: $0.serial) },
            records: { $0.credentials.tickets.valuesByKey },
            insert: {
                $0.credentials.tickets[CredentialRegistry.ticketKey(type: $1.type, serial: $1.serial)] = $1
            })
        static let campaigns = RecordTable<Campaign>(
            name: "campaigns", key: { "\($0.id)" }, records: { $0.credentials.campaigns },
            insert: { $0.credentials.campaigns.append($1) })
        static let accounts = RecordTable<Account>(
            name: "accounts", key: { $0.name }, records: { $0.access.accounts.valuesByKey },
            insert: { $0.access.store($1) })
        static let approvals = RecordTable<Approval>(
            name: "approvals", key: { "\($0.id)" }, records: { $0.access.approvals.valuesByKey },
            insert: { $0.access.approvals[$1.id] = $1 })
        static let access = SingleRowTable<AccessRules>(
            name: "access", record: { $0.access.rules == AccessRules() ? nil : $0.access.rules },
            insert: { $0.access.rules = $1 })
        static let audit = RawTable(
            name: "audit",
            snapshot: { table, catalog in catalog.audit.rows.map { table.row("\($0.number)", bytes: $0.row) }
            },
            insert: { catalog, key, value in
                guard let number = UInt64(key) else { throw InvalidRow(detail: "invalid record number") }
                try InvalidRow.check(key, equals: "\(number)")
                try catalog.audit.load(value, number)
            })
        static let partitions = SingleRowTable<PartitionRegistry>(
            name: "partitions", record: { $0.partitions == PartitionRegistry() ? nil : $0.partitions },
            insert: { $0.partitions = $1 })
        static let keyUse = RawTable(
            name: "keyUse", snapshot: { $0.rows(of: $1.keyUse) },
            insert: { catalog, key, value in
                let counts = try CBORDecoder.decode([KeyUseCount].self, from: value)
                guard let operation = counts.first?.key else { throw InvalidRow(detail: "no counts") }
                try InvalidRow.check(key, equals: operation.description)
                catalog.keyUse[operation] = counts
            })
        static let recovery = SingleRowTable<RecoverySettings>(
            name: "recovery", record: { $0.recovery.settings }, insert: { $0.recovery.settings = $1 })
        /// Wrapped copies and histories have their own rows, so that they do not travel with every key record.
        static let escrow = RawTable(
            name: "escrow", snapshot: { $0.rows(of: $1.recovery.escrow) },
            insert: { catalog, key, value in
                catalog.recovery.escrow[try operation(key)] = try CBORDecoder.decode(
                    KeyEscrow.self, from: value)
            })
        static let keyHistories = RawTable(
            name: "keyHistories", snapshot: { $0.rows(of: $1.recovery.histories) },
            insert: { catalog, key, value in
                catalog.recovery.histories[try operation(key)] = try CBORDecoder.decode(
                    [KeyEvent].self, from: value)
            })
        static let cardSearches = RawTable(
            name: "cardSearches", snapshot: { $0.rows(of: $1.recovery.cardSearches) },
            insert: { catalog, key, value in
                catalog.recovery.cardSearches[key] = try CBORDecoder.decode(CardSearch.self, from: value)
            })
        static let mechanisms = RecordTable<VendorMechanism>(
            name: "mechanisms", key: { VendorMechanism.text(of: $0.type) },
            records: { $0.declaredMechanisms }, insert: { $0.insert($1) })
        static let membership = SingleRowTable<Membership>(
            name: "membership", record: { $0.membership }, insert: { $0.membership = $1 })
        static let topology = SingleRowTable<Topology>(
            name: "topology", record: { $0.topology.isEmpty ? nil : $0.topology },
            insert: { $0.topology = $1 })
        static let transfers = SingleRowTable<TransferNotes>(
            name: "transfers", record: { $0.transfers.notes.isEmpty ? nil : $0.transfers },
            insert: { $0.transfers = $1 })
        static let requests = RawTable(
            name: "requests",
            snapshot: { table, catalog in catalog.requests.all.map { table.row($0.key, $0.note) } },
            insert: { catalog, key, value in
                let note = try CBORDecoder.decode(RequestNotes.Note.self, from: value)
                try InvalidRow.check(key, equals: catalog.requests.put(note, at: key))
            })
        static let counters = SingleRowTable<Counters>(
            name: "counters", record: { $0.counters }, insert: { $0.counters = $1 })

        private static func operation(_ key: String) throws -> OperationID {
            guard let operation = OperationID(key), operation.description == key else {
                throw InvalidRow(detail: "not a key identifier")
            }
            return operation
        }
    }
}

extension Dictionary where Key: Comparable {
    fileprivate var valuesByKey: [Value] { keys.sorted().compactMap { self[$0] } }
}
