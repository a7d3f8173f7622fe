// The state of long-running requests. The catalog knows key generations and campaigns; the rest is known only to the
// node that accepted the request.

import ClusterModel
import Hummingbird
import ManagementModel

extension Routes {
    func operation(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await respond(to: API.getOperation, request, context) { call in
            let id = call.parameters
            if let known = desk.find(id), known.state == .done || known.state == .failed { return known }
            if let key = try await service.call(API.listMasterKeys).first(where: { $0.requestID == id }) {
                let store = try await service.call(API.listKeyStores).first { $0.name == key.keyStore }
                if let operation = OperationStatus(key, minimum: store?.minimumReplicas ?? 1) {
                    return operation
                }
            }
            if let campaign = try await service.call(API.listCampaigns).first(where: { $0.id == id }) {
                return OperationStatus(campaign)
            }
            if let known = desk.find(id) { return known }
            throw ManagementError(.operationUnknown, detail: "No operation has the id \(id).")
        }
    }
}
