// Standard output and standard error, written to without a buffer, so that what gets lost is known at once.
// Foundation's handles end the program when nobody takes what they write.

import Foundation

enum StandardStream: Int32 {
    case output = 1
    case error = 2

    /// Writes all of it. Returns why not; nil when it is written.
    @discardableResult
    func write(_ text: String) -> String? {
        var text = text
        return text.withUTF8 { bytes in
            var done = 0
            while done < bytes.count {
                let count = Glibc.write(rawValue, bytes.baseAddress?.advanced(by: done), bytes.count - done)
                if count < 0, errno == EINTR { continue }
                guard count > 0 else { return String(cString: strerror(errno)) }
                done += count
            }
            return nil
        }
    }

    /// Puts something in the place of streams that were closed before the program began, so that no file or connection
    /// takes their numbers. Writing to standard output goes on to fail.
    static func fill() {
        for (stream, mode) in [
            (STDIN_FILENO, O_RDONLY), (STDOUT_FILENO, O_RDONLY), (STDERR_FILENO, O_WRONLY),
        ]
        where fcntl(stream, F_GETFD) < 0 {
            // The lowest free number is the missing one.
            _ = open("/dev/null", mode)
        }
    }
}
