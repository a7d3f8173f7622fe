import ClusterModel
import HTTPTypes
import Hummingbird
import ManagementModel

// The resources for disaster recovery and the key lifecycle.

extension Routes {
    var recoveryResources: [(path: RouterPath, methods: [(HTTPRequest.Method, Permission, Handler)])] {
        let readers = Permission.reading(.administrator, .custodian)
        return [
            ("/v1/recovery", [(.get, readers, recoveryStatus)]),
            ("/v1/recovery/keys", [(.post, .custodian, changeRecovery(RecoveryChange.addKey))]),
            ("/v1/recovery/keys/remove", [(.post, .custodian, changeRecovery(RecoveryChange.removeKey))]),
            ("/v1/recovery/take-over", [(.post, .administrator, changeRecovery(RecoveryChange.takeOver))]),
            ("/v1/recovery/refill", [(.post, .administrator, changeRecovery(RecoveryChange.refill))]),
            ("/v1/recovery/restore-key", [(.post, .custodian, restoreKey)]),
            ("/v1/key-states", [(.get, readers, keyStates), (.post, .custodian, changeKeyState)]),
            ("/v1/key-states/policy", [(.post, .custodian, changeRecovery(RecoveryChange.policy))]),
            ("/v1/key-states/history", [(.get, readers, keyHistory)]),
        ]
    }

    func strictBody<Body: StrictBody>(
        of request: Request, _ context: ManagementContext, upTo limit: Int = ManagementLimits.bodyBytes
    ) async throws -> Body {
        try await RequestReading.body(
            Strict<Body>.self, of: request, context: context, within: longest, upTo: limit
        ).body
    }

    private func recoveryStatus(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try JSONResponse.make(
            try await read { () async throws(ManagementError) in try await service.recovery.recoveryStatus() }
        )
    }

    private func changeRecovery<Body: StrictBody>(_ make: @escaping @Sendable (Body) -> RecoveryChange)
        -> Handler
    {
        { request, context in
            try await change(request, status: .ok) { id in
                let change = make(try await strictBody(of: request, context))
                return { () async throws(ManagementError) in
                    try await service.recovery.change(change, requestID: id)
                }
            }
        }
    }

    func recoverKeys(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok, expired: .generationPending) { id in
            try demandImport(context.caller)
            let hasBody =
                request.headers[.contentLength] ?? "0" != "0" || request.headers.contains(.transferEncoding)
            let body =
                hasBody
                ? try await strictBody(of: request, context) : RecoverKeys(fromCluster: nil, check: nil)
            return { () async throws(ManagementError) in
                try await service.recovery.recoverKeys(body, requestID: id)
            }
        }
    }

    private func restoreKey(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok) { id in
            try demandImport(context.caller)
            // One copy of an RSA-8192 key for each of 64 endpoints.
            let body: RestoreKey = try await strictBody(of: request, context, upTo: 1 << 20)
            return { () async throws(ManagementError) in
                try await service.recovery.restoreKey(body, requestID: id)
            }
        }
    }

    private func keyStates(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try JSONResponse.make(
            try await read { () async throws(ManagementError) in try await service.recovery.keyStates() })
    }

    private func changeKeyState(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(request, status: .ok) { id in
            let body: ChangeKeyState = try await strictBody(of: request, context)
            return { () async throws(ManagementError) in
                try await service.recovery.changeState(body, requestID: id)
            }
        }
    }

    private func keyHistory(_ request: Request, _ context: ManagementContext) async throws -> Response {
        guard let name = request.uri.queryParameters.get("key") else {
            throw ManagementError.invalid("the parameter 'key' is missing", "Give a label or a key number.")
        }
        return try JSONResponse.make(
            try await read { () async throws(ManagementError) in
                try await service.recovery.history(ofKey: name)
            })
    }
}

extension RecoverySummary {
    func write(into text: inout MetricsText) {
        let gauges = [
            ("hsmcluster_recovery_keys", "Enrolled recovery keys.", recoveryKeys),
            (
                "hsmcluster_keys_not_in_backups", "Keys that are not wrapped for any recovery key.",
                keysNotInBackups
            ),
            (
                "hsmcluster_keys_at_risk", "Keys that one more HSM failure would leave without a source.",
                keysAtRisk
            ),
            ("hsmcluster_keys_stranded", "Keys that lack a replica and have no source.", keysStranded),
            ("hsmcluster_keys_deleted", "Destroyed keys that can still be undeleted.", deletedKeys),
            (
                "hsmcluster_endpoints_read_only", "HSMs that are zeroized or managed by another cluster.",
                readOnlyEndpoints
            ),
        ]
        for (name, help, value) in gauges { text.write(name, .gauge, help, Double(value)) }
        text.write(
            "hsmcluster_master_key_rotation_due_timestamp_seconds", .gauge,
            "When the current master key is due for rotation.", rotationDueAt.map { [([], Double($0))] } ?? []
        )
    }
}
