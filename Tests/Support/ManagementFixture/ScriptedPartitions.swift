import ClusterModel
import ManagementModel

// Fixed responses for tests of roles and request parsing. The end-to-end tests cover the behaviour of partitions.

enum ScriptedPartitions {
    static func register(in service: inout ClusterService) {
        let item = InventoryItem(
            id: ApplicationObjectLimits.firstNumber, partition: "web", label: "tls", kind: "private-key",
            createdAt: "2026-01-01T00:00:00Z")
        let partition = PartitionInfo(name: "web", slot: 2, tokenLabel: "web", serialNumber: "1")
        let user = ApplicationUserInfo(
            name: "nginx", partition: "web", role: .useOnly, state: "enabled", source: "catalog")
        service.handle(API.listPartitions) { _ in [partition] }
        service.handle(API.getPartition) { _ in partition }
        service.handle(API.createPartition) { _ in partition }
        service.handle(API.changePartition) { _ in partition }
        service.handle(API.listUsers) { _ in [user] }
        service.handle(API.importUsers) { _ in [user] }
        service.handle(API.addUser) { _ in user }
        service.handle(API.setUserPassword) { _ in user }
        service.handle(API.changeUser) { _ in user }
        service.handle(API.disableUser) { _ in user }
        service.handle(API.enableUser) { _ in user }
        service.handle(API.removePartition) { RemovedName(removed: $0.parameters) }
        service.handle(API.removeUser) { RemovedName(removed: $0.parameters) }
        service.handle(API.listKeys) { _ in KeyListPage(keys: [item]) }
        service.handle(API.getKey) { _ in item }
        service.handle(API.findKey) { _ in item }
        service.handle(API.generateKey) { _ in item }
        service.handle(API.moveKeys) { _ in [item] }
        service.handle(API.destroyKey) { DestroyedObject(destroyed: $0.parameters) }
    }
}
