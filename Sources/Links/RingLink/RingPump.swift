internal import Glibc
internal import Synchronization

// Waiting for replies on behalf of callers who must not block a thread, such as tasks. There is nothing on which one
// thread could sleep for the replies of several hosts, so it looks at them: first when the host has had most of the
// time that it usually takes, then at intervals that grow with their age. A fast answer is found fast, many at once are
// found in one look, and a slow HSM costs a few looks.

/// A request whose reply is found by polling.
package protocol PolledCall: AnyObject, Sendable {
    /// The reply is there or will never come.
    var isOver: Bool { get }
    /// The usual duration of a call, in nanoseconds; 0 if unknown.
    var expectedNanoseconds: Int64 { get }
    /// Checks that the host still exists.
    func check()
    /// Makes sure that the host has noticed a request that is late.
    func nudge()
    /// The reply of a call that is over.
    func take() throws(RingError) -> [UInt8]
}

/// Waits for replies. One thread for all of them, which ends when there is nothing to wait for.
package final class RingPump: Sendable {
    private struct Wait {
        var calls: [any PolledCall]
        /// All have to be over, not one of them.
        var isForAll: Bool
        var begin: Int64
        var end: Int64
        var done: @Sendable (Int?) -> Void
        /// When it is worth a look.
        var lookAt: Int64
    }
    private struct State {
        var waits: [Wait] = []
        var isRunning = false
        /// The thread sleeps until then.
        var sleepsUntil: Int64 = 0
    }

    private static let shortestPause: Int64 = 20_000
    private static let longestPause: Int64 = 1_000_000
    private static let idleLife: Int64 = 2_000_000_000
    /// The thread is woken for a new call when it would sleep longer than this.
    private static let bearable: Int64 = 60_000

    private let state = Mutex(State())
    private let word = WaitWord()

    /// A pump that has nothing to do.
    package init() {}

    /// Waits until one of the replies is there or its host is gone, and says which; nil when `end` comes first
    /// (nanoseconds of
    /// `RingClock`). `done` is called once, on the pump's thread, and must not block.
    package func wait(
        forAnyOf calls: [any PolledCall], until end: Int64, done: @escaping @Sendable (Int?) -> Void
    ) {
        wait(for: calls, isForAll: false, until: end, done: done)
    }

    /// The same until every reply is there or its host is gone: waking a caller costs as much as many a reply.
    package func wait(
        forAllOf calls: [any PolledCall], until end: Int64, done: @escaping @Sendable () -> Void
    ) {
        wait(for: calls, isForAll: true, until: end) { _ in done() }
    }

    private func wait(
        for calls: [any PolledCall], isForAll: Bool, until end: Int64,
        done: @escaping @Sendable (Int?) -> Void
    ) {
        let now = RingClock.now()
        let expected = calls.map(\.expectedNanoseconds).min() ?? 0
        let lookAt = now + Self.pause(expected / 4 * 3)
        let (starts, wakes) = state.withLock { state in
            state.waits.append(
                Wait(calls: calls, isForAll: isForAll, begin: now, end: end, done: done, lookAt: lookAt))
            defer { state.isRunning = true }
            return (!state.isRunning, state.sleepsUntil - lookAt > Self.bearable)
        }
        if starts {
            guard DetachedThread.start({ [self] in run() }) != 0 else { return }
            // Without a thread nobody would ever look.
            let waits = state.withLock { state in
                state.isRunning = false
                defer { state.waits = [] }
                return state.waits
            }
            for wait in waits { wait.done(nil) }
        } else if wakes {
            word.wake()
        }
    }

    /// A pause within the bounds.
    private static func pause(_ nanoseconds: Int64) -> Int64 {
        min(max(nanoseconds, shortestPause), longestPause)
    }

    private func run() {
        FinePoll.wakePunctually()
        var idleSince = RingClock.now()
        var looks = 0
        while true {
            let now = RingClock.now()
            looks += 1
            word.reset()
            var over: [(Wait, Int?)] = []
            let pause: Int64? = state.withLock { state in
                state.waits.removeAll { wait in
                    if looks % 64 == 0 { for call in wait.calls { call.check() } }
                    let isDue = wait.lookAt <= now
                    // One answer is seen in passing; all of many are worth looking for only when they may be there.
                    let position: Int? =
                        wait.isForAll
                        ? (isDue && wait.calls.allSatisfy(\.isOver) ? 0 : nil)
                        : wait.calls.firstIndex { $0.isOver }
                    guard position != nil || now >= wait.end else {
                        // Waking a host costs more than most looks, so it is done at the wait's own pace.
                        if isDue, now - wait.begin > RingCall.patience {
                            for call in wait.calls { call.nudge() }
                        }
                        return false
                    }
                    over.append((wait, position))
                    return true
                }
                for index in state.waits.indices where state.waits[index].lookAt <= now {
                    state.waits[index].lookAt = now + Self.pause((now - state.waits[index].begin) / 8)
                }
                guard state.waits.isEmpty else {
                    idleSince = now
                    let next = state.waits.reduce(Int64.max) { min($0, $1.lookAt, $1.end) }
                    let pause = max(next - now, Self.shortestPause)
                    state.sleepsUntil = now + pause
                    return pause
                }
                guard now - idleSince < Self.idleLife || !over.isEmpty else {
                    state.isRunning = false
                    state.sleepsUntil = 0
                    return nil
                }
                state.sleepsUntil = now + Self.idleLife
                return Self.idleLife
            }
            for (wait, position) in over { wait.done(position) }
            guard let pause else { return }
            word.sleep(until: now + pause)
        }
    }
}
