import ClusterModel
import OperationWire
import PKCS11
import RingLink

// The token host's part in comparing results between HSMs. The caller compares. The token host identifies each
// computation for its receipt, and counts or refuses master key results that the caller does not compare.

/// Identifies a key, or a computation, on every HSM.
struct Lineage {
    /// The CKA_ID of the cluster key that it comes from; empty if that is not known.
    var key: [UInt8]
    var isMasterKey: Bool
    /// Nil if a key that has no lineage is involved.
    var digest: [UInt8]?
    /// Set if the key, or the key that the computation creates or reads, is a DES key.
    var desKeyType: UInt64?
    /// When the HSM began to compute it, by `RingClock`. A key can outlive the fault that made it wrong.
    var since = RingClock.now()
    /// The further master keys that it comes from, as when one card key wraps another.
    var otherMasterKeys: [[UInt8]] = []

    var keys: [[UInt8]] { [key] + otherMasterKeys }

    func content(of result: ResultDigest, call: [UInt8]?) -> ResultReceipts.Content {
        ResultReceipts.Content(
            call: call ?? [], result: result, key: key, since: since, otherMasterKeys: otherMasterKeys)
    }
}

extension DataWorker {
    /// Nil if the operation involves no key.
    /// - Parameter needsDigest: False saves the hash.
    func lineage(of operation: OperationWire.Operation, _ client: DataClient, needsDigest: Bool = true)
        -> Lineage?
    {
        let keys: [Lineage?] = operation.objects.map { keyLineage($0, client) }
        let known = keys.compactMap { $0 }
        guard !keys.isEmpty else { return nil }
        var lineage =
            known.first(where: \.isMasterKey) ?? known.first ?? Lineage(key: [], isMasterKey: false)
        let digests = known.compactMap(\.digest)
        // A report names one key. Damage to the replica of another must not count against the HSM.
        let isEvidence =
            needsDigest && digests.count == keys.count && known.allSatisfy { $0.key == lineage.key }
            && !operation.dependsOnParity(keyCount: keys.count) { keys[$0]?.desKeyType }
        lineage.digest = isEvidence ? operation.digest(with: digests) : nil
        lineage.since = known.map(\.since).min() ?? lineage.since
        for other in known.dropFirst() where other.isMasterKey {
            let added = other.keys.filter { !lineage.keys.contains($0) }
            lineage.otherMasterKeys += added
        }
        switch operation {
        case .derive(_, _, let template), .deriveValue(_, _, let template), .unwrap(_, _, _, let template):
            lineage.desKeyType = template.desKeyType
        default: break
        }
        return lineage
    }

    private func keyLineage(_ reference: ObjectReference, _ client: DataClient) -> Lineage? {
        guard case .clusterKey(_, let identifier) = reference else {
            return client.owned(reference)?.lineage
        }
        let rules: [ObjectAttribute] = policyEntry(of: identifier)
        return Lineage(
            key: identifier, isMasterKey: rules.flag(CKA.masterKeyRule) || rules.flag(CKA.checkedRule),
            digest: identifier, since: startedAt)
    }

    /// The lineage that the keys which an operation creates keep. Only secret keys from a master key have one.
    func lineage(ofKeyMadeBy operation: OperationWire.Operation, _ client: DataClient) -> Lineage? {
        if case .copyObject(.clusterKey, _) = operation { return nil }
        if case .unwrap(_, _, _, let template) = operation,
            template.flattened.number(CKA.CLASS) != CKO.SECRET_KEY
        {
            return nil
        }
        guard lineage(of: operation, client, needsDigest: false)?.isMasterKey == true else { return nil }
        return lineage(of: operation, client)
    }

    /// The master key behind a request whose caller does not compare results; nil if that needs no action.
    func uncheckedKey(of request: OperationRequest, _ client: DataClient) -> Lineage? {
        guard request.check == nil,
            request.operation.objects.contains(where: { keyLineage($0, client)?.isMasterKey == true }),
            (service.policy?.current.resultChecks?.masterKeys ?? .off) != .off,
            let lineage = lineage(of: request.operation, client, needsDigest: false),
            // The node counts its own.
            !client.isNode(among: service.nodes)
        else { return nil }
        // A master key's attributes are not computed.
        if case .getAttributes(.clusterKey, _) = request.operation { return nil }
        return lineage
    }

