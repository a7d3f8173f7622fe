import Foundation
import Glibc

// Under /tmp rather than TMPDIR, because the paths of Unix sockets inside must stay short.

/// A private folder. Its creator removes it.
struct TemporaryFolder {
    let path: String

    init() throws {
        var template = Array("/tmp/hc-run.XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else {
            throw BenchError(description: "cannot create a directory in /tmp")
        }
        path = String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    func remove() { try? FileManager.default.removeItem(atPath: path) }
}
