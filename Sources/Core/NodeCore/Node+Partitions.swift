import ClusterModel
import KeyCatalog

// Assigns the objects that applications create to their partitions.

extension Node {
    /// The owner of what a request creates or changes; nil if the log entry must not have one.
    func owner(for request: ClientRequest, of origin: RequestOrigin?) -> ObjectOwner? {
        switch request {
        case .objects(_, let id) where !id.isReserved: break
        case .importObject(let imported, _) where !imported.requestID.isReserved: break
        default: return nil
        }
        return ObjectOwner(partition: origin?.partition ?? Partition.defaultSlot, creator: origin?.actor)
    }
}
