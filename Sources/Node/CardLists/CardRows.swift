import ClusterModel
import Foundation
import ManagementModel

// What all lists of registered cards have in common: each row names a card, and no two rows contradict each other.

struct CardRows<Value: Equatable> {
    struct Entry {
        var line: Int
        var name: CredentialName
        var serial: WrittenSerial
        var value: Value
    }

    /// One entry for each card.
    let entries: [Entry]
    var problems: RowProblems

    init(
        _ reader: ListReader, types: [CredentialTypeInfo], defaultType: String,
        value: (ListReader.Row) throws(ListError) -> Value
    ) throws(ListError) {
        let fallback = defaultType.isEmpty ? nil : try Self.type(defaultType, in: types, hint: "")
        var entries: [Entry] = []
        var positions: [CredentialName: Int] = [:]
        problems = try reader.read { row throws(ListError) in
            var type = fallback
            if let name = row["type"] {
                type = try Self.type(
                    name, in: types,
                    hint: " If the column means something else, ignore it (--ignore-column type).")
            }
            guard let type else {
                throw ListError("the card type is missing; specify it (--type) or add a column 'type'")
            }
            guard let written = row["serial"] else { throw ListError("the serial number is missing") }
            let serial = try WrittenSerial(written, type)
            let entry = Entry(
                line: row.line, name: CredentialName(type: type.name, serial: serial.text), serial: serial,
                value: try value(row))
            guard let position = positions[entry.name] else {
                positions[entry.name] = entries.count
                return entries.append(entry)
            }
            guard entries[position].value == entry.value else {
                throw ListError(
                    "the card \(serial.text.quotedCell) is also on line \(entries[position].line), with different values"
                )
            }
        }
        self.entries = entries
    }

    /// Each entry with its card's record. Cards that are not registered are added to `problems`.
    mutating func records(in directory: some CardDirectory) async throws -> [(Entry, CredentialInfo)] {
        let records = try await directory.cards(entries.map(\.name))
        for entry in entries where records[entry.name] == nil {
            problems.add(
                entry.line, "the card \(entry.name.serial.quotedCell) is not registered", isConflict: true)
        }
        return entries.compactMap { entry in records[entry.name].map { (entry, $0) } }
    }

    private static func type(_ name: String, in types: [CredentialTypeInfo], hint: String) throws(ListError)
        -> CredentialTypeInfo
    {
        if let exact = types.first(where: { $0.name == name }) { return exact }
        let similar = types.filter { $0.name.lowercased() == name.lowercased() }
        guard similar.count == 1 else {
            let names = types.isEmpty ? "none" : types.map(\.name).joined(separator: ", ")
            throw ListError("unknown card type \(name.quotedCell) (defined types: \(names)).\(hint)")
        }
        return similar[0]
    }
}

extension ListReader.Row {
    /// A holder or a note. Line breaks and tabs within the cell become spaces.
    func text(_ field: String) -> String? {
        guard let text = self[field], text.contains(where: { $0.isNewline || $0 == "\t" }) else {
            return self[field]
        }
        return text.split(whereSeparator: \.isWhitespace).joined(separator: " ")
    }

    func states() throws(ListError) -> CredentialStatus? {
        guard let cell = self["states"] else { return nil }
        let words = cell.split { $0 == ";" || $0 == "," }.map { $0.trimmingCharacters(in: .whitespaces) }
        guard let states = try? CredentialStatus(words: words) else {
            throw ListError(
                "unknown state in \(cell.quotedCell); use \(CredentialStatus.known.words.joined(separator: ", "))"
            )
        }
        return states
    }
}
