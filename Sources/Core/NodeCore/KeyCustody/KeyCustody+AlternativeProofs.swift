import ClusterModel
import KeyCatalog

// Records the alternative proofs of master keys. A new key gets them before its activation if the HSMs respond in time.
// Other keys, including those of earlier releases, get them one at a time.

/// The leader's volatile state for this work.
struct AlternativeProofWork: Sendable {
    /// One request to each HSM that has the key.
    struct Round: Sendable {
        var functions: [AlternativeProof.Function]
        /// Includes the HSMs that cannot be asked at present.
        var holderCount: Int
        var awaited: Set<EndpointName>
        var reports: [AlternativeProofReport] = []
    }

    /// What the earlier rounds for a key have shown.
    struct History: Sendable {
        var rounds: Int = 0
        var retryAt: Instant
        /// By every HSM. The next leader asks again.
        var forbidden: [AlternativeProof.Function] = []
    }

    /// When each key that lacks a proof is due.
    private var queue: [OperationID: Instant] = [:]
    /// No key is due earlier, so the queue needs no search until then.
    private var earliestDue: Instant?
    var rounds: [KeyIdentity: Round] = [:]
    var histories: [KeyIdentity: History] = [:]

    mutating func enqueue(_ operation: OperationID, at due: Instant) {
        queue[operation] = due
        earliestDue = min(earliestDue ?? due, due)
    }

    mutating func dequeue(at now: Instant) -> OperationID? {
        guard let earliest = earliestDue, now >= earliest else { return nil }
        let first: (key: OperationID, value: Instant)? = queue.min { ($0.value, $0.key) < ($1.value, $1.key) }
        earliestDue = first?.value
        guard let first, now >= first.value else { return nil }
        queue[first.key] = nil
        return first.key
    }
}

extension AlternativeProofWork.Round {
    func proofs(for function: AlternativeProof.Function) -> [AlternativeProof] {
        reports.compactMap { $0.proofs.first { $0.function == function } }
    }

    /// The number of HSMs that may allow the function.
    func candidateCount(for function: AlternativeProof.Function) -> Int {
        holderCount - reports.count { $0.forbidden.contains(function) }
    }

    /// An HSM can be wrong in one function only, so a proof needs a second HSM wherever there is one.
    func agreedProof(for function: AlternativeProof.Function) -> AlternativeProof? {
        let all: [AlternativeProof] = proofs(for: function)
        let proved: [AlternativeProof] = reports.filter(\.isProved).flatMap(\.proofs).filter(all.contains)
        guard candidateCount(for: function) > 1 else { return proved.first }
        return (proved.isEmpty ? all : proved).first { proof in
            all.count { $0 == proof } > max(1, all.count / 2)
        }
    }
}

extension KeyCustody {
    /// Each round uses the key, and an HSM may limit its uses, so the pauses grow to about a day.
    private static let alternativeProofDoublings: Int = 13

    /// Call when a key's record or the endpoints have changed.
    mutating func queueAlternativeProofs(of operation: OperationID) {
        guard let key = catalog.keys[operation], key.state == .usable, let identity = key.generated?.identity,
            !missingAlternativeProofs(of: key).isEmpty
        else { return }
        alternativeProofs.enqueue(operation, at: alternativeProofs.histories[identity]?.retryAt ?? moment.now)
    }

    mutating func advanceAlternativeProofs() {
        guard commonVersion >= AlternativeProof.version, alternativeProofs.rounds.isEmpty,
            let operation = alternativeProofs.dequeue(at: moment.now)
        else { return }
        if let key = catalog.keys[operation], key.state == .usable { requestAlternativeProofs(of: key) }
    }

    /// Starts the first round for a pending key, and returns whether that is still in progress.
    mutating func awaitAlternativeProofs(of key: ManagedKey) -> Bool {
        guard commonVersion >= AlternativeProof.version, let identity = key.generated?.identity,
            alternativeProofs.histories[identity] == nil
        else { return false }
        if alternativeProofs.rounds[identity] == nil { requestAlternativeProofs(of: key) }
        return alternativeProofs.rounds[identity] != nil
    }

    private func missingAlternativeProofs(of key: ManagedKey) -> [AlternativeProof.Function] {
        guard key.countsAsMasterKey, !key.isDeleted, let generated = key.generated else { return [] }
        let settled: [AlternativeProof.Function] =
            (generated.alternativeProofs ?? []).map(\.function)
            + (alternativeProofs.histories[generated.identity]?.forbidden ?? [])
        return AlternativeProof.Function.allCases.filter { !settled.contains($0) && key.kind.permits($0) }
    }

    private mutating func requestAlternativeProofs(of key: ManagedKey) {
        let functions: [AlternativeProof.Function] = missingAlternativeProofs(of: key)
        guard !functions.isEmpty, let identity = key.generated?.identity, let expected = key.expectedProof
        else {
            return
        }
        let holders: [EndpointName] = key.verifiedEndpoints.filter { name in
            catalog.endpoints[name].map { $0.takesPart && $0.fault == nil } == true
        }
        let asked: [EndpointName] = holders.filter { known.canGiveCopies($0) }
        guard asked.count >= (holders.count > 1 ? 2 : 1) else { return }
        alternativeProofs.rounds[identity] = .init(
            functions: functions, holderCount: holders.count, awaited: Set(asked))
        for name in asked {
            call(name, .hsm(.alternativeProofs(expected, functions)), for: .alternativeProofs(name, identity))
        }
    }

    mutating func alternativeProofsAnswered(
        _ name: EndpointName, _ identity: KeyIdentity, _ result: Result<EndpointReply, EndpointFailure>
    ) {
        guard var round = alternativeProofs.rounds[identity] else { return }
        round.awaited.remove(name)
        if case .success(.hsm(.alternativeProofs(let report))) = result { round.reports.append(report) }
        if case .failure(let failure) = result, failure.kind == .keyMismatch {
            suspect(name, with: identity.operation)
        }
        alternativeProofs.rounds[identity] = round.awaited.isEmpty ? nil : round
        if round.awaited.isEmpty { conclude(round, of: identity) }
    }

    private mutating func conclude(_ round: AlternativeProofWork.Round, of identity: KeyIdentity) {
        let agreed: [AlternativeProof] = round.functions.compactMap(round.agreedProof)
        if !agreed.isEmpty {
            proposeUpkeep("proofs \(identity.operation)", .hsm(.recordAlternativeProofs(identity, agreed)))
        }
        if round.functions.contains(where: { Set(round.proofs(for: $0)).count > 1 }) {
            for name in catalog.keys[identity.operation]?.verifiedEndpoints ?? [] { suspect(name, with: nil) }
        }
        var history: AlternativeProofWork.History =
            alternativeProofs.histories[identity] ?? .init(retryAt: moment.now)
        history.retryAt =
            moment.now + settings.longestRetryPause
            * (1 << min(history.rounds, Self.alternativeProofDoublings))
        history.rounds += 1
        history.forbidden += round.functions.filter { round.candidateCount(for: $0) == 0 }
        alternativeProofs.histories[identity] = history
        // Also after a success, because the proposal may be lost.
        alternativeProofs.enqueue(identity.operation, at: history.retryAt)
    }
}

extension ManagedKey.Kind {
    fileprivate func permits(_ function: AlternativeProof.Function) -> Bool {
        switch self {
        case .master(_, _, let usage):
            return usage.contains(KeyUsage(permittedBy: [ObjectAttribute(function.use, true)]))
        case .application(let key):
            guard case .blockCipher? = key.kind?.descriptor.proof else { return false }
            return key.forReplicas.template.flag(function.use)
        }
    }
}
