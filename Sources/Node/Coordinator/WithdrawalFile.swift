import Dispatch
import Glibc
import Logging
import Synchronization
import TokenHostLink

// A node that must not serve has to know that after a restart, too. The file is overwritten in place, which most file
// systems allow on a full disk. If it is lost, the node learns the same from its peers.

/// The file `run/withdrawals`.
final class WithdrawalFile: Sendable {
    struct Content: Equatable {
        var lineage: UInt64 = 0
        var due: UInt64 = 0
        var enforcedByAll: UInt64 = 0
        var isRemoved = false
    }

    /// As of the node's start.
    let saved: Content?
    private let path: String
    private let logger: Logger
    private let queue = DispatchQueue(label: "hsmcluster.withdrawals")
    private let unwritten = Mutex<Content?>(nil)

    private static let length = 32

    init(stateDirectory: String, logger: Logger) {
        let path = stateDirectory + "/run/withdrawals"
        self.path = path
        self.logger = logger
        guard let bytes = try? SystemFile.read(path, bound: Self.length), bytes.count == Self.length else {
            saved = nil
            return
        }
        func word(_ number: Int) -> UInt64 {
            bytes.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: number * 8, as: UInt64.self) }
        }
        saved = Content(lineage: word(0), due: word(1), enforcedByAll: word(2), isRemoved: word(3) == 1)
    }

    /// Does not wait. While the disk hangs, only the latest content is kept.
    func save(_ content: Content) {
        let isScheduled = unwritten.withLock { unwritten in
            defer { unwritten = content }
            return unwritten != nil
        }
        guard !isScheduled else { return }
        queue.async { [self] in
            guard let latest = unwritten.withLock({ $0.take() }) else { return }
            do {
                try write([latest.lineage, latest.due, latest.enforcedByAll, latest.isRemoved ? 1 : 0])
            } catch {
                logger.warning("cannot write \(path): \(error). Check free space and permissions.")
            }
        }
    }

    private func write(_ words: [UInt64]) throws(SystemCallError) {
        let descriptor = try SystemFile.open(path, O_WRONLY | O_CREAT | O_NOFOLLOW)
        defer { close(descriptor) }
        guard pwrite(descriptor, words, Self.length, 0) == Self.length else {
            throw SystemCallError("pwrite")
        }
    }
}
