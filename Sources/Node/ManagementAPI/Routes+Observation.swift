// The resources for whoever watches a node: load balancers and people.

import ClusterModel
import HTTPTypes
import Hummingbird
import ManagementModel

/// The result of a health check.
struct Health: Codable, Sendable {
    var status: String
    var routes: NodeFitness.RouteCounts?
    /// The nodes through which each endpoint is reached. Anonymous callers learn no names.
    var endpoints: [String: [NodeID]]?
}

extension Routes {
    var observationRoutes: [(OperationInfo, Handler)] {
        [
            (API.isAlive.info, { _, _ in try JSONResponse.make(Health(status: "alive")) }),
            (API.isReady.info, ready),
            (API.isLeader.info, leader), (API.getStatus.info, status), (API.watchEvents.info, watch),
            route(API.getUsage) { [service] call, context in
                var report = try await service.call(API.getUsage, call)
                let open = [UsageSeries.Dimension.cluster, .endpoint].map(\.rawValue)
                if !context.showsInventory { report.series.removeAll { !open.contains($0.by) } }
                return report
            },
        ]
    }

    private func status(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let status = try await read(through: statusGate) {
            await service.node.status(showsInventory: context.showsInventory)
        }
        return try JSONResponse.make(status, unchanged: status.settled)
    }

    /// 200 while the node can sign and derive.
    func ready(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let fitness = try await fitness()
        guard let obstacle = fitness.obstacle else {
            var readiness = Health(status: "ready", routes: fitness.routes)
            if context.caller?.roles.isEmpty == false {
                readiness.endpoints = try await read(through: statusGate) {
                    [service] in
                    await service.node.status().endpoints.reduce(into: [:]) {
                        $0[$1.name.rawValue] = $1.routes ?? []
                    }
                }
            }
            return try JSONResponse.make(readiness)
        }
        throw ManagementError(.notReady, detail: "This node cannot sign or derive: \(obstacle).")
    }

    /// 200 while the node leads.
    func leader(_ request: Request, _ context: ManagementContext) async throws -> Response {
        guard try await fitness().isLeader else {
            throw ManagementError(.notLeader, detail: "This node is not the leader.")
        }
        return try JSONResponse.make(Health(status: "leader"))
    }

    private func fitness() async throws -> NodeFitness {
        try await read(through: statusGate) {
            await service.node.fitness()
        }
    }

    private func isAuthorized(_ request: Request, _ context: ManagementContext) async -> Bool {
        let permission: Permission = context.showsInventory ? .inventory : .everyRole
        let caller = try? await callers.caller(of: request, on: context.channel)
        return (try? permission.demand(of: caller, hasTicket: false)) != nil
    }

    /// What happens, as it happens.
    func watch(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let headers: HTTPFields = [.contentType: "text/event-stream"]
        // HEAD asks for no events.
        guard request.method == .get else { return Response(status: .ok, headers: headers) }
        let hub = context.showsInventory ? hubs.inventory : hubs.general
        let mailbox = try hub.open(context.channel)
        let body = ResponseBody { writer in
            defer { hub.close(mailbox) }
            // A stream must not outlive the credential that opened it.
            let guardian = Task {
                repeat { try await Task.sleep(for: .seconds(1)) } while await isAuthorized(request, context)
                context.channel.close(promise: nil)
            }
            defer { guardian.cancel() }
            while true {
                let news = await mailbox.next()
                guard !news.isEmpty else { break }
                try await writer.write(contentsOf: news)
            }
            try await writer.finish(nil)
        }
        return Response(status: .ok, headers: headers, body: body)
    }
}
