// The client certificates that a node has seen. There is one entry per client name and address, so that a server that
// was forgotten during a renewal is still reported.

import ClusterModel
import ManagementModel

/// An entry ends when its address presents another certificate of the same name, when it has been unused for a day and
/// a later certificate of that name is known, or a week after both its expiry and its last use.
struct CertificateUses: Codable, Equatable {
    private struct Use: Codable, Equatable {
        var serial: String
        var expiresAt: Int64
        var seenAt: Int64
    }

    static let clientLimit = 2_048
    static let hostLimit = 32
    static let supersededSeconds: Int64 = 86_400
    /// Times of use are rounded to this, so that a busy client does not cause constant writes.
    private static let resolution: Int64 = 3_600
    private static let prefix = "client "

    /// By holder and address.
    private var uses: [String: [String: Use]] = [:]

    /// Records a use. One on a connection that is not new only refreshes an entry: open connections keep their
    /// certificate after a renewal, but the next one will present the renewed file.
    mutating func record(
        _ certificate: CertificateID, expiresAt: Int64, from host: String, isNew: Bool, at now: Int64
    ) {
        let holder = certificate.holder
        let use = Use(serial: certificate.serial, expiresAt: expiresAt, seenAt: now - now % Self.resolution)
        let known = uses[holder]?[host]
        guard holder.hasPrefix(Self.prefix), known != use, isNew || known?.serial == use.serial else {
            return
        }
        if uses[holder] == nil, uses.count >= Self.clientLimit {
            let lastSeen = uses.mapValues { $0.values.map(\.seenAt).max() ?? 0 }
            if let oldest = lastSeen.min(by: { $0.value < $1.value }) { uses[oldest.key] = nil }
        }
        var hosts = uses[holder] ?? [:]
        // The certificates that expire first matter most.
        if known == nil, hosts.count >= Self.hostLimit,
            let latest = hosts.max(by: {
                ($0.value.expiresAt, $1.value.seenAt) < ($1.value.expiresAt, $0.value.seenAt)
            })
        {
            hosts[latest.key] = nil
        }
        hosts[host] = use
        uses[holder] = hosts
    }

    mutating func prune(at now: Int64) {
        uses = uses.compactMapValues { hosts in
            let latest = hosts.values.map(\.expiresAt).max()
            let kept = hosts.filter { _, use in
                (use.expiresAt == latest || now < use.seenAt + Self.supersededSeconds)
                    && now - CredentialExpiry.retentionSeconds < max(use.expiresAt, use.seenAt)
            }
            return kept.isEmpty ? nil : kept
        }
    }

    func expiry(of holder: String, at host: String) -> Int64? { uses[holder]?[host]?.expiresAt }

    func expiries(except revoked: Set<CertificateID>) -> [CredentialExpiry] {
        let revoked = Set(revoked.map { [$0.holder, $0.serial] })
        return uses.flatMap { holder, hosts in
            Dictionary(grouping: hosts, by: \.value.serial).compactMap { serial, uses -> CredentialExpiry? in
                guard !revoked.contains([holder, serial]), let end = uses.map(\.value.expiresAt).min() else {
                    return nil
                }
                var expiry = CredentialExpiry(
                    .client, String(holder.dropFirst(Self.prefix.count)), id: serial, expiresAt: end)
                let addresses = uses.map(\.key).filter { !$0.isEmpty }.sorted()
                expiry.usedFrom = addresses.isEmpty ? nil : Array(addresses.prefix(8))
                return expiry
            }
        }
    }
}
