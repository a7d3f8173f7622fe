import ClusterModel
import KeyCatalog
import LogModel
import NodeCore

// The leader replaces the batches with a snapshot when they are larger than the previous snapshot. The bytes written
// therefore grow linearly with the changes, which matters because etcd keeps deleted values until it is compacted.

struct Upload: Sendable {
    enum Stage { case locking, due, writing, committing }

    var manifest: Manifest
    /// The value that the leader key must have.
    var record: [UInt8]
    var stage: Stage
    /// Further operations for the transaction that writes the manifest.
    var completion: [EtcdTransaction.Operation] = []
    var bytes: [UInt8] = []
    var offset = 0
}

struct Download: Sendable {
    var manifest: Manifest
    var bytes: [UInt8] = []
    /// Set while the snapshot is being written to the local disk.
    var catalog: Catalog?
}

extension EtcdLog {
    // MARK: Writing

    /// - Parameter catalog: the catalog at `local.applied`.
    mutating func encodeIfDue(_ catalog: Catalog) {
        if upload == nil, let leadership, local.applied.lastTerm == leadership.term,
            clock >= leadership.snapshotNotBefore,
            local.applied.lastIndex > leadership.manifest.end.index,
            leadership.head.logBytes >= leadership.manifest.logBytes
                + UInt64(max(leadership.manifest.size, settings.snapshotBytes / 16))
        {
            upload = Upload(
                manifest: Manifest(metadata: local.applied, logBytes: leadership.head.logBytes),
                record: leadership.record, stage: .due)
        }
        guard upload?.stage == .due, let metadata = upload?.manifest.metadata else { return }
        upload?.stage = .writing
        call(.encode(catalog, metadata), for: .upload)
    }

    mutating func continueUpload(_ response: EtcdResult.Response) {
        switch (upload?.stage, response) {
        case (.locking, .transaction(true, _, _)): upload?.stage = .due
        case (.writing, .encoded(let bytes)):
            upload?.bytes = bytes
            upload?.manifest.size = bytes.count
            writeChunk()
        case (.writing, .transaction(true, _, _)): writeChunk()
        case (.committing, .transaction(true, _, _)) where leadership != nil:
            if let manifest = upload?.manifest {
                leadership?.manifest = manifest
                leadership?.manifestValue = encoded(manifest)
            }
            upload = nil
            trim()
        default:
            resign()
            pollAgain()
        }
    }

    private mutating func writeChunk() {
        guard let current = upload else { return }
        var transaction = EtcdTransaction(
            conditions: [(Key.leader, current.record)], success: [], timeout: EtcdLimits.bulkTimeout)
        let (all, own) = (Range.folder("snapshots"), current.manifest.chunks)
        if current.offset < current.bytes.count {
            let chunk = current.bytes[current.offset...].prefix(EtcdLimits.valueBytes)
            transaction.success = [.put(current.manifest.chunk(at: current.offset), Array(chunk))]
            upload?.offset += chunk.count
        } else {
            // A delayed copy of this transaction must not replace a later snapshot.
            if let leadership { transaction.conditions.append((Key.manifest, leadership.manifestValue)) }
            transaction.success =
                [
                    .put(Key.manifest, encoded(current.manifest)), .delete(all.lowerBound..<own.lowerBound),
                    .delete(own.upperBound..<all.upperBound),
                ] + current.completion
            upload?.stage = .committing
        }
        run(transaction, for: .upload)
    }

    mutating func abandonUpload(_ reason: String) {
        effects.notice(.warning, "could not write a snapshot to etcd: \(reason)")
        // Which snapshot is current is now unknown. The next term reads it again.
        guard upload?.stage != .committing else { return resign() }
        upload = nil
        leadership?.snapshotNotBefore = clock + .seconds(60)
    }

    /// Deletes the next batches that the snapshot covers.
    mutating func trim() {
        guard let current = leadership, current.trimmedIndex < current.manifest.end.index, !isPending(.trim)
        else { return }
        let index = min(
            current.manifest.end.index, current.trimmedIndex.advanced(by: EtcdLimits.entriesPerDeletion))
        leadership?.trimmedIndex = index
        run(
            EtcdTransaction(
                conditions: [(Key.leader, current.record)],
                success: [.delete(Key.batch(.zero)..<Key.batch(index.next))], timeout: EtcdLimits.bulkTimeout),
            for: .trim)
    }

    // MARK: Reading

    mutating func beginDownload(_ manifest: Manifest) {
        guard manifest.size <= 2 * settings.snapshotLimit else { return suspend(Problem.invalid) }
        if !local.hasWritten { store([]) }
        guard local.isSettled else { return pollDue = clock + EtcdLimits.pollPeriod / 5 }
        download = Download(manifest: manifest)
        readChunk()
    }

    private mutating func readChunk() {
        guard let download else { return }
        guard download.bytes.count < download.manifest.size else {
            return call(.decode(download.bytes), for: .download)
        }
        let key = download.manifest.chunk(at: download.bytes.count)
        run(
            EtcdTransaction(
                success: [.read(.key(key)), .read(.key(Key.manifest))], timeout: EtcdLimits.bulkTimeout),
            for: .download)
    }

    mutating func continueDownload(_ response: EtcdResult.Response) {
        guard let manifest = download?.manifest, let offset = download?.bytes.count else { return }
        switch response {
        case .transaction(_, _, let values):
            guard let chunk = values[manifest.chunk(at: offset)], !chunk.isEmpty else {
                let current: Manifest? = decoded(values[Key.manifest])
                if current?.metadata == manifest.metadata { contentProblem = Problem.invalid }
                return download = nil
            }
            download?.bytes += chunk
            readChunk()
        case .decoded(let catalog, let rows):
            download = Download(manifest: manifest, catalog: catalog)
            effects.installSnapshot = SnapshotInstallation(metadata: manifest.metadata, rows: rows)
        default: download = nil
        }
    }

    mutating func installed(_ metadata: SnapshotMetadata) {
        guard let catalog = download?.catalog, download?.manifest.metadata == metadata else { return }
        (download, contentProblem) = (nil, nil)
        local.installed(metadata)
        events.append(.restored(catalog, metadata))
        pollAgain()
    }
}

extension EtcdResult.Response {
    /// The response to `encode`. The backup format provides a version and a checksum.
    package static func encoding(
        _ catalog: Catalog, _ metadata: SnapshotMetadata, cluster: String, node: NodeID, at seconds: Int64
    ) -> Self {
        let backup = CatalogBackup(
            cluster: cluster, node: node, madeAt: seconds, index: metadata.lastIndex, term: metadata.lastTerm,
            rows: catalog.allRows)
        do {
            return .encoded(try backup.encoded())
        } catch {
            return .failed(EtcdFailure("the catalog cannot be encoded: \(error)", isTransient: false))
        }
    }

    /// The response to `decode`.
    package static func decoding(_ bytes: [UInt8]) -> Self {
        guard let rows = try? CatalogBackup(file: bytes).rows, let catalog = try? Catalog(rows: rows) else {
            return .failed(EtcdFailure(Problem.invalid, isTransient: false))
        }
        return .decoded(catalog, rows: rows)
    }
}
