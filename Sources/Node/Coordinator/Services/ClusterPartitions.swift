import ClusterConfiguration
import ClusterModel
import Failover
import KeyCatalog
import ManagementModel
import NodeCore
import OperationWire

// Partitions, application users and the key inventory for the API.

struct ClusterPartitions: PartitionService, ServicePart {
    let handle: NodeHandle

    /// Followers learn of a commit with the next heartbeat, and token hosts reread the policy every 100 ms. Waiting for
    /// that lets a script log in right after it has added a user.
    private static let propagation = Duration.milliseconds(300)
    /// CKR_ARGUMENTS_BAD, with which a token host answers a request that it cannot decode.
    private static let unknownRequest: UInt64 = 7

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
            info.users = users.filter { $0.partition == partition.slot }.map(\.name)
            info.warning = registry.directoryWarning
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
            if let end = user.previousExpiresAt, end > Clock.wallClockSeconds {
                info.oldPasswordExpiresAt = Timestamp.text(secondsSince1970: end)
            }
            return info
        }
    }

    func inventory(_ query: KeyListQuery) async throws(ManagementError) -> KeyListPage {
        let catalog = try await currentCatalog()
        var slot: SlotNumber?
        if let name = query.partition { slot = try partition(name, catalog).slot }
        return await Self.onOwnThread { [slot] in KeyInventory(catalog: catalog).page(query, in: slot) }
    }

    func generateKey(_ request: GenerateApplicationKey, requestID: RequestID) async throws(ManagementError)
        -> InventoryItem
    {
        let catalog = try await currentCatalog()
        let (partition, key) = (
            try partition(request.partition ?? Partition.defaultName, catalog), request.key(requestID)
        )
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
        var origin = CallContext.origin
        origin?.partition = partition.slot
        let made = await CallContext.$origin.withValue(origin) {
            await Result.catching { () async throws(ManagementError) in
                try await ask(
                    .objects(.generate(key), requestID: requestID), requestID: requestID, for: \.key)
            }
        }
        return KeyInventory(catalog: catalog).item(try made.get())
    }

    func apply(_ change: PartitionChange, requestID: RequestID) async throws(ManagementError) {
        // An older leader could not decode the request, and would not respond.
        let older = await onLoop { $0.snapshot.members(olderThan: PartitionCommand.version) }
        guard older.isEmpty else {
            throw ManagementError(ClientRefusal.upgradePending(older), requestID: requestID)
        }
        _ = try await ask(
            .change(.partitions(try await command(for: change), requestID)), requestID: requestID)
        try? await Task.sleep(for: Self.propagation)
    }

    /// Nil during a rolling upgrade, which must not prevent changes to users.
    private func revokes() async -> Bool? {
        await onLoop { $0.snapshot.members(olderThan: PartitionCommand.revocationVersion).isEmpty }
            ? true : nil
    }

    private func command(for change: PartitionChange) async throws(ManagementError) -> PartitionCommand {
        switch change {
        case .create(let request):
            let label = request.tokenLabel ?? request.name
            guard label != DirectoryPublisher.label(configuration.cluster) else {
                throw ManagementError(PartitionRefusal.exists(Partition.defaultName), requestID: nil)
            }
            guard try await currentCatalog().partitions.requiresLogin || !configured.isEmpty else {
                throw .invalid(
                    "the default partition has no users, so any application could use its keys",
                    "Run 'hsmcluster users add NAME --partition default', and have its applications log in.")
            }
            try await demandCurrentTokenHosts()
            return .create(
                name: request.name, tokenLabel: label,
                PartitionSettings(
                    quota: request.quota ?? PartitionLimits.defaultQuota, allowsExport: request.allowExport,
                    allowsSingleReplica: request.singleReplica))
        case .change(let name, let request):
            if request.publicDirectory == false { try await demandCurrentTokenHosts() }
            return .change(
                name: name,
                PartitionSettings(
                    quota: request.quota, allowsExport: request.allowExport,
                    allowsSingleReplica: request.singleReplica, publicDirectory: request.publicDirectory))
        case .delete(let name): return .delete(name: name)
        case .addUser(let request):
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
            return .addUser(user, partition: request.partition, revokes: await revokes())
        case .importUsers:
            try await demandSupportForUsers()
            return .importUsers(configured)
        case .setPassword(let name, let request):
            return .setPassword(
                user: name, hash: request.passwordHash, overlapSeconds: request.overlapSeconds ?? 0,
                at: Clock.wallClockSeconds)
        case .changeUser(let name, let request):
            return .changeUser(
                name, role: request.role, partition: request.partition, certificate: request.certificate)
        case .disableUser(let name):
            try await demandSupportForUsers()
            return .disableUser(name, configured: configured.first { $0.name == name })
        case .enableUser(let name): return .enableUser(name, revokes: await revokes())
        case .removeUser(let name):
            try await demandSupportForUsers()
            return .removeUser(name, isConfigured: configured.contains { $0.name == name })
        case .move(let request):
            guard request.ids.allSatisfy({ $0 >= ApplicationObjectLimits.firstNumber }) else {
                throw .invalid(
                    "master keys stay in the default partition", "Move the other applications instead.")
            }
            return .move(numbers: Set(request.ids).sorted(), to: request.to)
        case .destroy(let number):
            guard number >= ApplicationObjectLimits.firstNumber else {
                throw .invalid(
                    "\(number) is not the ID of an application object",
                    "For master keys, use 'hsmcluster masterkey destroy'.")
            }
            return .destroy(number: number, at: Clock.wallClockSeconds)
        }
    }

    /// An older token host serves no keys once the catalog has users.
    private func demandSupportForUsers() async throws(ManagementError) {
        if await onLoop({ !$0.catalog.partitions.requiresLogin }) { try await demandCurrentTokenHosts() }
    }

    private func demandCurrentTokenHosts() async throws(ManagementError) {
        guard let view = handle.keyBoard.view else { return }
        let older = await withTaskGroup(of: String?.self) { group in
            for position in view.usable {
                group.addTask {
                    let outcome = await handle.calls.perform(
                        in: view, eligible: EndpointSet(position), within: .seconds(2),
                        answers: [Self.unknownRequest]
                    ) { _ in .listObjects(page: 0) }
                    guard case .answer(let reply, _) = outcome, reply.returnValue != CKR.OK else {
                        return nil
                    }
                    return "\(view.names[position])"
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

    private func partition(_ name: String, _ catalog: Catalog) throws(ManagementError) -> Partition {
        guard let partition = catalog.partitions.named(name) else {
            throw ManagementError(PartitionRefusal.unknown(name), requestID: nil)
        }
        return partition
    }

    /// This node's catalog, with every change that was acknowledged before the call.
    private func currentCatalog() async throws(ManagementError) -> Catalog {
        try await ClusterRecovery(handle: handle).currentNode().catalog
    }
}