    /// Lets the check of a master key run while the HSM computes the result that will wait for it.
    func prepareProof(for request: OperationRequest, _ client: DataClient) {
        let (reference, function): (ObjectReference, AlternativeProof.Function?)
        switch request.operation {
        case .derive(let base, _, _), .deriveValue(let base, _, _):
            (reference, function) = (base, .derivation)
        case .data(let used, let key?, _, _, _), .streamBegin(_, let used, let key?, _):
            (reference, function) = (key, used.alternativeProof)
        default: return
        }
        guard case .clusterKey(CKO.SECRET_KEY, let key) = reference, let rule = proofRule(of: key),
            (service.policy?.current.resultChecks?.masterKeys ?? .off) == .preferred,
            !client.isNode(among: service.nodes)
        else { return }
        service.proofs.willUse(key, rule: rule, function: function, isCompared: request.check != nil)
    }

    /// Runs a step of a multi-part operation. If it gives an unchecked master key result, that waits for a proof.
    /// - Parameter isLast: The step ends the operation. Before that, a MAC has no output.
    func withProof(
        of stream: DataStream, _ number: StreamNumber, isLast: Bool, _ client: DataClient,
        _ step: () throws -> [UInt8]
    ) throws -> [UInt8] {
        if stream.isUnchecked { try admitUnchecked() }
        guard let lineage = stream.lineage, mayBeUnchecked(stream) else { return try step() }
        let isCipher = stream.function == .encrypt || stream.function == .decrypt
        if stream.usesStoredKey, isCipher != isLast, let rule = proofRule(of: lineage.key) {
            service.proofs.willUse(
                lineage.key, rule: rule, function: DataFunction(stream.function).alternativeProof,
                isCompared: false)
        }
        let output = try step()
        // An operation without any output still has a result, such as a valid MAC.
        guard !output.isEmpty || isLast && !stream.hasResult else { return output }
        let isCounted = !exchange(&stream.hasResult, with: true) && stream.isUnchecked
        demandProof(
            of: lineage.keys, usedAt: lineage.since, provedAfter: stream.usesStoredKey ? startedAt : nil,
            countedFor: isCounted ? client : nil)
        demand?.stream = number
        return output
    }

    /// Whether a stream uses a master key, and no second HSM may confirm its results.
    func mayBeUnchecked(_ stream: DataStream) -> Bool {
        guard let lineage = stream.lineage, lineage.isMasterKey else { return false }
        // A caller that loses its second stream says so only once.
        return stream.isUnchecked || service.proofs.wasUnchecked(lineage.key, since: lineage.since)
    }

    private func proofRule(of key: [UInt8]) -> [UInt8]? { policyEntry(of: key).value(CKA.proofRule) }

    /// Throws if the configuration allows no unchecked master key result.
    func admitUnchecked() throws(DataRefusal) {
        guard service.policy?.current.resultChecks?.masterKeys != .required else {
            throw DataRefusal(.deviceError, "resultChecks requires a second HSM to confirm this result")
        }
    }

    /// Takes a receipt back. A node counts its own unchecked results, and sends only the key's CKA_ID.
    func redeem(_ receipt: [UInt8], isDisputed: Bool, _ client: DataClient) throws {
        if KeyIdentity(bytes: receipt) != nil, client.isNode(among: service.nodes) {
            // The API derives card keys.
            if let rule = proofRule(of: receipt) {
                service.proofs.willUse(receipt, rule: rule, function: .derivation, isCompared: false)
            }
            return demandProof(of: [receipt], usedAt: startedAt)
        }
        guard
            let content = service.receipts.redeem(
                receipt, isDisputed: isDisputed, for: client.caller(among: service.nodes))
        else { throw DataRefusal(.argumentsBad) }
        guard !isDisputed else { return }
        guard let others = content.otherMasterKeys else {
            throw DataRefusal(.deviceError, "a result that comes from so many master keys needs a second HSM")
        }
        let (keys, isResult) = ([content.key] + others, content.result != ResultReceipts.rejection)
        if isResult { try admitUnchecked() }
        demandProof(of: keys, usedAt: content.since, countedFor: isResult ? client : nil)
        for key in keys { service.proofs.noteUnchecked(key) }
    }

