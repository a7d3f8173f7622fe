import ClusterModel

// The key pair that signs the audit: made like one of an application, copied to all endpoints like every key, but shown
// to no application. Its request ids say which it is; when one could not be made, the next number is tried.

extension RequestID {
    private static let reservedPrefix: UInt64 = 0x6175_6469_7420_6B65

    /// True for requests that generate the cluster's own keys: the audit key and the storage key.
    package var isReserved: Bool { (Self.reserved(0)...Self.reserved(.max)).contains(self) }

    /// The operation of the key that this request creates. It is part of CKA_ID, which thus marks the cluster's own
    /// keys even without the catalog.
    package func operation(from fresh: Identifier128) -> OperationID {
        isReserved ? OperationID(bytes: Array(bytes.prefix(8) + fresh.bytes.suffix(8))) ?? fresh : fresh
    }

    /// The reserved request with this number. Attempts at the audit key count from zero.
    static func reserved(_ number: UInt64) -> RequestID { RequestID(high: reservedPrefix, low: number) }
}

extension ManagedKey {
    /// True for the cluster's own keys, which applications can neither see nor use.
    package var isInternal: Bool { requestID.isReserved }
}

extension Catalog {
    /// The key that signs the audit; nil before there is one.
    package var auditKey: ManagedKey? {
        key(ofRequest: auditKeyRequest).flatMap { $0.state == .usable ? $0 : nil }
    }

    /// The request that makes it, or has made it.
    package var auditKeyRequest: RequestID {
        var number: UInt64 = 0
        while let key = key(ofRequest: .reserved(number)), case .failed = key.state { number += 1 }
        return .reserved(number)
    }
}
