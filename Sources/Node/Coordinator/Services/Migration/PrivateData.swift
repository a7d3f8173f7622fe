// The catalog has the value of a private data object only in encrypted form. A migration has it encrypted and
// decrypted by the HSMs that have the storage key.

import ClusterModel
import KeyCatalog
import ManagementModel
import OperationWire

extension ServicePart {
    /// The object's attributes, with the plain value if it is a private data object.
    func opened(_ object: PartitionObject) async throws(ManagementError) -> [ObjectAttribute] {
        guard let sealed = object.attributes.value(CKA.sealedValue) else { return object.attributes }
        let slot: SlotNumber = object.record?.owner?.firstPartition ?? object.partition
        let value: [UInt8] = try await withStorageKey { .openData(sealed, storageKey: $0, partition: slot) }
            .data
        return object.attributes.filter { $0.type != CKA.sealedValue } + [ObjectAttribute(CKA.VALUE, value)]
    }

    /// The attributes of a private data object as the catalog stores them.
    func sealed(_ attributes: [ObjectAttribute], in slot: SlotNumber) async throws(ManagementError)
        -> [ObjectAttribute]
    {
        try await createStorageKey()
        let value: [UInt8] = attributes.value(CKA.VALUE) ?? []
        let (sealed, first) = try await withStorageKey { .sealData(value, storageKey: $0, partition: slot) }
        // Nobody could read what a faulty HSM has encrypted.
        _ = try await withStorageKey(preferringOtherThan: first) {
            .openData(sealed, storageKey: $0, partition: slot)
        }
        return attributes.filter { $0.type != CKA.VALUE && $0.type != CKA.PRIVATE } + [
            ObjectAttribute(CKA.sealedValue, sealed)
        ]
    }

    private func withStorageKey(
        preferringOtherThan used: EndpointName? = nil, _ request: ([UInt8]) -> NativeRequest
    )
        async throws(ManagementError) -> (data: [UInt8], endpoint: EndpointName)
    {
        let key: ManagedKey? = await onLoop { $0.catalog.storageKey }
        let names: [EndpointName] = await callable(key?.verifiedEndpoints ?? [])
        var last: ManagementError = ManagementError(
            .notEnoughEndpoints, detail: "No HSM that has the key that encrypts private data is available.")
        for name in names.count > 1 ? names.filter({ $0 != used }) : names {
            do throws(ManagementError) {
                let identity: [UInt8] = key?.generated?.identity.bytes ?? []
                if case .data(let data) = try await native(request(identity), on: name) {
                    return (data, name)
                }
            } catch {
                last = error
            }
        }
        throw last
    }

    private func createStorageKey() async throws(ManagementError) {
        while await onLoop({ $0.catalog.storageKey == nil }) {
            let outcome: ObjectOutcome = await withCheckedContinuation { continuation in
                loop.queue.async { loop.generateStorageKey { continuation.resume(returning: $0) } }
            }
            if case .refused(_, let reason) = outcome {
                throw ManagementError(
                    .generationFailed,
                    detail: "The cluster cannot create the key that encrypts private data: \(reason)",
                    whatToDo:
                        "It needs HSMs that can replicate AES keys; see 'hsmcluster endpoints list'."
                )
            }
            try await readBarrier()
            try await pause()
        }
    }

    /// Ends a wait together with its request.
    func pause() async throws(ManagementError) {
        guard (try? await Task.sleep(for: .milliseconds(100))) == nil else { return }
        throw ManagementError(.timeout, detail: "The request has ended before its work was done.")
    }
}
