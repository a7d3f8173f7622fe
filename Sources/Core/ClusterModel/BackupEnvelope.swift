// What every backup file begins and ends with, so that whoever carries one about can tell whether it is whole without
// reading what is in it: a line that says what it is, and the SHA-256 hash of all before the hash.

/// The bytes around the content of a backup.
package enum BackupEnvelope {
    private static let title = Array("hsmcluster backup 1\n".utf8)
    private static let hashBytes = 32

    /// The content as a file.
    package static func seal(_ content: [UInt8], manifest: [UInt8] = []) -> [UInt8] {
        let bytes = title + (manifest.isEmpty ? [] : manifest + [0x0A]) + content
        return bytes + SHA256.hash(bytes)
    }

    /// The parts of a file. The manifest is one line of JSON, and is empty in files from older versions.
    package static func open(_ file: [UInt8]) throws(BackupProblem) -> (manifest: [UInt8], content: [UInt8]) {
        guard file.starts(with: title) else { throw .foreign }
        guard file.count >= title.count + hashBytes else { throw .damaged }
        let end = file.count - hashBytes
        guard SHA256.hash(Array(file[..<end])).elementsEqual(file[end...]) else { throw .damaged }
        let body = file[title.count..<end]
        guard body.first == UInt8(ascii: "{"), let newline = body.firstIndex(of: 0x0A) else {
            return ([], Array(body))
        }
        return (Array(body[..<newline]), Array(body[newline...].dropFirst()))
    }
}

/// Why a file is of no use as a backup.
package enum BackupProblem: Error, Hashable, Sendable, CustomStringConvertible {
    case foreign
    case damaged

    package var description: String {
        switch self {
        case .foreign: "it is not a backup created by 'hsmcluster backups save'"
        case .damaged: "it is damaged or truncated: use another copy or an older backup"
        }
    }
}
