import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore
import Synchronization

// Converting a witness gives its machine access to the keys, like adding a node.

extension ClusterNodes {
    var isWitness: Bool { loop.isWitness.load(ordering: .relaxed) }

    func convertWitness(_ id: NodeID, requestID: RequestID) async throws(ManagementError) -> [NodeStatus] {
        let node = try await currentNode()
        guard node.log.configuration.isMember(id) else {
            throw ManagementError(ClientRefusal.nodeUnknown(id), requestID: requestID)
        }
        guard node.isWitness(id) else { return await nodes() }
        guard let placement = node.placementAsFullMember(of: id) else {
            throw ManagementError(
                .membershipConflict,
                detail: "Node \(id) is not connected, or is still configured as a witness.",
                whatToDo: "Remove 'witness: true' from its node.yaml, restart it, and repeat the command.",
                requestID: requestID)
        }
        try await demandApproval(for: .admitNode, "node \(id), which is a witness now")
        return try await changed(by: .change(.topology(.placeNode(placement))), requestID)
    }
}
