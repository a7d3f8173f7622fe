import CCryptoki
import ClusterModel
import Foundation
import OperationWire

// The provider's tests run twice: in slot 1, and in a partition if HSMCLUSTER_TEST_PARTITION is set.

enum TestSlot {
    private static let partition = ProcessInfo.processInfo.environment["HSMCLUSTER_TEST_PARTITION"]

    static var isPartition: Bool { partition != nil }
    static var id: CK_SLOT_ID { isPartition ? 2 : 1 }

    /// The directory that a node publishes if the keys of `directory` belong to the tested slot. For a partition,
    /// they go into the object list that the hosts serve.
    static func publish(_ directory: Directory, on hosts: [SoftHSMHost]) -> Directory {
        var (shared, list) = (directory, [UInt8]())
        if isPartition, let content = try? directory.encode() {
            list = ObjectListHeader(digest: directory.epoch, applied: 0).encoded + content
            shared.keys = []
            (shared.tokenLabel, shared.tokenSerialNumber) = ("default", "1")
            shared.slots = [
                .init(
                    number: SlotNumber(id), tokenLabel: directory.tokenLabel,
                    serialNumber: directory.tokenSerialNumber, digest: directory.epoch,
                    listsPublicObjects: true)
            ]
            for var key in directory.keys where !key.flags.contains(.isPrivate) {
                key.partition = SlotNumber(id)
                shared.partitionObjects.insert(key)
            }
        }
        for host in hosts { host.objectList.withLock { $0 = list } }
        return shared
    }
}
