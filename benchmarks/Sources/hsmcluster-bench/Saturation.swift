// The point of a throughput curve beyond which more threads mainly add latency.

struct Saturation: Encodable, CustomStringConvertible {
    static let definition = """
        Saturation is the lowest thread count that reaches 90% of the highest throughput, provided that at least \
        twice as many threads were measured.
        """

    let reached: Bool
    /// The point of saturation, or the last point if it was not reached.
    let threads: Int
    let perSecond: Double

    /// Nil for an empty curve. The thread counts must ascend.
    init?(_ curve: [(threads: Int, perSecond: Double)]) {
        guard let last = curve.last, let peak = curve.map(\.perSecond).max(),
            let first = curve.first(where: { $0.perSecond >= 0.9 * peak })
        else { return nil }
        // Close thread counts differ little even if throughput is still growing.
        reached = peak > 0 && last.threads >= 2 * first.threads
        (threads, perSecond) = reached ? first : last
    }

    var description: String {
        "\(reached ? "at" : "not reached with") \(threadCount(threads)) (\(figure(perSecond)) ops/s)"
    }
}
