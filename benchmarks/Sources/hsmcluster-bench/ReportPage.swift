// A report as one HTML file without anything from elsewhere: the tables, and the plots as SVG.

import Foundation

extension BenchReport {
    var html: String {
        var parts = [
            """
            <!doctype html>
            <html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width">
            <title>HSMCluster benchmarks</title><style>
            body{font:16px/1.5 system-ui,sans-serif;max-width:62rem;margin:2rem auto;padding:0 1rem;color:#1c2430}
            table{border-collapse:collapse;margin:1rem 0}td,th{padding:.25rem .7rem;border-bottom:1px solid #d8dde5;
            text-align:left;font-variant-numeric:tabular-nums}svg{width:100%;height:auto;margin:1rem 0}
            text{font:12px system-ui,sans-serif;fill:#465163}.miss{color:#a8321e;font-weight:600}
            </style></head><body><h1>HSMCluster benchmarks</h1>
            <p>\(Self.escape(date)); \(machine.processors) processors (\(Self.escape(machine.model))),
            \(machine.memoryMiB) MiB. Made by <code>\(Self.escape(commandLine))</code>.</p>
            """
        ]
        if !ratios.isEmpty {
            let rows = ratios.map { ratio in
                "<tr><td>\(Self.escape(ratio.name))</td><td>\(figure(ratio.value))</td>"
                    + "<td>\(ratio.range?.map(figure).joined(separator: " to ") ?? "")</td>"
                    + "<td>\(ratio.isMost ? "≤" : "≥") \(figure(ratio.goal))</td>"
                    + (ratio.isReached ? "<td>reached</td></tr>" : "<td class=miss>missed</td></tr>")
            }
            parts.append(
                "<h2>Goals</h2><table><tr><th>what</th><th>measured</th><th>all rounds</th><th>goal</th><th></th></tr>"
                    + rows.joined(separator: "\n") + "</table>")
        }
        for section in sections {
            parts.append("<h2>\(Self.escape(section.title))</h2><p>\(Self.escape(section.method))</p>")
            parts += section.plots.map(\.svg)
            for table in section.tables {
                func row(_ cells: [String], _ tag: String) -> String {
                    "<tr>" + cells.map { "<\(tag)>\(Self.escape($0))</\(tag)>" }.joined() + "</tr>"
                }
                parts.append(
                    "<table>" + row(table.columns, "th")
                        + table.rows.map { row($0, "td") }.joined(separator: "\n")
                        + "</table>")
            }
        }
        return parts.joined(separator: "\n") + "\n</body></html>\n"
    }

    static func escape(_ text: String) -> String {
        text.replacingOccurrences(of: "&", with: "&amp;").replacingOccurrences(of: "<", with: "&lt;")
            .replacingOccurrences(of: ">", with: "&gt;").replacingOccurrences(of: "\"", with: "&quot;")
    }
}

extension BenchReport.Plot {
    private static let colours = ["#2563a8", "#c2571a", "#2d8659", "#8a3fa0", "#7a6a12"]
    private static let (width, height) = (860.0, 340.0)
    private static let (left, right, bottom) = (64.0, 16.0, 46.0)
    /// Below the names of the series.
    private var top: Double { max(36, 14 + 15 * Double(series.count)) }

    /// Where values go on one axis.
    private struct Axis {
        let low: Double
        let high: Double
        let isLogarithmic: Bool

        init(_ values: [Double], isLogarithmic: Bool) {
            self.isLogarithmic = isLogarithmic
            let usable = isLogarithmic ? values.filter { $0 > 0 } : values
            let (least, most) = (usable.min() ?? 0, usable.max() ?? 1)
            low = isLogarithmic ? pow(10, floor(log10(least))) : min(0, least)
            high =
                isLogarithmic ? pow(10, ceil(log10(max(most, least * 1.01)))) : max(most, low + 1e-9) * 1.04
        }

        /// From 0 to 1.
        func place(_ value: Double) -> Double {
            guard isLogarithmic else { return (value - low) / (high - low) }
            return log10(max(value, low) / low) / log10(high / low)
        }

