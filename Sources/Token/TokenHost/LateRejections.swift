import ClusterModel
import OperationWire
import PKCS11
import RingLink
import Synchronization
import TokenOperations

// A rejection of input waits for a test of the HSM and a proof of the key, but an error does not. The caller of a slow
// HSM would receive only its occasional errors, take them for persistent, and use another HSM's result unchecked.

/// Kinds of input that each expire some time after their last insertion.
final class RecentInputKinds: Sendable {
    private let lifetime: Duration
    private let expiries = Mutex<[InputKind: ContinuousClock.Instant]>([:])
    /// Spares successful calls the lock.
    private let count = Atomic<Int>(0)

    init(lifetime: Duration) { self.lifetime = lifetime }

    var isEmpty: Bool { count.load(ordering: .relaxed) == 0 }

    func insert(_ kind: InputKind) { setExpiry(.now + lifetime, of: kind) }

    func remove(_ kind: InputKind) { setExpiry(nil, of: kind) }

    private func setExpiry(_ expiry: ContinuousClock.Instant?, of kind: InputKind) {
        expiries.withLock {
            $0[kind] = expiry
            count.store($0.count, ordering: .relaxed)
        }
    }

    func contains(_ kind: InputKind) -> Bool { expiries.withLock { $0[kind].map { .now < $0 } == true } }
}

extension DataWorker {
    /// How many further HSM operations a rejection can need.
    private static let operationsAfterRejection: Int64 = 4

    /// Call before the test of an HSM that has called the input invalid.
    func noteRejection(of kind: InputKind, _ client: DataClient) {
        let now: Int64 = RingClock.now()
        guard now - startedAt >= ModuleCalls.slowMilliseconds * 1_000_000 else { return }
        let isLate: Bool = now + Self.operationsAfterRejection * (now - startedAt) > deadline
        if isLate, service.rejectedValidInput.contains(kind) {
            // The caller must learn of this fault in time, or it would keep waiting for the HSM.
            inputTest = .failedRecently
        } else {
            if isLate { client.lateRejections.insert(kind) }
            service.saturation.announce()
        }
    }

    /// Whether the reply is an error of the HSM between late rejections, which must not count against it.
    func isOccasionalError(_ reply: OperationReply, to request: OperationRequest, _ client: DataClient)
        -> Bool
    {
        guard reply.isFailure, reply.reason == nil, !CKR.concernsInput(reply.returnValue),
            reply.origin == .module || reply.isUnsuitable(isKnownValue: false),
            !service.saturation.isFailing,
            let input = request.operation.untrustedInput
        else { return false }
        return client.lateRejections.contains(input.kind)
    }
}
