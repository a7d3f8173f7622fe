// The resources about several key stores.

import ClusterModel
import Hummingbird
import ManagementModel

extension Routes {
    func activateKeyStore(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, context, body: NamedKeyStore.self, status: .ok, expired: .generationPending)
        {
            body, id async throws(ManagementError) in
            try await service.keys.activateKeyStore(body, requestID: id)
        }
    }

    func removeKeyStore(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, context, body: NamedKeyStore.self, status: .ok) {
            body, id async throws(ManagementError) in
            try await service.keys.removeKeyStore(body, requestID: id)
        }
    }

    func changePassphrase(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, context, body: ChangePassphrase.self, status: .ok) {
            body, id async throws(ManagementError) in
            try await service.keys.changePassphrase(body, requestID: id)
        }
    }

    func activateMasterKey(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok) { _ in
            let body = try await RequestReading.body(
                NamedMasterKey.self, of: request, context: context, within: longest)
            return { () async throws(ManagementError) in try await service.keys.activateMasterKey(body) }
        }
    }

    func commentMasterKey(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, context, body: CommentMasterKey.self, status: .ok) {
            body, id async throws(ManagementError) in
            try await service.keys.commentMasterKey(body, requestID: id)
        }
    }

    func importWrappedKey(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .created, expired: .generationPending) { id in
            try demandImport(context.caller)
            let body = try await RequestReading.body(
                ImportWrappedKey.self, of: request, context: context, within: longest)
            return { () async throws(ManagementError) in
                try await service.keys.importWrappedKey(body, requestID: id)
            }
        }
    }

    func discoverMasterKeys(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try JSONResponse.make(
            try await read { () async throws(ManagementError) in try await service.keys.discoverMasterKeys() }
        )
    }

    func adoptMasterKey(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .created, expired: .generationPending) { id in
            try demandImport(context.caller)
            let body = try await RequestReading.body(
                AdoptMasterKey.self, of: request, context: context, within: longest)
            return { () async throws(ManagementError) in
                try await service.keys.adoptMasterKey(body, requestID: id)
            }
        }
    }

    func decideNumbering(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok) { id in
            try demandImport(context.caller)
            let body = try await RequestReading.body(
                DecideNumbering.self, of: request, context: context, within: longest)
            return { () async throws(ManagementError) in
                try await service.keys.decideNumbering(body, requestID: id)
            }
        }
    }
}
