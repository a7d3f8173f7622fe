// What every command that reads a list can be told about it.

import ArgumentParser
import Foundation

struct TableOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Map a field to a column, as in serial=CSN; may be repeated.", valueName: "name=heading"
        ))
    var column: [String] = []

    @Option(help: "The file's encoding, if it is not UTF-8 or UTF-16.")
    var encoding: TextEncoding?

    func reading() throws(CommandFailure) -> TableReading {
        var reading = TableReading(encoding: encoding)
        for text in column {
            let parts = text.split(separator: "=", maxSplits: 1).map {
                $0.trimmingCharacters(in: .whitespaces)
            }
            guard parts.count == 2 else {
                throw .usage(
                    "--column \(text.printable) names no heading.", whatToDo: "Write it like serial=CSN.")
            }
            guard reading.columns.updateValue(parts[1], forKey: parts[0]) == nil else {
                throw .usage("--column names \(parts[0].printable) twice.")
            }
        }
        return reading
    }
}

extension CSVFile {
    /// Names the columns that nothing is read from, so that nobody believes that they count.
    func noteUnused() {
        guard !unused.isEmpty else { return }
        Terminal.note("note: columns that are not read: \(unused.joined(separator: ", "))".printable)
    }
}

extension CommandFailure {
    /// So many lines with mistakes are named.
    static let mistakes = 100

    /// Names every line that cannot be read, and ends the command when there are any.
    static func report(mistakes: [String]) throws(CommandFailure) {
        guard !mistakes.isEmpty else { return }
        for mistake in mistakes.prefix(Self.mistakes) { Terminal.note("error: \(mistake.printable)") }
        if mistakes.count > Self.mistakes { Terminal.note("… and \(mistakes.count - Self.mistakes) more") }
        throw .usage(
            "Nothing was sent. Lines that cannot be read: \(mistakes.count).",
            whatToDo: "Correct them, then run the command again.")
    }
}