    /// A damaged replica rejects correct input, and no second HSM may be available to contradict it. The token host
    /// proves a master key, and the leader has the proofs of the other keys.
    /// - Parameter isCompared: The caller asks a second HSM, and returns the receipt if that is absent. Older providers
    ///   do not, so the rejection still waits for a recent proof.
    func excludeDamage(to lineage: Lineage?, before reply: inout OperationReply, isCompared: Bool) {
        guard CKR.blamesInput(reply.returnValue), let lineage, !lineage.key.isEmpty else { return }
        guard lineage.isMasterKey else { return service.receipts.noteRejectedInput(for: lineage.key) }
        demandProof(of: lineage.keys, usedAt: lineage.since, provedAfter: isCompared ? .min : nil)
        // With `masterKeys: off`, the configuration asks for no confirmation.
        demand?.use.isOptional =
            isCompared || (service.policy?.current.resultChecks?.masterKeys ?? .off) == .off
        if isCompared {
            reply.receipt = service.receipts.issue(lineage.content(of: ResultReceipts.rejection, call: nil))
        }
    }

    /// Makes the reply to the current request wait for a recent check of each replica.
    /// - Parameters:
    ///   - provedAfter: The check must also have ended after this time, which is `since` by default.
    ///   - client: For whom the result is counted as unchecked.
    func demandProof(
        of keys: [[UInt8]], usedAt since: Int64, provedAfter: Int64? = nil,
        countedFor client: DataClient? = nil
    ) {
        let now = RingClock.now()
        let use = ProofSchedule.Use(
            beganAt: since, provedAfter: max(provedAfter ?? since, startedAt - ProofSchedule.recent),
            waitsUntil: now + max(0, deadline - now) / 4 * 3)
        demand = ProofDemand(
            replicas: keys.compactMap { key in proofRule(of: key).map { (key, $0) } }, use: use,
            counted: client.map { (keys[0], $0.caller(among: service.nodes)) })
    }

    /// Whether a session key must wait for a proof before it becomes a token key. That cannot be taken back, and
    /// nothing has checked a key whose fingerprint the HSM does not compute.
    func awaitsProof(toStore reference: ObjectReference, _ request: OperationRequest, _ client: DataClient)
        throws -> Bool
    {
        guard client.owned(reference)?.hasFingerprint == false,
            let lineage = uncheckedKey(of: request, client)
        else { return false }
        try admitUnchecked()
        demandProof(of: lineage.keys, usedAt: lineage.since)
        guard demand?.verdict(from: service.proofs) == .usable else {
            // This reply has no result. The caller asks again, for as long as it waits for any change.
            demand?.use.isOptional = true
            return true
        }
        demand = nil
        service.receipts.noteUnchecked(lineage.key, by: client.caller(among: service.nodes))
        return false
    }

    /// Empty unless the request is compared and has a result.
    func receipt(for body: OperationReply.Body, of request: OperationRequest, _ client: DataClient) -> [UInt8]
    {
        guard request.check != nil, request.operation.givesResult, request.operation.isComparable,
            let lineage = lineage(of: request.operation, client)
        else { return [] }
        guard let result = body.digest(ofDESKey: lineage.desKeyType != nil) else {
            // A check value without the key's value is not compared, so the caller asks for a proof.
            return body.hasResult
                ? service.receipts.issue(lineage.content(of: ResultDigest(of: []), call: nil)) : []
        }
        return service.receipts.issue(lineage.content(of: result, call: lineage.digest))
    }
}
