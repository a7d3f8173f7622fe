// Text files that people bring to the command line.

import ClusterModel
import Foundation

extension CommandFailure {
    static func notText(_ path: String, _ error: PlainTextError) -> CommandFailure {
        .usage("\(path.printable):\(error.line): \(error.reason).", whatToDo: PlainTextError.whatToDo)
    }
}

enum TextFile {
    /// The longest file with a token, a ticket or settings, in bytes.
    private static let longest = 1 << 20

    /// The whole text; with a byte order mark, in UTF-16 or with the line ends of Windows like without.
    static func text(of path: String) throws(CommandFailure) -> String {
        guard let handle = FileHandle(forReadingAtPath: path),
            let data = try? handle.read(upToCount: longest + 1) ?? Data()
        else { throw .usage("'\(path.printable)' cannot be read.") }
        guard data.count <= longest else { throw .usage("'\(path.printable)' is too long.") }
        do throws(PlainTextError) {
            return try PlainText.string(data)
        } catch {
            throw .notText(path, error)
        }
    }

    /// The first line that is not empty, without blanks around it.
    static func firstLine(of path: String) throws(CommandFailure) -> String {
        let lines = try text(of: path).split(separator: "\n").map { $0.trimmingCharacters(in: .whitespaces) }
        guard let first = lines.first(where: { !$0.isEmpty }) else {
            throw .usage("'\(path.printable)' is empty.")
        }
        return first
    }
}
