import ClusterConfiguration
import ClusterModel
import Failover
import KeyCatalog
import ManagementModel
import NodeCore
import OperationWire

// Partitions, application users and the key inventory for the API.

struct ClusterPartitions: ServicePart {
    let handle: NodeHandle

    /// Followers learn of a commit with the next heartbeat, and token hosts reread the policy every 100 ms. Waiting for
    /// that lets a script log in right after it has added a user.
    private static let propagation = Duration.milliseconds(300)
    /// CKR_ARGUMENTS_BAD, with which a token host answers a request that it cannot decode.
    private static let unknownRequest: UInt64 = 7

    func register(in service: inout ClusterService) {
        service.handle(API.listPartitions) { _ in try await partitions() }
        service.handle(API.getPartition) { try await partition(named: $0.parameters) }
        service.handle(API.createPartition) { call in
            try await apply(call.id) { try await command(for: call.body) }
            return try await partition(named: call.body.name)
        }
        service.handle(API.changePartition) { call in
            try await apply(call.id) { try await command(for: call.body, of: call.parameters) }
            return try await partition(named: call.parameters)
        }
        service.handle(API.removePartition) { call in
            try await apply(call.id) { .delete(name: call.parameters) }
            return RemovedName(removed: call.parameters)
        }
        registerUsers(in: &service)
        registerKeys(in: &service)
    }

    private func registerUsers(in service: inout ClusterService) {
        /// Registers a change that responds with the user's new state.
        func change<Body>(
            _ operation: ManagementOperation<String, Body, ApplicationUserInfo>,
            _ command: @escaping @Sendable (String, Body) async throws -> PartitionCommand
        ) {
            service.handle(operation) { call in
                try await apply(call.id) { try await command(call.parameters, call.body) }
                return try await user(named: call.parameters)
            }
        }
        change(API.setUserPassword) {
            .setPassword(
                user: $0, hash: $1.passwordHash, overlapSeconds: $1.overlapSeconds ?? 0,
                at: Clock.wallClockSeconds)
        }
        change(API.changeUser) {
            .changeUser(
                $0, role: $1.role, partition: $1.partition, certificate: $1.certificate,
                localAccount: $1.localAccount)
        }
        change(API.enableUser) { name, _ in .enableUser(name, revokes: true) }
        change(API.disableUser) { name, _ in
            try await demandSupportForUsers()
            return .disableUser(name, configured: configured.first { $0.name == name })
        }
        service.handle(API.listUsers) { _ in try await applicationUsers() }
        service.handle(API.addUser) { call in
            try await apply(call.id) { try await command(for: call.body) }
            return try await user(named: call.body.name)
        }
        service.handle(API.importUsers) { call in
            try await apply(call.id) {
                try await demandSupportForUsers()
                return .importUsers(configured)
            }
            return try await applicationUsers()
        }
        service.handle(API.removeUser) { call in
            let name = call.parameters
            try await apply(call.id) {
                try await demandSupportForUsers()
                return .removeUser(name, isConfigured: configured.contains { $0.name == name })
            }
            return RemovedName(removed: name)
        }
    }

    private func registerKeys(in service: inout ClusterService) {
        service.handle(API.listKeys) { try await inventory($0.parameters) }
        service.handle(API.generateKey) { try await generateKey($0.body, requestID: $0.id) }
        service.handle(API.getKey) { call in
            if let item = try await items([call.parameters]).first { return item }
            throw ManagementError(
                .keyUnknown, detail: "No key has the ID \(call.parameters).",
                whatToDo: "See 'hsmcluster keys list --all'.")
        }
        service.handle(API.findKey) { call in
            let catalog = try await currentCatalog()
            return try await Self.onOwnThread {
                Result { try KeyInventory(catalog: catalog).item(named: call.parameters) }
            }.get()
        }
        service.handle(API.moveKeys) { call in
            guard call.body.ids.allSatisfy({ $0 >= ApplicationObjectLimits.firstNumber }) else {
                throw ManagementError.invalid(
                    "master keys stay in the default partition", "Move the other applications instead.")
            }
            try await apply(call.id) { .move(numbers: Set(call.body.ids).sorted(), to: call.body.to) }
            return try await items(call.body.ids)
        }
        service.handle(API.destroyKey) { call in
            let number = call.parameters
            guard number >= ApplicationObjectLimits.firstNumber else {
                throw ManagementError.invalid(
                    "\(number) is not the ID of an application object",
                    "For master keys, use 'hsmcluster master-keys destroy'.")
            }
            try await apply(call.id) { .destroy(number: number, at: Clock.wallClockSeconds) }
            return DestroyedObject(destroyed: number)
        }
    }

