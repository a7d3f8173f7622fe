import ClusterModel
import ManagementModel
import RingLink

// An hour of calls by HSM, partition and application user. Histograms are kept for the last seconds only, and older
// intervals as rates and percentiles.

struct UsageName: Hashable, Sendable {
    /// Names of users and partitions cannot contain parentheses.
    static let other = "(other)"
    static let cluster = UsageName(by: .cluster, name: "cluster")

    var by: UsageSeries.Dimension
    var name: String
}

/// Bounds the number of series. Names beyond the limit are counted together.
struct UsageNames: Sendable {
    static let limit = 100

    private(set) var known: [UsageSeries.Dimension: Set<String>] = [:]

    mutating func admit(_ name: UsageName) -> UsageName {
        guard known[name.by]?.contains(name.name) != true else { return name }
        let admitted = known[name.by]?.count ?? 0 < Self.limit ? name.name : UsageName.other
        known[name.by, default: []].insert(admitted)
        return UsageName(by: name.by, name: admitted)
    }

    mutating func remove(_ name: UsageName) { known[name.by]?.remove(name.name) }
}

struct UsageHistory: Sendable {
    static let keptSeconds: Int64 = 3_600
    /// How many frames of about a second make one point.
    static let framesPerPoint = 10

    private struct Frame {
        var calls: [UsageName: CallCounts]
        var seconds: Double
    }

    private var names = UsageNames()
    private var open: [UsageName: CallCounts] = [:]
    private var frames: [Frame] = []
    private var framesSincePoint = 0
    private var points: [UsageName: [UsagePoint]] = [:]
    private var now: Int64 = 0

    mutating func add(_ calls: CallCounts, to name: UsageName) {
        open[names.admit(name), default: CallCounts()].add(calls)
    }

    /// Ends a frame that has lasted `seconds`.
    mutating func advance(by seconds: Double, to time: Int64) {
        frames = (frames + [Frame(calls: open, seconds: seconds)]).suffix(Self.framesPerPoint)
        (open, now) = ([:], time)
        framesSincePoint += 1
        guard framesSincePoint == Self.framesPerPoint else { return }
        framesSincePoint = 0
        let active = Set(frames.flatMap(\.calls.keys)).union([.cluster])
        for name in active.union(points.keys) {
            // Points lie in the future after the clock was set back.
            var kept = (points[name] ?? []).filter { $0.at > time - Self.keptSeconds && $0.at < time }
            if active.contains(name) { kept.append(recent(name)) }
            points[name] = kept.isEmpty ? nil : kept
            if kept.isEmpty { names.remove(name) }
        }
    }

    func recent(_ name: UsageName, frames count: Int = framesPerPoint) -> UsagePoint {
        var (calls, seconds) = (CallCounts(), 0.0)
        for frame in frames.suffix(count) {
            if let part = frame.calls[name] { calls.add(part) }
            seconds += frame.seconds
        }
        return UsagePoint(LatencyHistogram(calls), seconds: seconds, at: now)
    }

    func latestErrors(_ name: UsageName) -> UInt64 { frames.last?.calls[name]?.errors ?? 0 }

    func series(after time: Int64) -> [UsageSeries] {
        UsageSeries.Dimension.allCases.flatMap { by in
            (by == .cluster ? [UsageName.cluster.name] : names.known[by]?.sorted() ?? []).map { text in
                let name = UsageName(by: by, name: text)
                return UsageSeries(
                    by: by, name: text, current: recent(name),
                    history: (points[name] ?? []).filter { $0.at > time })
            }
        }
    }
}

extension LatencyHistogram {
    init(_ calls: CallCounts) {
        let counts = (0...RingTally.bounds.count).map {
            $0 < calls.classes.count ? min(calls.classes[$0], 1 << 56) : 0
        }
        self.init(
            bounds: RingTally.bounds, counts: counts, nanoseconds: calls.nanoseconds, failures: calls.errors)
    }
}
