// Operations for sealed replication.

extension API {
    static let sealing = OperationGroup("Keys", [getSealing, setSealing, checkSealing])

    package static let getSealing = ManagementOperation<Void, NoBody, SealingStatus>(
        "getSealing", .get, "/v1/sealing", .none, for: .inventory,
        "Show which master keys are sealed and what each HSM trusts")

    package static let setSealing = ManagementOperation<Void, ChangeSealing, SealingStatus>(
        "setSealing", .post, "/v1/sealing", .none, for: .custodian, "Enable or disable sealed replication",
        examples: [#"{"enabled": true}"#])

    package static let checkSealing = ManagementOperation<Void, EndpointSelection, SealingStatus>(
        "checkSealing", .post, "/v1/sealing/check", .none, for: .roles([.administrator, .custodian]),
        "Ask HSMs what they enforce and trust now", options: .longRunning,
        errors: [.endpointUnknown, .recoveryConflict], examples: [#"{"endpoints": ["hsm-a"]}"#])
}
