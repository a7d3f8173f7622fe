internal import CCryptoki
internal import ClusterModel
internal import Synchronization

// CK_ULONG has eight bytes on Linux, where an object's handle is its number. It has four on Windows: small numbers are
// handles there, too, and others get one that holds for as long as the process uses the library.

/// Handles of four bytes for objects of any number.
struct NarrowHandles {
    /// Session objects have this bit and the lower ones of their number.
    static let sessionBit: UInt32 = 1 << 31
    /// From here on are the numbers that have to be looked up.
    static let firstListed: UInt32 = 1 << 30

    private var numbers: [UInt64] = []
    private var handles: [UInt64: UInt32] = [:]

    /// The handle of an object; 0, which is none, once there have been 2^30 that had to be listed.
    mutating func handle(of number: UInt64) -> UInt32 {
        if number >= ProviderLimits.firstSessionObject {
            return UInt32(truncatingIfNeeded: number) | Self.sessionBit
        }
        if number < UInt64(Self.firstListed) { return UInt32(number) }
        if let known = handles[number] { return known }
        guard numbers.count < Int(Self.firstListed) else { return 0 }
        let handle = Self.firstListed + UInt32(numbers.count)
        numbers.append(number)
        handles[number] = handle
        return handle
    }

    /// The number of an object; 0, which is nobody's, for a handle that was never given.
    func number(of handle: UInt32) -> UInt64 {
        if handle & Self.sessionBit != 0 {
            return ProviderLimits.firstSessionObject + UInt64(handle & ~Self.sessionBit)
        }
        guard handle >= Self.firstListed else { return UInt64(handle) }
        let position = Int(handle - Self.firstListed)
        return position < numbers.count ? numbers[position] : 0
    }
}

extension Library {
    func applicationHandle(of number: UInt64) -> CK_OBJECT_HANDLE {
        hasWideNumbers
            ? CK_OBJECT_HANDLE(truncatingIfNeeded: number)
            : CK_OBJECT_HANDLE(truncatingIfNeeded: slots.narrowHandles.withLock { $0.handle(of: number) })
    }

    func number(of handle: CK_OBJECT_HANDLE) -> UInt64 {
        hasWideNumbers
            ? UInt64(handle)
            : slots.narrowHandles.withLock { $0.number(of: UInt32(truncatingIfNeeded: handle)) }
    }

    /// The next number of a session or a session object. Where handles are narrow, they begin anew after 2^31.
    static func next(_ counter: borrowing Atomic<UInt64>, isTaken: (UInt64) -> Bool) -> UInt64 {
        while true {
            let next = counter.add(1, ordering: .relaxed).oldValue
            if hasWideNumbers { return next }
            let wrapped = next % UInt64(NarrowHandles.sessionBit)
            if wrapped != 0, !isTaken(wrapped) { return wrapped }
        }
    }
}
