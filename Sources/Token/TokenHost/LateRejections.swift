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

    init(lifetime: Duration) { self.lifetime = lifetime }

    var isEmpty: Bool { expiries.withLock { $0.isEmpty } }

    func insert(_ kind: InputKind) { expiries.withLock { $0[kind] = .now + lifetime } }

    func remove(_ kind: InputKind) { expiries.withLock { $0[kind] = nil } }

    func contains(_ kind: InputKind) -> Bool { expiries.withLock { $0[kind].map { .now < $0 } == true } }
}

extension DataWorker {
    /// How many further HSM operations a rejection can need.
    private static let operationsAfterRejection: Int64 = 4

    /// Tests an HSM that has called the input invalid.
    func testAfterRejection(of input: UntrustedInput, _ client: DataClient) -> InputTest {
        let now: Int64 = RingClock.now()
        guard now - startedAt >= ModuleCalls.slowMilliseconds * 1_000_000 else {
            return testInput(like: input)
        }
        if now + Self.operationsAfterRejection * (now - startedAt) > deadline {
            // The caller must learn of this fault in time, or it would keep waiting for the HSM.
            guard !service.rejectedValidInput.contains(input.kind) else { return .rejected }
            client.lateRejections.insert(input.kind)
        }
        service.saturation.announce()
        return testInput(like: input)
    }

    /// Whether the reply is an error of the HSM between late rejections, which must not count against it.
    func isOccasionalError(_ reply: OperationReply, to request: OperationRequest, _ client: DataClient)
        -> Bool
    {
        guard reply.isFailure, reply.reason == nil, !CKR.concernsInput(reply.returnValue),
            reply.origin == .module || reply.origin.isUnsuitable(reply.returnValue),
            !service.saturation.isFailing,
            let input = request.operation.untrustedInput
        else { return false }
        return client.lateRejections.contains(input.kind)
    }
}
