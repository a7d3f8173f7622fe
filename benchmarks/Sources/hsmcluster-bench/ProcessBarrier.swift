import Foundation
import Glibc

// The rates of several processes can be added only if all of them measured the same interval.

/// A locked file to which each waiting process appends one byte, and the parent finally the start time.
struct ProcessBarrier {
    enum Stage: String { case loggedIn, warmedUp, finished }

    private let file: FileHandle

    init(_ stage: Stage, in folder: String) throws {
        let descriptor = Glibc.open(
            folder + "/" + stage.rawValue, O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw BenchError(description: "cannot create a file in \(folder)") }
        file = FileHandle(fileDescriptor: descriptor, closeOnDealloc: true)
    }

    var arrivals: Int { lseek(file.fileDescriptor, 0, SEEK_END) }

    func close() { flock(file.fileDescriptor, LOCK_EX) }

    func open(startingAt start: Int64 = ThreadLoad.now()) throws {
        try file.write(contentsOf: Data("\(start)".utf8))
        flock(file.fileDescriptor, LOCK_UN)
    }

    /// Returns the start time, in nanoseconds of the monotonic clock.
    @discardableResult func wait() throws -> Int64 {
        try file.write(contentsOf: Data("0".utf8))
        flock(file.fileDescriptor, LOCK_SH)
        try file.seek(toOffset: 0)
        guard let start = Int64(String(decoding: try file.readToEnd() ?? Data(), as: UTF8.self)), start > 0
        else {
            throw BenchError(description: "the measurement was cancelled")
        }
        return start
    }
}
