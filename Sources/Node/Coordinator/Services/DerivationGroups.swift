// Cards that share a request to a token host also share HSM requests. The token host serves such a group on one thread,
// so a group for which the HSM computes card by card must stay small enough to end before it is late.

/// Divides a batch into groups, in its order. What it has measured ends with the batch.
struct DerivationGroups {
    /// Items of one kind can share a request.
    struct Kind: Hashable {
        var master: String
        var method: String
        var reveals: Bool
        /// How many MACs or keys the HSM computes for each card; 0 if it encrypts the blocks of all cards together.
        var computations: Int
    }

    private static let largest: Int = 16
    /// Less than the default hedge time.
    private static let longest: Duration = .milliseconds(250)
    /// A larger group takes no further slots, because it occupies only one thread of a token host.
    private static let slotsOfGroup: Int = 4

    /// Nil for an item that cannot share a request.
    private let kinds: [Kind?]
    private var next: Int = 0
    private var timesOfCard: [Kind: Duration] = [:]

    init(_ kinds: [Kind?]) { self.kinds = kinds }

    /// The positions of the items to send next. Empty at the end of the batch.
    /// - Parameter slots: How many items that would be if none shared a request.
    mutating func take(slots: Int) -> [[Int]] {
        var (groups, open, free): ([[Int]], [Kind: Int], Int) = ([], [:], slots)
        while next < kinds.count {
            let kind: Kind? = kinds[next]
            let index: Int = kind.flatMap { open[$0] } ?? groups.count
            if index == groups.count || groups[index].count < Self.slotsOfGroup {
                guard free > 0 else { break }
                free -= 1
            }
            if index == groups.count { groups.append([]) }
            groups[index].append(next)
            next += 1
            guard let kind else { continue }
            open[kind] = groups[index].count < size(of: kind) ? index : nil
            // Its time is not measured, and a long input takes many rounds, so no second one joins it.
            if kind.computations == 0, open[kind] == nil { break }
        }
        return groups
    }

    /// Records that these groups, which were sent together, have ended after `time`.
    /// - Parameter wasLate: Otherwise only a shorter time counts, because the groups have waited for each other.
    mutating func note(_ groups: [[Int]], after time: Duration, wasLate: Bool) {
        for group in groups {
            guard let kind = kinds[group[0]] else { continue }
            let sample: Duration = time / group.count
            timesOfCard[kind] = (wasLate ? max : min)(sample, timesOfCard[kind] ?? sample)
        }
    }

    private func size(of kind: Kind) -> Int {
        guard kind.computations > 0 else { return Self.largest }
        guard let time = timesOfCard[kind] else { return 1 }
        return time * Self.largest <= Self.longest ? Self.largest : max(1, Int(Self.longest / time))
    }
}
