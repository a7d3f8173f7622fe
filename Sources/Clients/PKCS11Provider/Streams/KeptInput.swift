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

        var step: (StreamStep, InputBuffer) { (key.map { .key($0) } ?? .update(input.bytes), input) }
    }

    private var entries: [Entry] = []
    /// The input after `entries`; at most one piece, which needs no budget.
    private(set) var tail = InputBuffer()
    private(set) var count = 0

    /// The keys that were digested.
    private(set) var keys: [KeySource] = []

    /// The address of the whole input in the application's memory. Only the tail is copied then, and there is no limit.
    private var borrowed: UInt?

    init() {}

    /// For a single-part call, whose input stays valid until it returns. All of it must be appended in order.
    init(borrowing input: UnsafeBufferPointer<UInt8>) { borrowed = UInt(bitPattern: input.baseAddress) }

    private var closedSteps: Int {
        borrowed == nil ? entries.count : (count - tail.count) / ProviderLimits.pieceBytes
    }

    /// How many steps repeat the input. Data is cut into whole pieces, because some tokens accept only whole blocks.
    var stepCount: Int { closedSteps + (tail.isEmpty ? 0 : 1) }

    /// A step with the buffer that erases its bytes. Nil after the last one.
    func step(at index: Int) -> (StreamStep, InputBuffer)? {
        guard index < closedSteps else { return index < stepCount ? (.update(tail.bytes), tail) : nil }
        guard let borrowed else { return entries[index].step }
        let start: UnsafePointer<UInt8>? = UnsafePointer(
            bitPattern: borrowed + UInt(index * ProviderLimits.pieceBytes))
        let piece: InputBuffer = InputBuffer(
            Array(UnsafeBufferPointer(start: start, count: ProviderLimits.pieceBytes)))
        return (.update(piece.bytes), piece)
    }

    /// False if the input would become too long, in which case nothing is appended.
    /// - Parameter step: At most one piece.
    mutating func append(_ step: StreamStep, within budget: ReplayBudget) -> Bool {
        switch step {
        case .update(let piece):
            let room: Int = ProviderLimits.pieceBytes - tail.count
            if borrowed == nil {
                guard count + piece.count <= ProviderLimits.replayBytes,
                    piece.count <= room || budget.reserve(ProviderLimits.pieceBytes)
                else { return false }
            }
            count += piece.count
            tail.append(piece.prefix(room))
            guard piece.count > room else { return true }
            closeTail(reservedIn: budget)
            tail.append(piece.dropFirst(room))
        case .key(let key):
            if !tail.isEmpty {
                guard budget.reserve(tail.count) else { return false }
                closeTail(reservedIn: budget)
            }
            entries.append(Entry(key: key, budget))
            keys.append(key)
        case .end: break
        }
        return true
    }

    private mutating func closeTail(reservedIn budget: ReplayBudget) {
        if borrowed == nil { entries.append(Entry(input: tail, budget)) }
        tail = InputBuffer()
    }
}