        var ticks: [Double] {
            if isLogarithmic {
                return stride(from: log10(low), through: log10(high) + 0.01, by: 1).map { pow(10, $0) }
            }
            let raw = (high - low) / 6
            let unit = pow(10, floor(log10(raw)))
            let step = unit * ([1.0, 2, 5, 10].first { $0 * unit >= raw } ?? 10)
            return Array(stride(from: (low / step).rounded(.up) * step, through: high, by: step))
        }
    }

    var svg: String {
        let points = series.flatMap(\.points)
        let across = Axis(points.map { $0[0] } + marks.map(\.x), isLogarithmic: false)
        let up = Axis(points.map { $0[1] }, isLogarithmic: isLogarithmic)
        func x(_ value: Double) -> Double {
            Self.left + across.place(value) * (Self.width - Self.left - Self.right)
        }
        func y(_ value: Double) -> Double {
            Self.height - Self.bottom - up.place(value) * (Self.height - top - Self.bottom)
        }
        func number(_ value: Double) -> String { String(format: "%.1f", value) }
        let (floor, end) = (Self.height - Self.bottom, Self.width - Self.right)
        var parts = [
            "<svg viewBox=\"0 0 \(Int(Self.width)) \(Int(Self.height))\" role=\"img\" xmlns=\"http://www.w3.org/2000/svg\">",
            "<title>\(BenchReport.escape(title))</title>",
            "<text x=\"\(Self.left)\" y=\"16\" style=\"font-weight:600\">\(BenchReport.escape(title))</text>",
        ]
        for tick in up.ticks {
            parts.append(
                "<path d=\"M\(Self.left) \(number(y(tick)))H\(end)\" stroke=\"#e3e7ed\"/>"
                    + "<text x=\"\(Self.left - 6)\" y=\"\(number(y(tick) + 4))\" text-anchor=\"end\">\(Self.label(tick))</text>"
            )
        }
        for tick in across.ticks {
            parts.append(
                "<text x=\"\(number(x(tick)))\" y=\"\(floor + 16)\" text-anchor=\"middle\">\(Self.label(tick))</text>"
            )
        }
        parts.append(
            "<text x=\"\(end)\" y=\"\(floor + 34)\" text-anchor=\"end\">\(BenchReport.escape(self.x))</text>"
                + "<text x=\"\(Self.left)\" y=\"30\">\(BenchReport.escape(self.y))</text>")
        for (index, one) in series.enumerated() {
            let colour = Self.colours[index % Self.colours.count]
            if one.isDots {
                let dots = one.points.map { "M\(number(x($0[0]))) \(number(y($0[1])))h0" }.joined()
                parts.append(
                    "<path d=\"\(dots)\" stroke=\"\(colour)\" stroke-width=\"3\" stroke-linecap=\"round\" opacity=\".6\"/>"
                )
            } else {
                let line = one.points.map { "\(number(x($0[0]))),\(number(y($0[1])))" }.joined(separator: " ")
                parts.append(
                    "<polyline points=\"\(line)\" fill=\"none\" stroke=\"\(colour)\" stroke-width=\"2\"/>")
            }
            parts.append(
                "<text x=\"\(end)\" y=\"\(16 + index * 15)\" text-anchor=\"end\" style=\"fill:\(colour)\">"
                    + "\(BenchReport.escape(one.name))</text>")
        }
        for mark in marks {
            parts.append(
                "<path d=\"M\(number(x(mark.x))) \(top)V\(floor)\" stroke=\"#a8321e\" stroke-dasharray=\"4 3\"/>"
                    + "<text x=\"\(number(x(mark.x) + 4))\" y=\"\(top + 12)\">\(BenchReport.escape(mark.text))</text>"
            )
        }
        return parts.joined(separator: "\n") + "\n</svg>"
    }

    private static func label(_ value: Double) -> String {
        value == value.rounded() && abs(value) < 1e7 ? "\(Int(value))" : String(format: "%g", value)
    }
}
