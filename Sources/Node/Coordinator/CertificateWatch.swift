import ClusterModel
import Dispatch
import Logging
import ManagementModel
import Synchronization
import TokenHostLink
import TransportSecurity

// Certificates end while a node goes on for years. It takes renewed files up by itself, and says in good time when they
// end.

/// Looks after a node's certificate, key and authority.
final class CertificateWatch: Sendable {
    /// What the watch does, and whom it asks.
    struct Duties: Sendable {
        /// Reads the files anew, or says why they cannot be used.
        var reload: @Sendable () throws -> Void
        var validity: @Sendable () -> CertificateValidity
        /// If this node leads, lets another one lead, and returns true.
        var handOver: @Sendable () -> Bool
    }

    private struct State {
        /// What the files were when they were last read.
        var taken: [[UInt64]?]
        /// What they were at the last look.
        var seen: [[UInt64]?]
        var toldAt = Int64.min
        var handedOverAt = Int64.min
    }

    /// How often the files are looked at.
    private static let period = DispatchTimeInterval.seconds(5)
    private static let day: Int64 = 86_400
    /// How often a leader whose certificate has expired lets another node lead, in seconds: perhaps no other's is
    /// better.
    private static let handoverPause: Int64 = 600

    private let node: NodeID
    private let files: [String]
    private let logger: Logger
    private let state: Mutex<State>
    private let queue = DispatchQueue(label: "hsmcluster.certificates", qos: .utility)

    /// To be made before the files are read.
    init(node: NodeID, files: [String], logger: Logger) {
        self.node = node
        self.files = files
        self.logger = logger
        let stamps = files.map(SystemFile.fingerprint)
        state = Mutex(State(taken: stamps, seen: stamps))
    }

    /// Looks now and then for as long as somebody holds the watch.
    func begin(_ duties: Duties) {
        queue.asyncAfter(deadline: .now() + Self.period) { [weak self] in
            self?.look(duties, at: Clock.wallClockSeconds)
            self?.begin(duties)
        }
    }

    func look(_ duties: Duties, at now: Int64) {
        if areRenewed {
            do {
                try duties.reload()
                let end = Timestamp.text(secondsSince1970: duties.validity().endsAt)
                logger.notice("loaded the renewed certificate, valid until \(end)")
            } catch {
                logger.error(
                    "cannot load the changed certificate files; keeping the previous certificate: \(error)"
                )
            }
        }
        let validity = duties.validity()
        let warnings = validity.warnings(of: node, at: now)
        if !warnings.isEmpty, isDue(\.toldAt, every: Self.day, at: now) {
            for warning in warnings { logger.warning("\(warning)") }
        }
        // Links that stand hold, but nobody can make a new one to this node. As long as it leads, a node that was
        // restarted has no leader.
        if validity.endsAt <= now, isDue(\.handedOverAt, every: Self.handoverPause, at: now),
            !duties.handOver()
        {
            state.withLock { $0.handedOverAt = .min }
        }
    }

    /// True once for new files, as soon as nobody writes them any more.
    private var areRenewed: Bool {
        let stamps = files.map(SystemFile.fingerprint)
        return state.withLock { state in
            defer { state.seen = stamps }
            guard stamps != state.taken, stamps == state.seen else { return false }
            state.taken = stamps
            return true
        }
    }

    private func isDue(_ last: WritableKeyPath<State, Int64> & Sendable, every pause: Int64, at now: Int64)
        -> Bool
    {
        state.withLock { state in
            guard state[keyPath: last] == .min || now - state[keyPath: last] >= pause else { return false }
            state[keyPath: last] = now
            return true
        }
    }
}

extension CertificateValidity {
    func expiries(of node: NodeID, at now: Int64) -> [CredentialExpiry] {
        let authority = CredentialExpiry(.authority, "\(node)", expiresAt: authorityEndsAt)
        // Renewing a certificate that lasts as long as its CA would not help.
        if authority.isDue(at: now), endsAt >= authorityEndsAt { return [authority] }
        return [CredentialExpiry(.node, "\(node)", expiresAt: endsAt), authority]
    }

    func warnings(of node: NodeID, at now: Int64) -> [String] {
        expiries(of: node, at: now).filter { $0.isDue(at: now) }.map { $0.warning(at: now) }
    }
}
