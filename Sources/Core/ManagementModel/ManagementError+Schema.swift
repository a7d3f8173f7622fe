// OpenAPI notes for the types in ManagementError.swift.

extension ManagementError: DocumentedType {
    package static let schema: [SchemaNote] = [
        .name("Problem"),
        "Problem details (RFC 9457). `code` is stable and is the last part of `type`.",
        .member("type", .encodedOnly(String.self), .format("uri"), .required),
        .member("title", .required),
        .member("status", .required),
        .member("detail", "Details of this occurrence.", .required),
        .member("whatToDo", "The suggested remedy.", .required),
        .member(
            "retryable",
            "The same request, with the same Idempotency-Key, may succeed later or at another node.",
            .required),
        .member("requestID", "The request's Idempotency-Key."),
        .member("retryAfter", "The seconds to wait before retrying."),
        .member("approval", "The approval that is needed, for `approval-needed`."),
    ]
}
