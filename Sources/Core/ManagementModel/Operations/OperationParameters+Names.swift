// Parameters that name the subject of an operation. Where no error is thrown, the catalog decides whether a name
// exists.

import ClusterModel

private let identifier = ParameterDescription.ValueType.text(pattern: "^[a-z0-9-]{1,32}$")

extension OperationParameters where Value == String {
    static var site: Self {
        path(.init("name", identifier, example: "dc-2")) { name in
            guard SiteName.isValid(name) else {
                throw ManagementError.invalid("the site name is not valid", SiteName.advice)
            }
            return name
        }
    }

    static var partition: Self { name(example: "web") }
    static var user: Self { name(example: "nginx") }
    static var account: Self { path(.account) { $0 } }
    static var cardType: Self { path(.cardType(example: "staff")) { $0 } }
    static var pivCardType: Self { path(.cardType(example: "token")) { $0 } }

    /// The names of users from node.yaml can contain any character but a colon.
    private static func name(example: String) -> Self {
        path(.init("name", example: example)) { String($0.prefix(ApplicationObjectLimits.nameBytes)) }
    }
}

extension OperationParameters where Value == KeySelector {
    static var keyName: Self {
        let key = ParameterDescription(
            "key", .text(), "A label, key number or key ID.", example: "CMS MK 4099", isRequired: true)
        let partition = ParameterDescription(
            "partition", .text(),
            "The key's partition. Required for a label that several partitions have used.")
        return Self([key, partition]) { arguments in
            guard let name = arguments["key"] else {
                throw ManagementError.invalid(
                    "the parameter 'key' is missing", "Give a label or a key number.")
            }
            return KeySelector(name, in: arguments["partition"])
        } write: {
            RequestArguments(query: [("key", $0.key), ("partition", $0.partition)])
        }
    }
}

extension OperationParameters where Value == NodeID {
    static var node: Self {
        path(.init("id", .integer(minimum: 1, maximum: .max), "A node's number.", example: "4")) { text in
            guard let number = UInt64(text), number > 0 else {
                throw ManagementError(.nodeUnknown, detail: "Node '\(text.quotable)' does not exist.")
            }
            return NodeID(number)
        }
    }
}

extension OperationParameters where Value == EndpointName {
    static func endpoint(example: String) -> Self {
        path(.init("name", identifier, "An endpoint's name.", example: example)) { text in
            guard EndpointName(text).isAcceptable else {
                throw ManagementError(.endpointUnknown, detail: "Endpoint '\(text.quotable)' does not exist.")
            }
            return EndpointName(text)
        }
    }
}

extension OperationParameters where Value == RequestID? {
    /// In the query, because older nodes ignore unknown parameters but reject unknown members of a body.
    static var checkJob: Self {
        let job: ParameterDescription = ParameterDescription(
            "job", .uuid,
            """
            A new UUID, which lets the check outlast the request. While the response has `progress`, repeat the \
            request on the same node. Without it, what a slow HSM does not finish in time is `not checked`.
            """)
        return Self([job]) { arguments in
            guard let text = arguments["job"] else { return nil }
            guard let id = RequestID(text) else {
                throw ManagementError.invalid("the job is not a UUID", "Use a new UUID for each check.")
            }
            return id
        } write: {
            RequestArguments(query: [("job", $0?.description)])
        }
    }
}

extension OperationParameters where Value == (name: EndpointName, job: RequestID?) {
    static var checkedEndpoint: Self {
        let endpoint: OperationParameters<EndpointName> = .endpoint(example: "hsm-d")
        let job: OperationParameters<RequestID?> = .checkJob
        return Self(endpoint.descriptions + job.descriptions) {
            (try endpoint.read($0), try job.read($0))
        } write: {
            var arguments: RequestArguments = job.write($0.job)
            arguments.path = endpoint.write($0.name).path
            return arguments
        }
    }
}

