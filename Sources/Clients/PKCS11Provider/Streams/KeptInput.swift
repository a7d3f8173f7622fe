internal import OperationWire
internal import Synchronization

// The input of a multi-part operation is kept in memory, so that another endpoint can repeat the operation.

/// Limits the memory that all operations of a slot use for that.
final class ReplayBudget: Sendable {
    private let used = Atomic<Int>(0)

    func reserve(_ bytes: Int) -> Bool {
        guard used.add(bytes, ordering: .relaxed).newValue > ProviderLimits.totalReplayBytes else {
            return true
        }
        release(bytes)
        return false
    }

    func release(_ bytes: Int) { used.subtract(bytes, ordering: .relaxed) }
}

/// The input of one operation so far. Copies share all of it but the tail.
struct KeptInput: Sendable {
    /// A step whose memory counts against the budget until the last copy is gone.
    private final class Entry: Sendable {
        private let input: InputBuffer
        private let key: KeySource?
        private let budget: ReplayBudget

        init(input: InputBuffer = InputBuffer(), key: KeySource? = nil, _ budget: ReplayBudget) {
            self.input = input
            self.key = key
            self.budget = budget
        }

        deinit { budget.release(input.count) }

        var step: StreamStep { key.map { .key($0) } ?? .update(input.bytes) }
    }

    private var entries: [Entry] = []
    /// The input after `entries`; at most one piece, which needs no budget.
    private(set) var tail = InputBuffer()
    private(set) var count = 0

    /// The keys that were digested.
    private(set) var keys: [KeySource] = []

    /// The steps that repeat the input. Data is cut into whole pieces, because some tokens accept only whole blocks.
    var steps: [StreamStep] {
        entries.map { $0.step } + (tail.isEmpty ? [] : [.update(tail.bytes)])
    }

    /// False if the input has become too long. This value is then incomplete and must be dropped.
    mutating func append(_ piece: [UInt8], within budget: ReplayBudget) -> Bool {
        count += piece.count
        guard count <= ProviderLimits.replayBytes else { return false }
        var rest = piece[...]
        while !rest.isEmpty {
            guard tail.count < ProviderLimits.pieceBytes || closeTail(within: budget) else { return false }
            let part = rest.prefix(ProviderLimits.pieceBytes - tail.count)
            tail.append(part)
            rest = rest.dropFirst(part.count)
        }
        return true
    }

    /// The same for C_DigestKey.
    mutating func append(_ key: KeySource, within budget: ReplayBudget) -> Bool {
        guard tail.isEmpty || closeTail(within: budget) else { return false }
        entries.append(Entry(key: key, budget))
        keys.append(key)
        return true
    }

    private mutating func closeTail(within budget: ReplayBudget) -> Bool {
        guard budget.reserve(tail.count) else { return false }
        entries.append(Entry(input: tail, budget))
        tail = InputBuffer()
        return true
    }
}
