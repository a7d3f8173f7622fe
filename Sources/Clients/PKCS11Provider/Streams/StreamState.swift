internal import ClusterModel
internal import Failover
internal import OperationWire

// A multi-part operation runs as a stream on one token host, or on two if it is compared. HSMs differ in how much
// output they hold back until the next step, so each stream's output is matched against what has been released.

/// One step of a multi-part operation.
enum StreamStep {
    case update([UInt8])
    /// C_DigestKey.
    case key(KeySource)
    case end(signature: [UInt8])

    var isEnd: Bool { if case .end = self { true } else { false } }
    var keys: [KeySource] { if case .key(let key) = self { [key] } else { [] } }
    var byteCount: Int { if case .update(let piece) = self { piece.count } else { 0 } }
}

/// The length and the hash of the beginning of an operation's output.
struct OutputDigest: Equatable {
    private(set) var count: Int = 0
    private var hash: FNV1a = FNV1a()

    mutating func add(_ bytes: [UInt8]) {
        count += bytes.count
        hash.add(bytes)
    }
}

struct Stream {
    var number: StreamNumber
    var endpoint: Endpoint
    var size: StepSize
    /// Its output as far as the application has received that much.
    var matched: OutputDigest = OutputDigest()
    /// Its output beyond that.
    var unreleased: [UInt8] = []

    /// Adds output, and returns false if the stream has now contradicted what was released.
    mutating func add(_ output: [UInt8], after released: OutputDigest) -> Bool {
        if unreleased.isEmpty { unreleased = output } else { unreleased += output }
        let count: Int = min(unreleased.count, released.count - matched.count)
        if count > 0 {
            var known: [UInt8] = take(count)
            matched.add(known)
            known.wipe()
        }
        return matched.count < released.count || matched == released
    }

    /// Removes the beginning of `unreleased`.
    mutating func take(_ count: Int) -> [UInt8] {
        guard count < unreleased.count else { return exchange(&unreleased, with: []) }
        defer { unreleased.removeFirst(count) }
        return Array(unreleased.prefix(count))
    }
}

/// The streams of one operation, between its steps.
struct StreamState {
    /// They have received all input so far.
    var open: [Stream] = []
    /// The same on a second HSM, for an operation that is not compared and whose input is too long to keep.
    var duplicate: Stream?
    /// How much longer the duplicate may delay the operation.
    var duplicateBudget: Duration = .zero
    var released: OutputDigest = OutputDigest()
    /// Set while a duplicate takes a step on its own.
    var withholdsOutput: Bool = false
    /// Chosen for the first step.
    var check: CallCheck?
    var crashes: CrashCount = CrashCount()
    /// A stream has been replayed. A late step causes that only once, or an operation on slow HSMs would keep moving.
    var wasReplayed: Bool = false
    /// The size with which new streams begin.
    var size: StepSize = StepSize()
    /// The HSMs that accept no merged input.
    var limitedHSMs: [String] = []
}
