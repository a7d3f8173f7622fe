import ClusterModel

// The rules that partitions impose on objects: ownership, quotas, unique master key labels and export. They are part of
// applying a command, so concurrent requests cannot get around them.

extension Partition {
    /// The most certificates, public keys and data objects. It keeps one partition from filling the catalog.
    package var objectQuota: Int? { quota.map { max(100, 2 * min($0, ApplicationObjectLimits.objects)) } }
}

extension ManagedKey {
    /// Whether it counts towards its partition's key quota.
    var occupiesQuota: Bool { isShown || state == .pending && application != nil && !isInternal }

    /// Whether it is an application's secret key with the label of a master key. A deleted key keeps its label for as
    /// long as it can be undeleted.
    var hasMasterLabel: Bool {
        (occupiesQuota || state == .usable && isDeleted)
            && application.map { $0.kind?.isPair == false && KeyLabel.names($0.template) } == true
    }
}

extension Catalog {
    package func partition(ofObject number: UInt64) -> SlotNumber? {
        objects[number]?.partition ?? shownKey(number)?.key.partition
    }

    /// The application keys and the other objects in a partition.
    package func occupancy(of slot: SlotNumber) -> (keys: Int, objects: Int) {
        var used = keyIndex.occupancy[slot] ?? (0, 0)
        used.objects += objectIndex.occupancy[slot] ?? 0
        return used
    }

    /// Checks a request that has not been applied before against its partition.
    func admit(_ request: ObjectRequest, of owner: ObjectOwner?) throws(CatalogRefusal) {
        guard owner != nil || !request.isRejectedByOlderNodes else { throw .objectRefused(.inconsistent) }
        let slot = owner?.partition ?? Partition.defaultSlot
        switch request {
        case .generate(let key), .keep(let key, _):
            guard owner != nil else { return }
            if key.kind?.isPair == false { try demandFreeLabel(key.template, in: slot) }
            try demandRoom(keys: 1, in: slot)
        case .create: try demandRoom(objects: 1, in: slot)
        case .change(let number, let attributes):
            guard owner != nil || partitions.revision > 0 else { return }
            guard partition(ofObject: number) == slot else { throw .objectUnknown(number) }
            if shownKey(number)?.key.application?.kind?.isPair == false {
                try demandFreeLabel(attributes, in: slot, except: number)
            }
        case .destroy(let number):
            guard partition(ofObject: number) == slot else { throw .objectUnknown(number) }
        }
    }

    func demandRoom(keys: Int = 0, objects: Int = 0, in slot: SlotNumber) throws(CatalogRefusal) {
        guard let partition = partitions[slot] else { throw .partition(.unknown("slot \(slot)")) }
        guard let quota = partition.quota, let objectQuota = partition.objectQuota else { return }
        let used = occupancy(of: slot)
        guard keys == 0 || used.keys + keys <= quota else {
            throw .partition(.quotaExceeded(partition.name, limit: quota, isForKeys: true))
        }
        guard objects == 0 || used.objects + objects <= objectQuota else {
            throw .partition(.quotaExceeded(partition.name, limit: objectQuota, isForKeys: false))
        }
    }

    /// Two front ends of a CMS that choose the same label must not get different keys.
    func demandFreeLabel(_ template: [ObjectAttribute], in slot: SlotNumber, except number: UInt64? = nil)
        throws(CatalogRefusal)
    {
        guard KeyLabel.names(template) else { return }
        guard slot != Partition.defaultSlot else { throw .objectRefused(.masterLabel) }
        let label = String(decoding: template.value(CKA.LABEL) ?? [], as: UTF8.self)
        let isTaken = keyIndex.masterLabels.compactMap { keys[$0] }.contains {
            $0.partition == slot && $0.number != number && $0.hasMasterLabel && $0.applicationLabel == label
        }
        if isTaken { throw .labelTaken(label) }
    }

    /// Gives a new key its owner and decides whether it can ever be exported.
    func assign(_ key: inout ManagedKey, to owner: ObjectOwner?) {
        key.owner = owner
        // The cluster has no trusted wrapping keys.
        guard owner != nil, partitions[key.partition]?.allowsExport == true, !key.isUnexportable,
            let template = key.application?.template, template.flag(CKA.EXTRACTABLE),
            !template.flag(CKA.WRAP_WITH_TRUSTED)
        else { return }
        key.application?.isExportable = true
        // Every replica stays extractable, so that any HSM can serve C_WrapKey.
        key.repairSources = Self.allReplicas
    }

