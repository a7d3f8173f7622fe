// The part of an operation's declaration that does not depend on its types.

/// The route, the access rule and the documentation of an operation. `ManagementOperation.init` explains the fields.
package struct OperationInfo: Sendable {
    package enum Method: String, Sendable {
        case get = "GET"
        case post = "POST"
    }

    package struct Options: OptionSet, Sendable {
        package let rawValue: UInt16
        package init(rawValue: UInt16) { self.rawValue = rawValue }

        /// Reads only this node's state. Such calls have their own concurrency limit, so that they still work when
        /// all others hang.
        package static let local = Self(rawValue: 1 << 0)
        /// Continues after the deadline (`generation-pending`), and supports `Prefer: respond-async`.
        package static let longRunning = Self(rawValue: 1 << 1)
        /// The node's configuration must also allow the caller to import master keys.
        package static let importsKeys = Self(rawValue: 1 << 2)
        /// A cryptographic operation. It changes no state, and its handler enforces `OperationCall.timeLimit`.
        package static let cryptographic = Self(rawValue: 1 << 3)
        /// A missing body is read as an empty object.
        package static let optionalBody = Self(rawValue: 1 << 4)
        /// Supports `consistency=stale`.
        package static let staleReads = Self(rawValue: 1 << 5)
        /// Also accepts a list of bodies, and then returns a list.
        package static let batches = Self(rawValue: 1 << 6)
        /// Documents `Prefer: respond-async` but always waits, as RFC 7240 allows. Released documents list the header,
        /// so generated clients may pass it.
        package static let ignoresAsync = Self(rawValue: 1 << 7)
        /// Documents that a POST with its own route changes nothing and has no request ID.
        package static let noRequestID = Self(rawValue: 1 << 8)
    }

    /// A request body in JSON. An operation's only example needs no name, and can be a string literal.
    package struct Example: ExpressibleByStringLiteral, Sendable {
        package var name: String?
        package var json: String
        package var summary: String?
        /// The response in JSON, where it helps to show one.
        package var response: String?

        package init(stringLiteral json: String) { self.json = json }

        package init(_ name: String, _ json: String, summary: String? = nil, response: String? = nil) {
            self.name = name
            self.json = json
            self.summary = summary
            self.response = response
        }
    }

    package var id: String
    package var method: Method
    package var path: String
    package var parameters: [ParameterDescription]
    package var permission: Permission
    package var summary: String
    package var description: String?
    package var result: String?
    package var status: Int
    package var options: Options
    package var bodyLimit: Int
    package var mediaTypes: [String]
    package var errors: [ManagementError.Code]
    package var examples: [Example]
}
