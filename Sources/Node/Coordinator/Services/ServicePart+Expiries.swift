// Collects the expiry of every credential that this node knows to be in use.

import ClusterModel
import KeyCatalog
import ManagementModel

extension ServicePart {
    /// The earliest first.
    func expiries(in catalog: Catalog) -> [CredentialExpiry] {
        let now = Clock.wallClockSeconds
        var all = handle.validity().expiries(of: configuration.node, at: now)
        all += handle.clientCertificates.expiries(except: loop.access.revoked)
        all += loop.etcd.certificateEnds.map { CredentialExpiry(.etcd, $0.key, expiresAt: $0.value) }
        all += catalog.access.accounts.values.flatMap { $0.expiries(at: now) }
        for user in catalog.partitions.users.values where user.isDisabled != true {
            guard let end = user.previousExpiresAt, end > now else { continue }
            all.append(CredentialExpiry(.password, user.name, expiresAt: end))
        }
        return all.sorted {
            ($0.expiresAt, $0.kind.rawValue, $0.name, $0.id ?? "") < (
                $1.expiresAt, $1.kind.rawValue, $1.name, $1.id ?? ""
            )
        }
    }
}

extension Account {
    /// Sign-in links and console sessions are meant to end.
    fileprivate func expiries(at now: Int64) -> [CredentialExpiry] {
        guard suspendedBy == nil else { return [] }
        return tokens.filter {
            $0.comment != AccessLimits.signInLinkComment
                && $0.expiresAt - $0.createdAt > AccessLimits.sessionSeconds
                && now < $0.expiresAt + CredentialExpiry.retentionSeconds
        }.map { CredentialExpiry(.token, name, id: $0.id, expiresAt: $0.expiresAt) }
    }
}
