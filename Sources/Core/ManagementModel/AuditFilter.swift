// Selects audit records. A record must meet every criterion that is set.

import ClusterModel

package struct AuditFilter: Hashable, Sendable {
    package var before: UInt64?
    package var since: Int64?
    package var until: Int64?
    package var actor: String?
    package var action: String?
    package var key: String?
    package var search: String?
    package var isDone: Bool?

    package init() {}

    init(_ arguments: RequestArguments) throws(ManagementError) {
        func text(_ name: String) throws(ManagementError) -> String? {
            guard let text = arguments[name], !text.isEmpty else { return nil }
            guard text.utf8.count <= AuditRecord.textBytes else {
                throw .invalid("\(name) is too long", "Use at most \(AuditRecord.textBytes) bytes.")
            }
            return text
        }
        (before, isDone) = (try arguments.number("before"), try arguments.flag("done"))
        (since, until) = (try arguments.time("since"), try arguments.time("until"))
        (actor, action, key, search) = (
            try text("actor"), try text("action"), try text("key"), try text("search")
        )
    }

    var parameters: [(String, String?)] {
        [
            ("before", before?.description), ("since", since.map { Timestamp.text(secondsSince1970: $0) }),
            ("until", until.map { Timestamp.text(secondsSince1970: $0) }), ("actor", actor),
            ("action", action),
            ("key", key), ("search", search), ("done", isDone?.description),
        ]
    }

    package var isEmpty: Bool { self == AuditFilter() }

    /// - Parameter concernsKey: Whether a record is about `key`, which only the catalog can tell.
    package func matches(_ record: AuditRecord, concernsKey: (AuditRecord) -> Bool) -> Bool {
        guard record.number < before ?? .max, record.at >= since ?? .min, record.at <= until ?? .max else {
            return false
        }
        if let action, !".\(record.action).".contains(".\(action).") { return false }
        // The outcome of a signing record is the signature.
        if let isDone,
            isDone != (record.outcome.hasPrefix("done") || record.action == AuditChain.signingAction)
        {
            return false
        }
        if let actor, !record.actor.lowercased().contains(name: actor.lowercased()) { return false }
        if key != nil, !concernsKey(record) { return false }
        guard let search else { return true }
        let text = "\(record.actor) \(record.action) \(record.subject)".lowercased()
        return search.lowercased().split(separator: " ").allSatisfy { text.contains($0) }
    }
}

extension String {
    /// Whether the name occurs other than as part of a longer one: `CMS MK 1` is not in `CMS MK 12`.
    package func contains(name: String) -> Bool {
        func continuesName(_ character: Character?) -> Bool {
            character.map { $0.isLetter || $0.isNumber || "-_.".contains($0) } ?? false
        }
        return ranges(of: name).contains {
            !continuesName(self[..<$0.lowerBound].last) && !continuesName(self[$0.upperBound...].first)
        }
    }
}
