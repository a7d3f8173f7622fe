// Operations for accounts, tokens and certificates.

import ClusterModel

extension API {
    static let accounts = OperationGroup(
        "Access",
        [
            getMe, renewToken, listAccounts, createAccount, changeAccount, removeAccount, issueToken,
            revokeToken, enrol, suspendAccount, resumeAccount, listRevocations, revokeCertificate,
            bindAccount,
        ])

    package static let getMe = ManagementOperation<Void, NoBody, CallerInfo>(
        "getMe", .get, "/v1/me", .none, for: .everyCaller, "Get the caller's identity")

    package static let renewToken = ManagementOperation<Void, IssueToken, IssuedToken>(
        "renewToken", .post, "/v1/me/token", .none, for: .everyCaller,
        "Exchange the bearer token for a new one and revoke the old one",
        description: """
            The new token expires no later than the old one. A token with the comment `sign-in link` is \
            valid only here, once, and starts a session of at most 12 hours.
            """, status: 201, examples: [#"{"comment": "console", "seconds": 43200}"#])

    package static let listAccounts = ManagementOperation<Void, NoBody, [AccountInfo]>(
        "listAccounts", .get, "/v1/accounts", .none, for: .reading(.administrator),
        "List accounts and their tokens")

    package static let createAccount = ManagementOperation<Void, CreateAccount, AccountInfo>(
        "createAccount", .post, "/v1/accounts", .none, for: .administrator, "Create an account", status: 201,
        errors: [.accountExists], examples: [#"{"name": "anna", "roles": ["custodian"]}"#])

    package static let changeAccount = ManagementOperation<String, ChangeAccount, AccountInfo>(
        "changeAccount", .post, "/v1/accounts/{name}/change", .account, for: .administrator,
        "Change an account's roles", errors: [.accountUnknown, .lastAdministrator],
        examples: [#"{"roles": ["custodian", "auditor"]}"#])

    package static let bindAccount = ManagementOperation<String, BindAccount, AccountInfo>(
        "bindAccount", .post, "/v1/accounts/{name}/bind", .account, for: .administrator,
        "Set the certificate keys that an account accepts", errors: [.accountUnknown, .approvalNeeded],
        examples: [#"{"keys": ["abababababababababababababababababababababababababababababababab"]}"#])

    package static let removeAccount = ManagementOperation<String, NoBody, [AccountInfo]>(
        "removeAccount", .post, "/v1/accounts/{name}/remove", .account, for: .administrator,
        "Remove an account and its tokens", result: "The remaining accounts.",
        errors: [.accountUnknown, .lastAdministrator])

    package static let issueToken = ManagementOperation<String, IssueToken, IssuedToken>(
        "issueToken", .post, "/v1/accounts/{name}/tokens", .account, for: .administrator,
        "Issue a token, which is shown only once", status: 201, errors: [.secretShown, .accountUnknown],
        examples: [#"{"comment": "console", "seconds": 43200}"#])

    package static let revokeToken = ManagementOperation<(account: String, id: String), NoBody, AccountInfo>(
        "revokeToken", .post, "/v1/accounts/{name}/tokens/{id}/revoke", .token, for: .administrator,
        "Revoke a token", errors: [.accountUnknown])

    package static let enrol = ManagementOperation<Void, Enrol, IssuedToken>(
        "enrol", .post, "/v1/enrolments", .none, for: .everybody,
        "Create the first administrator with the enrolment token", status: 201, errors: [.enrolmentRefused],
        examples: [
            """
            {"token": "hsmc_0000000000000000000000000000000000000000000000000000000000000000", "name": \
            "anna"}
            """
        ])

    package static let suspendAccount = ManagementOperation<String, NoBody, AccountInfo>(
        "suspendAccount", .post, "/v1/accounts/{name}/suspend", .account, for: .administrator,
        "Block an account immediately, without approval", errors: [.accountUnknown, .lastAdministrator])

    package static let resumeAccount = ManagementOperation<String, NoBody, AccountInfo>(
        "resumeAccount", .post, "/v1/accounts/{name}/resume", .account, for: .administrator,
        "End the suspension of an account", errors: [.accountUnknown, .approvalNeeded])

    package static let listRevocations = ManagementOperation<Void, NoBody, [RevocationInfo]>(
        "listRevocations", .get, "/v1/revocations", .none, for: .reading(.administrator),
        "List the revoked certificates")

    package static let revokeCertificate = ManagementOperation<Void, RevokeCertificate, CertificateID>(
        "revokeCertificate", .post, "/v1/revocations", .none, for: .administrator,
        "Revoke a client or node certificate", status: 201,
        examples: [#"{"holder": "client anna", "serial": "5f3a09c2"}"#])
}
