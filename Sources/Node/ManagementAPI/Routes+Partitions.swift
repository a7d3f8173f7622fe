// The resources about partitions, application users and the key inventory.

import ClusterModel
import Foundation
import HTTPTypes
import Hummingbird
import ManagementModel

extension Permission {
    /// Front ends are applications themselves, so they may not see other applications' keys.
    static let inventory = Permission.reading(.administrator, .custodian)
}

extension Routes {
    func partitions(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try JSONResponse.make(
            try await read { () async throws(ManagementError) in try await service.partitions.partitions() })
    }

    func partition(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let name = Self.name(in: context)
        return try JSONResponse.make(
            try await read { () async throws(ManagementError) in try await partition(named: name) })
    }

    func createPartition(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await apply(request, status: .created, returning: partition(named:)) {
            let body: CreatePartition = try await strictBody(of: request, context)
            return (.create(body), body.name)
        }
    }

    func changePartition(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let name = Self.name(in: context)
        return try await apply(request, returning: partition(named:)) {
            (.change(name, try await strictBody(of: request, context)), name)
        }
    }

    func setUserPassword(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let name = Self.name(in: context)
        return try await apply(request, returning: user(named:)) {
            (.setPassword(name, try await strictBody(of: request, context)), name)
        }
    }

    func changeUser(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let name = Self.name(in: context)
        return try await apply(request, returning: user(named:)) {
            (.changeUser(name, try await strictBody(of: request, context)), name)
        }
    }

    func disableUser(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let name = Self.name(in: context)
        return try await apply(request, returning: user(named:)) { (.disableUser(name), name) }
    }

    func enableUser(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let name = Self.name(in: context)
        return try await apply(request, returning: user(named:)) { (.enableUser(name), name) }
    }

    func removeUser(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let name = Self.name(in: context)
        return try await apply(request, returning: { ["removed": $0] }) { (.removeUser(name), name) }
    }

    func deletePartition(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let name = Self.name(in: context)
        return try await apply(request, returning: { ["removed": $0] }) { (.delete(name), name) }
    }

    func users(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try JSONResponse.make(
            try await read { () async throws(ManagementError) in
                try await service.partitions.applicationUsers()
            })
    }

    func addUser(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await apply(request, status: .created, returning: user(named:)) {
            let body: AddApplicationUser = try await strictBody(of: request, context)
            return (.addUser(body), body.name)
        }
    }

    func importUsers(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok) { id in
            { () async throws(ManagementError) in
                try await service.partitions.apply(.importUsers, requestID: id)
                return try await service.partitions.applicationUsers()
            }
        }
    }

    func inventory(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let parameters = request.uri.queryParameters
        guard let includesAll = Bool(String(parameters["all"] ?? "false")) else {
            throw ManagementError.invalid("'all' is neither true nor false", "Send all=true or leave it out.")
        }
        var query = KeyListQuery(includesAll: includesAll)
        (query.partition, query.label) = (
            parameters["partition"].map(String.init), parameters["label"].map(String.init)
        )
        query.after = try parameters["after"].map(Self.keyID)
        query.limit = try ListPage(request).limit ?? ListPage.most
        let page = try await read { [query] () async throws(ManagementError) in
            try await service.partitions.inventory(query)
        }
        return try JSONResponse.make(page, next: page.next.map(String.init), of: request)
    }

    func inventoryItem(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let id = try Self.keyID(context.parameters["id"] ?? "")
        let found = try await read { () async throws(ManagementError) in try await items([id]) }
        guard let item = found.first else {
            throw ManagementError(
                .keyUnknown, detail: "No key has the ID \(id).", whatToDo: "See 'hsmcluster keys list --all'."
            )
        }
        return try JSONResponse.make(item)
    }

    func generateKey(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .created) { id in
            let body: GenerateApplicationKey = try await strictBody(of: request, context)
            return { () async throws(ManagementError) in
                try await service.partitions.generateKey(body, requestID: id)
            }
        }
    }

    func moveKeys(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await apply(request, returning: items) {
            let body: MoveKeys = try await strictBody(of: request, context)
            return (.move(body), body.ids)
        }
    }

    func destroyKey(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let id = try Self.keyID(context.parameters["id"] ?? "")
        return try await apply(request, returning: { ["destroyed": $0] }) { (.destroy(id), id) }
    }

    /// Applies a change and responds with the new state of its subject.
    private func apply<Subject: Sendable, Value: Codable & Sendable>(
        _ request: Request, status: HTTPResponse.Status = .ok,
        returning result: @escaping @Sendable (Subject) async throws(ManagementError) -> Value,
        prepare: () async throws -> (PartitionChange, Subject)
    ) async throws -> Response {
        try await change(request, status: status) { id in
            let (change, subject) = try await prepare()
            return { () async throws(ManagementError) in
                try await service.partitions.apply(change, requestID: id)
                return try await result(subject)
            }
        }
    }

    private func partition(named name: String) async throws(ManagementError) -> PartitionInfo {
        if let found = try await service.partitions.partitions().first(where: { $0.name == name }) {
            return found
        }
        throw ManagementError(.partitionUnknown, detail: "No partition is named '\(name.quotable)'.")
    }

    private func user(named name: String) async throws(ManagementError) -> ApplicationUserInfo {
        if let found = try await service.partitions.applicationUsers().first(where: { $0.name == name }) {
            return found
        }
        throw ManagementError(.userUnknown, detail: "No application user is named '\(name.quotable)'.")
    }

    private func items(_ ids: [UInt64]) async throws(ManagementError) -> [InventoryItem] {
        var query = KeyListQuery(includesAll: true)
        query.ids = Set(ids)
        return try await service.partitions.inventory(query).keys
    }

    /// The names of users from node.yaml can contain any character but a colon.
    private static func name(in context: ManagementContext) -> String {
        String(
            (context.parameters.get("name")?.removingPercentEncoding ?? "").prefix(
                ApplicationObjectLimits.nameBytes))
    }

    private static func keyID(_ text: Substring) throws -> UInt64 {
        guard let id = UInt64(text) else {
            throw ManagementError.invalid("the key ID is not a number", "See 'hsmcluster keys list'.")
        }
        return id
    }
}