    func partitions() async throws(ManagementError) -> [PartitionInfo] {
        let catalog = try await currentCatalog()
        let (registry, cluster) = (catalog.partitions, configuration.cluster)
        let users = users(registry).filter { !registry.removedUsers.contains($0.name) }
        return registry.all.map { partition in
            var info = PartitionInfo(
                name: partition.name, slot: partition.slot, tokenLabel: partition.label(cluster: cluster),
                serialNumber: partition.serialNumber(cluster: cluster))
            (info.keys, info.objects) = catalog.occupancy(of: partition.slot)
            (info.quota, info.allowExport, info.singleReplica) = (
                partition.quota, partition.allowsExport, partition.allowsSingleReplica
            )
            info.publicObjects = partition.listsPublicObjects
            info.users = users.filter { $0.partition == partition.slot }.map(\.name)
            info.warning = registry.directoryCondition?.text
            if partition.slot == Partition.defaultSlot {
                info.masterKeys = catalog.masterKeysInOrder.count { $0.state == .usable && !$0.isDeleted }
                info.publicDirectory = !registry.hidesDefaultPartition
            }
            return info
        }
    }

    func applicationUsers() async throws(ManagementError) -> [ApplicationUserInfo] {
        let registry = try await currentCatalog().partitions
        return users(registry).map { user in
            var info = ApplicationUserInfo(
                name: user.name, partition: registry.name(of: user.partition), role: user.role,
                state: registry.removedUsers.contains(user.name)
                    ? "removed" : user.isDisabled == true ? "disabled" : "enabled",
                source: registry.users[user.name] == nil ? "node.yaml" : "catalog")
            info.certificate = user.certificate
            info.localAccount = user.localAccount
            if let end = user.previousExpiresAt, end > Clock.wallClockSeconds {
                info.oldPasswordExpiresAt = Timestamp.text(secondsSince1970: end)
            }
            return info
        }
    }

    func inventory(_ query: KeyListQuery) async throws(ManagementError) -> KeyListPage {
        let catalog = try await currentCatalog()
        var slot: SlotNumber?
        if let name = query.partition { slot = try catalog.partition(named: name).slot }
        return await Self.onOwnThread { [slot] in KeyInventory(catalog: catalog).page(query, in: slot) }
    }

    func generateKey(_ request: GenerateApplicationKey, requestID: RequestID) async throws(ManagementError)
        -> InventoryItem
    {
        let catalog = try await currentCatalog()
        let partition = try catalog.partition(named: request.partition ?? Partition.defaultName)
        let key: ApplicationKey = request.key(
            requestID, within: catalog.defaultUseLimits(minimum: configuration.replicas.minimum))
        let earlier = catalog.key(ofRequest: requestID)?.application
        guard !requestID.isReserved,
            earlier.map({ $0.template == key.template && $0.publicTemplate == key.publicTemplate }) ?? true
        else { throw ManagementError(.catalog(.requestConflict(requestID)), requestID: requestID) }
        guard partition.slot != Partition.defaultSlot || !KeyLabel.names(key.template) else {
            throw ManagementError(ObjectProblem.masterLabel, requestID: requestID)
        }
        guard request.exportable != true || partition.allowsExport else {
            throw .invalid(
                "partition '\(partition.name)' does not allow export",
                "Run 'hsmcluster partitions change \(partition.name) --allow-export true'.")
        }
        if request.exportable == true, earlier == nil,
            catalog.needsSingleReplica(key, in: partition.slot, minimum: configuration.replicas.minimum)
        {
            throw .invalid(
                "too few HSMs can replicate \(request.type) keys, and a single-replica key cannot be exportable",
                "Choose another type, or omit --exportable.")
        }
        var origin = CallContext.origin
        origin?.partition = partition.slot
        let made = await CallContext.$origin.withValue(origin) {
            await Result.catching { () async throws(ManagementError) in
                try await ask(
                    .objects(.generate(key), requestID: requestID), requestID: requestID, for: \.key)
            }
        }
        let generated = try made.get()
        // The partition or the HSMs may have changed since the checks above.
        guard request.exportable != true || generated.application?.isExportable == true else {
            throw ManagementError(
                .keyState, detail: "Key \(generated.number) was generated, but it is not exportable.",
                whatToDo: "Destroy it, and check the settings of partition '\(partition.name)'.",
                requestID: requestID)
        }
        return KeyInventory(catalog: catalog).item(generated)
    }

    private func apply(_ requestID: RequestID, _ command: () async throws -> PartitionCommand) async throws {
        let change = CatalogCommand.partitions(try await command(), requestID)
        if change.version > PartitionCommand.revocationVersion {
            // An older leader would apply the command without the settings that it does not know.
            try await awaitLeaderVersion()
        }
        _ = try await ask(.change(change), requestID: requestID)
        try? await Task.sleep(for: Self.propagation)
    }

    /// A node that has just started has not heard which version the leader runs.
    private func awaitLeaderVersion() async throws(ManagementError) {
        for _ in 0..<100 {
            let version: UInt64? = await onLoop { loop in
                let node = loop.snapshot
                return node.log.leader.flatMap { node.gossip.commandVersion(of: $0) }
            }
            if version != nil { return }
            try? await Task.sleep(for: .milliseconds(50))
        }
        throw ManagementError(.notReady, detail: "This node has not heard from a leader yet.")
    }

