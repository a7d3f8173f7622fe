import ClusterModel
import KeyCatalog

// Checks of replicas over the control link, which the nodes and token hosts of every release serve.

extension NodeLoop {
    /// Whether a replica reproduces its key's proof; nil if that is unknown. May be called from any thread.
    /// - Parameter isOlderHost: The token host knows no alternative proofs.
    func isIntact(
        _ operation: OperationID, on name: EndpointName, via node: NodeID? = nil, isOlderHost: Bool = false,
        within deadline: Duration = EndpointCheckLimits.callDeadline
    ) async -> Bool? {
        await withCheckedContinuation { (continuation: CheckedContinuation<Bool?, Never>) in
            queue.async {
                guard let key = self.catalog.keys[operation], let generated = key.generated else {
                    return continuation.resume(returning: nil)
                }
                let request: EndpointRequest =
                    isOlderHost ? key.proving(generated.identity) : key.checking(generated.identity)
                self.route(name, request, via: node, deadline: deadline) { result in
                    continuation.resume(returning: generated.proof.isReproduced(by: result))
                }
            }
        }
    }
}
