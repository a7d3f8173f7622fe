internal import OperationWire

// A multi-part operation can end in many ways: with its result, an error, a cancellation or its session. Its input is
// therefore erased by the last holder's release, and not by any of those.

/// Bytes with value semantics that leave no copy in freed memory.
struct InputBuffer: Sendable {
    // Sendable: the bytes change only while there is a single reference.
    private final class Storage: @unchecked Sendable {
        var bytes: [UInt8]

        init(_ bytes: [UInt8]) { self.bytes = bytes }

        deinit { bytes.wipe() }
    }

    /// Nil until it is needed, so that a single-part operation allocates nothing.
    private var storage: Storage?

    init() {}

    init(_ bytes: [UInt8]) { storage = Storage(bytes) }

    /// A caller that holds these longer than the buffer must wipe them.
    var bytes: [UInt8] { storage?.bytes ?? [] }
    var count: Int { bytes.count }
    var isEmpty: Bool { count == 0 }

    mutating func append(_ more: ArraySlice<UInt8>) {
        if !isKnownUniquelyReferenced(&storage) { storage = Storage(bytes) }
        storage?.bytes.appendSecret(more)
    }
}
