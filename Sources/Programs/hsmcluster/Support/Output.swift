// Answers on standard output: JSON exactly as the API gives it, or aligned tables. Texts of tables come from
// HSMs, other people and other programs, so control characters are taken out before a terminal sees them.

import ArgumentParser
import Foundation

/// Writes a line to standard output. Takes the place of Swift's, which says nothing when a disk is full.
func print(_ text: String, terminator: String = "\n") { Output.write(text + terminator) }

enum Output {
    static func json(_ value: some Encodable) {
        print(UnconfirmedNodes.added(to: String(decoding: encoded(value), as: UTF8.self)))
    }

    /// Writes to standard output, and ends the program when anything gets lost.
    /// - Parameter whenLost: what to do then.
    static func write(
        _ text: String, whenLost: String = "The operation succeeded; only its output was lost."
    ) {
        guard let problem = StandardStream.output.write(text) else { return }
        CommandFailure.lostOutput(problem, whatToDo: whenLost).report(.text)
        exit(ExitStatus.failed)
    }

    /// Pretty JSON with sorted members.
    static func encoded(_ value: some Encodable) -> Data {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
        // Encoding values of numbers and texts cannot fail.
        return (try? encoder.encode(value)) ?? Data()
    }
}

/// Rows under headings, each column as wide as its longest cell.
struct Table {
    /// A longer cell shifts only its own row.
    private static let widestColumn: Int = 80

    var headings: [String]
    var rows: [[String]] = []

    init(_ headings: String...) { self.headings = headings }

    mutating func add(_ cells: String...) { rows.append(cells.map(\.printable)) }

    /// The lines of the table; nothing but `otherwise` when it has no rows.
    func text(otherwise: String) -> String {
        guard !rows.isEmpty else { return otherwise }
        let all = [headings] + rows
        let widths = headings.indices.map { column in
            all.map { $0[column].count }.filter { $0 <= Self.widestColumn }.max() ?? 0
        }
        return all.map { row in
            var line = ""
            for (cell, width) in zip(row.dropLast(), widths) {
                line += cell + String(repeating: " ", count: max(0, width - cell.count) + 2)
            }
            return line + (row.last ?? "")
        }.joined(separator: "\n")
    }
}
