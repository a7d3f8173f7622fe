// Which endpoints are meant, as one machine word: a caller's call remembers what it has tried without any
// memory of its own, and "never eject the last one" is one compare-and-exchange.

/// A set of endpoints by their position in the router's list, 0 to 63.
package struct EndpointSet: Hashable, Sendable {
    /// Bit `n` stands for position `n`.
    package var rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }

    package init() { rawValue = 0 }

    /// A set of one; empty when `position` is not in 0...63.
    package init(_ position: Int) { rawValue = Self.bit(position) }

    /// The set of the first `count` positions.
    package init(first count: Int) {
        rawValue = count >= RouterLimits.endpoints ? .max : (1 << UInt64(Swift.max(count, 0))) - 1
    }

    /// Every position there can be.
    package static let all = EndpointSet(rawValue: .max)

    /// True when nothing is in it.
    package var isEmpty: Bool { rawValue == 0 }

    /// How many endpoints are in it.
    package var count: Int { rawValue.nonzeroBitCount }

    /// True when `position` is in it.
    package func contains(_ position: Int) -> Bool { rawValue & Self.bit(position) != 0 }

    package mutating func insert(_ position: Int) { rawValue |= Self.bit(position) }

    /// Takes `position` out.
    package mutating func remove(_ position: Int) { rawValue &= ~Self.bit(position) }

    /// Removes and returns the lowest position.
    package mutating func popFirst() -> Int? {
        guard rawValue != 0 else { return nil }
        defer { rawValue &= rawValue - 1 }
        return rawValue.trailingZeroBitCount
    }

    /// What is in both.
    package func intersection(_ other: EndpointSet) -> EndpointSet {
        EndpointSet(rawValue: rawValue & other.rawValue)
    }

    /// What is in either.
    package func union(_ other: EndpointSet) -> EndpointSet {
        EndpointSet(rawValue: rawValue | other.rawValue)
    }

    /// What is in this one but not in `other`.
    package func subtracting(_ other: EndpointSet) -> EndpointSet {
        EndpointSet(rawValue: rawValue & ~other.rawValue)
    }

    /// The positions that satisfy a condition.
    package func subset(where isIncluded: (Int) -> Bool) -> EndpointSet {
        reduce(EndpointSet()) { isIncluded($1) ? $0.union(EndpointSet($1)) : $0 }
    }

    private static func bit(_ position: Int) -> UInt64 {
        (0..<RouterLimits.endpoints).contains(position) ? 1 << UInt64(position) : 0
    }
}

extension EndpointSet: Sequence {
    /// Goes through the positions in ascending order.
    package struct Iterator: IteratorProtocol {
        var bits: UInt64
        /// The next position; nil after the last.
        package mutating func next() -> Int? {
            guard bits != 0 else { return nil }
            let position = bits.trailingZeroBitCount
            bits &= bits - 1
            return position
        }
    }

    /// The positions in ascending order.
    package func makeIterator() -> Iterator { Iterator(bits: rawValue) }
}
