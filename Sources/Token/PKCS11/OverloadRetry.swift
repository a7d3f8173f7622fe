// Creating a key takes dozens of calls, and an overloaded HSM may reject any of them. Starting again after each
// rejection would rarely reach the end, so the thread repeats only the rejected call.

import Glibc

/// Repeats the calls of one thread that the HSM rejects because of its load; see `ModuleCalls.retrying`.
package final class OverloadRetry {
    /// How long one call is repeated. A module may return the same value for causes that do not pass.
    private static let callMilliseconds: Int64 = 3_000
    private static let pauseMilliseconds: ClosedRange<Int64> = 4...64

    private let isBusy: (ReturnValue) -> Bool
    /// No call is repeated after this time.
    private var end: Int64

    /// - Parameter isBusy: Whether the module uses a value only for load, unlike CKR_DEVICE_MEMORY.
    package init(withinMilliseconds limit: Int64, isBusy: @escaping (ReturnValue) -> Bool) {
        self.isBusy = isBusy
        end = ModuleCalls.now() + limit
    }

    /// Runs `call`, which must have no effect if it is rejected, and repeats it if the thread does so.
    @inline(__always)
    static func run<Value>(_ call: () throws(PKCS11Error) -> Value) throws(PKCS11Error) -> Value {
        do throws(PKCS11Error) {
            return try call()
        } catch {
            guard let retry = ModuleCalls.retry else { throw error }
            return try retry.repeating(call, after: error)
        }
    }

    private func repeating<Value>(_ call: () throws(PKCS11Error) -> Value, after first: PKCS11Error)
        throws(PKCS11Error) -> Value
    {
        let limit: Int64 = min(end, ModuleCalls.now() + Self.callMilliseconds)
        var (latest, pause): (PKCS11Error, Int64) = (first, Self.pauseMilliseconds.lowerBound)
        while showsOverload(latest) {
            guard ModuleCalls.now() + pause < limit else {
                // The caller may try other ways, and each would wait as long.
                end = .min
                break
            }
            // Equal pauses could always end when the HSM's queue is full.
            usleep(UInt32(Int64.random(in: pause * 250...pause * 1_000)))
            pause = min(2 * pause, Self.pauseMilliseconds.upperBound)
            do throws(PKCS11Error) { return try call() } catch { latest = error }
        }
        throw latest
    }

    private func showsOverload(_ error: PKCS11Error) -> Bool {
        isBusy(error.returnValue) || error.returnValue == .deviceMemory && ModuleCalls.isOverloaded
    }
}

extension Function {
    package var createsObject: Bool {
        switch self {
        case .generateKey, .generateKeyPair, .createObject, .copyObject, .unwrapKey, .deriveKey: true
        default: false
        }
    }

    /// Whether it can be called again on its own after a failure, which is not so within an operation.
    var isRepeatable: Bool {
        switch self {
        case .wrapKey, .generateRandom, .destroyObject, .getAttributeValue, .setAttributeValue,
            .findObjectsInit:
            true
        default: createsObject
        }
    }
}
