// A suspended or compromised key must not become active again by being adopted under another name.

import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore
import OperationWire

extension ServicePart {
    /// Two keys without a common use cannot be compared on an HSM that makes no copies. Refusing all of those would
    /// block, say, every wrapping key after one compromise. Such a key is therefore refused only if its name or its
    /// check value points to the distrusted one.
    /// - Returns: The numbers of the other distrusted keys with which it cannot be compared.
    func demandNotDistrusted(_ adoption: KeyAdoption) async throws(ManagementError) -> [UInt64] {
        let attributes: [ObjectAttribute] = adoption.original.attributes
        func hasCheckValue(of key: ManagedKey) -> Bool? {
            let known: [UInt8]? =
                key.master == nil
                ? key.application?.template.value(CKA.CHECK_VALUE)
                : key.generated?.proof.knownCheckValue.flatMap { Hex.decode($0) }
            guard let known, let found = attributes.value(CKA.CHECK_VALUE) else { return nil }
            // Unequal check values count only if one token has computed both.
            return known == found
                ? true : key.master == nil && key.adopted?.endpoint == adoption.endpoint ? false : nil
        }
        let others: [PartitionObject] = try await withCatalog { catalog in
            catalog.keyIndex.distrusted.sorted().compactMap { catalog.keys[$0] }
                .filter {
                    $0.variant.keyType == attributes.number(CKA.KEY_TYPE) && hasCheckValue(of: $0) != false
                }
                .map { key in
                    catalog.partitionObjects(of: key).first { $0.key != nil }
                        ?? PartitionObject(number: key.number, partition: key.partition, key: key)
                }
        }
        let possible: [(key: ManagedKey, isProved: Bool)] = try await possibleKeys(
            for: adoption.name, on: adoption.endpoint, among: others)
        for (key, isProved) in possible
        where isProved || hasCheckValue(of: key) == true || key.adopted?.object == adoption.name.name {
            let state: KeyState = key.lifecycle?.state ?? key.keyState
            let finding: String =
                isProved ? "This is the same key as" : "This key cannot be told from"
            throw deny(
                "adopt", of: key.operation,
                ManagementError(
                    .keyState, detail: "\(finding) key \(key.number), which is \(state.rawValue).",
                    whatToDo: "Replace it with a new key, or see 'hsmcluster keys history \(key.number)'."))
        }
        return possible.map(\.key.number)
    }
}
