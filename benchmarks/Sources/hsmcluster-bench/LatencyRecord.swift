// Durations of very many calls, within a thousandth of their value, in memory that does not grow (HdrHistogram).

import Foundation
import Histogram

/// What a load met: how many calls, how long they took, and what failed.
struct LatencyRecord: Codable, Sendable {
    /// Nanoseconds of successful calls.
    @SparselyCoded private(set) var histogram: Histogram<UInt64>
    /// Failed calls by what was reported.
    var failures: [String: Int] = [:]
    /// Results that were not what they have to be.
    var wrong = 0
    /// Successful calls a second.
    var perSecond = 0.0
    /// How the calls reached the cluster; nil if the module is not its provider.
    var transports: [Transport]?
    /// The mean number of busy processors on the whole machine; nil for a load of several processes.
    var busyProcessors: Double?

    /// When calls ended and how long they took, in milliseconds (of the monotonic clock); only where it is asked for.
    var dots: [[Double]]?
    private static let mostDots = 200_000

    var count: Int { Int(histogram.totalCount) }
    var failed: Int { failures.values.reduce(0, +) }

    mutating func note(nanoseconds: Int64, endingAt end: Int64 = 0) {
        histogram.record(UInt64(max(1, nanoseconds)))
        guard let dots, dots.count < Self.mostDots else { return }
        self.dots?.append([Double(end) / 1e6, Double(nanoseconds) / 1e6])
    }

    /// Takes in what another thread or process met at the same time.
    mutating func add(_ other: LatencyRecord) {
        histogram.add(other.histogram)
        failures.merge(other.failures) { $0 + $1 }
        wrong += other.wrong
        if let more = other.transports {
            transports = Transport.allCases.filter(((transports ?? []) + more).contains)
        }
        perSecond += other.perSecond
        if let more = other.dots { dots = (dots ?? []) + more }
    }

    /// The duration that so many hundredths of all calls kept to, in milliseconds.
    func percentile(_ percentile: Double) -> Double {
        count == 0 ? 0 : Double(histogram.valueAtPercentile(percentile)) / 1_000_000
    }

    /// For tables and files.
    var summary: LatencySummary {
        LatencySummary(
            operations: count, failed: failed, wrong: wrong, perSecond: perSecond.rounded(toPlaces: 1),
            p50: percentile(50).rounded(toPlaces: 4), p90: percentile(90).rounded(toPlaces: 4),
            p99: percentile(99).rounded(toPlaces: 4), p999: percentile(99.9).rounded(toPlaces: 4),
            worst: percentile(100).rounded(toPlaces: 4), failures: failures)
    }
}

/// Most buckets are empty, and encoding them all takes longer than a short measurement.
@propertyWrapper struct SparselyCoded: Codable, Sendable {
    var wrappedValue = Histogram<UInt64>(
        highestTrackableValue: 600_000_000_000, numberOfSignificantValueDigits: .three)

    init() {}

    init(from decoder: any Decoder) throws {
        for (value, count) in try [UInt64: UInt64](from: decoder) { wrappedValue.record(value, count: count) }
    }

    func encode(to encoder: any Encoder) throws {
        try Dictionary(wrappedValue.recordedValues().map { ($0.value, $0.count) }, uniquingKeysWith: +)
            .encode(to: encoder)
    }
}

/// The figures of a load; durations in milliseconds.
struct LatencySummary: Codable, Sendable {
    var operations: Int
    var failed: Int
    var wrong: Int
    var perSecond: Double
    var p50: Double
    var p90: Double
    var p99: Double
    var p999: Double
    var worst: Double
    var failures: [String: Int]

    static let tableHead = """
        | load | per second | p50 ms | p90 ms | p99 ms | p99.9 ms | worst ms | failed |
        |---|---|---|---|---|---|---|---|
        """

    func row(_ name: String) -> String {
        let times = [p50, p90, p99, p999, worst].map { String(format: $0 < 10 ? "%.3f" : "%.1f", $0) }
        return
            "| \(name) | \(Int(perSecond.rounded())) | \(times.joined(separator: " | ")) | \(failed + wrong) |"
    }
}

extension Double {
    func rounded(toPlaces places: Int) -> Double {
        let factor = Foundation.pow(10, Double(places))
        return (self * factor).rounded() / factor
    }
}
