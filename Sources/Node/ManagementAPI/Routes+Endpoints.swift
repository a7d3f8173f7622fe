// The confirmation that draining the last HSM requires.

import Hummingbird
import ManagementModel

extension Routes {
    func drainEndpoint(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await respond(to: API.drainEndpoint, request, context) { call in
            let (name, isConfirmed) = call.parameters
            if !isConfirmed,
                try await service.call(API.listEndpoints).filter(\.inService).map(\.name) == [name]
            {
                throw ManagementError(
                    .confirmationNeeded,
                    detail:
                        "\(name) is the last HSM in service. Draining it stops all cryptographic operations.")
            }
            return try await service.call(API.drainEndpoint, call)
        }
    }
}
