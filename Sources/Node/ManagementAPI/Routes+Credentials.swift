// The resources about credentials: types, cards, pages of them.

import ClusterModel
import Hummingbird
import ManagementModel

extension Routes {
    func credentialTypes(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try JSONResponse.make(
            try await read { () async throws(ManagementError) in try await service.cards.credentialTypes() })
    }

    func defineCredentialType(
        _ request: Request, _ context: ManagementContext
    ) async throws -> Response {
        try await change(request, status: .created) { id in
            let body = try await RequestReading.body(
                DefineCredentialType.self, of: request, context: context, within: longest)
            return { () async throws(ManagementError) in
                guard !body.replaces else {
                    return try await service.cards.replaceCredentialType(body, requestID: id)
                }
                return try await service.cards.defineCredentialType(body, requestID: id)
            }
        }
    }

    func removeCredentialType(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok) { id in
            let type = context.parameters.get("type") ?? ""
            return { () async throws(ManagementError) in
                try await service.cards.removeCredentialType(type, requestID: id)
            }
        }
    }

    func setDiversification(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok) { id in
            let type = context.parameters.get("type") ?? ""
            let body = try await RequestReading.body(
                SetDiversification.self, of: request, context: context, within: longest)
            return { () async throws(ManagementError) in
                try await service.cards.setDiversification(type: type, body, requestID: id)
            }
        }
    }

    func changeCardKey(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok) { id in
            let type = context.parameters.get("type") ?? ""
            let body = try await RequestReading.body(
                ChangeCardKey.self, of: request, context: context, within: longest)
            return { () async throws(ManagementError) in
                try await service.cards.changeCardKey(type: type, body, requestID: id)
            }
        }
    }

    func setReaderSerials(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok) { [service] id in
            let type = context.parameters.get("type") ?? ""
            let body = try await RequestReading.body(
                SetReaderSerials.self, of: request, context: context, within: longest)
            return { () async throws(ManagementError) in
                try await service.cards.setReaderSerials(type: type, body, requestID: id)
            }
        }
    }

    func registerCredentials(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok) { id in
            let body = try await RequestReading.body(
                RegisterCredentials.self, of: request, context: context, within: longest)
            return { () async throws(ManagementError) in
                try await service.cards.registerCredentials(body, requestID: id)
            }
        }
    }

    func credentials(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let query = try Self.query(of: request)
        let page = try await read { () async throws(ManagementError) in
            try await service.cards.credentials(query)
        }
        return try JSONResponse.make(page, next: page.next, of: request)
    }

    func credential(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let name = Self.credential(in: context)
        return try JSONResponse.make(
            try await read { () async throws(ManagementError) in try await service.cards.credential(name) })
    }

    func cardHistory(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let name = Self.credential(in: context)
        return try JSONResponse.make(
            try await read { () async throws(ManagementError) in try await service.cards.cardHistory(name) })
    }

    func changeCredential(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok) { id in
            let name = Self.credential(in: context)
            let body = try await RequestReading.body(
                ChangeCredential.self, of: request, context: context, within: longest)
            return { () async throws(ManagementError) in
                try await service.cards.changeCredential(name, body, requestID: id)
            }
        }
    }

    static func credential(in context: ManagementContext) -> CredentialName {
        // Whether they are names and serial numbers, the catalog says.
        CredentialName(
            type: context.parameters.get("type") ?? "", serial: context.parameters.get("serial") ?? "")
    }

    static func query(of request: Request) throws(ManagementError) -> ListCredentials {
        let parameters = request.uri.queryParameters
        var query = ListCredentials(
            type: parameters["type"].map { String($0) },
            states: parameters[values: "state"].map { String($0) },
            masterKey: parameters["masterKey"].map { String($0) },
            holder: parameters["holder"].map { String($0) }, serial: parameters["serial"].map { String($0) },
            after: parameters["after"].map { String($0) })
        if let text = parameters["includeRetired"] {
            guard let value = Bool(String(text)) else {
                throw .invalid("includeRetired is not a boolean", "Use true or false.")
            }
            query.includesRetired = value
        }
        if let limit = parameters["limit"] {
            guard let limit = Int(limit) else {
                throw .invalid(
                    "the limit is not a number", "Request 1 to \(CredentialLimits.page) items at a time.")
            }
            query.limit = limit
        }
        return query
    }
}
