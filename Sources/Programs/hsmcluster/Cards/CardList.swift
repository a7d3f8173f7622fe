// The cards whose keys are derived together: what a CSV file says of them, and their results as a file.

import CardLists
import ClusterModel
import Foundation
import ManagementModel

/// Which key is derived: what options say, or what a line says in their place.
struct DerivationTerms {
    var master: String?
    var method: DiversificationMethod?
    /// Hexadecimal.
    var input: String?
    var bits: Int?
    var purpose: KeyPurpose?
    var keyType: DerivedKeyKind?
    var oddParity = false
    /// Hexadecimal.
    var keyVersion: String?

    func request(reveals: Bool) throws(CommandFailure) -> DiversifyKey {
        guard let master, let method else {
            throw failure("The \(master == nil ? "master key" : "method") is missing.")
        }
        guard let data = input.flatMap({ Hex.decode($0) }), data.count <= DiversifyKey.inputBytes else {
            throw failure("The input is not hexadecimal, or longer than \(DiversifyKey.inputBytes) bytes.")
        }
        var parity = oddParity ? DESParity.odd : .asDerived
        if let keyVersion {
            guard !oddParity, let version = Hex.decode(keyVersion), version.count == 1 else {
                throw failure(
                    "The key version must be one hexadecimal byte and cannot be combined with odd parity.")
            }
            parity = .version(version[0])
        }
        return DiversifyKey(
            master: master,
            request: DiversificationRequest(
                method: method, input: data, bits: bits, purpose: purpose, kind: keyType, parity: parity),
            reveals: reveals)
    }

    private func failure(_ detail: String) -> CommandFailure {
        .usage(detail, whatToDo: "See 'hsmcluster diversify --help'.")
    }

    /// What a line says goes before what these say.
    fileprivate func changed(by record: ListReader.Row) throws(CommandFailure) -> DerivationTerms {
        func value<Value>(_ name: String, _ read: (String) -> Value?) throws(CommandFailure) -> Value? {
            guard let text = record[name] else { return nil }
            guard let value = read(text) else {
                throw failure("\(text.quotedCell) is not a valid value for \(name).")
            }
            return value
        }
        var terms = self
        terms.master = record["master"] ?? master
        terms.input = record["input"]
        terms.method = try value("method") { DiversificationMethod(rawValue: $0.lowercased()) } ?? method
        terms.bits = try value("bits") { Int($0) } ?? bits
        terms.purpose = try value("purpose") { KeyPurpose(rawValue: $0.lowercased()) } ?? purpose
        terms.keyType = try value("keyType") { DerivedKeyKind(rawValue: $0.lowercased()) } ?? keyType
        terms.oddParity = try value("oddParity") { ["yes": true, "no": false][$0.lowercased()] } ?? oddParity
        terms.keyVersion = record["keyVersion"] ?? keyVersion
        return terms
    }
}

/// The cards of a file.
struct CardList {
    struct Card {
        var line: Int
        var type: String?
        var serial: String?
        var holder: String?
        var request: DiversifyKey
    }

    private static let headings = [
        "type", "serial", "holder", "master", "method", "input", "bits", "purpose", "keyType", "oddParity",
        "keyVersion",
    ]

    let path: String
    private(set) var cards: [Card] = []
    private let separator: UInt8?

    /// One key of one card. A card may have several rows, for example one for each key purpose.
    private struct KeyName: Hashable {
        var type: String?
        var serial: String
        var master: String
        var terms: DiversificationRequest
    }

    /// Reads a file and reports every invalid row.
    init(path: String, usual: DerivationTerms, reveals: Bool, _ table: TableOptions) throws(ListError) {
        self.path = path
        let reader = try table.open(path, fields: Self.headings, required: "input")
        separator = reader.separator
        var positions: [KeyName: Int] = [:]
        try reader.read { row throws(ListError) in
            let request: DiversifyKey
            do throws(CommandFailure) {
                request = try usual.changed(by: row).request(reveals: reveals)
            } catch {
                throw ListError(error.detail)
            }
            if let serial = row["serial"] {
                var name = KeyName(
                    type: row["type"], serial: serial, master: request.master, terms: request.request)
                name.terms.input = []
                if let other = positions[name].map({ cards[$0] }),
                    other.request.request != request.request || other.holder != row["holder"]
                {
                    throw ListError(
                        "the card is also on line \(other.line), with a different input or holder. To derive several keys "
                            + "for it, give the rows different values in a column 'type'")
                }
                positions[name] = cards.count
            }
            cards.append(
                Card(
                    line: row.line, type: row["type"], serial: row["serial"], holder: row["holder"],
                    request: request))
        }.check()
    }

    /// The results in the order of the cards; names every card that has none.
    func results(_ items: [DiversifiedItem]) throws(CommandFailure) -> DerivedKeys {
        var keys: [DerivedKeys.Line] = []
        var problems: [ManagementError] = []
        for (card, item) in zip(cards, items) {
            switch item {
            case .result(let key):
                keys.append(
                    DerivedKeys.Line(
                        type: card.type, serial: card.serial, holder: card.holder,
                        input: Hex.encode(card.request.request.input).uppercased(), key))
            case .problem(let problem):
                let master = card.request.master
                let detail = problem.detail.replacing("'\(master.quotable)'", with: master.quotedCell)
                Terminal.note("error: \(path):\(card.line): \(detail)".printable)
                problems.append(problem)
            }
        }
        if let problem = problems.first {
            var failure = CommandFailure(local: problem)
            failure.title = "No file was written"
            failure.detail = "Keys that could not be derived: \(problems.count)."
            throw failure
        }
        return DerivedKeys(lines: keys, separator: separator)
    }
}

/// What was derived, as a file.
struct DerivedKeys {
    struct Line: Encodable {
        var type: String?
        var serial: String?
        var holder: String?
        var input: String
        var master: String
        var method: String
        var bits: Int
        var kcv: String?
        var kcvGlobalPlatform: String?
        var key: String?

        init(type: String?, serial: String?, holder: String?, input: String, _ derived: DiversifiedKey) {
            (self.type, self.serial, self.holder, self.input) = (type, serial, holder, input)
            (master, method, bits) = (derived.master, derived.method, derived.bits)
            (kcv, kcvGlobalPlatform, key) = (derived.kcv, derived.kcvGlobalPlatform, derived.key)
        }
    }

    var lines: [Line]
    /// As in the file that the cards came from, so that the same spreadsheet opens both.
    var separator: UInt8?

    private static let columns: [(heading: String, value: @Sendable (Line) -> String?)] = [
        ("type", { $0.type }), ("serial", { $0.serial }), ("holder", { $0.holder }), ("input", { $0.input }),
        ("master", { $0.master }), ("method", { $0.method }), ("bits", { "\($0.bits)" }), ("kcv", { $0.kcv }),
        ("kcvGlobalPlatform", { $0.kcvGlobalPlatform }), ("key", { $0.key }),
    ]

    /// The columns that have anything in them.
    func file(_ format: ListFormat) throws(ListError) -> Data {
        let columns = Self.columns.filter { column in lines.contains { column.value($0) != nil } }
        var writer = ListWriter(format, headings: columns.map(\.heading), separator: separator)
        for line in lines { writer.add(columns.map { $0.value(line) ?? "" }) }
        return try writer.finish()
    }

    var json: Data { Output.encoded(lines) + Data("\n".utf8) }
}
