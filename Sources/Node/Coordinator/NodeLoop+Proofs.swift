import ClusterModel
import KeyCatalog
import OperationWire

extension NodeLoop {
    /// Checks a replica over the control link, which every release serves. As in a token host, the replica stays usable
    /// if the HSM's policy forbids the check. May be called from any thread.
    /// - Returns: Nil if the check has shown nothing.
    func isUsable(_ identity: KeyIdentity, on name: RouteName, within deadline: Duration) async -> Bool? {
        await withCheckedContinuation { (continuation: CheckedContinuation<Bool?, Never>) in
            queue.async {
                guard let key = self.catalog.keys[identity.operation], let proof = key.generated?.proof else {
                    return continuation.resume(returning: nil)
                }
                self.route(
                    EndpointName(name.endpoint), key.proving(identity), via: name.node.map { NodeID($0) },
                    deadline: deadline
                ) { result in
                    var isUsable: Bool? = proof.isReproduced(by: result)
                    if isUsable == nil, case .failure(let failure) = result,
                        failure.isPolicyRefusal
                    {
                        isUsable = true
                    }
                    continuation.resume(returning: isUsable)
                }
            }
        }
    }
}
