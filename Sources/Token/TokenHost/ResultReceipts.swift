import ClusterModel
import OperationWire
import RingLink
import Synchronization

// An application that sees two HSMs disagree must not be able to accuse either of them falsely. With each result that
// is compared, the token host therefore issues a receipt that only it can verify. The application returns the receipts
// of a disputed call, and each token host reports what its own HSM has computed.

/// Issues and redeems receipts, and holds the reports until the node collects them.
final class ResultReceipts: Sendable {
    /// What a receipt states.
    struct Content {
        /// Identifies the computation; empty if its keys cannot be identified across HSMs.
        var call: [UInt8]
        var result: ResultDigest
        /// The CKA_ID of the cluster key that the result comes from.
        var key: [UInt8]
        /// When the computation began, by `RingClock`.
        var since: Int64
        /// As in `Lineage`. Nil if they did not fit into the receipt.
        var otherMasterKeys: [[UInt8]]? = []
    }

    private struct Unchecked: Hashable {
        var key: [UInt8]
        var caller: ApplicationCaller
    }

    private struct State {
        /// With the time of each result. The limit applies per caller, so that one cannot displace another's.
        var reports: [ApplicationCaller?: [ResultReport: Int64]] = [:]
        var unchecked: [Unchecked: Int] = [:]
        var refusals: [RefusedCall] = []
    }

    /// Takes the place of the result if the HSM has rejected the input.
    static let rejection = ResultDigest(length: 0, hash: [])

    private static let lifetimeNanoseconds: Int64 = 30_000_000_000
    private static let reportsPerCaller = 16
    private static let entries = 256
    private static let hashBytes = 32

    private let endpoint: EndpointName
    private let secret = (0..<32).map { _ in UInt8.random(in: 0 ... .max) }
    private let state = Mutex(State())
    /// The keys whose rejections have been reported. It is cleared after a minute.
    private let rejections = Mutex<(keys: Set<[UInt8]>, until: Int64)>(([], .min))
    /// The same for refused calls.
    private let refusals = Mutex<(calls: Set<RefusedCall>, until: Int64)>(([], .min))

    init(endpoint: EndpointName) { self.endpoint = endpoint }

    func issue(_ content: Content) -> [UInt8] {
        var writer = ByteWriter(capacity: OperationLimits.receiptBytes)
        writer.write(UInt64(bitPattern: RingClock.now()))
        writer.write(UInt64(bitPattern: content.since))
        writer.write(UInt64(content.result.length))
        for field in [content.call, content.result.hash, content.key] { writer.write(field) }
        let others = content.otherMasterKeys ?? []
        let size = others.reduce(Self.hashBytes + writer.bytes.count + 1) {
            $0 + MemoryLayout<UInt32>.size + $1.count
        }
        let fits = content.otherMasterKeys != nil && size <= OperationLimits.receiptBytes
        writer.write(UInt8(fits ? 1 : 0))
        for key in others where fits { writer.write(key) }
        return tag(of: writer.bytes) + writer.bytes
    }

    /// The inner hash has a fixed length, so the outer one cannot be extended.
    private func tag(of bytes: [UInt8]) -> [UInt8] { SHA256.hash(secret + SHA256.hash(bytes)) }

    /// Reports a disputed result. Nil if this process has not issued the receipt, or has issued it too long ago.
    func redeem(_ receipt: [UInt8], isDisputed: Bool, for caller: ApplicationCaller) -> Content? {
        let bytes = Array(receipt.dropFirst(Self.hashBytes))
        // Hashing both sides again hides how much of a forged tag is right.
        guard tag(of: Array(receipt.prefix(Self.hashBytes))) == tag(of: tag(of: bytes)),
            let (content, time) = bytes.withUnsafeBytes({ try? Self.read($0) }),
            RingClock.now() - time < Self.lifetimeNanoseconds
        else { return nil }
        if isDisputed {
            let finding: ResultReport.Finding =
                content.call.isEmpty ? .suspect : .disputed(call: content.call, content.result)
            note(finding, content.key, by: caller, at: content.since)
            for key in content.otherMasterKeys ?? [] { note(.suspect, key, by: caller, at: content.since) }
        }
        return content
    }

