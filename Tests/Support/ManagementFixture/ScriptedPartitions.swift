import ClusterModel
import ManagementModel

// Fixed answers for tests of roles and request parsing. Tests/partitions tests the behaviour on a real cluster.

struct ScriptedPartitions: PartitionService {
    private let item = InventoryItem(
        id: ApplicationObjectLimits.firstNumber, partition: "web", label: "tls", kind: "private-key",
        createdAt: "2026-01-01T00:00:00Z")

    func partitions() -> [PartitionInfo] {
        [PartitionInfo(name: "web", slot: 2, tokenLabel: "web", serialNumber: "1")]
    }

    func applicationUsers() -> [ApplicationUserInfo] {
        [
            ApplicationUserInfo(
                name: "nginx", partition: "web", role: .useOnly, state: "enabled", source: "catalog")
        ]
    }

    func inventory(_ query: KeyListQuery) -> KeyListPage { KeyListPage(keys: [item]) }
    func generateKey(_ request: GenerateApplicationKey, requestID: RequestID) -> InventoryItem { item }
    func apply(_ change: PartitionChange, requestID: RequestID) {}
}
