// Routes that record the use of a key, and the node's rules on who may import and see key material.

import ClusterModel
import Hummingbird
import ManagementModel

extension Routes {
    var keyRoutes: [(OperationInfo, Handler)] {
        [
            route(API.sign) { call, context in
                var call = call
                call.body.mayRevealDerivedKeys = mayReveal(context.caller)
                let signature = try await service.call(API.sign, call)
                await service.access.record(context.event(.keyUse, "key.use", signature.key))
                return signature
            },
            route(API.verify) { call, context in
                let result = try await service.call(API.verify, call)
                await service.access.record(context.event(.keyUse, "key.use", call.body.signed.key))
                return result
            },
        ]
    }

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
