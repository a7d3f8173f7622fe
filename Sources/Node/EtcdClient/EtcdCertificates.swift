// Tracks when the certificates of the etcd connections expire.

import HTTPSSecurity
import NIOCore
import NIOSSL
import Synchronization
import TransportSecurity

/// Belongs to one set of credentials. A member's entry is replaced whenever its certificate is read again.
final class EtcdCertificates: Sendable {
    private struct State {
        /// By URL. The CA's expiry is nil if the chain does not lead to a configured CA.
        var members: [String: (own: Int64, authority: Int64?)] = [:]
        var nextRead: [String: NIODeadline] = [:]
    }

    private static let period = TimeAmount.minutes(1)

    private let context: NIOSSLContext
    private let authorities: [[UInt8]]
    /// In seconds since 1970; nil without a client certificate.
    private let clientEnd: Int64?
    /// The expiry of the last CA certificate.
    private let authorityEnd: Int64?
    private let state = Mutex(State())

    init(context: NIOSSLContext, client: [NIOSSLCertificate], authorities: [NIOSSLCertificate]) throws {
        self.context = context
        self.authorities = try authorities.map { try $0.toDERBytes() }
        clientEnd = client.map { Int64($0.notValidAfter) }.min()
        authorityEnd = authorities.map { Int64($0.notValidAfter) }.max()
    }

    /// By member URL or setting.
    var ends: [String: Int64] {
        let members = state.withLock { $0.members }
        var ends = members.mapValues(\.own)
        ends["controlPlane.etcd.tls.certificate"] = clientEnd
        ends["controlPlane.etcd.tls.authority"] = members.values.compactMap(\.authority).min() ?? authorityEnd
        return ends
    }

    /// Reads a member's certificate, at most once a minute. Does not block.
    func read(from url: String, on loop: any EventLoop) {
        let isDue = state.withLock { state in
            guard state.nextRead[url, default: .distantPast] <= .now() else { return false }
            state.nextRead[url] = .now() + Self.period
            return true
        }
        guard isDue else { return }
        ServerCertificates.fetch(from: url, context: context, on: loop).whenSuccess { [self] der in
            guard let chain = try? CertificateChain(der: der, from: url) else { return }
            let validity = try? chain.verify(by: CertificateChain(der: authorities, from: "the CA"))
            let ends = (chain.expiresAt, validity?.authorityEndsAt)
            state.withLock { $0.members[url] = ends }
        }
    }
}
