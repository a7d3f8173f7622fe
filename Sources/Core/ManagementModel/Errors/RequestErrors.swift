// Error codes for requests in general.

extension ManagementError.Code {
    package static let bodyTooLarge = Self(
        "body-too-large", status: 413, topic: .requests, title: "The request body is too large",
        meaning: "The request body exceeds the size limit.",
        whatToDo: "Send at most \(ManagementLimits.bodyBytes) bytes.")

    package static let internalError = Self(
        "internal", status: 500, topic: .requests, title: "Internal error",
        meaning: "An internal error occurred. See the node's log.",
        whatToDo: "See the node's log, and report the bug.")

    package static let invalidRequest = Self(
        "invalid-request", status: 400, topic: .requests, title: "Invalid request",
        meaning: "A value is missing, malformed or out of range.",
        whatToDo: "Correct the request.")

    package static let methodNotAllowed = Self(
        "method-not-allowed", status: 405, topic: .requests, title: "Method not allowed",
        meaning: "The path does not support this HTTP method.",
        whatToDo: "Use a method listed in the Allow header.")

    package static let notFound = Self(
        "not-found", status: 404, topic: .requests, title: "No such resource",
        meaning: "The path does not exist.",
        whatToDo: "Check the path; the resources are under /v1/.")

    package static let operationUnknown = Self(
        "operation-unknown", status: 404, topic: .requests, title: "No such request",
        meaning: "No operation has this ID.",
        whatToDo: "Check the request id. A request that never arrived may be sent again.")

    package static let outcomeUnknown = Self(
        "outcome-unknown", status: 504, topic: .requests, title: "The outcome is not yet known",
        meaning: "The change was interrupted and may take effect. Retry with the same request ID.",
        whatToDo: "When the cluster is available, retry with the same request id.")

    package static let requestIDConflict = Self(
        "request-id-conflict", status: 409, topic: .requests,
        title: "The request id was used for another request",
        meaning: "The request ID was used with different parameters. Use a new ID.",
        whatToDo: "Repeat the original parameters, or use a new request id.")

    package static let secretShown = Self(
        "secret-shown", status: 409, topic: .requests, title: "The response cannot be shown again",
        meaning: "The token or ticket was already returned once. Request a new one.",
        whatToDo:
            "Request another token or ticket with a new request id. Revoke the first one if it was "
            + "lost.")

    package static let timeout = Self(
        "timeout", status: 504, topic: .requests, title: "Request timed out",
        meaning: "The outcome is unknown. Retry with the same request ID.",
        whatToDo: "Retry with the same request id.")

    package static let unsupportedMediaType = Self(
        "unsupported-media-type", status: 415, topic: .requests, title: "Unsupported media type",
        meaning: "The content type must be `application/json`.",
        whatToDo: "Send the header 'Content-Type: application/json'.")
}
