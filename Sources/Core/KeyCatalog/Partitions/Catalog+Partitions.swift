import ClusterModel
import WireFormat

// Applies the commands for partitions and application users.

extension Catalog {
    private static let rememberedRequests = 128
    private static let countedUsers = 64

    mutating func apply(_ command: PartitionCommand, _ id: RequestID, _ changes: inout [RowChange])
        throws(CatalogRefusal) -> CatalogOutcome
    {
        let digest = FNV1a.hash(command.requestText(id).utf8)
        if let known = partitions.requests.first(where: { $0.id == id }) {
            guard known.digest == digest else { throw .requestConflict(id) }
            return .done
        }
        var next = partitions
        let revision = partitions.revision &+ 1
        switch command {
        case .create(let name, let label, let settings):
            try next.create(name, label)
            try next.change(name, settings)
        case .change(let name, let settings): try next.change(name, settings)
        case .delete(let name):
            try demandDeletable(try next.partition(name))
            next.all.removeAll { $0.name == name }
        case .addUser(var user, let partition, _):
            if command.revokes, next.removedUsers.contains(user.name) { user.validSince = revision }
            user.slot = try next.partition(partition).slot
            try next.add(user)
        case .importUsers(let users):
            for user in users { try next.addIfUnknown(user) }
        case .setPassword(let name, let hash, let overlap, let now):
            try next.update(name) { user in
                (user.previousHash, user.previousExpiresAt) =
                    overlap > 0 ? (user.passwordHash, now &+ overlap) : (nil, nil)
                user.passwordHash = hash
            }
        case .changeUser(let name, let role, let partition, let certificate, let localAccount):
            let slot = try partition.map(next.partition)?.slot
            try next.update(name) { user in
                (user.role, user.slot) = (role ?? user.role, slot ?? user.slot)
                if let certificate { user.certificate = certificate.isEmpty ? nil : certificate }
                if let localAccount { user.localAccount = localAccount.isEmpty ? nil : localAccount }
            }
        case .disableUser(let name, let configured):
            if let configured { try next.addIfUnknown(configured) }
            try next.update(name) { $0.isDisabled = true }
        case .enableUser(let name, _):
            try next.update(name) { user in
                if command.revokes, user.isDisabled == true { user.validSince = revision }
                user.isDisabled = nil
            }
        case .removeUser(let name, let isConfigured):
            guard next.users.removeValue(forKey: name) != nil || isConfigured,
                !next.removedUsers.contains(name)
            else { throw .partition(.userUnknown(name)) }
            next.removedUsers.append(name)
        case .move(let numbers, let target): try move(Set(numbers), to: try next.partition(target), &changes)
        case .destroy(let number, let time): try destroyWhole(number, at: time, &changes)
        case .noteOlderProvider: next.hasOlderProvider = true
        case .recordUse(let counts):
            for count in counts where keys[count.key] != nil { add(count, &changes) }
            notePartitionSupport(&changes)
            return .done
        }
        next.requests = next.requests.suffix(Self.rememberedRequests - 1) + [.init(id: id, digest: digest)]
        next.revision = revision
        partitions = next
        changes.append(Table.partitions.row(partitions))
        return .done
    }

    /// Records that every member understands partitions.
    mutating func notePartitionSupport(_ changes: inout [RowChange]) {
        guard partitions.revision == 0 else { return }
        partitions.revision = 1
        changes.append(Table.partitions.row(partitions))
    }

    private func demandDeletable(_ partition: Partition) throws(CatalogRefusal) {
        guard partition.slot != Partition.defaultSlot else {
            throw .outOfBounds("the default partition cannot be deleted")
        }
        let users = partitions.users.values.count { $0.partition == partition.slot }
        let used = occupancy(of: partition.slot)
        guard users + used.keys + used.objects == 0 else {
            throw .partition(.notEmpty(partition.name, objects: used.keys + used.objects, users: users))
        }
    }

    private mutating func add(_ count: KeyUseCount, _ changes: inout [RowChange]) {
        var (counts, total) = (keyUse[count.key] ?? [], count)
        if let position = counts.firstIndex(where: { $0.user == count.user }) {
            let known = counts.remove(at: position)
            total.count &+= known.count
            total.lastUsedAt = max(total.lastUsedAt, known.lastUsedAt)
        }
        keyUse[count.key] = counts.suffix(Self.countedUsers - 1) + [total]
        changes.append(Table.keyUse.row("\(count.key)", keyUse[count.key]))
    }
}

extension PartitionRegistry {
    fileprivate func partition(_ name: String) throws(CatalogRefusal) -> Partition {
        guard let partition = named(name) else { throw .partition(.unknown(name)) }
        return partition
    }

    fileprivate mutating func create(_ name: String, _ label: String) throws(CatalogRefusal) {
        if let other = all.first(where: { $0.name == name || $0.tokenLabel == label }) {
            throw .partition(.exists(other.name))
        }
        guard all.count < PartitionLimits.partitions, lastSlot < PartitionLimits.lastSlot else {
            throw .outOfBounds("a cluster has at most \(PartitionLimits.partitions) partitions")
        }
        lastSlot += 1
        var partition = Partition(slot: lastSlot, name: name)
        partition.tokenLabel = label
        all.append(partition)
    }

    fileprivate mutating func change(_ name: String, _ settings: PartitionSettings) throws(CatalogRefusal) {
        guard let index = all.firstIndex(where: { $0.name == name }) else { throw .partition(.unknown(name)) }
        guard (0...ApplicationObjectLimits.objects).contains(settings.quota ?? 0) else {
            throw .outOfBounds("the quota must be between 0 and \(ApplicationObjectLimits.objects)")
        }
        guard settings.publicDirectory == nil || name == Partition.defaultName else {
            throw .outOfBounds("only the default partition can have a public directory")
        }
        guard settings.publicObjects != false || name != Partition.defaultName else {
            throw .outOfBounds(
                "the default partition's public objects cannot be hidden: move them to another")
        }
        publicDirectory = settings.publicDirectory ?? publicDirectory
        if let isPublic = settings.publicObjects { all[index].hasPublicObjects = isPublic }
        if let quota = settings.quota { all[index].quota = quota }
        if let isAllowed = settings.allowsExport { all[index].allowsExport = isAllowed }
        if let isAllowed = settings.allowsSingleReplica { all[index].allowsSingleReplica = isAllowed }
    }

    fileprivate mutating func add(_ user: ApplicationUser) throws(CatalogRefusal) {
        guard users[user.name] == nil else { throw .partition(.userExists(user.name)) }
        guard users.count < PartitionLimits.users else {
            throw .outOfBounds("a cluster has at most \(PartitionLimits.users) application users")
        }
        removedUsers.removeAll { $0 == user.name }
        users[user.name] = user
    }

    fileprivate mutating func addIfUnknown(_ user: ApplicationUser) throws(CatalogRefusal) {
        if users[user.name] == nil, !removedUsers.contains(user.name) { try add(user) }
    }

    fileprivate mutating func update(_ name: String, _ change: (inout ApplicationUser) -> Void)
        throws(CatalogRefusal)
    {
        guard var user = users[name] else { throw .partition(.userUnknown(name)) }
        change(&user)
        users[name] = user
    }
}
