internal import Glibc

// What the provider asks of the system around it, and Windows does in another way: cluster/provider/windows has this
// file again.

/// The system around the application.
enum HostSystem {
    /// The configuration that is read when the environment names none.
    static var configurationPath: String { "/etc/hsmcluster/provider.conf" }

    /// True for a path that means the same file in every folder.
    static func isAbsolute(_ path: String) -> Bool { path.utf8.first == UInt8(ascii: "/") }

    static func sleep(nanoseconds: Int64) {
        var left = timespec(
            tv_sec: Int(nanoseconds / 1_000_000_000), tv_nsec: Int(nanoseconds % 1_000_000_000))
        while true {
            var time = left
            guard nanosleep(&time, &left) != 0, errno == EINTR else { return }
        }
    }

    /// Reads a whole file; nil when it cannot be read or is longer than `limit`, for the reason in errno.
    static func contents(of path: String, limit: Int) -> [UInt8]? {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return nil }
        defer { close(descriptor) }
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { return nil }
        guard status.st_size <= limit else {
            errno = EFBIG
            return nil
        }
        var bytes: [UInt8] = []
        bytes.reserveCapacity(Int(status.st_size))
        var piece = [UInt8](repeating: 0, count: 65_536)
        while bytes.count <= limit {
            let count = read(descriptor, &piece, piece.count)
            if count < 0, errno == EINTR { continue }
            guard count >= 0 else { return nil }
            guard count > 0 else { return bytes }
            bytes.append(contentsOf: piece[..<count])
        }
        errno = EFBIG
        return nil
    }

    /// Adds to the end of a file, which is made where there is none; false when that cannot be done.
    static func append(_ text: String, to path: String) -> Bool {
        let descriptor = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | O_NOCTTY, 0o640)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        let bytes = Array(text.utf8)
        // In one piece, so that lines of several processes don't mix.
        return write(descriptor, bytes, bytes.count) == bytes.count
    }

    /// The time in UTC, as in 2026-01-31T23:59:59Z.
    static func timestamp() -> String {
        var seconds = time(nil)
        var parts = tm()
        gmtime_r(&seconds, &parts)
        var text = [CChar](repeating: 0, count: 32)
        let count = strftime(&text, text.count, "%Y-%m-%dT%H:%M:%SZ", &parts)
        return String(decoding: text.prefix(count).map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    /// To standard error and to the system's log.
    static func log(_ line: String) {
        let bytes = Array(line.utf8) + [UInt8(ascii: "\n")]
        _ = write(STDERR_FILENO, bytes, bytes.count)
        line.withCString { text in
            withVaList([text]) { vsyslog(LOG_ERR, "%s", $0) }
        }
    }
}
