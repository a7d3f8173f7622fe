import ClusterModel

// The storage key encrypts private data objects and session key packages. It is generated on first use and replicated
// like an application key. Its request IDs are in the reserved range, so older nodes also hide it from applications.

extension RequestID {
    static let firstStorageKey: UInt64 = 1 << 63

    /// Whether this request generates the storage key.
    package var generatesStorageKey: Bool { isReserved && self >= .storageKey(attempt: 0) }

    fileprivate static func storageKey(attempt: UInt64) -> RequestID { .reserved(firstStorageKey + attempt) }
}

extension ApplicationKey {
    /// The storage key's template: AES-256 (CKM_AES_KEY_GEN), for encryption only.
    package static let storageKey = ApplicationKey(
        mechanism: Kind.aes.generation,
        template: [
            ObjectAttribute(CKA.VALUE_LEN, number: 32),
            ObjectAttribute(CKA.ENCRYPT, true),
        ], publicTemplate: nil
    ).completed()
}

extension Catalog {
    /// The storage key, once it is usable.
    package var storageKey: ManagedKey? {
        key(ofRequest: storageKeyRequest).flatMap { $0.state == .usable ? $0 : nil }
    }

    /// The first request for the storage key that has not failed.
    package var storageKeyRequest: RequestID {
        var attempt: UInt64 = 0
        while case .failed? = key(ofRequest: .storageKey(attempt: attempt))?.state { attempt += 1 }
        return .storageKey(attempt: attempt)
    }
}
