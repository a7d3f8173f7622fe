import ClusterModel
import OperationWire
import RingLink
import Synchronization
import TokenHostLink

// Enforces the node's `ServiceTerms`. The health page only advises clients, so each request is checked here as well.

/// Whether this token host may serve. Terms are set by one thread and read by all.
final class ServiceGate: Sendable {
    private let policy: KeyPolicyFile?
    private let isSuspended: Atomic<Bool>
    private let validUntil = Atomic<Int64>(.max)

    init(policy: KeyPolicyFile?, awaitsTerms: Bool) {
        self.policy = policy
        isSuspended = Atomic(awaitsTerms)
    }

    /// Applies to every request that starts after the call.
    func impose(_ terms: ServiceTerms) {
        policy?.require(terms.policyIndex)
        var end = terms.validUntil ?? .max
        // A restarted node does not know the confirmations of its previous run, which remain valid.
        let former = validUntil.load(ordering: .acquiring)
        if former != .max { end = max(end, former) }
        validUntil.store(end, ordering: .releasing)
        isSuspended.store(terms.isSuspended, ordering: .releasing)
    }

    /// Does not block.
    var isOpen: Bool {
        guard !isSuspended.load(ordering: .acquiring) else { return false }
        let end = validUntil.load(ordering: .acquiring)
        return end == .max || ServiceTerms.now < end
    }

    /// May read the key policy.
    var admitsRequests: Bool { isOpen && policy?.loadRequired() != false }
}

/// Passes requests to a worker while the gate is open. Otherwise the client is told to fail over.
final class GatedWorker: RingWorker {
    private let worker: DataWorker
    private let gate: ServiceGate
    private var hasRejected = false

    init(_ worker: DataWorker, behind gate: ServiceGate) {
        self.worker = worker
        self.gate = gate
    }

    var lastDeed: RingDeed? { hasRejected ? nil : worker.lastDeed }

    func willServe(in lane: RingLane) { worker.willServe(in: lane) }
    func didReply() { worker.didReply() }
    func finishLater(_ makeAnswer: (RingAnswer.Share) -> RingAnswer) -> Bool {
        worker.finishLater(makeAnswer)
    }

    func serve(
        _ request: UnsafeRawBufferPointer, from client: UInt64, deadline: Int64, into reply: inout [UInt8]
    ) {
        hasRejected = false
        if !gate.admitsRequests, var decoded = try? OperationRequest(decoding: request) {
            defer { decoded.wipe() }
            hasRejected = !decoded.operation.needsNoAccess
            if hasRejected {
                let answer = OperationReply(
                    number: decoded.number, returnValue: CKR.TOKEN_NOT_PRESENT, origin: .tokenHost)
                reply = (try? answer.encode()) ?? []
                return
            }
        }
        worker.serve(request, from: client, deadline: deadline, into: &reply)
    }
}

extension OperationWire.Operation {
    /// Releases resources, or shows an operator who is still connected.
    fileprivate var needsNoAccess: Bool {
        switch self {
        case .closeSession, .logOut, .cancel, .streamAbandon, .destroyObject, .clients, .report: true
        default: false
        }
    }
}
