// Writes the entry of one operation in the OpenAPI document.

import Foundation
import ManagementModel

struct OperationWriter {
    var schemas = SchemaCatalog()
    /// Examples that are not JSON.
    private(set) var problems: [String] = []

    mutating func describe<Operation: AnyOperation>(_ operation: Operation, tag: String) -> JSONObject {
        let info = operation.info
        var entry: JSONObject = ["operationId": info.id, "summary": info.summary, "tags": [tag]]
        entry["description"] = info.description
        entry["x-roles"] = Self.roles(info.permission)
        if info.permission == .everybody { entry["security"] = [String]() }
        if !info.errors.isEmpty { entry["x-problems"] = info.errors.map(\.rawValue) }
        entry["parameters"] = parameters(of: info)
        if Operation.Body.self != NoBody.self { entry["requestBody"] = body(Operation.Body.self, of: info) }
        entry["responses"] = responses(Operation.Response.self, of: info)
        return entry
    }

    private static func roles(_ permission: Permission) -> Any {
        switch permission {
        case .everybody: "everybody"
        case .everyCaller: ["everybody with a certificate or token"]
        case .everyRole: "every role"
        case .roles(let roles), .rolesOrNode(let roles): roles.sorted().map(\.rawValue)
        case .rolesOrTicket(let roles): roles.sorted().map(\.rawValue) + ["ticket"]
        }
    }

    private func parameters(of info: OperationInfo) -> [JSONObject] {
        var shared: [SharedParameter] = [.requestTimeout]
        if info.options.contains(.staleReads) { shared.append(.consistency) }
        if info.hasRequestID { shared.append(.idempotencyKey) }
        if info.acceptsPrefer { shared.append(.prefer) }
        if info.permission.acceptsTicket { shared.append(.updateTicket) }
        return info.parameters.map { $0.entry(in: info.path.contains("{\($0.name)}") ? "path" : "query") }
            + shared.map { Self.reference("parameters", $0.rawValue) }
    }

    private mutating func body(_ type: any Decodable.Type, of info: OperationInfo) -> JSONObject {
        var schema = schemas.schema(of: type)
        if info.options.contains(.batches) {
            let item: JSONObject = [
                "description": "An invalid item fails individually.", "anyOf": [schema, ["type": "object"]],
            ]
            let list: JSONObject = [
                "type": "array", "items": item, "minItems": 1, "maxItems": DiversificationList.items,
            ]
            schema = ["oneOf": [schema, list]]
        }
        var content: JSONObject = ["schema": schema]
        if info.examples.count == 1, let example = info.examples.first, example.name == nil {
            content["example"] = parse(example.json, of: info)
        } else {
            content["examples"] = examples(\.json, of: info)
        }
        return ["required": !info.options.contains(.optionalBody), "content": ["application/json": content]]
    }

    private mutating func responses<Response: Codable & Sendable>(
        _ type: Response.Type, of info: OperationInfo
    )
        -> JSONObject
    {
        let problem = Self.reference("responses", "Problem")
        var responses: JSONObject = ["4XX": problem, "5XX": problem]
        var success: JSONObject = ["description": info.result ?? "Success."]
        if info.mediaTypes.isEmpty {
            var content: JSONObject = ["schema": responseSchema(type, of: info)]
            let examples = examples(\.response, of: info)
            if !examples.isEmpty { content["examples"] = examples }
            success["content"] = ["application/json": content]

            var headers: JSONObject = [:]
            if info.hasRequestID {
                headers["Idempotency-Key"] = Self.reference("headers", "IdempotencyKey")
                if !info.options.contains(.cryptographic) {
                    headers[UnconfirmedHeader.name] = Self.reference("headers", "UnconfirmedNodes")
                }
            } else if info.method == .get {
                headers["ETag"] = Self.reference("headers", "ETag")
                responses["304"] = Self.reference("responses", "NotModified")
            }
            if info.parameters.contains(where: { $0.name == ParameterDescription.after.name }) {
                headers["Link"] = Self.reference("headers", "Link")
            }
            if !headers.isEmpty { success["headers"] = headers }
        } else {
            success["content"] = info.mediaTypes.reduce(into: JSONObject()) {
                $0[$1] = ["schema": Self.schema(ofMediaType: $1)]
            }
        }
        responses["\(info.status)"] = success
        if info.acceptsPrefer { responses["202"] = Self.reference("responses", "Accepted") }
        return responses
    }

    private mutating func responseSchema<Response: Codable & Sendable>(
        _ type: Response.Type, of info: OperationInfo
    )
        -> JSONObject
    {
        let schema = schemas.schema(of: type)
        if info.options.contains(.staleReads) {
            return ["anyOf": [schema, schemas.schema(of: StaleAnswer<Response>.self)]]
        }
        if info.options.contains(.batches) {
            return ["oneOf": [schema, schemas.schema(of: [DiversifiedItem].self)]]
        }
        return schema
    }

    private static func schema(ofMediaType type: String) -> [String: String] {
        if type == "application/json" { return ["type": "object"] }
        return type.hasPrefix("text/") ? ["type": "string"] : ["type": "string", "format": "binary"]
    }

    private mutating func examples(_ text: (OperationInfo.Example) -> String?, of info: OperationInfo)
        -> JSONObject
    {
        var entries: JSONObject = [:]
        for (index, example) in info.examples.enumerated() {
            guard let text = text(example) else { continue }
            var entry: JSONObject = [:]
            entry["summary"] = example.summary
            entry["value"] = parse(text, of: info)
            entries[example.name ?? "\(index + 1)"] = entry
        }
        return entries
    }

    private mutating func parse(_ example: String, of info: OperationInfo) -> Any? {
        let value = try? JSONSerialization.jsonObject(with: Data(example.utf8))
        if value == nil { problems.append("\(info.id): an example is not JSON") }
        return value
    }

    static func reference(_ section: String, _ name: String) -> JSONObject {
        ["$ref": "#/components/\(section)/\(name)"]
    }
}

extension OperationInfo {
    fileprivate var hasRequestID: Bool { method == .post && !options.contains(.noRequestID) }
    fileprivate var acceptsPrefer: Bool { !options.isDisjoint(with: [.longRunning, .ignoresAsync]) }
}

extension ParameterDescription {
    func entry(in location: String) -> JSONObject {
        var entry: JSONObject = ["name": name, "in": location, "schema": schema]
        entry["description"] = description
        if isRequired || location == "path" { entry["required"] = true }
        if case .integer = type, let number = example.flatMap({ Int($0) }) {
            entry["example"] = number
        } else {
            entry["example"] = example
        }
        return entry
    }

    private var schema: JSONObject {
        var schema: JSONObject = ["type": "string"]
        switch type {
        case .text(let length, let pattern):
            schema["minLength"] = length?.lowerBound
            schema["maxLength"] = length?.upperBound
            schema["pattern"] = pattern
        case .uuid: schema["format"] = "uuid"
        case .integer(let minimum, let maximum):
            schema = ["type": "integer", "format": "int64", "minimum": minimum]
            schema["maximum"] = maximum
        case .boolean: schema["type"] = "boolean"
        case .choice(let values, let preset):
            schema["enum"] = values
            schema["default"] = preset
        case .choices(let values):
            schema["enum"] = values
            schema = ["type": "array", "items": schema]
        }
        return schema
    }
}
