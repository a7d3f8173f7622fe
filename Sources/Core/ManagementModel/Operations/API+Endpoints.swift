// Operations for HSM endpoints.

import ClusterModel

extension API {
    static let endpoints = OperationGroup(
        "Endpoints",
        [
            listEndpoints, addEndpoint, tryEndpoint, checkEndpoint, drainEndpoint, enableEndpoint,
            qualifyEndpoint, shareEndpoint, listTokenObjects, adoptObject, removeEndpoint, retryLogin,
            listConnectionTemplates, scanModule,
        ])

    package static let listEndpoints = ManagementOperation<Void, NoBody, [EndpointStatus]>(
        "listEndpoints", .get, "/v1/endpoints", .none, for: .everyRole,
        "List endpoints and their health on each node", options: .staleReads)

    package static let addEndpoint = ManagementOperation<Void, AddEndpoint, EndpointStatus>(
        "addEndpoint", .post, "/v1/endpoints", .none, for: .administrator, "Add an endpoint", status: 201,
        errors: [.endpointExists, .endpointTokenTaken],
        examples: [
            """
            {"name": "hsm-d", "module": "/usr/lib/softhsm/libsofthsm2.so", "token": "pkcs11:token=hsm-d", \
            "pin": {"file": "/etc/hsmcluster/hsm-d.pin"}, "environment": {"SOFTHSM2_CONF": \
            "/etc/softhsm2.conf"}}
            """
        ])

    package static let tryEndpoint = ManagementOperation<RequestID?, TryEndpoint, EndpointCheck>(
        "tryEndpoint", .post, "/v1/endpoints/check", .checkJob, for: .administrator,
        "Test an endpoint without adding it",
        description: """
            All nodes open the token temporarily, and one node tests the PIN once. The body is the same as \
            for `addEndpoint`. After the token rejects a PIN, no further login is attempted unless \
            `pinCorrected` is set.
            """, result: "The test ran; `passed` is true if the endpoint is usable.",
        errors: [.endpointExists, .endpointTokenTaken],
        examples: [
            """
            {"name": "hsm-d", "module": "/usr/lib/softhsm/libsofthsm2.so", "token": "pkcs11:token=hsm-d", \
            "pin": {"file": "/etc/hsmcluster/hsm-d.pin"}, "environment": {"SOFTHSM2_CONF": \
            "/etc/softhsm2.conf"}}
            """
        ])

    package static let checkEndpoint = ManagementOperation<
        (name: EndpointName, job: RequestID?), NoBody, EndpointCheck
    >(
        "checkEndpoint", .get, "/v1/endpoints/{name}/check", .checkedEndpoint,
        for: .reading(.administrator, .custodian), "Check an endpoint from this node",
        errors: [.endpointUnknown])

    package static let drainEndpoint = ManagementOperation<
        (name: EndpointName, isConfirmed: Bool), NoBody, EndpointStatus
    >(
        "drainEndpoint", .post, "/v1/endpoints/{name}/drain", .drainedEndpoint, for: .administrator,
        "Drain an endpoint", errors: [.endpointUnknown, .confirmationNeeded])

    package static let enableEndpoint = ManagementOperation<EndpointName, NoBody, EndpointStatus>(
        "enableEndpoint", .post, "/v1/endpoints/{name}/enable", .endpoint(example: "hsm-d"),
        for: .administrator, "Enable an endpoint", errors: [.endpointUnknown, .endpointFaulty, .testPending])

    package static let qualifyEndpoint = ManagementOperation<
        (name: EndpointName, keyTypes: [String]?), NoBody, EndpointCheck
    >(
        "qualifyEndpoint", .post, "/v1/endpoints/{name}/qualify", .qualifiedEndpoint,
        for: .administrator, "Test which operations the HSM allows",
        description: """
            The trials of key types can outlast a request. While the response has `progress`, repeat the request \
            on the same node with the same Idempotency-Key. The trials stop if it is not repeated for a minute.
            """, errors: [.endpointUnknown])

    package static let shareEndpoint = ManagementOperation<EndpointName, ShareEndpoint, EndpointStatus>(
        "shareEndpoint", .post, "/v1/endpoints/{name}/share", .endpoint(example: "hsm-a"),
        for: .administrator, "Declare endpoints as paths to one vendor-replicated key store",
        errors: [.endpointUnknown], examples: [#"{"store": "primus"}"#])

    package static let listTokenObjects = ManagementOperation<EndpointName, NoBody, [TokenObject]>(
        "listTokenObjects", .get, "/v1/endpoints/{name}/objects", .endpoint(example: "hsm-a"),
        for: .reading(.custodian), "List the keys and certificates of other applications on the HSM",
        errors: [.endpointUnknown, .notEnoughEndpoints])

    package static let adoptObject = ManagementOperation<EndpointName, AdoptObject, TokenObject>(
        "adoptObject", .post, "/v1/endpoints/{name}/adopt", .endpoint(example: "hsm-a"), for: .custodian,
        "Adopt an object of another application", options: [.longRunning, .importsKeys],
        errors: [
            .endpointUnknown, .foreignKeyUnknown, .hsmPolicy, .importNotAllowed, .keyAmbiguous, .keyState,
            .partitionUnknown,
        ],
        examples: [#"{"type": "private-key", "label": "TLS server", "id": "01"}"#])

    package static let removeEndpoint = ManagementOperation<EndpointName, RemoveEndpoint, EndpointStatus>(
        "removeEndpoint", .post, "/v1/endpoints/{name}/remove", .endpoint(example: "hsm-d"),
        for: .administrator, "Remove an endpoint", errors: [.endpointUnknown, .endpointNeeded],
        examples: [#"{"force": false}"#])

    package static let retryLogin = ManagementOperation<EndpointName, NoBody, EndpointStatus>(
        "retryLogin", .post, "/v1/endpoints/{name}/retry-login", .endpoint(example: "hsm-d"),
        for: .administrator, "Retry the login with a corrected PIN", errors: [.endpointUnknown])

    package static let listConnectionTemplates = ManagementOperation<Void, NoBody, [ConnectionTemplate]>(
        "listConnectionTemplates", .get, "/v1/connections/templates", .none, for: .reading(.administrator),
        "List vendor presets")

    package static let scanModule = ManagementOperation<Void, ScanModule, ModuleScan>(
        "scanModule", .post, "/v1/connections/scan", .none, for: .administrator,
        "Scan the slots of a module on this node",
        examples: [#"{"module": "/usr/lib/softhsm/libsofthsm2.so"}"#])
}
