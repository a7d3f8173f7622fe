// The resources about nodes.

import ClusterModel
import Hummingbird
import ManagementModel

extension Routes {
    func nodes(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try JSONResponse.make(
            try await read(through: statusGate) { () async throws(ManagementError) in
                await service.nodes.nodes()
            })
    }

    func transferLeadership(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, context, body: TransferLeadership.self, status: .ok) {
            body, id async throws(ManagementError) in
            try await service.nodes.transferLeadership(body, requestID: id)
        }
    }

    func addNode(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, context, body: AddNode.self, status: .created) {
            body, id async throws(ManagementError) in
            try await service.nodes.addNode(body, requestID: id)
        }
    }

    func promoteNode(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok) { id in
            let node = try Self.node(in: context)
            return { () async throws(ManagementError) in
                try await service.nodes.promoteNode(node, requestID: id)
            }
        }
    }

    func removeNode(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok) { id in
            let node = try Self.node(in: context)
            return { () async throws(ManagementError) in
                try await service.nodes.removeNode(node, requestID: id)
            }
        }
    }

    private static func node(in context: ManagementContext) throws(ManagementError) -> NodeID {
        let text = context.parameters.get("id") ?? ""
        guard let number = UInt64(text), number > 0 else {
            throw ManagementError(.nodeUnknown, detail: "Node '\(text.quotable)' does not exist.")
        }
        return NodeID(number)
    }
}
