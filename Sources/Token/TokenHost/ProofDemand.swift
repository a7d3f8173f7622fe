import ClusterModel
import OperationWire
import RingLink
import Synchronization

// Holds a reply back until `ReplicaProofs` has a verdict on the master key behind it.

/// The checks of master keys that must pass before the reply to a request is sent.
struct ProofDemand: Sendable {
    /// Each key with its `CKA.proofRule`.
    var replicas: [(key: [UInt8], rule: [UInt8])]
    var use: ProofSchedule.Use
    /// How the result is counted as unchecked once it is released.
    var counted: (key: [UInt8], caller: ApplicationCaller)?
    /// The multi-part operation that ends if the result is withheld.
    var stream: StreamNumber?
    /// The caller has asked a second HSM, and would use its result alone if this one failed.
    var isCompared: Bool = false

    /// Nil if the result has to wait for a check.
    func verdict(from proofs: ReplicaProofs) -> ProofSchedule.Verdict? {
        for (key, _) in replicas {
            let verdict: ProofSchedule.Verdict? = proofs.verdict(on: key, for: use)
            guard verdict == .usable else { return verdict }
        }
        return .usable
    }

    func awaitVerdict(from proofs: ReplicaProofs, completion: @escaping ReplicaProofs.Completion) {
        // The verdicts are collected in turn, but the checks run together.
        for (key, rule) in replicas.dropFirst() where proofs.verdict(on: key, for: use) == nil {
            proofs.willUse(key, rule: rule, function: nil, isCompared: false)
        }
        awaitVerdict(from: proofs, position: 0, completion: completion)
    }

    private func awaitVerdict(
        from proofs: ReplicaProofs, position: Int, completion: @escaping ReplicaProofs.Completion
    ) {
        guard position < replicas.count else { return completion(.usable) }
        proofs.awaitVerdict(on: replicas[position].key, rule: replicas[position].rule, for: use) { verdict in
            guard verdict == .usable else { return completion(verdict) }
            awaitVerdict(from: proofs, position: position + 1, completion: completion)
        }
    }
}

extension DataFunction {
    /// The proof that resembles this use of a key.
    var alternativeProof: AlternativeProof.Function? {
        switch self {
        case .encrypt: .cbcEncryption
        case .decrypt: .decryption
        case .sign, .verify: .cmac
        case .signRecover, .verifyRecover, .digest: nil
        }
    }
}

extension OperationReply.Body {
    /// False for attributes that do not depend on the key's value.
    var hasResult: Bool {
        guard case .attributes(let results) = self else { return true }
        return results.contains {
            ($0.type == CKA.VALUE || $0.type == CKA.CHECK_VALUE) && $0.value?.isEmpty == false
        }
    }
}

extension DataService {
    /// The error that replaces the reply to request `number`; nil if the result is released.
    func rejection(of number: UInt64, _ demand: ProofDemand, _ verdict: ProofSchedule.Verdict)
        -> OperationReply?
    {
        guard verdict != .usable else {
            if let (key, caller) = demand.counted { receipts.noteUnchecked(key, by: caller) }
            return nil
        }
        if verdict != .damaged, demand.isCompared { return .overloadNotice(number: number) }
        if verdict == .pending { return .pendingProof(number: number) }
        var reply = OperationReply(number: number, returnValue: CKR.DEVICE_ERROR, origin: .tokenHost)
        let cause: String =
            verdict == .damaged
            ? "the master key has failed its check on \(endpoint)"
            : "\(endpoint) is busy or cannot prove the master key"
        reply.reason = "\(cause), and no second HSM is available; run 'hsmcluster endpoints check'"
        return reply
    }
}

/// A reply that waits for a `ProofDemand` after its worker has moved on.
final class WithheldReply: Sendable {
    /// Without its body.
    private let reply: OperationReply
    private let usage: CallUsage
    private let demand: ProofDemand
    private let client: DataClient
    private let bytes: Mutex<[UInt8]>

    /// Takes the encoded reply out of `bytes`, so that only one copy has to be wiped.
    init(
        _ bytes: inout [UInt8], encoding reply: OperationReply, _ usage: CallUsage, of client: DataClient,
        until demand: ProofDemand
    ) {
        self.bytes = Mutex(exchange(&bytes, with: []))
        self.reply = OperationReply(
            number: reply.number, returnValue: reply.returnValue, origin: reply.origin)
        self.usage = usage
        self.client = client
        self.demand = demand
    }

    deinit { bytes.withLock { $0.zero() } }

    func sendAfterProof(through answer: RingAnswer, _ service: DataService) {
        demand.awaitVerdict(from: service.proofs) { [self] verdict in
            let rejection: OperationReply? = service.rejection(of: reply.number, demand, verdict)
            service.count(usage, endingWith: rejection ?? reply, for: client)
            guard let rejection else { return bytes.withLock { answer.give($0) } }
            let encoded: [UInt8] = (try? rejection.encode()) ?? []
            guard let stream = demand.stream else { return answer.give(encoded) }
            // Closing the stream's session calls the module, which may block.
            try? OwnedThread.start { [client] in
                client.removeStream(stream)
                answer.give(encoded)
            }
        }
    }
}
