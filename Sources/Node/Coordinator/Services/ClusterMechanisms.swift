import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// The operations on vendor mechanisms.

struct ClusterMechanisms: ServicePart {
    let handle: NodeHandle

    func register(in service: inout ClusterService) {
        service.handle(API.listMechanisms) { _ in list(try await currentNode()) }
        service.handle(API.declareMechanism) { try await submit(.declare($0.body.mechanism()), $0.id) }
        service.handle(API.removeMechanism) { try await submit(.remove(type: $0.parameters), $0.id) }
    }

    private func list(_ node: Node) -> VendorMechanismList {
        MechanismReport(node, allowedDerivations: configuration.keyProtection.allowedDerivations).list
    }

    private func submit(_ command: MechanismCommand, _ id: RequestID) async throws(ManagementError)
        -> VendorMechanismList
    {
        _ = try await ask(.change(.hsm(.mechanism(command))), requestID: id)
        return list(try await currentNode())
    }
}