extension OperationParameters where Value == (name: EndpointName, keyTypes: [String]?) {
    static var qualifiedEndpoint: Self {
        let endpoint = OperationParameters<EndpointName>.endpoint(example: "hsm-a")
        let types = ParameterDescription(
            "keyTypes", .text(), "The key types to try, such as `p256,master-aes256`, or `all`.")
        return Self(endpoint.descriptions + [types]) {
            (try endpoint.read($0), $0["keyTypes"]?.split(separator: ",").map(String.init))
        } write: {
            RequestArguments(
                path: endpoint.write($0.name).path, query: [("keyTypes", $0.keyTypes?.joined(separator: ","))]
            )
        }
    }
}

extension OperationParameters where Value == (name: EndpointName, isConfirmed: Bool) {
    static var drainedEndpoint: Self {
        let endpoint = OperationParameters<EndpointName>.endpoint(example: "hsm-d")
        let confirm = ParameterDescription(
            "confirm", .boolean,
            "Required for the last HSM in service, and for the last working replica of a key.")
        return Self(endpoint.descriptions + [confirm]) {
            (try endpoint.read($0), $0["confirm"] == "true")
        } write: {
            RequestArguments(
                path: endpoint.write($0.name).path, query: [("confirm", $0.isConfirmed ? "true" : nil)])
        }
    }
}

extension OperationParameters where Value == UInt64 {
    static var keyID: Self { path(.init("id", .integer(minimum: 0)), read: keyID(from:)) }

    static func keyID(from text: String) throws -> UInt64 {
        guard let id = UInt64(text) else {
            throw ManagementError.invalid("the key ID is not a number", "See 'hsmcluster keys list'.")
        }
        return id
    }
}

extension OperationParameters where Value == RequestID {
    static var operation: Self {
        uuid(.init("id", .uuid, "The request's Idempotency-Key.")) { _ in
            .invalid("the id is not a UUID", "Use the request's Idempotency-Key.")
        }
    }

    static var campaign: Self {
        uuid(.init("id", .uuid, "The request's Idempotency-Key.")) { _ in
            .invalid("the id is not a UUID", "See 'hsmcluster credentials campaigns list'.")
        }
    }

    static var ceremony: Self {
        uuid(.init("id", .uuid)) { _ in .invalid("the ID is not a UUID", "See 'hsmcluster ceremonies list'.")
        }
    }

    static var approval: Self {
        uuid(.init("id", .text(length: 1...64), "The approval's UUID.")) {
            ManagementError(.approvalUnknown, detail: "'\($0.quotable)' is not a UUID.")
        }
    }

    private static func uuid(
        _ description: ParameterDescription, otherwise error: @escaping @Sendable (String) -> ManagementError
    ) -> Self {
        path(description) { text in
            guard let id = RequestID(text) else { throw error(text) }
            return id
        }
    }
}

extension OperationParameters where Value == CredentialName {
    static var card: Self { card(exampleType: "staff") }
    static var pivCard: Self { card(exampleType: "token") }

    private static func card(exampleType: String) -> Self {
        Self([.cardType(example: exampleType), .init("serial", .text(length: 1...64), example: "4F00AA01")]) {
            CredentialName(type: $0.path["type"] ?? "", serial: $0.path["serial"] ?? "")
        } write: {
            RequestArguments(path: ["type": $0.type, "serial": $0.serial])
        }
    }
}

extension OperationParameters where Value == (account: String, id: String) {
    static var token: Self {
        Self([.account, .init("id", .text(length: 1...64), "The token's identifier.")]) {
            ($0.path["name"] ?? "", $0.path["id"] ?? "")
        } write: {
            RequestArguments(path: ["name": $0.account, "id": $0.id])
        }
    }
}

extension ParameterDescription {
    fileprivate static let account = Self(
        "name", .text(length: 1...64), "An account's name.", example: "anna")

    fileprivate static func cardType(example: String) -> Self {
        Self("type", .text(length: 1...32), "The type's name.", example: example)
    }
}
