// Audit records for things that are not log entries, such as rejected requests and key use. A node stores them and adds
// them to the audit log when it reaches a leader.

/// Something that a node observed.
package struct AuditEvent: Hashable, Sendable, Codable {
    /// Decides how events are aggregated. Each kind has its own limit, so that one cannot crowd out another.
    package enum Kind: String, Hashable, Sendable, Codable {
        /// An infrequent action of an authenticated caller, such as a backup.
        case action
        /// A derived key was revealed.
        case disclosure
        case keyUse
        /// A rejected request of an authenticated caller.
        case rejection
        /// A rejected request of a caller without valid credentials.
        case anonymous
        /// A failed login of an application.
        case failedLogin
    }

    package var kind: Kind
    package var actor: String
    package var action: String
    package var subject: String
    package var outcome: String
    /// The caller's address and certificate.
    package var source: String?
    package var count: Int
    /// The first occurrence, in seconds since 1970. Set by the node.
    package var at: Int64 = 0

    /// The actor of events whose caller is not authenticated.
    package static let unknownActor = "unknown"

    package init(
        _ kind: Kind, actor: String, action: String, subject: String = "", outcome: String = "done",
        source: String? = nil, count: Int = 1
    ) {
        self.kind = kind
        self.actor = actor
        self.action = action
        self.subject = subject
        self.outcome = outcome
        self.source = source
        self.count = count
    }
}

extension AuditRecord {
    private static let sourceMark = ", from "
    private static let sourceBytes = 128

    /// The subject followed by the source. The source is part of the subject because the published hash format
    /// covers exactly four texts. Text that does not fit follows in further elements.
    package static func subjects(_ subject: String, source: String?) -> [String] {
        let suffix = source.map { sourceMark + split($0, first: sourceBytes)[0] } ?? ""
        guard !subject.isEmpty else { return [String(suffix.dropFirst(2))] }
        var parts = split(subject, first: textBytes - suffix.utf8.count)
        parts[0] += suffix
        return parts
    }

    /// The subject without the source.
    package var object: String {
        let (bytes, mark) = (Array((", " + subject).utf8), Array(Self.sourceMark.utf8))
        guard let end = bytes.indices.last(where: { bytes[$0...].starts(with: mark) }) else { return subject }
        return String(decoding: bytes[..<end].dropFirst(2), as: UTF8.self)
    }

    private static func split(_ text: String, first: Int) -> [String] {
        guard text.utf8.count > first else { return [text] }
        var (parts, room) = ([""], first)
        for scalar in text.unicodeScalars {
            if UTF8.width(scalar) > room {
                parts.append("")
                room = textBytes
            }
            parts[parts.count - 1].unicodeScalars.append(scalar)
            room -= UTF8.width(scalar)
        }
        return parts
    }
}
