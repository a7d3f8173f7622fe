// What `run` finds out, as values: tables, ratios that can be held against a goal or a threshold, and plots. The
// renderers and `check` read nothing else.

import Foundation
import Glibc

/// A whole run.
struct BenchReport: Codable {
    var date: String
    var commandLine: String
    var machine: Machine
    var versions: [String: String]
    var sections: [Section] = []

    struct Machine: Codable {
        var processors: Int
        var model: String
        var memoryMiB: Int
        var kernel: String
        /// Average number of runnable threads in the minute before, and in the last minute of the run.
        var loadBefore: Double
        var loadAfter: Double
        /// Of the processor time that was wanted during the run, what the machine beneath this virtual one gave to
        /// others, in per cent. Until the run has ended, what /proc/stat said at its beginning.
        var stolen: Double
        private var wanted: Double

        static func present() -> Machine {
            var name = utsname()
            uname(&name)
            let kernel = withUnsafeBytes(of: name.release) {
                String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self)
            }
            let cpu = (try? String(contentsOfFile: "/proc/cpuinfo", encoding: .utf8)) ?? ""
            let model = cpu.split(separator: "\n").first { $0.hasPrefix("model name") }
                .flatMap { $0.split(separator: ":").last }
            let time = MachineTime()
            return Machine(
                processors: sysconf(Int32(_SC_NPROCESSORS_ONLN)),
                model: model.map { $0.trimmingCharacters(in: .whitespaces) } ?? "unknown",
                memoryMiB: Int(ProcessInfo.processInfo.physicalMemory >> 20), kernel: kernel,
                loadBefore: load(), loadAfter: 0, stolen: time.stolen, wanted: time.wanted)
        }

        /// Notes how the machine was until now.
        mutating func end() {
            loadAfter = Self.load()
            let now = MachineTime()
            stolen = (now.stolen - stolen) / max(1, now.wanted - wanted) * 100
        }

        static func load() -> Double {
            let text = (try? String(contentsOfFile: "/proc/loadavg", encoding: .utf8)) ?? ""
            return text.split(separator: " ").first.flatMap { Double($0) } ?? 0
        }
    }

    struct Section: Codable {
        /// As `--only` names it.
        var name: String
        var title: String
        /// What was done, in a sentence or two.
        var method: String
        var tables: [Table] = []
        var ratios: [Ratio] = []
        var plots: [Plot] = []

        /// The tables, followed by one for the ratios that have no goal.
        var allTables: [Table] {
            let rows = ratios.filter { $0.goal == nil }.map { [$0.name, figure($0.value), $0.rangeText] }
            return tables
                + (rows.isEmpty ? [] : [Table(columns: ["metric", "measured", "all rounds"], rows: rows)])
        }
    }

    struct Table: Codable {
        var columns: [String]
        var rows: [[String]] = []
    }

    /// One figure relative to another one of the same run, or an absolute one.
    struct Ratio: Codable {
        /// Stable: thresholds name it.
        var name: String
        var value: Double
        /// The smallest and the largest of all rounds; nil for one measurement.
        var range: [Double]?
        var goal: Double?
        /// Lower is better, so a goal or threshold is an upper bound.
        var isMost: Bool = false

        var isReached: Bool { goal.map { isMost ? value <= $0 : value >= $0 } ?? true }
        var goalText: String { goal.map { "\(isMost ? "≤" : "≥") \(figure($0))" } ?? "" }
        var rangeText: String { range?.map(figure).joined(separator: " to ") ?? "" }

        init(_ name: String, of rounds: [Double], goal: Double? = nil, isMost: Bool = false) {
            let sorted = rounds.filter(\.isFinite).sorted()
            self.name = name
            value = sorted.isEmpty ? 0 : sorted[sorted.count / 2].rounded(toPlaces: 3)
            range =
                sorted.count > 1
                ? [sorted[0], sorted[sorted.count - 1]].map { $0.rounded(toPlaces: 3) } : nil
            self.goal = goal
            self.isMost = isMost
        }
    }

    struct Plot: Codable {
        struct Series: Codable {
            var name: String
            var points: [[Double]]
            var isDots = false
            /// The x value of a point to circle.
            var circled: Double?
        }
        /// A vertical line with a word.
        struct Mark: Codable {
            var x: Double
            var text: String
        }
        var title: String
        var x: String
        var y: String
        var isLogarithmic = false
        var series: [Series]
        var marks: [Mark] = []
        /// If set, the x axis is logarithmic with these ticks, and the plot takes a third of the page width.
        var steps: [Double]?
    }

    var ratios: [Ratio] { sections.flatMap(\.ratios) }
    var goals: [Ratio] { ratios.filter { $0.goal != nil } }
}

/// A number for people: three digits that mean something, and a dash for what could not be measured.
func figure(_ value: Double) -> String {
    guard value.isFinite else { return "–" }
    return switch abs(value) {
    case 100...: "\(Int(value.rounded()))"
    case 10..<100: String(format: "%.1f", value)
    case 1..<10: String(format: "%.2f", value)
    default: String(format: "%.3f", value)
    }
}

func threadCount(_ count: Int) -> String { count == 1 ? "1 thread" : "\(count) threads" }

func median(_ values: [Double]) -> Double {
    let sorted = values.sorted()
    return sorted.isEmpty ? 0 : sorted[sorted.count / 2]
}

/// The median of several rounds, with the lowest and the highest.
func figureWithRange(_ values: [Double]) -> String {
    guard let lowest = values.min(), let highest = values.max() else { return "–" }
    if values.count == 1 { return figure(lowest) }
    return "\(figure(median(values))) (\(figure(lowest)) to \(figure(highest)))"
}
