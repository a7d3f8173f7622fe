// The parameters in the path and query of a request: how the client writes them, how the server reads them, and their
// documentation.

import ClusterModel

/// The decoded text of a request's parameters.
package struct RequestArguments: Sendable {
    package var path: [String: String]
    package var query: [(name: String, value: String)]

    package init(path: [String: String] = [:], query: [(String, String?)] = []) {
        self.path = path
        self.query = query.compactMap { name, value in value.map { (name, $0) } }
    }

    /// Decodes a query as application/x-www-form-urlencoded, in which `+` is a space.
    package init(encodedQuery: String) throws(ManagementError) {
        self.init()
        for item in encodedQuery.utf8.split(separator: UInt8(ascii: "&")) {
            let name = item.prefix { $0 != UInt8(ascii: "=") }
            query.append((try Self.formDecoded(name), try Self.formDecoded(item.dropFirst(name.count + 1))))
        }
    }

    /// The first query parameter with this name.
    package subscript(name: String) -> String? { query.first { $0.name == name }?.value }

    /// The request target for the path template of an operation.
    package func target(_ template: String) -> String {
        let segments = template.split(separator: "/").map { segment in
            guard segment.hasPrefix("{") else { return String(segment) }
            // An empty value becomes a space, so that it cannot select another route.
            let value = path[String(segment.dropFirst().dropLast())] ?? ""
            return Self.percentEncoded(value.isEmpty ? " " : value)
        }
        let items = query.map { "\($0.name)=\(Self.percentEncoded($0.value))" }
        return "/" + segments.joined(separator: "/")
            + (items.isEmpty ? "" : "?" + items.joined(separator: "&"))
    }

    private static func formDecoded(_ encoded: Substring.UTF8View) throws(ManagementError) -> String {
        var (bytes, rest) = ([UInt8](), encoded)
        while let byte = rest.popFirst() {
            // As in browsers, a percent sign without two hexadecimal digits is literal.
            if byte == UInt8(ascii: "%"),
                let escaped = Hex.decode(String(decoding: rest.prefix(2), as: UTF8.self))?.first
            {
                bytes.append(escaped)
                rest = rest.dropFirst(2)
            } else {
                bytes.append(byte == UInt8(ascii: "+") ? UInt8(ascii: " ") : byte)
            }
        }
        guard let text = String(validating: bytes, as: UTF8.self) else {
            throw .invalid("the query is not UTF-8", "Encode the text as UTF-8 before percent-encoding it.")
        }
        return text
    }

    private static func percentEncoded(_ text: String) -> String {
        // Proxies resolve the segments "." and "..".
        let unreserved = (text.allSatisfy { $0 == "." } ? "" : "-._").utf8
        return text.utf8.map { byte in
            let character = Character(Unicode.Scalar(byte))
            let isPlain =
                byte < 0x80 && (character.isLetter || character.isNumber) || unreserved.contains(byte)
            return isPlain
                ? String(character) : (byte < 16 ? "%0" : "%") + String(byte, radix: 16, uppercase: true)
        }.joined()
    }
}

/// One parameter in the OpenAPI document. It is a query parameter unless the operation's path names it.
package struct ParameterDescription: Sendable {
    package enum ValueType: Sendable {
        case text(length: ClosedRange<Int>? = nil, pattern: String? = nil)
        case uuid
        case integer(minimum: Int64, maximum: Int64? = nil)
        case boolean
        case choice([String], default: String? = nil)
        /// Can be repeated.
        case choices([String])
    }

    package var name: String
    package var type: ValueType
    package var description: String?
    package var example: String?
    /// Path parameters are always required.
    package var isRequired: Bool

    package init(
        _ name: String, _ type: ValueType = .text(), _ description: String? = nil, example: String? = nil,
        isRequired: Bool = false
    ) {
        self.name = name
        self.type = type
        self.description = description
        self.example = example
        self.isRequired = isRequired
    }

    package static let limit = Self(
        "limit", .integer(minimum: 1, maximum: Int64(pageItems)), "The maximum number of items.")
    package static let after = Self("after", .text(), "The cursor returned with the previous page.")
    /// The maximum of `limit`.
    package static let pageItems = 1_000
}

/// Converts between a value and the parameters that represent it.
package struct OperationParameters<Value: Sendable>: Sendable {
    package let descriptions: [ParameterDescription]
    /// Throws `ManagementError` for invalid text.
    package let read: @Sendable (RequestArguments) throws -> Value
    package let write: @Sendable (Value) -> RequestArguments

    package init(
        _ descriptions: [ParameterDescription], read: @escaping @Sendable (RequestArguments) throws -> Value,
        write: @escaping @Sendable (Value) -> RequestArguments
    ) {
        self.descriptions = descriptions
        self.read = read
        self.write = write
    }

    /// One path parameter, which the client writes by string interpolation.
    static func path(_ description: ParameterDescription, read: @escaping @Sendable (String) throws -> Value)
        -> Self
    {
        Self([description]) {
            try read($0.path[description.name] ?? "")
        } write: {
            RequestArguments(path: [description.name: "\($0)"])
        }
    }
}

extension OperationParameters where Value == Void {
    package static var none: Self { readByServer([]) }

    /// Parameters that the server handles without passing them to the operation's handler.
    package static func readByServer(_ descriptions: [ParameterDescription]) -> Self {
        Self(descriptions) { _ in
        } write: { _ in
            RequestArguments()
        }
    }
}
