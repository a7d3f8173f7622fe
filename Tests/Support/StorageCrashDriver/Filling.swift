import ClusterModel
import Glibc
import KeyCatalog
import Raft
import Storage

// The state of a node after many entries, to measure how long a start takes: six entries make a key on three endpoints,
// as they do in a cluster. The log is left as long as it gets before a snapshot cuts it off.

enum Filling {
    private static let entriesOfAKey: UInt64 = 6
    /// `NodeSettings.snapshotEntries`.
    private static let logEntries: UInt64 = 4_096
    private static let endpoints = ["old-a", "old-b", "old-c"].map { EndpointName($0) }
    private static let proof = KeyProof(
        keyCheckValue: "A1B2C3", probe: "00112233445566778899aabbccddeeff")

    static func fill(_ directory: String, _ cluster: String, _ count: UInt64) throws {
        let stores = try stores(directory, cluster)
        var (catalog, index) = (Catalog(), LogIndex.zero)
        var changes: [RowChange] = []
        func apply(_ command: CatalogCommand) {
            index = index.next
            _ = catalog.apply(command, term: Term(1), index: index, changes: &changes)
        }
        for name in endpoints { apply(.registerEndpoint(name)) }
        for name in endpoints { apply(.setService(name, isInService: true, reason: nil)) }
        apply(
            .addKeyStore(
                KeyStoreOrder(
                    name: "store", minimumReplicas: 2, repairSources: 2, createdAt: 1,
                    requestID: RequestID(high: 1, low: 0), software: nil)))
        var number: UInt64 = 0
        while index.rawValue + entriesOfAKey <= count {
            number += 1
            for command in commands(number) { apply(command) }
            if changes.count > 10_000 {
                try stores.catalogStore.apply(changes, appliedIndex: index, appliedTerm: Term(1))
                changes = []
            }
        }
        if !changes.isEmpty {
            try stores.catalogStore.apply(changes, appliedIndex: index, appliedTerm: Term(1))
        }
        _ = try stores.catalogStore.makeDurable()
        let base = index.rawValue - min(index.rawValue, logEntries)
        if base > 0 {
            try stores.log.install(
                SnapshotMetadata(
                    lastIndex: LogIndex(base), lastTerm: Term(1), configuration: configuration))
        }
        let entries = ((base + 1)...index.rawValue).map {
            LogEntry(
                term: Term(1), index: LogIndex($0), payload: .command([UInt8](repeating: 7, count: 200)))
        }
        try stores.log.write(
            hardState: HardState(term: Term(1), votedFor: NodeID(1), commitIndex: index), truncateFrom: nil,
            entries: entries)
        try stores.log.close()
        try stores.catalogStore.close()
        CrashDriver.say("\(index) entries, \(number) keys")
    }

    static func open(_ directory: String, _ cluster: String) throws {
        let clock = ContinuousClock()
        let start = clock.now
        let stores = try stores(directory, cluster)
        let milliseconds = (clock.now - start) / .milliseconds(1)
        var usage = rusage()
        getrusage(Int32(RUSAGE_SELF.rawValue), &usage)
        CrashDriver.say(
            "\(stores.catalog.keysInOrder.count) keys, \(stores.recovered.entries.count) entries in memory: "
                + "\(Int(milliseconds)) ms, \(usage.ru_maxrss / 1024) MiB")
    }

    private static let configuration = VoterConfiguration(voters: [NodeID(1)])

    private static func stores(_ directory: String, _ cluster: String) throws -> NodeStores {
        try NodeStores(
            directory: directory, cluster: cluster, node: NodeID(1), initialConfiguration: configuration)
    }

    private static func commands(_ number: UInt64) -> [CatalogCommand] {
        let operation = OperationID(high: 2, low: number)
        let identity = KeyIdentity(operation: operation, term: Term(1), attempt: 1)
        let intent = KeyIntent(
            operation: operation, requestID: RequestID(high: 3, low: number), keyStore: nil,
            algorithm: .aes256,
            parameters: ResolvedKeyParameters(.init(comment: "key \(number)"), defaultUsage: .derive),
            createdAt: 1, highestLabelSeen: 0,
            ambiguousLabel: nil)
        return [
            .beginKey(intent), .beginAttempt(operation, endpoint: endpoints[0]),
            .recordGenerated(operation, identity: identity, endpoint: endpoints[0], proof: proof, at: 1),
        ]
            + endpoints.dropFirst().map {
                .recordReplica(
                    operation, identity: identity, endpoint: $0, proof: proof, isExtractable: false, at: 1)
            } + [.activateKey(operation, identity: identity, keyCheckValue: proof.keyCheckValue)]
    }
}
