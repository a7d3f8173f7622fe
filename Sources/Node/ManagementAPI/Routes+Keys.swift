// Routes that key material passes through. Their bodies are never logged; answers are not to be kept by anybody on the
// way (no-store), like all answers of this API.

import ClusterModel
import Hummingbird
import ManagementModel

extension Routes {
    func importMasterKey(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .created, expired: .generationPending) { id in
            try demandImport(context.caller)
            let body = try await RequestReading.body(
                ImportMasterKey.self, of: request, context: context, within: longest)
            return { () async throws(ManagementError) in
                try await service.keys.importMasterKey(body, requestID: id)
            }
        }
    }

    /// Before the body is read: components of somebody who may not import them come no further.
    func demandImport(_ caller: Caller?) throws(ManagementError) {
        let client: String? = if case .client(let name)? = caller?.identity { name } else { nil }
        if mayImportMasterKeys(client) { return }
        throw ManagementError(
            .importNotAllowed,
            detail:
                "This node's configuration does not let \(caller.map { "\($0.identity)" } ?? "the caller") import master keys."
        )
    }

    /// True when the caller may see derived keys.
    func mayReveal(_ caller: Caller?) -> Bool {
        guard case .client(let name)? = caller?.identity else { return false }
        return revealers.contains(name)
    }

    func demandReveal(_ caller: Caller?) throws(ManagementError) {
        if mayReveal(caller) { return }
        throw ManagementError(
            .revealNotAllowed,
            detail:
                "This node's configuration does not let \(caller.map { "\($0.identity)" } ?? "the caller") see derived keys."
        )
    }
}
