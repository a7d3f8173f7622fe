// Operations that move an application's objects from a token into the cluster and back.

import ClusterModel

extension API {
    static let migration: OperationGroup = OperationGroup(
        "Migration",
        [surveyToken, compareObject, beginAdoption, beginHandOver, handOverObject, finishHandOver])

    package static let surveyToken = ManagementOperation<
        (scope: MigrationScope, listing: RequestID?), NoBody, TokenSurvey
    >(
        "surveyToken", .get, "/v1/endpoints/{name}/survey", .surveyedToken, for: .inventory,
        "List the objects that an adoption, a comparison or a hand-over concerns",
        errors: [.endpointUnknown, .partitionUnknown, .notEnoughEndpoints])

    package static let compareObject = ManagementOperation<
        (scope: MigrationScope, object: TokenObject), NoBody, TokenObject
    >(
        "compareObject", .get, "/v1/endpoints/{name}/comparison", .comparedObject, for: .inventory,
        "Compare an object on the HSM with the partition's, by value and by every attribute",
        errors: [.endpointUnknown, .partitionUnknown, .notEnoughEndpoints, .foreignKeyUnknown, .hsmPolicy])

    package static let beginAdoption = ManagementOperation<EndpointName, BeginAdoption, EndpointStatus>(
        "beginAdoption", .post, "/v1/endpoints/{name}/adoption", .endpoint(example: "hsm-a"), for: .custodian,
        "Begin the adoption of all objects on the HSM",
        description: """
            Under dual control, one approval of this request covers the caller's `adoptObject` requests that name \
            it for a day. Each master key of the default partition still needs its own approval.
            """, options: .importsKeys, errors: [.endpointUnknown, .partitionUnknown, .importNotAllowed],
        examples: [#"{"partition": "default"}"#])

    package static let beginHandOver = ManagementOperation<EndpointName, BeginHandOver, EndpointStatus>(
        "beginHandOver", .post, "/v1/endpoints/{name}/hand-over", .endpoint(example: "hsm-d"),
        for: .administrator, "Drain the HSM and begin to hand a partition over to it",
        errors: [.endpointUnknown, .endpointExists, .partitionUnknown, .handOverRefused],
        examples: [#"{"partition": "default"}"#])

    package static let handOverObject = ManagementOperation<EndpointName, HandOverObject, TokenObject>(
        "handOverObject", .post, "/v1/endpoints/{name}/hand-over/objects", .endpoint(example: "hsm-d"),
        for: .administrator, "Write an object of the partition to the HSM under its own name",
        errors: [.endpointUnknown, .handOverRefused, .hsmPolicy, .notEnoughEndpoints],
        examples: [#"{"type": "private-key", "label": "TLS server", "id": "01"}"#])

    package static let finishHandOver = ManagementOperation<EndpointName, FinishHandOver, HandOverProgress>(
        "finishHandOver", .post, "/v1/endpoints/{name}/hand-over/finish", .endpoint(example: "hsm-d"),
        for: .administrator, "Destroy the cluster's own objects on the HSM, and remove the endpoint",
        errors: [.endpointUnknown, .handOverRefused, .hsmPolicy, .notEnoughEndpoints],
        examples: [#"{"listing": "7b0e4f0a-52c1-4d53-9f0e-2a6c1d3b8e47"}"#])
}

extension MigrationScope {
    fileprivate static var parameters: OperationParameters<MigrationScope> {
        let endpoint: OperationParameters<EndpointName> = .endpoint(example: "hsm-a")
        let query: [ParameterDescription] = [
            .init("partition", .text(), "Defaults to the default partition."),
            .init("purpose", .choice(Purpose.allCases.map(\.rawValue), default: Purpose.comparison.rawValue)),
            .init(
                "ignore", .text(), "The kinds of difference to accept, such as `CKA_SENSITIVE,token-only`."),
        ]
        return OperationParameters(endpoint.descriptions + query) { arguments in
            guard let purpose = Purpose(rawValue: arguments["purpose"] ?? Purpose.comparison.rawValue) else {
                throw ManagementError.invalid(
                    "the purpose is not valid", "Use comparison, adoption or hand-over.")
            }
            let ignored: [String] = arguments["ignore"]?.split(separator: ",").map(String.init) ?? []
            try ObjectDifference.validate(ignored: ignored)
            return MigrationScope(
                try endpoint.read(arguments), partition: arguments["partition"] ?? Partition.defaultName,
                purpose,
                ignored: ignored)
        } write: {
            RequestArguments(
                path: endpoint.write($0.endpoint).path,
                query: [
                    ("partition", $0.partition), ("purpose", $0.purpose.rawValue),
                    ("ignore", $0.ignored.isEmpty ? nil : $0.ignored.joined(separator: ",")),
                ])
        }
    }
}

extension OperationParameters where Value == (scope: MigrationScope, listing: RequestID?) {
    fileprivate static var surveyedToken: Self {
        let scope: OperationParameters<MigrationScope> = MigrationScope.parameters
        let listing: ParameterDescription = ParameterDescription(
            "listing", .uuid,
            "A new UUID has every object read again. Without it, recent renamings may be missed.")
        return Self(scope.descriptions + [listing]) { arguments in
            let id: RequestID? = arguments["listing"].flatMap { RequestID($0) }
            guard id != nil || arguments["listing"] == nil else {
                throw ManagementError.invalid("the listing is not a UUID", "Use a new UUID for each survey.")
            }
            return (try scope.read(arguments), id)
        } write: {
            var arguments: RequestArguments = scope.write($0.scope)
            arguments.query += RequestArguments(query: [("listing", $0.listing?.description)]).query
            return arguments
        }
    }
}

extension OperationParameters where Value == (scope: MigrationScope, object: TokenObject) {
    fileprivate static var comparedObject: Self {
        let scope: OperationParameters<MigrationScope> = MigrationScope.parameters
        let name: [ParameterDescription] = [
            .init(
                "type", .choice(TokenObject.Kind.allCases.map(\.rawValue)), example: "private-key",
                isRequired: true),
            .init("label", .text(), "CKA_LABEL."), .init("id", .text(), "CKA_ID in hexadecimal."),
        ]
        return Self(scope.descriptions + name) { arguments in
            guard let type = TokenObject.Kind(rawValue: arguments["type"] ?? "") else {
                throw ManagementError.invalid(
                    "the type is missing or not valid", "Send it as the survey shows it.")
            }
            let object: TokenObject = TokenObject(
                type: type, label: arguments["label"] ?? "", id: arguments["id"] ?? "", adopted: false)
            try object.validate()
            return (try scope.read(arguments), object)
        } write: {
            var arguments: RequestArguments = scope.write($0.scope)
            arguments.query +=
                RequestArguments(query: [
                    ("type", $0.object.type.rawValue), ("label", $0.object.label), ("id", $0.object.id),
                ])
                .query
            return arguments
        }
    }
}
