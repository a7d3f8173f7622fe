import ClusterModel
import ManagementModel

// Requests about disaster recovery and the key lifecycle.

extension ManagementClient {
    package func recoveryStatus() async throws(ManagementClientError) -> RecoveryStatus {
        try await ask("/v1/recovery")
    }

    package func changeRecovery(_ request: RecoveryChange, requestID id: RequestID)
        async throws(ManagementClientError) -> RecoveryStatus
    {
        switch request {
        case .addKey(let body): try await change("/v1/recovery/keys", body: body, id)
        case .removeKey(let body): try await change("/v1/recovery/keys/remove", body: body, id)
        case .takeOver(let body): try await change("/v1/recovery/take-over", body: body, id)
        case .refill(let body): try await change("/v1/recovery/refill", body: body, id)
        case .policy(let body): try await change("/v1/key-states/policy", body: body, id)
        }
    }

    package func recoverKeys(_ request: RecoverKeys, requestID: RequestID) async throws(ManagementClientError)
        -> KeyRecovery
    {
        try await change("/v1/keys/recover", body: request, requestID)
    }

    package func restoreKey(_ request: RestoreKey, requestID: RequestID) async throws(ManagementClientError)
        -> KeyLifecycleInfo
    {
        try await change("/v1/recovery/restore-key", body: request, requestID)
    }

    package func keyStates() async throws(ManagementClientError) -> [KeyLifecycleInfo] {
        try await ask("/v1/key-states")
    }

    package func changeKeyState(_ request: ChangeKeyState, requestID: RequestID)
        async throws(ManagementClientError)
        -> KeyLifecycleInfo
    {
        try await change("/v1/key-states", body: request, requestID)
    }

    package func keyHistory(_ name: String) async throws(ManagementClientError) -> SignedKeyHistory {
        try await ask("/v1/key-states/history?key=" + name.utf8.map { "%" + Hex.encode([$0]) }.joined())
    }
}
