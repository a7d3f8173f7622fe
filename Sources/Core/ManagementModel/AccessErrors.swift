// The failures that have to do with who asks.

extension ManagementError.Code {
    /// The caller lacks the role that is needed.
    package static let notAllowed = Self(rawValue: "not-allowed")
    /// Too many wrong tokens came from there.
    package static let lockedOut = Self(rawValue: "locked-out")
    /// The caller sends more requests than one may.
    package static let rateLimited = Self(rawValue: "rate-limited")
    /// A second person has to agree first.
    package static let approvalNeeded = Self(rawValue: "approval-needed")
    /// A second person has said no, or nobody may be the second one.
    package static let approvalRefused = Self(rawValue: "approval-refused")
    /// Nothing of this id waits for a second person.
    package static let approvalUnknown = Self(rawValue: "approval-unknown")
    /// No such account or token.
    package static let accountUnknown = Self(rawValue: "account-unknown")
    /// An account of this name exists.
    package static let accountExists = Self(rawValue: "account-exists")
    /// Nobody would be an administrator any more.
    package static let lastAdministrator = Self(rawValue: "last-administrator")
    /// The enrolment token is not valid.
    package static let enrolmentRefused = Self(rawValue: "enrolment-refused")

    /// The request was answered with a secret, which cannot be shown again.
    package static let secretShown = Self(rawValue: "secret-shown")

    /// A record of the audit is not what was written.
    package static let auditTampered = Self(rawValue: "audit-tampered")
    /// Records of the audit went before they were exported.
    package static let auditGap = Self(rawValue: "audit-gap")

    /// The request would stop the service, and has to be confirmed.
    package static let confirmationNeeded = Self(rawValue: "confirmation-needed")

    /// All of them.
    static let accessCodes: [Self] = [
        .notAllowed, .lockedOut, .rateLimited, .approvalNeeded, .approvalRefused, .approvalUnknown,
        .accountUnknown, .accountExists, .lastAdministrator, .enrolmentRefused, .secretShown,
        .auditTampered, .auditGap, .confirmationNeeded,
    ]

    var accessFacts: Facts? {
        switch self {
        case .notAllowed:
            Facts(
                httpStatus: 403, retryable: false, title: "Permission denied",
                whatToDo: "Use an account with the required role, or ask an administrator to grant it.")
        case .lockedOut:
            Facts(
                httpStatus: 429, retryable: true, title: "Too many invalid tokens",
                whatToDo: "Wait for the time given in Retry-After, and use a valid token.")
        case .rateLimited:
            Facts(
                httpStatus: 429, retryable: true, title: "Too many requests",
                whatToDo:
                    "Wait for the time given in Retry-After. The rate limit is set under 'limits' in node.yaml."
            )
        case .approvalNeeded:
            Facts(
                httpStatus: 409, retryable: false, title: "Approval is required",
                whatToDo:
                    "Ask an approver to run 'hsmcluster approvals approve ID', then retry with the "
                    + "same request id.")
        case .approvalRefused:
            Facts(
                httpStatus: 409, retryable: false, title: "The request cannot be approved",
                whatToDo: "See 'hsmcluster approvals list'.")
        case .approvalUnknown:
            Facts(
                httpStatus: 404, retryable: false, title: "No such pending approval",
                whatToDo: "See 'hsmcluster approvals list'.")
        case .accountUnknown:
            Facts(
                httpStatus: 404, retryable: false, title: "No such account or token",
                whatToDo: "See 'hsmcluster access list'.")
        case .accountExists:
            Facts(
                httpStatus: 409, retryable: false, title: "The account already exists",
                whatToDo: "Change its roles with 'hsmcluster access change NAME --role ROLE'.")
        case .lastAdministrator:
            Facts(
                httpStatus: 409, retryable: false, title: "The last administrator cannot be removed",
                whatToDo: "Grant the administrator role to another account first.")
        case .enrolmentRefused:
            Facts(
                httpStatus: 403, retryable: false, title: "The enrolment token is not valid",
                whatToDo:
                    "Until an administrator exists, the file enrolment-token in the leader's state "
                    + "directory contains a valid token.")
        case .secretShown:
            Facts(
                httpStatus: 409, retryable: false, title: "The response cannot be shown again",
                whatToDo:
                    "Request another token or ticket with a new request id. Revoke the first one if it was lost."
            )
        case .auditTampered:
            Facts(
                httpStatus: 409, retryable: false, title: "The audit log has been tampered with",
                whatToDo: "Compare with an export and with other nodes.")
        case .confirmationNeeded:
            Facts(
                httpStatus: 409, retryable: false, title: "Confirmation is required",
                whatToDo: "Repeat the command with --yes, or the request with ?confirm=true.")
        case .auditGap:
            Facts(
                httpStatus: 409, retryable: false, title: "The audit log has a gap",
                whatToDo: "Start a new file, and export more often.")
        default: nil
        }
    }
}

extension ManagementError {
    package static func suspended(_ name: String) -> ManagementError {
        ManagementError(
            .unauthorized, detail: "The account '\(name)' is suspended.",
            whatToDo: "An administrator can resume it with 'hsmcluster access resume \(name)'.")
    }
}