    private func command(for request: CreatePartition) async throws(ManagementError) -> PartitionCommand {
        let label = request.tokenLabel ?? request.name
        guard label != DirectoryPublisher.label(configuration.cluster) else {
            throw ManagementError(PartitionRefusal.exists(Partition.defaultName), requestID: nil)
        }
        guard
            try await currentCatalog().partitions.requiresLogin || !configured.isEmpty
                || request.requireLogin == true
        else {
            throw .invalid(
                "the default partition has no users, so any application could use its keys",
                "Run 'hsmcluster users add NAME --partition default', and have its applications log in.")
        }
        try await demandCurrentTokenHosts()
        return .create(
            name: request.name, tokenLabel: label,
            PartitionSettings(
                quota: request.quota ?? PartitionLimits.defaultQuota, allowsExport: request.allowExport,
                allowsSingleReplica: request.singleReplica,
                publicObjects: request.publicObjects == true ? true : nil))
    }

    private func command(for request: ChangePartition, of name: String) async throws(ManagementError)
        -> PartitionCommand
    {
        if request.publicDirectory == false { try await demandCurrentTokenHosts() }
        return .change(
            name: name,
            PartitionSettings(
                quota: request.quota, allowsExport: request.allowExport,
                allowsSingleReplica: request.singleReplica, publicDirectory: request.publicDirectory,
                publicObjects: request.publicObjects))
    }

    private func command(for request: AddApplicationUser) async throws(ManagementError) -> PartitionCommand {
        let registry = try await currentCatalog().partitions
        if configured.contains(where: { $0.name == request.name }), registry.users[request.name] == nil,
            !registry.removedUsers.contains(request.name)
        {
            throw ManagementError(PartitionRefusal.userExists(request.name), requestID: nil)
        }
        try await demandSupportForUsers()
        var user = ApplicationUser(
            name: request.name, role: request.role ?? .user, passwordHash: request.passwordHash)
        user.certificate = request.certificate
        user.localAccount = request.localAccount
        return .addUser(user, partition: request.partition, revokes: true)
    }

    private func partition(named name: String) async throws(ManagementError) -> PartitionInfo {
        if let found = try await partitions().first(where: { $0.name == name }) { return found }
        throw ManagementError(.partitionUnknown, detail: "No partition is named '\(name.quotable)'.")
    }

    private func user(named name: String) async throws(ManagementError) -> ApplicationUserInfo {
        if let found = try await applicationUsers().first(where: { $0.name == name }) { return found }
        throw ManagementError(.userUnknown, detail: "No application user is named '\(name.quotable)'.")
    }

    private func items(_ ids: [UInt64]) async throws(ManagementError) -> [InventoryItem] {
        var query = KeyListQuery(includesAll: true)
        query.ids = Set(ids)
        return try await inventory(query).keys
    }

    /// An older token host serves no keys once the catalog has users.
    private func demandSupportForUsers() async throws(ManagementError) {
        if await onLoop({ !$0.catalog.partitions.requiresLogin }) { try await demandCurrentTokenHosts() }
    }

    private func demandCurrentTokenHosts() async throws(ManagementError) {
        guard let view = handle.keyBoard.view else { return }
        let older = await withTaskGroup(of: String?.self) { group in
            for position in view.table.inService {
                group.addTask {
                    let call: NodeCall = NodeCall(
                        table: view.table, requirements: RouteRequirements(allowed: EndpointSet(position)),
                        timeLimit: .seconds(2))
                    let outcome = await handle.calls.perform(call) { _ in .listObjects(page: 0) }
                    guard case .failure(let error) = outcome,
                        error.failure == .outdatedHost
                            || error.cause.reply?.returnValue == Self.unknownRequest
                    else { return nil }
                    return "\(view.table.routes[position].name)"
                }
            }
            var names: [String] = []
            for await case let name? in group { names.append(name) }
            return names.sorted()
        }
        guard !older.isEmpty else { return }
        throw ManagementError(
            .upgradePending,
            detail: "These token hosts run an older version: \(older.joined(separator: ", ")).",
            whatToDo: "Upgrade hsmclusterd and hsmtokend on their nodes, and restart those nodes.")
    }

    private var configured: [ApplicationUser] { configuration.users.map(ApplicationUser.init) }

    private func users(_ registry: PartitionRegistry) -> [ApplicationUser] {
        (registry.users.values + configured.filter { registry.users[$0.name] == nil }).sorted {
            $0.name < $1.name
        }
    }

    /// This node's catalog, with every change that was acknowledged before the call.
    private func currentCatalog() async throws(ManagementError) -> Catalog {
        try await ClusterRecovery(handle: handle).currentNode().catalog
    }
}
