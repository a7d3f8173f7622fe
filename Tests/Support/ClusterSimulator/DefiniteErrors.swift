import ClusterModel
import KeyCatalog
import NodeCore

extension Simulation {
    /// Fails the run if a key or key store exists although every attempt at its request ended with a definite error.
    func judgeDefiniteErrors() {
        var rejected: [(id: RequestID, error: ClientRefusal)] = []
        var mayExist: Set<RequestID> = []
        for operation in operations {
            var id = operation.kind.keyRequest
            if case .addKeyStore(_, _, let request) = operation.kind { id = request }
            guard let id else { continue }
            // No node knows of that second attempt. The real links use TLS, which delivers nothing twice.
            if operation.wasDuplicated { mayExist.insert(id) }
            switch operation.reply {
            // A store that could not be filled remains, inactive.
            case .refused(.pending)?, .refused(.timedOut)?, .refused(.outcomeUnknown)?,
                .refused(.keyStoreNotFilled)?:
                mayExist.insert(id)
            case .refused(let error)?: rejected.append((id, error))
            default: mayExist.insert(id)
            }
        }
        let stores = Set(checker.catalog.keyStores.values.map(\.requestID))
        for (id, error) in rejected where !mayExist.contains(id) {
            let state = checker.catalog.key(ofRequest: id)?.state
            if state == .usable || state == .pending || stores.contains(id) {
                return fail("request \(id) was applied after the definite error \(error)")
            }
        }
    }
}
