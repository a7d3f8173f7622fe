// The parts of the OpenAPI document that many operations refer to.

import ManagementModel

/// The parameters that the server handles itself. The raw value is the name in `components.parameters`.
enum SharedParameter: String, CaseIterable {
    case idempotencyKey = "IdempotencyKey"
    case requestTimeout = "RequestTimeout"
    case prefer = "Prefer"
    case updateTicket = "UpdateTicket"
    case consistency = "Consistency"

    fileprivate var entry: JSONObject {
        func header(_ name: String, _ description: String, _ schema: JSONObject) -> JSONObject {
            ["name": name, "in": "header", "description": description, "schema": schema]
        }
        switch self {
        case .idempotencyKey:
            return header(
                "Idempotency-Key",
                """
                The request ID, a UUID. A retry returns the same response, except that secrets are not shown \
                twice. Reuse with different parameters is rejected.
                """,
                [
                    "type": "string", "pattern": "^[0-9A-Fa-f]{8}(-[0-9A-Fa-f]{4}){3}-[0-9A-Fa-f]{12}$",
                    "examples": ["8e03978e-40d5-43e8-bc93-6894a57f9324"],
                ])
        case .requestTimeout:
            return header(
                "Request-Timeout", "The request timeout in seconds.",
                ["type": "number", "exclusiveMinimum": 0, "maximum": 600])
        case .prefer:
            return header(
                "Prefer", "`respond-async`: return 202 immediately and continue in the background.",
                ["type": "string", "examples": ["respond-async"]])
        case .updateTicket:
            return header(
                "Update-Ticket", "Authorizes the update of one card without an account.",
                ["type": "string", "pattern": "^[0-9a-f]{64}$"])
        case .consistency:
            return ParameterDescription(
                "consistency", .choice(ReadConsistency.allCases.map(\.rawValue)),
                "`stale`: read this node's local state without contacting the leader."
            ).entry(in: "query")
        }
    }
}

extension OperationWriter {
    /// `components` without `schemas`.
    mutating func sharedComponents() -> JSONObject {
        let securitySchemes: [String: [String: String]] = [
            "certificate": [
                "type": "mutualTLS", "description": "A client certificate issued by the cluster's CA.",
            ],
            "token": ["type": "http", "scheme": "bearer", "description": "An account's bearer token."],
        ]
        let parameters = SharedParameter.allCases.reduce(into: JSONObject()) { $0[$1.rawValue] = $1.entry }
        let headers: [String: JSONObject] = [
            "Link": header(#"The URL of the next page, with `rel="next"`; absent on the last page."#),
            "ETag": header("Send this value as If-None-Match to make a conditional request."),
            "UnconfirmedNodes": header(
                "The nodes that have not confirmed a withdrawal of access, such as `2, 3`; absent if all have."
            ),
            "IdempotencyKey": header("The request ID; generated if the caller sent none.", .uuid),
        ]
        var accepted = response(
            "The operation is in progress; see Location.", "application/json", OperationStatus.self)
        accepted["headers"] = [
            "Location": header("The URL of the operation's status."),
            "Idempotency-Key": Self.reference("headers", "IdempotencyKey"),
        ]
        let responses: [String: JSONObject] = [
            "Problem": response("The request failed.", "application/problem+json", ManagementError.self),
            "NotModified": ["description": "Not modified."], "Accepted": accepted,
        ]
        return [
            "securitySchemes": securitySchemes, "parameters": parameters, "headers": headers,
            "responses": responses,
        ]
    }

    private mutating func header(_ description: String, _ notes: SchemaNote...) -> JSONObject {
        ["description": description, "schema": schemas.schema(of: String.self, notes: notes)]
    }

    private mutating func response(_ description: String, _ mediaType: String, _ type: any Decodable.Type)
        -> JSONObject
    {
        ["description": description, "content": [mediaType: ["schema": schemas.schema(of: type)]]]
    }
}
