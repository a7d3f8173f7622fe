// The text format of Prometheus (version 0.0.4): a line for each time series, behind two that say what the metric is.

import ManagementModel

/// Writes metrics.
struct MetricsText {
    /// What kind of metric it is.
    enum Kind: String {
        case gauge, counter, histogram
    }

    /// Labels, in the order in which they are written.
    typealias Labels = [(name: String, value: String)]

    private(set) var text = ""

    /// One metric with all its series; nothing when there are none.
    mutating func write(_ name: String, _ kind: Kind, _ help: String, _ series: [(Labels, Double)]) {
        guard !series.isEmpty else { return }
        begin(name, kind, help)
        for (labels, value) in series { line(name, labels, value) }
    }

    /// A metric with one series without labels.
    mutating func write(_ name: String, _ kind: Kind, _ help: String, _ value: Double) {
        write(name, kind, help, [([], value)])
    }

    /// Histograms in seconds.
    mutating func write(_ name: String, _ help: String, _ series: [(Labels, LatencyHistogram)]) {
        guard !series.isEmpty else { return }
        begin(name, .histogram, help)
        for (labels, histogram) in series {
            var below: UInt64 = 0
            for (bound, count) in zip(histogram.bounds, histogram.counts) {
                below &+= count
                guard Self.isShown(bound) else { continue }
                line(name + "_bucket", labels + [("le", Self.seconds(UInt64(bound)))], Double(below))
            }
            line(name + "_bucket", labels + [("le", "+Inf")], Double(histogram.count))
            text += "\(name)_sum\(Self.braces(labels)) \(Self.seconds(histogram.nanoseconds))\n"
            line(name + "_count", labels, Double(histogram.count))
        }
    }

    /// Of the finer classes only those at 1, 2 and 5 of each decade: they cost a series each.
    private static func isShown(_ nanoseconds: Int64) -> Bool {
        var digits = nanoseconds
        while digits >= 10, digits % 10 == 0 { digits /= 10 }
        return [1, 2, 5].contains(digits)
    }

    private static func seconds(_ nanoseconds: UInt64) -> String { "\(Double(nanoseconds) / 1_000_000_000)" }

    private mutating func begin(_ name: String, _ kind: Kind, _ help: String) {
        text += "# HELP \(name) \(help)\n# TYPE \(name) \(kind.rawValue)\n"
    }

    private mutating func line(_ name: String, _ labels: Labels, _ value: Double) {
        let number = value == value.rounded() && abs(value) < 1e15 ? "\(Int64(value))" : "\(value)"
        text += "\(name)\(Self.braces(labels)) \(value == .infinity ? "+Inf" : number)\n"
    }

    private static func braces(_ labels: Labels) -> String {
        guard !labels.isEmpty else { return "" }
        let pairs = labels.map { label in
            let value = label.value.replacing("\\", with: "\\\\").replacing("\"", with: "\\\"")
                .replacing("\n", with: "\\n")
            return "\(label.name)=\"\(value)\""
        }
        return "{\(pairs.joined(separator: ","))}"
    }
}
