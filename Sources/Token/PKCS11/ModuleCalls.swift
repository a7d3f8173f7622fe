// Records which threads are inside the module, and since when. A request to a distant HSM may take many calls and a
// long time; only a single call that does not return is a hang.

import Glibc
import Synchronization

/// The calls into PKCS#11 modules that are in progress in this process.
package enum ModuleCalls {
    private final class Slot: Sendable {
        /// When the call began, plus its allowance, in milliseconds; `.max` between calls.
        let start = Atomic<Int64>(.max)
    }

    /// How long the search for large primes may take before the hang limit starts to count.
    static let primeSearchMilliseconds: Int64 = 120_000

    private static let slots = Mutex<[Slot]>([])
    /// When the latest call with an allowance returned.
    private static let allowanceEnd = Atomic<Int64>(0)
    private static let key: pthread_key_t = {
        var key = pthread_key_t()
        pthread_key_create(&key) { pointer in
            ModuleCalls.slots.withLock { $0.removeAll { Unmanaged.passUnretained($0).toOpaque() == pointer } }
        }
        return key
    }()

    /// The age of the oldest call in progress; 0 if there is none. Time spent beside a search for primes does not
    /// count, because some modules serve one call at a time.
    package static var longestMilliseconds: Int64 {
        let starts = slots.withLock { $0.map { $0.start.load(ordering: .acquiring) } }.filter { $0 != .max }
        let now = Self.now()
        guard let oldest = starts.min(), starts.allSatisfy({ $0 <= now }) else { return 0 }
        return max(0, now - max(oldest, allowanceEnd.load(ordering: .relaxed)))
    }

    @inline(__always)
    static func track<Result>(allowance: Int64 = 0, _ call: () -> Result) -> Result {
        let slot = ownSlot()
        slot.start.store(now() + allowance, ordering: .relaxed)
        defer {
            if allowance > 0 { allowanceEnd.store(now(), ordering: .relaxed) }
            slot.start.store(.max, ordering: .releasing)
        }
        return call()
    }

    private static func ownSlot() -> Slot {
        if let pointer = pthread_getspecific(key) {
            return Unmanaged<Slot>.fromOpaque(pointer).takeUnretainedValue()
        }
        let slot = Slot()
        slots.withLock { $0.append(slot) }
        pthread_setspecific(key, Unmanaged.passUnretained(slot).toOpaque())
        return slot
    }

    private static func now() -> Int64 {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC_COARSE, &time)
        return Int64(time.tv_sec) * 1_000 + Int64(time.tv_nsec) / 1_000_000
    }
}
