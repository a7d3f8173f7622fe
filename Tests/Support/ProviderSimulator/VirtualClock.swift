import ClusterModel
import PKCS11Provider

// The provider blocks its caller's thread. Here, blocking runs the events of the token hosts and the nodes instead.

// Sendable: a simulation runs on one thread.
final class VirtualClock: CallClock, @unchecked Sendable {
    /// The time of the cluster, which includes the application's pauses.
    private(set) var time: Int64
    private let cluster: any ModelCluster
    /// In the order of their times. Simultaneous events keep the order in which they were scheduled.
    private var events: [(time: Int64, action: () -> Void)] = []
    private var pausedTime: Int64 = 0
    private var pauses: [(start: Int64, length: Int64)] = []

    init(_ cluster: any ModelCluster, at time: Int64) { (self.cluster, self.time) = (cluster, time) }

    var isIdle: Bool { events.isEmpty }

    func now() -> Instant { Instant(nanoseconds: (time - pausedTime) * 1_000) }

    func sleep(nanoseconds: Int64) { wait(max(1, (nanoseconds + 999) / 1_000)) }

    func schedule(after delay: Int64, _ action: @escaping () -> Void) {
        let position = events.firstIndex { $0.time > time + delay } ?? events.count
        events.insert((time + delay, action), at: position)
    }

    /// Stops the application and its clock, while everything else continues.
    func pause(after delay: Int64, for length: Int64) {
        pauses.append((time + delay, length))
        pauses.sort { $0 < $1 }
    }

    /// Lets this much of the application's time pass, or less if the condition holds earlier.
    func wait(_ length: Int64, until isDone: () -> Bool = { false }) {
        let end = time - pausedTime + length
        while time - pausedTime < end, !isDone() {
            run(until: min(end + pausedTime, events.first?.time ?? .max, pauses.first?.start ?? .max))
            while let pause = pauses.first, pause.start <= time {
                pauses.removeFirst()
                run(until: time + pause.length)
                pausedTime += pause.length
            }
        }
    }

    private func run(until end: Int64) {
        while let event = events.first, event.time <= end {
            events.removeFirst()
            time = event.time
            cluster.run(until: time)
            event.action()
        }
        time = end
        cluster.run(until: end)
    }
}