    private static let allReplicas = 256

    /// Decides the partition of an application key that returns from a backup file or from the HSMs.
    func readmit(_ key: inout ManagedKey, known: ManagedKey?, wasFound: Bool) throws(CatalogRefusal) {
        guard let application = key.application, !key.isInternal else { return }
        if let known {
            key.owner = known.owner
            key.application?.removedUses = known.application?.removedUses
            key.application?.isExportable = known.application?.isExportable
        } else if wasFound
            ? partitions.lastSlot > Partition.defaultSlot : key.partition != Partition.defaultSlot
        {
            // Tokens do not record the partition, and a slot in another catalog may be another application's here.
            key.owner = ObjectOwner(partition: Partition.unassignedSlot, creator: key.owner?.creator)
        }
        if key.partition > Partition.defaultSlot, application.kind?.isPair == false {
            try demandFreeLabel(application.template, in: key.partition)
        }
    }

    mutating func move(_ numbers: Set<UInt64>, to target: Partition, _ changes: inout [RowChange])
        throws(CatalogRefusal)
    {
        var movedKeys: [OperationID: ManagedKey] = [:]
        var missing = numbers.filter { objects[$0] == nil }
        for key in keys.values where key.isShown || key.isPublicHalfShown {
            guard numbers.contains(key.number) || numbers.contains(key.publicNumber) else { continue }
            missing.subtract([key.number, key.publicNumber])
            if key.partition != target.slot { movedKeys[key.operation] = key }
        }
        if let number = missing.min() { throw .objectUnknown(number) }
        let ordered = movedKeys.values.sorted { $0.number < $1.number }
        let others = numbers.sorted().compactMap { objects[$0] }.filter { $0.partition != target.slot }
        try demandRoom(keys: ordered.count(where: \.occupiesQuota), objects: others.count, in: target.slot)
        var labels: Set<String> = []
        for key in ordered where key.hasMasterLabel {
            try demandFreeLabel(key.application?.template ?? [], in: target.slot)
            guard labels.insert(key.applicationLabel).inserted else {
                throw .labelTaken(key.applicationLabel)
            }
        }
        func moved(_ owner: ObjectOwner?) -> ObjectOwner {
            var owner = owner ?? ObjectOwner(partition: Partition.defaultSlot)
            owner.firstPartition = owner.firstPartition ?? owner.partition
            owner.partition = target.slot
            return owner
        }
        for previous in ordered {
            var key = previous
            key.owner = moved(key.owner)
            key.recordFormerLabel(of: previous)
            store(key, &changes)
        }
        for var object in others {
            object.owner = moved(object.owner)
            store(object, &changes)
        }
    }

    mutating func destroyWhole(_ number: UInt64, at time: Int64, _ changes: inout [RowChange])
        throws(CatalogRefusal)
    {
        var parts = [number]
        if let (key, isPublicHalf) = shownKey(number), !isPublicHalf, key.isPublicHalfShown {
            parts.append(key.publicNumber)
        }
        guard !parts.contains(where: { denies(CKA.DESTROYABLE, ofObject: $0) }) else {
            throw .objectRefused(.readOnly)
        }
        for part in parts { _ = try destroyObject(part, at: time, &changes) }
    }
}

extension ApplicationKey {
    /// Applies C_SetAttributeValue for a use, CKA_SENSITIVE or CKA_EXTRACTABLE.
    mutating func restrict(_ permission: ObjectAttribute) throws(CatalogRefusal) {
        let (type, isSet) = (permission.type, permission.value != [0])
        switch type {
        case CKA.SENSITIVE:
            guard isSet else { throw .partition(.permissionAdded) }
        case CKA.EXTRACTABLE:
            guard !isSet || isExportable == true else { throw .partition(.permissionAdded) }
            if !isSet { isExportable = nil }
        default:
            guard isSet != effectiveTemplate.flag(type) else { return }
            guard !isSet else { throw .partition(.permissionAdded) }
            removedUses = (removedUses ?? []) + [type]
        }
    }
}
