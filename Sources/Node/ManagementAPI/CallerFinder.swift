// Finds out who sent a request and what they may do: by a bearer token, or else by the certificate of the connection.

import ClusterModel
import HTTPTypes
import Hummingbird
import ManagementModel
import NIOCore
import NIOSSL
import Synchronization

struct CallerFinder: Sendable {
    let cluster: String
    /// The names of the clients whose certificates have every role without an account.
    let bootstrap: Set<String>
    let service: ClusterService
    let lockOut: LockOut
    /// Seconds since 1970.
    let now: @Sendable () -> Int64

    private static let everyRole = Set(AccessRole.fullAccess)
    private let holders = CertificateHolders()

    init(
        cluster: String, bootstrap: Set<String>, service: ClusterService, lockOut: LockOut,
        now: @escaping @Sendable () -> Int64
    ) {
        self.cluster = cluster
        self.bootstrap = bootstrap
        self.service = service
        self.lockOut = lockOut
        self.now = now
    }

    /// The caller; nil for somebody who shows nothing. Throws `unauthorized` for a certificate that is not of this
    /// cluster, or a token that nobody has, and `locked-out` after too many of these.
    func caller(of request: Request, on channel: any Channel) async throws -> Caller? {
        if let header = request.headers[.authorization] {
            return try await caller(ofToken: header, from: channel.remoteAddress?.ipAddress ?? "")
        }
        let isNew = holders[channel] == nil
        guard let certificate = try await certificate(of: channel) else { return nil }
        // The handshake checked this only when the connection was opened.
        guard now() <= certificate.expiresAt else {
            throw ManagementError(
                .unauthorized, detail: "The certificate has expired.", whatToDo: "Renew it.")
        }
        try await service.access.admit(
            certificate.id, expiresAt: certificate.expiresAt, from: certificate.host, isNew: isNew)
        let (identity, credential) = (
            certificate.identity, CallerCredential.certificate(key: certificate.key)
        )
        switch identity {
        case .node: return Caller(identity: identity, kind: .node, roles: [])
        case .client(let name) where bootstrap.contains(name):
            return Caller(
                identity: identity, kind: .certificate, roles: Self.everyRole, credential: credential)
        case .client(let name):
            let rights = try await service.access.rights(of: .certificate(name, key: certificate.key))
            return Caller(
                identity: identity, kind: .certificate, roles: Set(rights?.roles ?? []),
                credential: credential)
        }
    }

    /// The certificate by which an earlier call to `caller` identified this connection.
    func knownCertificate(of channel: any Channel) -> CertificateID? { holders[channel]?.id }

    /// The client certificate of the connection; nil when it has none.
    private func certificate(of channel: any Channel) async throws -> ShownCertificate? {
        if let known = holders[channel] { return known }
        guard let certificate = try await channel.nioSSL_peerCertificate().get() else { return nil }
        guard let identity = CallerIdentity(certificate: certificate, cluster: cluster) else {
            throw ManagementError(
                .unauthorized,
                detail: "The certificate must contain exactly one name hsmcluster://\(cluster)/client/NAME.")
        }
        let shown = ShownCertificate(
            identity: identity, id: CertificateID(holder: identity, serial: certificate.serialNumber),
            key: Hex.encode(SHA256.hash(try certificate.extractPublicKey().toSPKIBytes())),
            expiresAt: Int64(certificate.notValidAfter), host: channel.remoteAddress?.ipAddress ?? "")
        holders.note(shown, of: channel)
        return shown
    }

    private func caller(
        ofToken header: String, from address: String
    ) async throws(ManagementError) -> Caller {
        let parts = header.split(separator: " ", omittingEmptySubsequences: true)
        if parts.count == 2, parts[0].lowercased() == "bearer", let token = TokenValue(parts[1]),
            let rights = try await service.access.rights(of: .token(hash: token.hash)),
            let end = rights.expiresAt, now() < end
        {
            // Whoever has a token is let in whatever others did at the same address, such as a load balancer's.
            return Caller(
                identity: .client(rights.name), kind: .token, roles: Set(rights.roles), expiresAt: end,
                isSignInLink: rights.isSignInLink, isSuspended: rights.isSuspended, credential: .token)
        }
        if let wait = lockOut.refused(address) {
            var error = ManagementError(
                .lockedOut,
                detail: "Too many invalid tokens were sent from this address; wait \(wait) seconds.")
            error.retryAfter = wait
            throw error
        }
        throw ManagementError(
            .unauthorized, detail: "The token is invalid, expired or revoked.")
    }
}

private struct ShownCertificate {
    var identity: CallerIdentity
    var id: CertificateID
    /// The fingerprint of its public key.
    var key: String
    var expiresAt: Int64
    var host: String
}

/// Whom the certificates of open connections name: a certificate is read once, not for each request.
private final class CertificateHolders: Sendable {
    private let known = Mutex<[ObjectIdentifier: ShownCertificate]>([:])

    subscript(channel: any Channel) -> ShownCertificate? {
        known.withLock { $0[ObjectIdentifier(channel)] }
    }

    func note(_ identity: ShownCertificate, of channel: any Channel) {
        let connection = ObjectIdentifier(channel)
        known.withLock { $0[connection] = identity }
        channel.closeFuture.whenComplete { _ in _ = self.known.withLock { $0.removeValue(forKey: connection) }
        }
    }
}

/// Who calls, and with which rights.
struct Caller: Hashable, Sendable {
    /// Who it is.
    var identity: CallerIdentity
    /// How it proved that.
    var kind: CallerInfo.Kind
    /// What it may do. Nodes have no roles.
    var roles: Set<AccessRole>
    /// When its token ends, in seconds since 1970.
    var expiresAt: Int64?
    var isSignInLink = false
    var isSuspended = false
    var credential: CallerCredential?

    /// The name that stands in the audit.
    var actor: String {
        switch identity {
        case .client(let name): name
        case .node: "\(identity)"
        }
    }
}
