import ClusterModel
import ManagementModel

// Scripted responses about recovery and key states.

extension ScriptedCluster {
    private static let keyState = KeyLifecycleInfo(
        id: OperationID(high: 1, low: 1), number: 4_099, label: "CMS MK 4099", kind: "master", state: "active"
    )

    package func recoveryStatus() -> RecoveryStatus { RecoveryStatus() }

    func changeRecovery(_ requestID: RequestID) async throws(ManagementError) -> RecoveryStatus {
        try await note(requestID)
        return RecoveryStatus()
    }

    package func recoverKeys(_ request: RecoverKeys, requestID: RequestID) async throws(ManagementError)
        -> KeyRecovery
    {
        try await note(requestID)
        return KeyRecovery(
            recovered: ["CMS MK 4101"],
            left: [.init(label: "HSMCluster key 7", endpoint: EndpointName("hsm-a"), reason: "scripted")])
    }

    package func restoreKey(_ request: RestoreKey, requestID: RequestID) async throws(ManagementError)
        -> KeyLifecycleInfo
    {
        try await note(requestID)
        return Self.keyState
    }

    package func keyStates() -> [KeyLifecycleInfo] { [Self.keyState] }

    package func changeState(_ request: ChangeKeyState, requestID: RequestID) async throws(ManagementError)
        -> KeyLifecycleInfo
    {
        try await note(requestID)
        return Self.keyState
    }

    package func history(ofKey name: KeySelector) -> SignedKeyHistory {
        SignedKeyHistory(report: "{}", signature: "", signer: "")
    }
}
