import ClusterModel
import KeyCatalog
import Testing

@Suite struct BackupTests {
    private func record(_ id: UInt64, network: Int = 0) -> NodeRecord {
        NodeRecord(
            id: NodeID(id), peerAddress: "10.0.\(network).\(id):7100",
            apiAddress: "https://10.0.\(network).\(id):7200")
    }

    private var catalog: Catalog {
        var catalog = Catalog()
        var changes: [RowChange] = []
        for id in 1...3 as ClosedRange<UInt64> {
            _ = catalog.apply(
                .registerNode(record(id)), term: Term(1), index: LogIndex(id), changes: &changes)
        }
        return catalog
    }

    private func file() throws -> [UInt8] {
        try CatalogBackup(
            cluster: "production", node: NodeID(2), madeAt: 1_800_000_000, index: LogIndex(7), term: Term(3),
            rows: catalog.allRows
        ).encoded()
    }

    @Test func aBackupHoldsTheWholeCatalogAndWhereItStood() throws {
        let backup = try CatalogBackup(file: try file())
        #expect(try Catalog(rows: backup.rows) == catalog)
        #expect(backup.cluster == "production" && backup.index == LogIndex(7) && backup.term == Term(3))
    }

    @Test func everyChangedOrMissingByteOfABackupIsNoticed() throws {
        let file = try file()
        for position in stride(from: 0, to: file.count, by: 7) {
            var damaged = file
            damaged[position] ^= 1
            #expect(throws: BackupProblem.self) { try CatalogBackup(file: damaged) }
            #expect(throws: BackupProblem.self) { try CatalogBackup(file: Array(file[..<position])) }
        }
        #expect(throws: BackupProblem.foreign) { try CatalogBackup(file: Array("SQLite format 3".utf8)) }
    }

    @Test func anotherLineageBeginsWithOneVoterAndOthersThatAreFilled() {
        var catalog = catalog
        let records = [1, 2].map { record($0, network: 9) }
        catalog.beginLineage(5, founder: NodeID(1), records: records, at: LogIndex(8))
        #expect(catalog.nodes.values.sorted { $0.id < $1.id } == records)
        let membership = catalog.membership
        #expect(membership?.voters == [NodeID(1)] && membership?.lineage == 5)
        // Whoever was demoted is promoted by the leader once it has everything.
        #expect(membership?.learners == [NodeID(2)] && membership?.demoted == [NodeID(2)])
    }
}
