// Operations for the state of the cluster and of long-running requests.

import ClusterModel

extension API {
    static let status = OperationGroup("Watching", [getStatus, getUsage, listApplications, getOperation])

    package static let getStatus = ManagementOperation<Void, NoBody, ClusterStatus>(
        "getStatus", .get, "/v1/status", .none, for: .everyRole, "Get the cluster status; no leader required",
        options: .local)

    package static let getUsage = ManagementOperation<Int64, NoBody, UsageReport>(
        "getUsage", .get, "/v1/usage", .usageQuery, for: .everyRole,
        "Get throughput, errors and latency; no leader required",
        description:
            "Only administrators, custodians and auditors get the series of partitions and applications.",
        options: .local)

    package static let listApplications = ManagementOperation<ApplicationQuery, NoBody, ApplicationList>(
        "listApplications", .get, "/v1/applications", .applicationQuery, for: .inventory,
        "List the applications of all nodes; no leader required", options: .local, errors: [.partitionUnknown]
    )

    package static let getOperation = ManagementOperation<RequestID, NoBody, OperationStatus>(
        "getOperation", .get, "/v1/operations/{id}", .operation, for: .everyRole,
        "Get a long-running operation", errors: [.operationUnknown])
}
