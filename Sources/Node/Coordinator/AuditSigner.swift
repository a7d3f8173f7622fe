import ClusterModel
import Foundation
import KeyCatalog
import ManagementModel
import NodeCore
import Synchronization
import TransportSecurity

// Signs the audit at intervals with a key in the HSMs, so that write access to the nodes' databases is not
// enough to change what was signed. The signature is a record itself; where nothing has happened since the last one,
// none is made.

/// Says when the leader signs. Called with every tick; costs nothing otherwise.
final class AuditSigner: Sendable {
    private enum Duty { case none, catchUp, sign }

    private let interval: Duration
    private let reader: AuditReader
    private let lastAt = Mutex<ContinuousClock.Instant?>(nil)
    private let run = SingleRun()

    init(interval: Duration, reader: AuditReader) {
        self.interval = interval
        self.reader = reader
    }

    func consider(_ node: Node, _ sign: @escaping @Sendable () async -> Void) {
        let duty = lastAt.withLock { lastAt -> Duty in
            guard node.isLeader else {
                lastAt = nil
                return .none
            }
            let now = ContinuousClock.now
            guard let last = lastAt else {
                lastAt = now
                return .catchUp
            }
            guard now - last >= interval else { return .none }
            lastAt = now
            return .sign
        }
        switch duty {
        case .none: break
        case .catchUp:
            let trail = node.catalog.audit
            Task { catchUp(trail) }
        case .sign: run.begin(sign)
        }
    }

    /// A new leader goes on with the time that has gone by: leaders that change often must not leave the audit without
    /// a signature.
    private func catchUp(_ trail: AuditTrail) {
        guard let since = reader.measures(trail).unsignedSince else { return }
        let waited = Duration.seconds(max(0, Clock.wallClockSeconds - since))
        lastAt.withLock { lastAt in
            if let last = lastAt { lastAt = last - min(waited, interval) }
        }
    }

    /// A CKA_EC_POINT on P-256 as a public key in PEM (RFC 5480, RFC 7468); nil for anything else.
    static func pem(_ point: [UInt8]) -> String? {
        let bare = ECPoint.bare(point)
        guard bare.count == 65, bare[0] == 0x04 else { return nil }
        let attribute = ObjectAttribute(CKA.EC_POINT, bare)
        return PublicKeyInfo([KeyTypeDescriptor.p256, attribute])?.pem
    }

    /// A pair on P-256 that signs and does nothing else.
    static var pair: ApplicationKey {
        ApplicationKey(
            mechanism: CKM.EC_KEY_PAIR_GEN, template: [ObjectAttribute(CKA.SIGN, true)],
            publicTemplate: [KeyTypeDescriptor.p256, ObjectAttribute(CKA.VERIFY, true)]
        ).completed()
    }
}

extension ClusterAccess {
    /// How long an endpoint may take to sign.
    fileprivate static let signingDeadline = Duration.seconds(10)

    /// Signs the last record, unless it is a valid signature of all others.
    func signAudit() async {
        let node = await onLoop { $0.snapshot }
        let trail = node.catalog.audit
        guard let last = trail.line(trail.next - 1), !Self.isSignature(last.record, by: node.catalog.auditKey)
        else {
            return
        }
        let key: ManagedKey
        do {
            key = try await auditKey(of: node)
        } catch {
            return logger.info("cannot create the audit log signing key yet: \(error.detail)")
        }
        guard let signature = await sign(ByteOrder.bigEndian(last.record.number) + last.hash, with: key)
        else {
            return logger.warning("no endpoint is available to sign the audit log")
        }
        _ = try? await change(
            .noteSignature(record: last.record.number, hash: last.hash, signature: signature),
            Identifier128.fresh())
    }

    /// Records can be added while an HSM signs. Earlier versions also recorded signatures without verifying them.
    private static func isSignature(_ record: AuditRecord, by key: ManagedKey?) -> Bool {
        guard record.action == AuditChain.signingAction else { return false }
        guard let signature = AuditChain.Signature(subject: record.subject, outcome: record.outcome),
            signature.record == record.number - 1
        else { return false }
        return key?.signatureKey?.verifies(signature.bytes, of: signature.message) != false
    }
}

extension ManagedKey {
    fileprivate var signatureKey: SignatureKey? {
        application?.publicAttributes.value(CKA.EC_POINT).flatMap(AuditSigner.pem).flatMap {
            SignatureKey(pem: $0)
        }
    }
}

extension ServicePart {
    /// The audit key, which is generated on first use.
    func auditKey(of node: Node) async throws(ManagementError) -> ManagedKey {
        if let key = node.catalog.auditKey { return key }
        let request = ClientRequest.objects(
            .generate(AuditSigner.pair), requestID: node.catalog.auditKeyRequest)
        return try await ask(request, requestID: nil, for: \.key)
    }

    /// The first signature of an HSM that is valid. A record cannot be withdrawn, so it is verified in software.
    func sign(_ message: [UInt8], with key: ManagedKey) async -> [UInt8]? {
        guard let request = key.signing(message), let publicKey = key.signatureKey else { return nil }
        // The caller may have waited for the HSMs to generate the key, so its view of them is out of date.
        let node: Node = await onLoop { $0.snapshot }
        let holders: [EndpointName] = reachable(node).filter { key.replicas[$0]?.isVerified == true }
        let time: Duration = ClusterAccess.signingDeadline
        let outcome = await handle.calls.perform(
            onFirstOf: holders, eachWithin: time, accepts: { $0.computed != nil }
        ) { name in
            let outcome: SocketTransport.Outcome = await call(name, request, within: time)
            guard case .success(.computed(let signature)) = outcome,
                !publicKey.verifies(signature, of: message)
            else {
                return outcome
            }
            handle.activity.results.record([ResultReport(.suspect, on: name, key: key.operation)])
            return .failure(EndpointFailure(.keyMismatch, detail: "its signature is invalid"))
        }
        return try? outcome.get().computed
    }
}
