// Operations for the state of the cluster and of long-running requests.

import ClusterModel

extension API {
    static let status = OperationGroup("Watching", [getStatus, getOperation])

    package static let getStatus = ManagementOperation<Void, NoBody, ClusterStatus>(
        "getStatus", .get, "/v1/status", .none, for: .everyRole, "Get the cluster status; no leader required",
        options: .local)

    package static let getOperation = ManagementOperation<RequestID, NoBody, OperationStatus>(
        "getOperation", .get, "/v1/operations/{id}", .operation, for: .everyRole,
        "Get a long-running operation", errors: [.operationUnknown])
}
