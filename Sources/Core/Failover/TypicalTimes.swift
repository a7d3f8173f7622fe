// A route that generates RSA keys is not slower than one that computes MACs. Routes are therefore compared only by
// their times for the same type of call.

/// The recent response times on one route, for each type of call.
struct TypicalTimes: Hashable, Sendable {
    private struct Entry: Hashable, Sendable {
        var nanoseconds: Int64
        var count: Int = 0
        var shortest: Int64 = .max
    }

    private static let typeLimit: Int = 64
    /// Fewer responses say too little against a route.
    private static let smallestSample: Int = 8
    private var entries: [CallType: Entry] = [:]

    /// In nanoseconds; nil without a response.
    func estimate(for type: CallType) -> Int64? { entries[type.forAllKeys]?.nanoseconds }

    /// The same, but nil until there have been enough responses.
    func reliableEstimate(for type: CallType) -> Int64? {
        entries[type.forAllKeys].flatMap { $0.count >= Self.smallestSample ? $0.nanoseconds : nil }
    }

    /// The time without a queue, as far as it is known.
    func shortest(for type: CallType) -> Int64? { entries[type.forAllKeys]?.shortest }

    /// The estimate falls faster than it rises, so that one slow response, as after a login, is soon forgotten.
    mutating func add(_ response: Int64, of type: CallType) {
        if entries.count >= Self.typeLimit { entries = [:] }
        func update(_ entry: inout Entry) {
            entry.nanoseconds += (response - entry.nanoseconds) / (response < entry.nanoseconds ? 2 : 8)
            entry.shortest = min(entry.shortest, response)
            entry.count = min(entry.count + 1, Self.smallestSample)
        }
        update(&entries[type.forAllKeys, default: Entry(nanoseconds: response)])
    }
}
