// Operations for dual control and the audit log.

import ClusterModel

extension API {
    static let controls = OperationGroup(
        "Access",
        [
            listApprovals, approve, refuse, getSecurityReview, confirmAuditExport, getPolicy, setPolicy,
            getAudit,
        ])

    package static let listApprovals = ManagementOperation<Void, NoBody, [ApprovalInfo]>(
        "listApprovals", .get, "/v1/approvals", .none, for: .reading(.administrator, .custodian, .frontEnd),
        "List approval requests; for a front end, only its own")

    package static let approve = ManagementOperation<RequestID, NoBody, ApprovalInfo>(
        "approve", .post, "/v1/approvals/{id}/approve", .approval, for: .roles([.administrator, .custodian]),
        "Approve a request", errors: [.approvalUnknown, .approvalRefused])

    package static let refuse = ManagementOperation<RequestID, NoBody, ApprovalInfo>(
        "refuse", .post, "/v1/approvals/{id}/refuse", .approval, for: .roles([.administrator, .custodian]),
        "Deny a request", errors: [.approvalUnknown])

    package static let getSecurityReview = ManagementOperation<Void, NoBody, SecurityReview>(
        "getSecurityReview", .get, "/v1/security", .none, for: .rolesOrNode([.administrator, .auditor]),
        "This node's shared settings and access warnings", options: .local)

    package static let confirmAuditExport = ManagementOperation<Void, AuditMark, AuditMark>(
        "confirmAuditExport", .post, "/v1/audit/exported", .none, for: .reading(),
        "Confirm that the audit log is archived up to a record", errors: [.auditTampered],
        examples: [
            #"{"number": 1, "hash": "abababababababababababababababababababababababababababababababab"}"#
        ])

    package static let getPolicy = ManagementOperation<PolicyDetail, NoBody, AccessPolicy>(
        "getPolicy", .get, "/v1/policy", .policyDetail, for: .everyRole, "Get the dual control policy")

    package static let setPolicy = ManagementOperation<PolicyDetail, AccessPolicy, AccessPolicy>(
        "setPolicy", .post, "/v1/policy", .policyDetail, for: .administrator, "Set the dual control policy",
        examples: [#"{"approvals": ["key-stores"]}"#])

    package static let getAudit = ManagementOperation<AuditQuestion, NoBody, AuditList>(
        "getAudit", .get, "/v1/audit", .auditQuery, for: .reading(), "List audit records")
}
