// Records which threads are inside the module, and since when. A request to a distant HSM may take many calls and a
// long time; only a single call that does not return is a hang.

import Glibc
import Synchronization

/// The calls into PKCS#11 modules that are in progress in this process.
package enum ModuleCalls {
    private final class Slot: @unchecked Sendable {
        // Safe: only the slot's own thread uses `filter` and `retry`.

        var filter: OperationFilter?
        var retry: OverloadRetry?
        /// When the call began, plus its allowance, in milliseconds; `.max` between calls.
        let start = Atomic<Int64>(.max)
        let function: Mutex<Function> = Mutex(.initialize)
    }

    /// How long the search for large primes may take before the hang limit starts to count.
    static let primeSearchMilliseconds: Int64 = 120_000

    /// Longer than the round trip to a distant HSM.
    package static let slowMilliseconds: Int64 = 150
    private static let slowCallObserver = Mutex<(@Sendable () -> Void)?>(nil)

    private static let slots = Mutex<[Slot]>([])
    /// When the latest call with an allowance returned.
    private static let allowanceEnd = Atomic<Int64>(0)
    /// Until when the HSM counts as overloaded.
    private static let overloadEnd: Atomic<Int64> = Atomic(0)
    private static let overloadMilliseconds: Int64 = 2_000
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
        let starts = callsInProgress.map(\.start)
        let now = Self.now()
        guard let oldest = starts.min(), starts.allSatisfy({ $0 <= now }) else { return 0 }
        return max(0, now - max(oldest, allowanceEnd.load(ordering: .relaxed)))
    }

    /// The function of the oldest call in progress.
    package static var oldestFunction: Function? {
        callsInProgress.min { $0.start < $1.start }?.slot.function.withLock { $0 }
    }

    private static var callsInProgress: [(start: Int64, slot: Slot)] {
        slots.withLock { $0 }.map { (start: $0.start.load(ordering: .acquiring), slot: $0) }
            .filter { $0.start != .max }
    }

    /// Has the calling thread of each slow call that succeeds run `observer`. Such a call shows that the HSM works,
    /// even if the request that it belongs to never ends in time.
    package static func observeSlowCalls(_ observer: @escaping @Sendable () -> Void) {
        slowCallObserver.withLock { $0 = observer }
    }

    /// Runs that observer, also for a series of quick calls that is slow as a whole.
    static func reportSlowProgress() { slowCallObserver.withLock { $0?() } }

    /// Applies a filter to the calls that this thread makes in `body`.
    package static func filtering<Value>(with filter: OperationFilter?, _ body: () -> Value) -> Value {
        let slot = ownSlot()
        slot.filter = filter
        defer { slot.filter = nil }
        return body()
    }

    /// Has the calls that this thread makes in `body` repeated while the HSM is overloaded.
    package static func retrying<Value>(with retry: OverloadRetry?, _ body: () -> Value) -> Value {
        let slot: Slot = ownSlot()
        slot.retry = retry
        defer { slot.retry = nil }
        return body()
    }

    static var retry: OverloadRetry? { ownSlot().retry }

    /// Whether a call of any thread has just failed with CKR_DEVICE_MEMORY although it needed no room for an object.
    package static var isOverloaded: Bool { now() < overloadEnd.load(ordering: .relaxed) }

    /// The filter of this thread.
    package static var filter: OperationFilter? { ownSlot().filter }

    static func admits(_ mechanism: MechanismType) -> Bool { ownSlot().filter?.admits(mechanism) ?? true }

    /// - Parameter call: Returns a CK_RV.
    @inline(__always)
    static func track(_ function: Function, allowance: Int64 = 0, _ call: () -> UInt) -> UInt {
        let (slot, start) = (ownSlot(), now())
        slot.function.withLock { $0 = function }
        slot.start.store(start + allowance, ordering: .relaxed)
        defer {
            if allowance > 0 { allowanceEnd.store(now(), ordering: .relaxed) }
            slot.start.store(.max, ordering: .releasing)
        }
        slot.filter?.willCall(function)
        let result = call()
        slot.filter?.didCall()
        let elapsed = now() - start
        if result == ReturnValue.deviceMemory.rawValue, !function.createsObject,
            function != .setAttributeValue
        {
            overloadEnd.store(start + elapsed + overloadMilliseconds, ordering: .relaxed)
        }
        // An HSM whose computations hang may still open sessions and read attributes.
        if result == 0, elapsed >= slowMilliseconds, function.computes || longestMilliseconds <= 2 * elapsed {
            reportSlowProgress()
        }
        return result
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

    static func now() -> Int64 {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC_COARSE, &time)
        return Int64(time.tv_sec) * 1_000 + Int64(time.tv_nsec) / 1_000_000
    }
}

extension Function {
    var computes: Bool {
        switch self {
        case .encrypt, .encryptUpdate, .decrypt, .decryptUpdate, .digest, .digestUpdate, .sign, .signUpdate,
            .signFinal,
            .signRecover, .verify, .verifyUpdate, .verifyFinal, .verifyRecover, .generateKey,
            .generateKeyPair,
            .wrapKey, .unwrapKey, .deriveKey, .generateRandom, .encryptFinal, .decryptFinal, .digestFinal:
            true
        default: false
        }
    }
}
