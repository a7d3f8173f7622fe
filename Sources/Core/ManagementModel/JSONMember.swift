// Lets a synthesized coder handle a member that has a default value, or whose JSON form differs from its Swift type.
// The conversion cannot be in the value's own `Codable` conformance, because that defines its stored form.

import ClusterModel

/// How one member of a body is written in JSON. A value type with a single form is its own format.
package protocol MemberFormat {
    associatedtype Parsed: Hashable & Sendable = Self
    associatedtype JSON: Codable
    /// The value of a member that is absent or null. If nil, the member is required.
    static var absent: Parsed? { get }
    static func parse(_ json: JSON) throws(ManagementError) -> Parsed
    /// Returns nil to omit the member.
    static func json(_ value: Parsed) -> JSON?
    /// What the OpenAPI document says about every member in this format.
    static var notes: [SchemaNote] { get }
}

extension MemberFormat {
    package static var absent: Parsed? { nil }
    package static var notes: [SchemaNote] { [] }
}

@propertyWrapper
package struct JSONMember<Form: MemberFormat>: Hashable, Sendable, Codable {
    package var wrappedValue: Form.Parsed

    package init(wrappedValue: Form.Parsed) { self.wrappedValue = wrappedValue }

    package init(from decoder: any Decoder) throws { wrappedValue = try Form.parse(Form.JSON(from: decoder)) }

    package func encode(to encoder: any Encoder) throws { try Form.json(wrappedValue).encode(to: encoder) }
}

/// A member before it is parsed. The type tells the schema generator which format the member has.
private struct Unparsed<Form: MemberFormat>: Decodable, DocumentedType {
    let json: Form.JSON

    init(from decoder: any Decoder) throws {
        json = try decoder.singleValueContainer().decode(Form.JSON.self)
    }

    static var schema: [SchemaNote] { Form.notes }
}

// Synthesized coders prefer these overloads to the generic ones, which cannot handle an absent member.

extension KeyedDecodingContainer {
    package func decode<Form>(_: JSONMember<Form>.Type, forKey key: Key) throws -> JSONMember<Form> {
        guard let absent = Form.absent else {
            return JSONMember(wrappedValue: try Form.parse(decode(Unparsed<Form>.self, forKey: key).json))
        }
        guard let json = try decodeIfPresent(Unparsed<Form>.self, forKey: key)?.json else {
            return JSONMember(wrappedValue: absent)
        }
        return JSONMember(wrappedValue: try Form.parse(json))
    }
}

extension KeyedEncodingContainer {
    package mutating func encode<Form>(_ member: JSONMember<Form>, forKey key: Key) throws {
        try encodeIfPresent(Form.json(member.wrappedValue), forKey: key)
    }
}

extension Optional: MemberFormat where Wrapped: MemberFormat {
    package static var absent: Wrapped.Parsed?? { .some(nil) }
    package static var notes: [SchemaNote] { Wrapped.notes }
    package static func parse(_ json: Wrapped.JSON) throws(ManagementError) -> Wrapped.Parsed? {
        try Wrapped.parse(json)
    }
    package static func json(_ value: Wrapped.Parsed?) -> Wrapped.JSON? { value.flatMap(Wrapped.json) }
}

/// A format that can be used with `Format.OrDefault` and `Format.OmitDefault`.
package protocol DefaultedFormat: MemberFormat {
    static var defaultValue: Parsed { get }
}

/// A format that writes a value as it is.
package protocol VerbatimFormat: MemberFormat where JSON == Parsed {}

extension VerbatimFormat {
    package static func parse(_ json: JSON) -> Parsed { json }
    package static func json(_ value: Parsed) -> JSON? { value }
}

/// The case of an enumeration, by its name.
package protocol NameFormat: MemberFormat
where JSON == String, Parsed: RawRepresentable<String> & CaseIterable {}

extension NameFormat {
    package static var notes: [SchemaNote] { [.values(of: Parsed.allCases)] }
    package static func json(_ value: Parsed) -> String? { value.rawValue }

    /// The case with this name in upper or lower case. The error calls the value a `noun` and lists all names.
    static func named(_ name: String, _ noun: String) throws(ManagementError) -> Parsed {
        guard name.utf8.count <= ManagementLimits.quotedBytes, let value = Parsed(rawValue: name.lowercased())
        else { throw .invalid("'\(name.quotable)' is not a valid \(noun)", "Use \(allNames).") }
        return value
    }

    static var allNames: String { Parsed.allCases.map(\.rawValue).joined(separator: ", ") }
}

/// Bytes in hexadecimal.
package protocol HexFormat: MemberFormat where JSON == String, Parsed == [UInt8] {
    static var byteCounts: ClosedRange<Int> { get }
    /// The error for text that is not hexadecimal or has the wrong length.
    static var malformed: ManagementError { get }
}

extension HexFormat {
    package static var byteCounts: ClosedRange<Int> { 0...Int.max }
    package static var notes: [SchemaNote] {
        [.hexadecimal(bytes: byteCounts.lowerBound, byteCounts.upperBound)]
    }

    package static func parse(_ text: String) throws(ManagementError) -> [UInt8] {
        guard byteCounts.contains(text.utf8.count / 2), let bytes = Hex.decode(text) else { throw malformed }
        return bytes
    }

    package static func json(_ bytes: [UInt8]) -> String? { Hex.encode(bytes) }
}

/// A type whose default value is false or empty.
package protocol EmptyValue: Hashable, Sendable, Codable {
    init()
}

extension Bool: EmptyValue {}
extension String: EmptyValue {}
extension Array: EmptyValue where Element == EndpointName {}
extension Dictionary: EmptyValue where Key == String, Value == String {}

/// The formats that do not belong to one value type.
package enum Format {
    /// False if absent, and omitted if false.
    package typealias Flag = OmitDefault<Plain<Bool>>
    /// Empty if absent, and omitted if empty.
    package typealias Text = OmitDefault<Plain<String>>
    /// False or empty if absent, and always written.
    package typealias OrEmpty<Value: EmptyValue> = OrDefault<Plain<Value>>

    package enum Plain<Parsed: EmptyValue>: VerbatimFormat, DefaultedFormat {
        package typealias JSON = Parsed
        package static var defaultValue: Parsed { Parsed() }
    }

    /// The default value if absent, and always written.
    package enum OrDefault<Base: DefaultedFormat>: MemberFormat {
        package static var absent: Base.Parsed? { Base.defaultValue }
        package static var notes: [SchemaNote] { Base.notes }
        package static func parse(_ json: Base.JSON) throws(ManagementError) -> Base.Parsed {
            try Base.parse(json)
        }
        package static func json(_ value: Base.Parsed) -> Base.JSON? { Base.json(value) }
    }

    /// The default value if absent, and omitted if it has that value, so that older nodes accept the body.
    package enum OmitDefault<Base: DefaultedFormat>: MemberFormat {
        package static var absent: Base.Parsed? { Base.defaultValue }
        package static var notes: [SchemaNote] { Base.notes }
        package static func parse(_ json: Base.JSON) throws(ManagementError) -> Base.Parsed {
            try Base.parse(json)
        }
        package static func json(_ value: Base.Parsed) -> Base.JSON? {
            value == Base.defaultValue ? nil : Base.json(value)
        }
    }

    /// An array of objects, each of which is checked like a body.
    package enum Objects<Element: CheckedBody>: MemberFormat {
        package static func parse(_ json: [Strict<Element>]) -> [Element] { json.map(\.body) }
        package static func json(_ value: [Element]) -> [Strict<Element>]? { value.map { Strict($0) } }
    }
}
