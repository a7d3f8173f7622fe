import Glibc
import OperationWire
import RingLink

// The directory that this node publishes for the applications of its machine, as the gateway passes it on: the
// file is looked at a few times a second, and read when another one has taken its place.

/// The latest directory. Confined to one thread.
struct PublishedDirectory {
    private let path: String
    private var lookedAt = Int64.min
    private var seen: [Int] = []
    /// As it lies in the file; empty while there is none.
    private(set) var bytes: [UInt8] = []
    /// Leads from the previous generation to this one; nil if they differ too much.
    private(set) var patch: DirectoryPatch?
    /// Counts the directories; 0 for none.
    private(set) var generation: UInt64 = 0
    /// The sockets of the token hosts, by endpoint.
    private(set) var sockets: [String: String] = [:]
    /// The endpoints with a token host, in the order of their names.
    private(set) var endpoints: [String] = []
    /// The token hosts require a login.
    private(set) var loginRequired = true

    private static let lookNanoseconds: Int64 = 25_000_000

    init(runDirectory: String) { path = runDirectory + "/" + PulsePage.directoryFileName }

    /// The next `look` is not skipped.
    mutating func expire() { lookedAt = .min }

    /// Looks, unless it did a moment ago; true when there is a new one.
    mutating func look(_ now: Int64) -> Bool {
        guard lookedAt == .min || now - lookedAt >= Self.lookNanoseconds else { return false }
        lookedAt = now
        var status = stat()
        guard stat(path, &status) == 0 else { return false }
        let found = [Int(status.st_ino), status.st_mtim.tv_sec, status.st_mtim.tv_nsec, Int(status.st_size)]
        guard found != seen, let read = read(),
            let directory = read.withUnsafeBytes({ try? Directory(decoding: $0, headerOnly: true) })
        else {
            return false
        }
        seen = found
        patch = DirectoryPatch(from: bytes, to: read)
        bytes = read
        generation += 1
        loginRequired = directory.loginRequired
        sockets = [:]
        for endpoint in directory.endpoints where !endpoint.socketPath.isEmpty {
            sockets[endpoint.name] = endpoint.socketPath
        }
        endpoints = sockets.keys.sorted()
        return true
    }

    private func read() -> [UInt8]? {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        var status = stat()
        guard fstat(descriptor, &status) == 0, status.st_size <= ApplicationLinkLimits.directoryBytes else {
            return nil
        }
        let size = Int(status.st_size)
        return [UInt8](unsafeUninitializedCapacity: size) { buffer, count in
            while count < size {
                let got = Glibc.read(descriptor, buffer.baseAddress?.advanced(by: count), size - count)
                if got < 0, errno == EINTR { continue }
                guard got > 0 else { return }
                count += got
            }
        }
    }
}
