// Short forms of `call`, and the few requests that take more than one call or check.

import ClusterModel
import ManagementModel

extension ManagementClient {
    package func call<Response>(
        _ operation: ManagementOperation<Void, NoBody, Response>, ticket: String? = nil,
        requestID: RequestID? = nil
    ) async throws(ManagementClientError) -> Response {
        try await call(operation, (), body: NoBody(), ticket: ticket, requestID: requestID)
    }

    package func call<Parameters, Response>(
        _ operation: ManagementOperation<Parameters, NoBody, Response>, _ parameters: Parameters,
        ticket: String? = nil,
        requestID: RequestID? = nil
    ) async throws(ManagementClientError) -> Response {
        try await call(operation, parameters, body: NoBody(), ticket: ticket, requestID: requestID)
    }

    package func call<Body: Encodable, Response>(
        _ operation: ManagementOperation<Void, Body, Response>, body: Body, requestID: RequestID? = nil
    ) async throws(ManagementClientError) -> Response {
        try await call(operation, (), body: body, requestID: requestID)
    }

    /// Derives at most `DiversificationList.items` keys. The results are in the order of the requests.
    package func diversify(batch requests: [DiversifyKey], requestID: RequestID)
        async throws(ManagementClientError)
        -> [DiversifiedItem]
    {
        let items = try await call(API.diversifyBatch, body: requests, requestID: requestID)
        guard items.count == requests.count else { throw unreadable(API.diversify.info.path, requestID) }
        return items
    }

    /// Reads all pages of the key inventory.
    package func inventory(partition: String?, label: String? = nil, includesAll: Bool)
        async throws(ManagementClientError) -> [InventoryItem]
    {
        var query = KeyListQuery(includesAll: includesAll)
        (query.partition, query.label) = (partition, label)
        var items: [InventoryItem] = []
        repeat {
            let page = try await call(API.listKeys, query)
            items += page.keys
            query.after = page.next
        } while query.after != nil
        return items
    }

    /// Waits until somebody has agreed; throws when somebody has refused, or nobody did in time.
    func awaitApproval(_ id: RequestID) async throws(ManagementClientError) {
        while true {
            try? await Task.sleep(for: Self.approvalPause)
            // Nodes may come and go in the hours that this can take.
            guard let approval = try? await call(API.listApprovals).first(where: { $0.id == id }) else {
                if Task.isCancelled { return }
                continue
            }
            switch approval.state {
            case "waiting": continue
            case "approved", "used": return
            default:
                throw ManagementClientError(
                    ManagementError(.approvalRefused, detail: "\(id) is \(approval.state).", requestID: id),
                    requestID: id)
            }
        }
    }
}
