internal import ClusterModel
internal import Failover

// Batches and replays merge the application's pieces. An HSM may reject such a size, or it or the network may need
// longer than the deadline, although the original pieces would have worked. Merged input is therefore sent in steps
// that follow the measured speed, and in steps of the application's own size once a larger one has failed.

/// Decides how much input one request of a multi-part operation carries.
struct StepSize: Sendable {
    static let initialBytes = 16_384
    /// A multiple of every block size, because some tokens accept only whole blocks.
    private static let unitBytes = 128
    /// The time that a step's size may add. It is well below the silence after which a stream leaves its route.
    private static let transferNanoseconds: Int64 = 60_000_000

    /// The most input that the application has passed in one call.
    var largestPiece = 0
    private var bytes = Self.initialBytes
    /// Approximates the part of a step's time that does not depend on its size.
    private var fastest = Int64.max
    /// All steps so far, and their time beyond `fastest`. A single step can profit from a traffic shaper's burst.
    private var transferred: (bytes: Double, nanoseconds: Double) = (0, 1)
    private var hasMergedStepFailed = false
    var isReduced = false

    /// The size of the next step, when `count` bytes remain to be sent.
    func next(of count: Int) -> Int {
        guard isMerged(count) else { return count }
        let own = max(largestPiece / Self.unitBytes, 1) * Self.unitBytes
        return min(count, isReduced ? own : max(own, bytes))
    }

    /// Both times are in nanoseconds.
    mutating func noteSuccess(of count: Int, elapsed: Int64, deadline: Int64) {
        fastest = min(fastest, elapsed)
        transferred.bytes += Double(count)
        transferred.nanoseconds += Double(elapsed - fastest)
        let ceiling =
            count >= bytes && elapsed < deadline / 4 ? min(2 * bytes, ProviderLimits.pieceBytes) : bytes
        let affordable = transferred.bytes * Double(Self.transferNanoseconds) / transferred.nanoseconds
        bytes = max(Int(min(affordable, Double(ceiling))) / Self.initialBytes, 1) * Self.initialBytes
    }

    mutating func noteFailure(of count: Int) { if isMerged(count) { hasMergedStepFailed = true } }

    /// Forgets the failures before a step that has succeeded on another route.
    mutating func noteRecovery() { hasMergedStepFailed = false }

    /// Changes to the application's own size. False if no merged input has failed, or if it has that size already.
    mutating func reduce() -> Bool {
        guard hasMergedStepFailed, !isReduced else { return false }
        isReduced = true
        return true
    }

    /// Whether HSMs use this return value for a piece that is too large.
    static func mayBlameSize(_ value: UInt64) -> Bool {
        CKR.isAboutLength(value) || value == CKR.ARGUMENTS_BAD || value == CKR.DATA_INVALID
    }

    func isMerged(_ count: Int) -> Bool { count > max(largestPiece, Self.unitBytes) }
}
