// Operations for key ceremonies.

import ClusterModel

extension API {
    static let ceremonies = OperationGroup(
        "Access", [listCeremonies, startCeremony, enterComponent, cancelCeremony])

    package static let listCeremonies = ManagementOperation<Void, NoBody, [CeremonyInfo]>(
        "listCeremonies", .get, "/v1/ceremonies", .none, for: .reading(.custodian), "List key ceremonies")

    package static let startCeremony = ManagementOperation<Void, StartCeremony, CeremonyInfo>(
        "startCeremony", .post, "/v1/ceremonies", .none, for: .custodian, "Start a key ceremony", status: 201,
        options: .importsKeys,
        errors: [.accountUnknown, .approvalNeeded, .importNotAllowed, .labelTaken, .unknownAlgorithm],
        examples: [#"{"algorithm": "aes256", "custodians": ["anna", "bert"]}"#])

    package static let enterComponent = ManagementOperation<RequestID, EnterComponent, CeremonyInfo>(
        "enterComponent", .post, "/v1/ceremonies/{id}/components", .ceremony, for: .custodian,
        "Enter the caller's component; the last one imports the key",
        errors: [.componentRefused, .labelAmbiguous, .labelTaken],
        examples: [#"{"value": "2b7e151628aed2a6abf7158809cf4f3c", "checkValue": "7DF76B"}"#])

    package static let cancelCeremony = ManagementOperation<RequestID, NoBody, CeremonyInfo>(
        "cancelCeremony", .post, "/v1/ceremonies/{id}/cancel", .ceremony, for: .custodian,
        "Cancel a key ceremony and erase its components")
}
