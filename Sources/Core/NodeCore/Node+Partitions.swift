import ClusterModel
import KeyCatalog

// An older node stops at a log entry that names a partition. Ordinary object requests therefore name none until the
// upgrade is complete.

extension Node {
    /// The members that are older, or that have not reported a version before partitions are first used.
    package var membersWithoutPartitions: [NodeID] {
        log.configuration.members.filter { member in
            gossip.commandVersion(of: member).map { $0 < PartitionCommand.version }
                ?? (catalog.partitions.revision == 0)
        }
    }

    /// The owner of what a request creates or changes; nil if the log entry must not have one.
    func owner(for request: ClientRequest, of origin: RequestOrigin?) -> ObjectOwner? {
        let objects: ObjectRequest
        switch request {
        case .objects(let asked, let id) where !id.isReserved: objects = asked
        case .importObject(let imported, let key) where !imported.requestID.isReserved:
            objects = .generate(key)
        default: return nil
        }
        var needsOwner = objects.isRejectedByOlderNodes || catalog.partitions.revision > 0
        if case .generate(let key) = objects, key.template.value(CKA.UNWRAP_TEMPLATE) != nil {
            needsOwner = true
        }
        guard needsOwner || membersWithoutPartitions.isEmpty else { return nil }
        return ObjectOwner(partition: origin?.partition ?? Partition.defaultSlot, creator: origin?.actor)
    }
}
