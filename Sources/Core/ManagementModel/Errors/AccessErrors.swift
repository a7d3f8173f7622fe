// Error codes for authentication, roles, approvals and the audit log.

extension ManagementError.Code {
    package static let accountExists = Self(
        "account-exists", status: 409, topic: .access, title: "The account already exists",
        meaning: "An account with this name already exists.",
        whatToDo: "Change its roles with 'hsmcluster accounts change NAME --role ROLE'.")

    package static let accountUnknown = Self(
        "account-unknown", status: 404, topic: .access, title: "No such account or token",
        meaning: "The account or token does not exist.",
        whatToDo: "See 'hsmcluster accounts list'.")

    package static let approvalNeeded = Self(
        "approval-needed", status: 409, topic: .access, title: "Approval is required",
        meaning: "Dual control applies. Obtain approval, then repeat the request.",
        whatToDo:
            "Ask an approver to run 'hsmcluster approvals approve ID', then retry with the same request "
            + "id.")

    package static let approvalRefused = Self(
        "approval-refused", status: 409, topic: .access, title: "The request cannot be approved",
        meaning: "The request was rejected, or the approver is not eligible.",
        whatToDo: "See 'hsmcluster approvals list'.")

    package static let approvalUnknown = Self(
        "approval-unknown", status: 404, topic: .access, title: "No such pending approval",
        meaning: "No approval request has this ID.",
        whatToDo: "See 'hsmcluster approvals list'.")

    package static let auditGap = Self(
        "audit-gap", status: 409, topic: .access, title: "The audit log has a gap",
        meaning: "Audit records expired before they were exported. Export more often.",
        whatToDo: "Start a new file, and export more often.")

    package static let auditTampered = Self(
        "audit-tampered", status: 409, topic: .access, title: "The audit log has been tampered with",
        meaning: "An audit record failed verification.",
        whatToDo: "Compare with an export and with other nodes.")

    package static let enrolmentRefused = Self(
        "enrolment-refused", status: 403, topic: .access, title: "The enrolment token is not valid",
        meaning: "The enrolment token is invalid. Use the current one from the leader.",
        whatToDo:
            "Until an administrator exists, the file enrolment-token in the leader's state directory "
            + "contains a valid token.")

    package static let importNotAllowed = Self(
        "import-not-allowed", status: 403, topic: .access, title: "Master key import is not permitted",
        meaning: "The caller is not listed in `importMasterKeys`.",
        whatToDo: "Use an authorized client, or add this client to 'importMasterKeys' in node.yaml.")

    package static let lastAdministrator = Self(
        "last-administrator", status: 409, topic: .access, title: "The last administrator cannot be removed",
        meaning: "The change would remove the last administrator.",
        whatToDo: "Grant the administrator role to another account first.")

    package static let lockedOut = Self(
        "locked-out", status: 429, topic: .access, title: "Too many invalid tokens",
        meaning: "Too many invalid tokens came from this address.",
        whatToDo: "Wait for the time given in Retry-After, and use a valid token.")

    package static let notAllowed = Self(
        "not-allowed", status: 403, topic: .access, title: "Permission denied",
        meaning: "The account lacks the required role.",
        whatToDo: "Use an account with the required role, or ask an administrator to grant it.")

    package static let originRefused = Self(
        "origin-refused", status: 403, topic: .access, title: "Cross-origin request rejected",
        meaning: "A web page from another origin attempted a change.",
        whatToDo: "Open the console at the API address of one of the cluster's nodes.")

    package static let rateLimited = Self(
        "rate-limited", status: 429, topic: .access, title: "Too many requests",
        meaning: "The caller exceeded `limits.requestsPerSecond`.",
        whatToDo:
            "Wait for the time given in Retry-After. The rate limit is set under 'limits' in node.yaml.")

    package static let revealNotAllowed = Self(
        "reveal-not-allowed", status: 403, topic: .access, title: "Revealing derived keys is not permitted",
        meaning: "Reading derived keys or signing with a master key needs `revealDerivedKeys`.",
        whatToDo: "Omit --reveal, or add this client to 'revealDerivedKeys' in node.yaml.")

    package static let unauthorized = Self(
        "unauthorized", status: 401, topic: .access, title: "Not authorised",
        meaning: "The certificate or token is missing, invalid, expired or revoked.",
        whatToDo: "Use a client certificate for this cluster, or ask an administrator for a new token.")
}
