import Dispatch
import Glibc
import OperationWire
import TokenHostLink

// Local providers of release 0.4.0 and older read `run/directory`, which cannot be changed in part. Nothing else reads
// that file. A large one is therefore rewritten for each change only after somebody has opened it, which inotify(7)
// reports. Such a provider opens the file before it asks the node to confirm a search, so the search sees every change.

/// Keeps `run/directory` up to date for the providers that need it. Confined to `queue`.
final class WholeDirectoryFile: @unchecked Sendable {
    // Safe: the owner calls it on `queue`, which is serial and also runs the timer and the event handler.

    /// A file of up to this size is rewritten for every change.
    private static let smallBytes: Int = 256 << 10
    /// A provider that starts while the node is down reads the file as it is.
    private static let longestDelay: DispatchTimeInterval = .seconds(60)

    private let path: String
    private let queue: DispatchQueue
    private let report: (any Error) -> Void
    private var encoder: DirectoryEncoder = DirectoryEncoder()
    private var written: (header: Directory, byteCount: Int)?
    private var pending: Directory?
    private var isScheduled: Bool = false
    /// Nil once the file has been opened, or if that cannot be detected.
    private var opens: (descriptor: Int32, source: any DispatchSourceRead)?

    init(path: String, queue: DispatchQueue, report: @escaping (any Error) -> Void) {
        (self.path, self.queue, self.report) = (path, queue, report)
        let descriptor: Int32 = inotify_init1(Int32(IN_NONBLOCK | IN_CLOEXEC))
        guard descriptor >= 0 else { return }
        let source: any DispatchSourceRead = DispatchSource.makeReadSource(
            fileDescriptor: descriptor, queue: queue)
        opens = (descriptor, source)
        source.setEventHandler { [weak self] in self?.writeIfOpened() }
        source.setCancelHandler { close(descriptor) }
        source.activate()
    }

    deinit { opens?.source.cancel() }

    /// Writes the directory now if a provider may need it, and otherwise later. False if that has failed.
    func publish(_ directory: Directory) -> Bool {
        pending = directory
        guard let written, written.byteCount > Self.smallBytes, written.header == directory.header else {
            return flush()
        }
        if !isScheduled {
            isScheduled = true
            queue.asyncAfter(deadline: .now() + Self.longestDelay) { [weak self] in
                self?.isScheduled = false
                self?.flush()
            }
        }
        return writeIfOpened()
    }

    /// False if a provider needs the file and it is out of date.
    @discardableResult func writeIfOpened() -> Bool {
        if let descriptor = opens?.descriptor, Self.hasOpenEvent(descriptor) { opens.take()?.source.cancel() }
        return opens != nil || flush()
    }

    /// False if the file is out of date.
    @discardableResult func flush() -> Bool {
        guard let directory = pending else { return true }
        do {
            let pieces: [[UInt8]] = try encoder.encode(directory)
            let (bytes, next): ([UInt8], String) = (pieces.reduce(into: [], +=), path + ".new")
            try SystemFile.write(bytes, to: next, mode: StateDirectory.sharedFile, durably: false)
            // The watch follows the file, so no provider can open it unnoticed.
            if let descriptor = opens?.descriptor, inotify_add_watch(descriptor, next, UInt32(IN_OPEN)) < 0 {
                opens.take()?.source.cancel()
            }
            try SystemFile.rename(next, to: path, durably: false)
            (written, pending) = ((directory.header, bytes.count), nil)
            return true
        } catch {
            written = nil
            report(error)
            return false
        }
    }

    /// Reads all events. The end of a watch on a replaced file is one too.
    private static func hasOpenEvent(_ descriptor: Int32) -> Bool {
        var event: inotify_event = inotify_event()
        // Events for a watched file have no name, so they all have the same size.
        while read(descriptor, &event, MemoryLayout<inotify_event>.size) > 0 {
            if event.mask & UInt32(IN_OPEN | IN_Q_OVERFLOW) != 0 { return true }
        }
        return false
    }
}
