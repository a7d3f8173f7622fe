import ClusterModel
import Dispatch
import KeyCatalog
import LogModel
import NodeCore
import Storage

// Makes durable what the node hands out, each store on a queue of its own: the node goes on thinking while
// the disk works. What finds no room on the disk is kept, in order, and tried again; every other failure is for good.

/// The two stores of one node, written behind the node's back.
///
/// `onPersisted` is called once a batch and all before it are durable; `onSnapshot` once a snapshot is taken or
/// installed; `onFailure` with every failure but a full disk. All are called on the writers' queues.
final class DurableWriter: Sendable {
    private enum LogJob {
        case write(NodeEffects.Write)
        case compact(SnapshotMetadata)
        case install(SnapshotMetadata)
    }

    private enum CatalogJob {
        case apply(AppliedEntry)
        case makeDurable(SnapshotMetadata)
        case replace(SnapshotInstallation)
    }

    private let log: BatchWriter<LogJob>
    private let catalog: BatchWriter<CatalogJob>

    init(
        logStore: LogStore, catalogStore: CatalogStore, space: DiskSpace,
        onPersisted: @escaping @Sendable ([NodeEffects.Write]) -> Void,
        onSnapshot: @escaping @Sendable (NodeEvent) -> Void,
        onFailure: @escaping @Sendable (StorageError) -> Void
    ) {
        let log = BatchWriter<LogJob>(label: "hsmcluster.log") { jobs in
            Self.work(off: jobs, space, { logStore.isUsable }, onFailure) { (rest) throws(StorageError) in
                switch rest.first {
                case .write:
                    rest = try Self.write(rest, logStore, onPersisted)
                case .compact(let metadata):
                    try logStore.compact(through: metadata)
                    onSnapshot(.snapshotTaken(metadata))
                    rest.removeFirst()
                case .install(let metadata):
                    try logStore.install(metadata)
                    onSnapshot(.snapshotInstalled(metadata))
                    rest.removeFirst()
                case nil: break
                }
            }
        }
        self.log = log
        // The log is durable, and nobody waits for the rows: those of many entries go together, and a row that they all
        // change is written once.
        catalog = BatchWriter(label: "hsmcluster.catalog", gathering: Self.gathering) { jobs in
            Self.work(off: jobs, space, { catalogStore.isUsable }, onFailure) {
                (rest) throws(StorageError) in
                switch rest.first {
                case .apply:
                    rest = try Self.apply(rest, catalogStore)
                case .makeDurable(let metadata):
                    let position = try catalogStore.makeDurable()
                    // Entries reach this queue before the snapshot that covers them.
                    if position.appliedIndex >= metadata.lastIndex { log.add([.compact(metadata)]) }
                    rest.removeFirst()
                case .replace(let installation):
                    try catalogStore.replace(with: installation.rows, snapshot: installation.metadata)
                    log.add([.install(installation.metadata)])
                    rest.removeFirst()
                case nil: break
                }
            }
        }
    }

    /// How long changes of rows are gathered. What a node that dies has not written, it applies again from its log.
    private static var gathering: DispatchTimeInterval { .milliseconds(100) }

    /// Lets `step` take jobs off the front until none is left.
    /// - Returns: what is left because the disk is full.
    private static func work<Job>(
        off jobs: [Job], _ space: DiskSpace, _ isUsable: () -> Bool, _ onFailure: (StorageError) -> Void,
        _ step: (inout ArraySlice<Job>) throws(StorageError) -> Void
    ) -> [Job] {
        var rest = jobs[...]
        while !rest.isEmpty {
            do throws(StorageError) {
                try step(&rest)
            } catch {
                guard case .diskFull = error, isUsable() else {
                    onFailure(error)
                    return []
                }
                if !space.ranOut() { return Array(rest) }
            }
        }
        return []
    }

    /// One transaction, and one sync, for all writes at the front of `jobs`.
    private static func write(
        _ jobs: ArraySlice<LogJob>, _ store: LogStore, _ onPersisted: ([NodeEffects.Write]) -> Void
    ) throws(StorageError) -> ArraySlice<LogJob> {
        var batches: [NodeEffects.Write] = []
        for job in jobs {
            guard case .write(let batch) = job else { break }
            batches.append(batch)
        }
        let writes = batches.map {
            LogBatch(hardState: $0.hardState, truncateFrom: $0.truncateFrom, entries: $0.entries)
        }.filter { !$0.isEmpty }
        if !writes.isEmpty { try store.write(writes) }
        onPersisted(batches)
        return jobs.dropFirst(batches.count)
    }

    private static func apply(
        _ jobs: ArraySlice<CatalogJob>, _ store: CatalogStore
    ) throws(StorageError) -> ArraySlice<CatalogJob> {
        var entries: [AppliedEntry] = []
        for job in jobs {
            guard case .apply(let entry) = job else { break }
            entries.append(entry)
        }
        if let last = entries.last {
            try store.apply(entries.flatMap(\.changes), appliedIndex: last.index, appliedTerm: last.term)
        }
        return jobs.dropFirst(entries.count)
    }

    func persist(_ batches: [NodeEffects.Write]) { log.add(batches.map { .write($0) }) }
    func record(_ entries: [AppliedEntry]) { catalog.add(entries.map { .apply($0) }) }
    /// Syncs the catalog, then forgets the log up to the snapshot.
    func takeSnapshot(_ metadata: SnapshotMetadata) { catalog.add([.makeDurable(metadata)]) }
    /// Replaces the catalog, then the log.
    func install(_ snapshot: SnapshotInstallation) { catalog.add([.replace(snapshot)]) }

    func flush() {
        // The catalog's jobs may leave some for the log.
        catalog.flush()
        log.flush()
    }
}
