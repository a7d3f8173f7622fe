// Reads that may be stale when the caller says so: `?consistency=stale`.

import ClusterModel
import HTTPTypes
import Hummingbird
import ManagementModel

extension Routes {
    var staleRoutes: [(OperationInfo, Handler)] {
        [
            (API.getBackup.info, backup),
            (
                API.listEndpoints.info,
                { request, _ in try await read(API.listEndpoints, request, stale: \.endpoints) }
            ),
            (
                API.listKeyStores.info,
                { request, _ in try await read(API.listKeyStores, request, stale: \.keyStores) }
            ),
            (API.listMasterKeys.info, masterKeys),
        ]
    }

    /// A linearizable read, or the node's own `stale` view of the same.
    private func read<Value>(
        _ operation: ManagementOperation<Void, NoBody, Value>, _ request: Request,
        stale part: (ClusterStatus) -> Value
    ) async throws -> Response {
        guard try Self.consistency(of: request) == .stale else {
            return try JSONResponse.make(try await read { try await service.call(operation) })
        }
        // Through the gate of the status, since it is asked for just when all else hangs.
        let status = try await read(through: statusGate) { await service.node.status() }
        var response = try JSONResponse.make(StaleAnswer(status, part(status)))
        Self.date(&response, status.appliedIndex, status.ageMilliseconds)
        return response
    }

    /// Says how old an answer is.
    private static func date(_ response: inout Response, _ index: LogIndex, _ ageMilliseconds: UInt64?) {
        let age = ageMilliseconds.map { "\($0)" } ?? "unknown"
        for (name, value) in [(StaleHeader.asOf, "\(index)"), (StaleHeader.age, age)] {
            guard let field = HTTPField.Name(name) else { continue }
            response.headers[field] = value
        }
    }

    /// The node's catalog as a file.
    private func backup(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let isProvisional = try API.getBackup.parameters.read(RequestArguments(queryOf: request))
        let backup = try await read(through: statusGate) {
            try await service.node.backup(isProvisional: isProvisional)
        }
        await service.access.record(
            context.event(.action, "cluster.backup", "log index \(backup.index), \(backup.file.count) bytes"))
        var response = Response(
            status: .ok, headers: [.contentType: "application/octet-stream"],
            body: ResponseBody(byteBuffer: ByteBuffer(bytes: backup.file)))
        Self.date(&response, backup.index, backup.ageMilliseconds)
        return response
    }

    private func masterKeys(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let page = try ListPage(RequestArguments(request, context))
        guard page.isWanted, try Self.consistency(of: request) == .linearizable else {
            return try await read(API.listMasterKeys, request, stale: \.masterKeys)
        }
        let (items, next) = try page.cut(
            try await read { try await service.call(API.listMasterKeys) }, by: \.label)
        return try JSONResponse.make(items, next: next, of: request)
    }

    private static func consistency(of request: Request) throws(ManagementError) -> ReadConsistency {
        guard let text = try RequestArguments(queryOf: request)["consistency"] else { return .linearizable }
        guard let consistency = ReadConsistency(rawValue: text) else {
            let known = ReadConsistency.allCases.map(\.rawValue).joined(separator: " or ")
            throw .invalid("unknown consistency '\(text.quotable)'", "Use \(known).")
        }
        return consistency
    }
}
