// Every failure that a caller of the cluster can meet has a stable code, an HTTP status and a sentence that
// says what to do. On the wire it is a problem detail (RFC 9457) with the code as the last part of `type`.

import ClusterModel

/// Why the cluster did not do what was asked, and what to do about it. Carries no secrets.
package struct ManagementError: Error, Hashable, Sendable {
    /// What kind of failure it is.
    package var code: Code
    /// The kind in a few words, always the same for a code.
    package var title: String
    /// What happened this time, one sentence.
    package var detail: String
    /// What the caller should do, one or two sentences.
    package var whatToDo: String
    /// True when the same request, with the same request id, may succeed later or at another node.
    package var retryable: Bool
    package var httpStatus: Int
    /// The request it answers, when there is one to repeat.
    package var requestID: RequestID?
    /// What a second person has to agree to, for `approval-needed`.
    package var approval: RequestID?
    /// How long to wait before the next try, in seconds, where that is known.
    package var retryAfter: Int?

    /// A failure with the code's usual title, status and advice.
    ///
    /// - Parameters:
    ///   - code: What kind of failure it is.
    ///   - detail: What happened this time.
    ///   - whatToDo: Better advice than the code's usual one.
    ///   - requestID: The request that may be repeated.
    package init(_ code: Code, detail: String, whatToDo: String? = nil, requestID: RequestID? = nil) {
        let definition = code.definition
        self.code = code
        title = definition.title
        self.detail = detail
        self.whatToDo = whatToDo ?? definition.whatToDo
        retryable = definition.retryable
        httpStatus = definition.httpStatus
        self.requestID = requestID
    }

    /// A refused request: `reason` says what is wrong, `whatToDo` what to write instead.
    package static func invalid(_ reason: String, _ whatToDo: String) -> ManagementError {
        ManagementError(.invalidRequest, detail: "The request is not valid: \(reason).", whatToDo: whatToDo)
    }

    /// The caller's account is suspended.
    package static func suspended(_ name: String) -> ManagementError {
        ManagementError(
            .unauthorized, detail: "The account '\(name)' is suspended.",
            whatToDo: "An administrator can resume it with 'hsmcluster accounts resume \(name)'.")
    }

    /// The prefix of `type` in problem details.
    package static let typePrefix = "urn:hsmcluster:problem:"
}

extension ManagementError: CustomStringConvertible {
    /// Title, detail and advice on one line.
    package var description: String { "\(title): \(detail) \(whatToDo)" }
}

extension ManagementError: Codable {
    private enum Keys: String, CodingKey {
        case type, title, status, detail, code, whatToDo, retryable, requestID, approval, retryAfter
    }

    /// Reads a problem detail (RFC 9457). Members that are absent take the code's usual values.
    package init(from decoder: any Decoder) throws {
        let members = try decoder.container(keyedBy: Keys.self)
        let code = try members.decode(Code.self, forKey: .code)
        self.init(code, detail: try members.decodeIfPresent(String.self, forKey: .detail) ?? "")
        title = try members.decodeIfPresent(String.self, forKey: .title) ?? title
        whatToDo = try members.decodeIfPresent(String.self, forKey: .whatToDo) ?? whatToDo
        retryable = try members.decodeIfPresent(Bool.self, forKey: .retryable) ?? retryable
        httpStatus = try members.decodeIfPresent(Int.self, forKey: .status) ?? httpStatus
        requestID = try members.decodeIfPresent(RequestID.self, forKey: .requestID)
        approval = try members.decodeIfPresent(RequestID.self, forKey: .approval)
        retryAfter = try members.decodeIfPresent(Int.self, forKey: .retryAfter)
    }

    /// Writes a problem detail (RFC 9457).
    package func encode(to encoder: any Encoder) throws {
        var members = encoder.container(keyedBy: Keys.self)
        try members.encode(Self.typePrefix + code.rawValue, forKey: .type)
        try members.encode(title, forKey: .title)
        try members.encode(httpStatus, forKey: .status)
        try members.encode(detail, forKey: .detail)
        try members.encode(code, forKey: .code)
        try members.encode(whatToDo, forKey: .whatToDo)
        try members.encode(retryable, forKey: .retryable)
        try members.encodeIfPresent(requestID, forKey: .requestID)
        try members.encodeIfPresent(approval, forKey: .approval)
        try members.encodeIfPresent(retryAfter, forKey: .retryAfter)
    }
}