    private static func read(_ bytes: UnsafeRawBufferPointer) throws(WireError) -> (Content, Int64) {
        var reader = ByteReader(bytes)
        let (time, since, length) = (try reader.uint64(), try reader.uint64(), try reader.uint64())
        let (call, hash) = (try reader.bytes(limit: hashBytes), try reader.bytes(limit: hashBytes))
        var content = Content(
            call: call, result: ResultDigest(length: Int(clamping: length), hash: hash),
            key: try reader.bytes(limit: OperationLimits.receiptBytes), since: Int64(bitPattern: since))
        let isComplete = try reader.byte() == 1
        var others: [[UInt8]] = []
        while reader.remaining > 0 { others.append(try reader.bytes(limit: OperationLimits.receiptBytes)) }
        content.otherMasterKeys = isComplete ? others : nil
        return (content, Int64(bitPattern: time))
    }

    func note(
        _ finding: ResultReport.Finding, _ key: [UInt8], by caller: ApplicationCaller?,
        at time: Int64 = RingClock.now()
    ) {
        let report = ResultReport(
            finding, on: endpoint, key: KeyIdentity(bytes: key)?.operation, caller: caller)
        state.withLock { state in
            guard state.reports.count < Self.entries,
                state.reports[caller]?.count ?? 0 < Self.reportsPerCaller
            else { return }
            state.reports[caller, default: [:]][report] = time
        }
    }

    func noteRejectedInput(for key: [UInt8]) {
        let now = RingClock.now()
        let isNew = rejections.withLock { rejections in
            if now >= rejections.until { rejections = ([], now + 60_000_000_000) }
            // Other reports without a caller must find room.
            return rejections.keys.count < Self.reportsPerCaller / 2 && rejections.keys.insert(key).inserted
        }
        if isNew { note(.rejectedInput, key, by: nil) }
    }

    /// Has the leader find out whether the HSM lacks the capability for an operation that it has failed.
    func noteFailure(of operation: OperationWire.Operation, _ reply: OperationReply) {
        let value = reply.returnValue
        guard reply.origin == .module, !reply.isInferred, let use = operation.use,
            CKR.mayShowLackOfCapability(value) || value == CKR.KEY_FUNCTION_NOT_PERMITTED,
            // A trial must not reveal that the padding was invalid.
            !operation.removesPadding || value != CKR.ARGUMENTS_BAD
        else { return }
        var call = RefusedCall(use, key: nil)
        if case .clusterKey(_, let key)? = operation.objects.first {
            call.key = KeyIdentity(bytes: key)?.operation
        }
        let now = RingClock.now()
        let isNew = refusals.withLock { refusals in
            if now >= refusals.until { refusals = ([], now + 60_000_000_000) }
            return refusals.calls.count < Self.reportsPerCaller && refusals.calls.insert(call).inserted
        }
        if isNew { state.withLock { if $0.refusals.count < Self.entries { $0.refusals.append(call) } } }
    }

    func noteUnchecked(_ key: [UInt8], by caller: ApplicationCaller) {
        state.withLock { state in
            var entry = Unchecked(key: key, caller: caller)
            // Beyond the limit, results are counted without their details.
            if state.unchecked[entry] == nil, state.unchecked.count >= Self.entries {
                entry = Unchecked(key: [], caller: ApplicationCaller(user: nil, source: nil))
            }
            state.unchecked[entry, default: 0] += 1
        }
    }

    /// The reports since the last call.
    func take() -> [ResultReport] {
        let (taken, now) = (state.withLock { exchange(&$0, with: State()) }, RingClock.now())
        let reports = taken.reports.values.joined().map { report, time in
            var report = report
            report.ageMilliseconds = (now - time) / 1_000_000
            return report
        }
        let refused: [ResultReport] = taken.refusals.map { call in
            var report = ResultReport(.rejectedInput, on: endpoint, key: nil)
            report.refusal = call
            return report
        }
        return reports + refused
            + taken.unchecked.map { entry, count in
                ResultReport(
                    .unchecked(count: count), on: endpoint, key: KeyIdentity(bytes: entry.key)?.operation,
                    caller: entry.caller)
            }
    }
}
