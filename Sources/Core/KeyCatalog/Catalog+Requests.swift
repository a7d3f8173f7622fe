import ClusterModel

// A request that its caller has named happens once, and the name stands for nothing else. Keys, key stores and
// endpoints remember their requests themselves; this is for what has no place for them: accounts, tokens, types of
// cards, cards.

/// The latest such requests.
struct RequestNotes: Hashable, Sendable {
    struct Note: Hashable, Sendable, Codable {
        var requestID: RequestID
        /// Tells what it asks for.
        var digest: UInt64
        /// Where in the log it was carried out.
        var index: LogIndex
    }

    /// So many notes have a page; then the oldest goes.
    private static let slots = 32
    /// Cards come by the thousand, and must not push the others out: they have the second half of the pages.
    private static let pagesEach = 256
    /// Many small pages: a change copies no more than one of them.
    private var pages = [[Int: Note]](repeating: [:], count: 2 * pagesEach)

    /// All of them with the keys of their rows, in order.
    var all: [(key: String, note: Note)] {
        pages.indices.flatMap { page in
            pages[page].sorted { $0.key < $1.key }.map { (Self.key(page, $0.key), $0.value) }
        }
    }

    func note(of requestID: RequestID, isOfCards: Bool) -> Note? {
        pages[Self.page(requestID, isOfCards)].values.first { $0.requestID == requestID }
    }

    /// Takes a note in place of an earlier one. Gives the key of its row.
    mutating func put(_ note: Note, isOfCards: Bool) -> String {
        let page = Self.page(note.requestID, isOfCards)
        let notes = pages[page]
        let oldest = notes.min { ($0.value.index, $0.key) < ($1.value.index, $1.key) }?.key ?? 0
        let slot =
            notes.first { $0.value.requestID == note.requestID }?.key
            ?? (notes.count < Self.slots ? notes.count : oldest)
        pages[page][slot] = note
        return Self.key(page, slot)
    }

    /// Takes a row. Gives the key that it should have.
    mutating func put(_ note: Note, at key: String) -> String {
        let parts = key.split(separator: ".").compactMap { Int($0) }
        let isOfCards = (parts.first ?? 0) >= Self.pagesEach
        let page = Self.page(note.requestID, isOfCards)
        guard parts.count == 2, (0..<Self.slots).contains(parts[1]) else { return Self.key(page, 0) }
        pages[page][parts[1]] = note
        return Self.key(page, parts[1])
    }

    private static func key(_ page: Int, _ slot: Int) -> String { "\(page).\(slot)" }

    private static func page(_ requestID: RequestID, _ isOfCards: Bool) -> Int {
        Int(requestID.bytes[15]) + (isOfCards ? pagesEach : 0)
    }
}

extension Catalog {
    /// The answer to a request that has been carried out already; nil when the command itself knows what to answer.
    func answer(again command: CatalogCommand, _ note: AuditNote) throws(CatalogRefusal) -> CatalogOutcome? {
        guard case .named(let command, let digest) = command, let id = note.origin?.requestID,
            let known = requests.note(of: id, isOfCards: command.isOfCards)
        else { return nil }
        guard known.digest == digest else { throw .requestConflict(id) }
        switch command.description.idempotency {
        case .recorded: return .done
        case .secret: throw .access(.secretShown(id))
        case .reapplied, .byState, .byKey, .byKeyStore, .byPartitions, .external: return nil
        }
    }

    mutating func remember(
        _ command: CatalogCommand, _ note: AuditNote, _ index: LogIndex, _ changes: inout [RowChange]
    ) {
        guard case .named(let command, let digest) = command, let id = note.origin?.requestID else { return }
        let note = RequestNotes.Note(requestID: id, digest: digest, index: index)
        changes.append(Table.requests.row(requests.put(note, isOfCards: command.isOfCards), note))
    }
}

extension CommandDescription.Idempotency {
    /// Whether the leader wraps the command in `named`, so that `RequestNotes` records it.
    var needsName: Bool {
        switch self {
        case .recorded, .reapplied, .secret: true
        case .byState, .byKey, .byKeyStore, .byPartitions, .external: false
        }
    }
}

extension CatalogCommand {
    var isOfCards: Bool { if case .credentials = self { true } else { false } }
}
