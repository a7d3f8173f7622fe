// Operations for card types and card records.

import ClusterModel

extension API {
    static let cards = OperationGroup(
        "Cards",
        [
            listCredentialTypes, defineCredentialType, setDiversification, changeCardKey,
            removeCredentialType, listCredentials, registerCredentials, getCredential, getCredentialHistory,
            changeCredential, setReaderSerials,
        ])

    package static let listCredentialTypes = ManagementOperation<Void, NoBody, [CredentialTypeInfo]>(
        "listCredentialTypes", .get, "/v1/credential-types", .none, for: .cardReading, "List card types")

    package static let defineCredentialType = ManagementOperation<
        Void, DefineCredentialType, CredentialTypeInfo
    >(
        "defineCredentialType", .post, "/v1/credential-types", .none, for: .frontEnd, "Define a card type",
        status: 201, errors: [.credentialConflict],
        examples: [
            .init("minidriver", #"{"name": "staff", "family": "minidriver"}"#),
            .init("piv", #"{"name": "token", "family": "piv", "key": "aes128", "serials": "text"}"#),
        ])

    package static let setDiversification = ManagementOperation<
        String, SetDiversification, CredentialTypeInfo
    >(
        "setDiversification", .post, "/v1/credential-types/{type}/method", .cardType, for: .frontEnd,
        "Set the diversification method", errors: [.credentialUnknown, .credentialConflict],
        examples: [#"{"method": "sp800-108-cmac"}"#])

    package static let changeCardKey = ManagementOperation<String, ChangeCardKey, CredentialTypeInfo>(
        "changeCardKey", .post, "/v1/credential-types/{type}/key", .pivCardType, for: .frontEnd,
        "Change the key algorithm of a card type",
        errors: [.credentialUnknown, .credentialState, .credentialConflict], examples: [#"{"key": "aes256"}"#]
    )

    package static let removeCredentialType = ManagementOperation<String, NoBody, [CredentialTypeInfo]>(
        "removeCredentialType", .post, "/v1/credential-types/{type}/remove", .cardType, for: .frontEnd,
        "Remove a card type that has no cards, if it exists",
        errors: [.credentialUnknown, .credentialConflict])

    package static let listCredentials = ManagementOperation<ListCredentials, NoBody, CredentialListPage>(
        "listCredentials", .get, "/v1/credentials", .cardQuery, for: .cardReading, "List or search cards")

    package static let registerCredentials = ManagementOperation<
        Void, RegisterCredentials, RegistrationResult
    >(
        "registerCredentials", .post, "/v1/credentials", .none, for: .frontEnd, "Register cards",
        errors: [.credentialUnknown],
        examples: [
            """
            {"type": "staff", "key": "factory", "credentials": [{"serial": "4F00AA01", "holder": "Dora \
            Example"}]}
            """
        ])

    package static let getCredential = ManagementOperation<CredentialName, NoBody, CredentialInfo>(
        "getCredential", .get, "/v1/credentials/{type}/{serial}", .card, for: .cardReading, "Get a card",
        errors: [.credentialUnknown])

    package static let getCredentialHistory = ManagementOperation<CredentialName, NoBody, [CardEvent]>(
        "getCredentialHistory", .get, "/v1/credentials/{type}/{serial}/history", .card, for: .cardReading,
        "Get a card's history", errors: [.credentialUnknown])

    package static let changeCredential = ManagementOperation<
        CredentialName, ChangeCredential, CredentialInfo
    >(
        "changeCredential", .post, "/v1/credentials/{type}/{serial}/change", .card, for: .frontEnd,
        "Change a card's record", errors: [.credentialUnknown, .credentialState],
        examples: [#"{"add": ["Issued"], "note": "left at the gate"}"#])

    package static let setReaderSerials = ManagementOperation<String, SetReaderSerials, CredentialTypeInfo>(
        "setReaderSerials", .post, "/v1/credential-types/{type}/serials", .pivCardType, for: .frontEnd,
        "Declare the serial number format of a PIV type", examples: [#"{"serials": "decimal"}"#])
}
