// Keeps `CertificateUses` in the state directory, so that a client that seldom connects is known after a restart.

import ClusterModel
import Dispatch
import Foundation
import Logging
import ManagementModel
import Synchronization
import TokenHostLink

/// Safe to use from any thread. Only `init` and `save` wait for the disk.
final class CertificateUseStore: Sendable {
    private static let period = DispatchTimeInterval.seconds(5)

    private let path: String
    private let logger: Logger
    private let uses: Mutex<CertificateUses>
    private let file: Mutex<(content: CertificateUses, hasFailed: Bool)>

    /// `earlier` are the certificates that previous versions recorded, without addresses, in the audit spool.
    init(directory: String, earlier: [CertificateID: Int64], logger: Logger) {
        let path = directory + "/client-certificates.json"
        (self.path, self.logger) = (path, logger)
        var (stored, current) = (CertificateUses(), CertificateUses())
        if SystemFile.fingerprint(path) == nil {
            for (certificate, end) in earlier.sorted(by: { $0.value < $1.value }) {
                current.record(certificate, expiresAt: end, from: "", isNew: true, at: 0)
            }
        } else {
            do {
                stored = try JSONDecoder().decode(
                    CertificateUses.self, from: Data(SystemFile.read(path, bound: 64 << 20)))
                current = stored
            } catch {
                logger.warning("cannot read \(path); each certificate is tracked again from its next use")
            }
        }
        current.prune(at: Clock.wallClockSeconds)
        uses = Mutex(current)
        file = Mutex((stored, false))
        scheduleSave()
    }

    func record(_ certificate: CertificateID, expiresAt: Int64, from host: String, isNew: Bool) {
        let now = Clock.wallClockSeconds
        uses.withLock { $0.record(certificate, expiresAt: expiresAt, from: host, isNew: isNew, at: now) }
    }

    func expiry(of holder: String, at host: String) -> Int64? {
        uses.withLock { $0.expiry(of: holder, at: host) }
    }

    func expiries(except revoked: Set<CertificateID>) -> [CredentialExpiry] {
        uses.withLock { $0 }.expiries(except: revoked)
    }

    func save() {
        file.withLock { file in
            let current = uses.withLock {
                $0.prune(at: Clock.wallClockSeconds)
                return $0
            }
            guard current != file.content else { return }
            do {
                try SystemFile.replace(path, with: [Array(JSONEncoder().encode(current))], durably: true)
                file = (current, false)
            } catch {
                if !file.hasFailed { logger.warning("cannot write \(path): \(error)") }
                file.hasFailed = true
            }
        }
    }

    private func scheduleSave() {
        DispatchQueue.global(qos: .utility).asyncAfter(deadline: .now() + Self.period) { [weak self] in
            self?.save()
            self?.scheduleSave()
        }
    }
}
