// An error code and its definition. Each code is declared once, in the file of its topic in this folder. The retry
// advice and the command line's exit status follow from its HTTP status, and docs/reference/errors.md is generated
// from the declarations.

extension ManagementError {
    /// A stable name for a kind of failure. The set is open, because clients receive codes from newer nodes.
    package struct Code: RawRepresentable, Hashable, Sendable, Codable, CustomStringConvertible {
        /// The name in JSON, such as `no-quorum`.
        package let rawValue: String
        /// For a code that this version does not know, the definition of `internalError`.
        package let definition: Definition

        /// The code with this name, which may be unknown to this version.
        package init(rawValue: String) {
            self.rawValue = rawValue
            definition = Self.definitions[rawValue] ?? Self.internalError.definition
        }

        /// Declares a code.
        init(_ name: String, status: Int, topic: Topic, title: String, meaning: String, whatToDo: String) {
            rawValue = name
            definition = Definition(
                httpStatus: status, topic: topic, title: title, meaning: meaning, whatToDo: whatToDo)
        }

        package var description: String { rawValue }
        package static func == (left: Self, right: Self) -> Bool { left.rawValue == right.rawValue }
        package func hash(into hasher: inout Hasher) { hasher.combine(rawValue) }

        private static let definitions = Dictionary(
            all.map { ($0.rawValue, $0.definition) }, uniquingKeysWith: { first, _ in first })
    }

    /// What all errors with one code have in common. A class, so that a code stays small.
    package final class Definition: Sendable {
        package let httpStatus: Int
        package let topic: Topic
        package let title: String
        /// The entry in the reference, in Markdown.
        package let meaning: String
        /// The advice for errors that give none of their own.
        package let whatToDo: String

        fileprivate init(httpStatus: Int, topic: Topic, title: String, meaning: String, whatToDo: String) {
            self.httpStatus = httpStatus
            self.topic = topic
            self.title = title
            self.meaning = meaning
            self.whatToDo = whatToDo
        }

        /// Whether the same request may succeed later or at another node.
        package var retryable: Bool { [429, 503, 504].contains(httpStatus) }

        /// Whether the request was rejected because of who sent it: not authenticated, not authorized or throttled.
        package var deniesAccess: Bool { [401, 403, 429].contains(httpStatus) }
    }

    /// A section of the error reference. The raw value is its heading.
    package enum Topic: String, CaseIterable, Sendable {
        case requests = "Requests"
        case access = "Access control"
        case nodes = "Nodes"
        case endpoints = "Endpoints"
        case keys = "Keys and key stores"
        case partitions = "Partitions"
        case cards = "Smart cards"
    }
}
