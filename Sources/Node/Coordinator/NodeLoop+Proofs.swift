import ClusterModel
import KeyCatalog

// Checks of replicas over the control link, which the nodes and token hosts of every release serve.

extension NodeLoop {
    /// Whether a replica reproduces its key's proof; nil if that is unknown. May be called from any thread.
    func isIntact(
        _ operation: OperationID, on name: EndpointName, via node: NodeID? = nil,
        within deadline: Duration = EndpointCheckLimits.callDeadline
    ) async -> Bool? {
        await withCheckedContinuation { (continuation: CheckedContinuation<Bool?, Never>) in
            queue.async {
                guard let key = self.catalog.keys[operation], let generated = key.generated else {
                    return continuation.resume(returning: nil)
                }
                self.route(name, key.proving(generated.identity), via: node, deadline: deadline) { result in
                    continuation.resume(returning: generated.proof.isReproduced(by: result))
                }
            }
        }
    }
}
