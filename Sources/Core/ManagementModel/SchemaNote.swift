// What the OpenAPI document says about a type besides its structure. The node derives members, their types and enum
// values from the type's decoder, so a type needs notes only for descriptions, limits and examples.

/// A type with notes for its JSON schema.
package protocol DocumentedType {
    /// A later note replaces an earlier one of its kind, and a member's notes replace those of the member's type.
    static var schema: [SchemaNote] { get }
}

/// One statement about a JSON value. A string literal is a description.
package enum SchemaNote: Sendable, ExpressibleByStringLiteral {
    case description(String)
    /// The name under `components.schemas`. The default for an object is the name of its type, unless that is nested.
    case name(String)
    /// The schema has no name and is repeated where it is used.
    case inline
    /// The type shares the schema of another type that has the same members.
    case sameAs(any (Decodable & Sendable).Type)

    /// Inclusive bounds of a number.
    case minimum(Int)
    case maximum(Int)
    /// Inclusive bounds of the characters of a string, the items of an array or the members of an object.
    case minimumCount(Int)
    case maximumCount(Int)
    case pattern(String)
    case format(String)
    case examples([String])
    /// A string that the decoder accepts, if no example or allowed value is noted. It is not shown.
    case sample(String)
    /// The allowed strings, if they are not the cases of the type.
    case values([String])
    /// Later versions may add cases, so the document lists them as examples.
    case extensible
    /// The string contains a value of this type as JSON.
    case containsJSON(any (Decodable & Sendable).Type)
    case uniqueItems
    case nullable

    /// The member is always sent, although the decoder accepts its absence.
    case required
    /// The member may be absent, although the decoder can demand it.
    case optional
    /// The member is sent but never decoded.
    case encodedOnly(any (Decodable & Sendable).Type)
    /// The object has exactly one of its members.
    case exactlyOneMember

    case memberNotes(String, [SchemaNote])
    case itemNotes([SchemaNote])
    case group([SchemaNote])

    package init(stringLiteral text: String) { self = .description(text) }

    /// Notes for the member with this JSON name.
    package static func member(_ name: String, _ notes: SchemaNote...) -> Self { .memberNotes(name, notes) }

    /// Notes for the items of an array or the values of a dictionary.
    package static func items(_ notes: SchemaNote...) -> Self { .itemNotes(notes) }

    package static func range(_ least: Int, _ most: Int) -> Self {
        .group([.minimum(least), .maximum(most)])
    }

    package static func count(_ least: Int, _ most: Int) -> Self {
        .group([.minimumCount(least), .maximumCount(most)])
    }

    package static func range(_ range: ClosedRange<Int>) -> Self {
        .range(range.lowerBound, range.upperBound)
    }

    package static func count(_ range: ClosedRange<Int>) -> Self {
        .count(range.lowerBound, range.upperBound)
    }

    package static func hexadecimal(bytes least: Int, _ most: Int) -> Self {
        let count = most < .max ? "{\(least),\(most)}" : least > 0 ? "{\(least),}" : "*"
        return .group([
            .pattern("^([0-9A-Fa-f]{2})\(count)$"), .sample(String(repeating: "00", count: least)),
        ])
    }

    package static func values(of cases: some Sequence<some RawRepresentable<String>>) -> Self {
        .values(cases.map(\.rawValue))
    }

    package static let hexadecimal = hexadecimal(bytes: 0, .max)
    package static let dateTime = format("date-time")
    package static let uuid = format("uuid")
}
