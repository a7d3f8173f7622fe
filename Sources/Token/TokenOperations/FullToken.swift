// CKR_DEVICE_MEMORY means either that an HSM is full or that it is overloaded. An overloaded HSM rejects any kind of
// call at times, whereas a full one rejects every new object and nothing else.

import ClusterModel
import Glibc
import PKCS11

extension TokenOperator {
    private static let attemptsWhenFull = 4
    private static let pauseMicroseconds: ClosedRange<UInt32> = 10_000...60_000

    /// Runs `body`, repeatedly if the token has no memory for a new object, and then reports the token as full.
    func detectingFullToken<Value>(during action: String, _ body: () throws -> Value) throws -> Value {
        var attempts = 0
        while true {
            do {
                return try body()
            } catch let error as PKCS11Error where error.isLackOfRoom {
                attempts += 1
                cache.sharedWrappingKeys.destroyAllKeys(in: &session)
                for _ in 0..<attempts { _ = try session.randomBytes(1) }
                guard attempts == Self.attemptsWhenFull else {
                    // Equal pauses could always end when the HSM's queue is full.
                    usleep(.random(in: Self.pauseMicroseconds))
                    continue
                }
                if error.returnValue == .deviceMemory, ModuleCalls.isOverloaded { throw error }
                cache.wasFull.store(true, ordering: .relaxed)
                throw EndpointFailure.full("\(action): \(error)")
            }
        }
    }
}

extension PKCS11Error {
    fileprivate var isLackOfRoom: Bool {
        function.createsObject
            && [CKR.DEVICE_MEMORY, CKR.TOKEN_RESOURCE_EXCEEDED].contains(
                ModuleFailures.current.portable(UInt64(returnValue.rawValue)))
    }
}
