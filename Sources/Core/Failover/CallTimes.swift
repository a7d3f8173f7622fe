// One hedge time cannot suit every call. A signature on a nearby HSM takes a millisecond, while a key that is generated
// and packaged on a distant or busy one takes most of a second. A route therefore measures the types that are slow.

/// The usual response times of those types of call that come near the hedge time on one route.
struct CallTimes: Hashable, Sendable {
    private struct Entry: Hashable, Sendable {
        var nanoseconds: Int64
        /// One slow response, as after a login or a pause, must not delay the failover of later calls.
        var isRepeated: Bool
    }

    private static let typeLimit: Int = 64
    private var entries: [CallType: Entry] = [:]

    /// In nanoseconds; 0 for a type that is not slow.
    func usual(_ type: CallType) -> Int64 {
        entries[type.forAllKeys].map { $0.isRepeated ? $0.nanoseconds : 0 } ?? 0
    }

    /// Records a successful response. An entry ends when its average falls below `floor`.
    mutating func add(_ response: Int64, of type: CallType, floor: Int64) {
        guard response >= floor || !entries.isEmpty else { return }
        let type: CallType = type.forAllKeys
        guard let entry = entries[type] else {
            guard response >= floor else { return }
            if entries.count >= Self.typeLimit { entries = [:] }
            return entries[type] = Entry(nanoseconds: response, isRepeated: false)
        }
        let average: Int64 = (entry.nanoseconds + response) / 2
        let isSlow: Bool = (entry.isRepeated ? average : response) >= floor
        entries[type] = isSlow ? Entry(nanoseconds: average, isRepeated: true) : nil
    }
}
