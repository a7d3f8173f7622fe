// Request bodies come from outside, so they are decoded strictly. An unknown member is rejected by name, because a
// misspelled optional member would otherwise be ignored.

/// A value that can check its members against their limits and against each other.
package protocol Validated {
    func validate() throws(ManagementError)
}

extension Array: Validated where Element: Validated {
    package func validate() throws(ManagementError) {
        for element in self { try element.validate() }
    }
}

/// A request body. Its coder is synthesized, and `JSONMember` converts members that have another form in JSON.
///
/// `init(from:)` only reads the members. Decode untrusted input with `init(checking:)` or `Strict`.
package protocol CheckedBody: Hashable, Sendable, Codable, Validated {
    associatedtype CodingKeys: CodingKey, CaseIterable
    /// The members of other bodies that are encoded into the same JSON object.
    static var includedMembers: [String] { get }
}

extension CheckedBody {
    package static var includedMembers: [String] { [] }
    package static var members: [String] { CodingKeys.allCases.map(\.stringValue) + includedMembers }

    package func validate() throws(ManagementError) {}

    /// Rejects unknown members, decodes the body and validates it.
    package init(checking decoder: any Decoder) throws {
        let known = Self.members
        let names = try decoder.container(keyedBy: AnyKey.self).allKeys.map(\.stringValue)
        if let unknown = names.filter({ !known.contains($0) }).min() {
            throw ManagementError.invalid(
                "unknown field '\(unknown.quotable)'",
                "Correct or remove it. Valid names: \(known.sorted().joined(separator: ", ")).")
        }
        try self.init(from: decoder)
        try validate()
    }
}

/// Decodes a value with all the checks that its type declares.
package struct Strict<Body: Decodable>: Decodable {
    package let body: Body

    package init(_ body: Body) { self.body = body }

    package init(from decoder: any Decoder) throws {
        if let checked = try (Body.self as? any CheckedBody.Type)?.init(checking: decoder) as? Body {
            body = checked
        } else {
            body = try Body(from: decoder)
            try (body as? any Validated)?.validate()
        }
    }
}

extension Strict: Encodable where Body: Encodable {
    package func encode(to encoder: any Encoder) throws { try body.encode(to: encoder) }
}

extension Strict: Sendable where Body: Sendable {}

private struct AnyKey: CodingKey {
    var stringValue: String
    var intValue: Int? { nil }
    init(stringValue: String) { self.stringValue = stringValue }
    init?(intValue: Int) { nil }
}
