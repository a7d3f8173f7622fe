import Foundation
import Glibc

// A call involves several processes and the kernel's network stack, so its CPU time is taken from the whole machine.

/// The processor time since boot, in clock ticks (proc(5)).
struct MachineTime {
    private let instant = ThreadLoad.now()
    private let busy: Double
    /// Time that the hypervisor gave to other virtual machines.
    let stolen: Double

    var wanted: Double { busy + stolen }

    init() {
        let text = (try? String(contentsOfFile: "/proc/stat", encoding: .utf8)) ?? ""
        let fields = text.prefix { $0 != "\n" }.split(separator: " ").dropFirst().map { Double($0) ?? 0 }
        // Fields 3 and 4 are idle time and I/O wait.
        busy = fields.count > 7 ? [0, 1, 2, 5, 6].reduce(0) { $0 + fields[$1] } : 0
        stolen = fields.count > 7 ? fields[7] : 0
    }

    /// CPU seconds per second.
    func busyProcessors(since earlier: MachineTime) -> Double {
        let seconds = Double(max(1, instant - earlier.instant)) / 1e9
        return (busy - earlier.busy) / Double(sysconf(Int32(_SC_CLK_TCK))) / seconds
    }
}
