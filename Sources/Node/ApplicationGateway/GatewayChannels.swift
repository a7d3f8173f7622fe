import ApplicationLink
import ClusterModel
import OperationWire
import RingLink

// The gateway passes an application's direct channels to the token hosts, and keeps the authority over them. A channel
// is served only while the application's own connection is, so every rule for that connection covers it.

/// A new channel whose client is authenticated.
struct ChannelAttachment: Sendable {
    var connection: AcceptedConnection
    var secret: [UInt8]
    var endpoint: String
}

/// The direct channels of one connection, at most one for each endpoint. Confined to the gateway's thread.
struct GatewayChannels {
    /// How long token hosts serve channels while the gateway is frozen. Leases are renewed at each sweep.
    private static let leaseNanoseconds: Int64 = 1_500_000_000

    private var channels: [String: (lease: ChannelLease, certificate: CertificateID)] = [:]

    /// When a call on one of them last continued a multi-part operation.
    var streamStepAt: Int64? { channels.values.lazy.compactMap(\.lease.streamStepAt).max() }

    mutating func attach(_ attachment: ChannelAttachment, to ring: RingClient, at now: Int64) {
        let stream = attachment.connection.stream
        guard let certificate = stream.peerCertificate else { return }
        stream.export { socket, keys in
            channels[attachment.endpoint] = ring.openChannel(
                on: socket, parameters: keys, until: now + Self.leaseNanoseconds
            )
            .map { ($0, certificate) }
        }
    }

    /// After a renewal, a channel can have a newer certificate than its connection.
    mutating func renew(except revoked: Set<CertificateID>, _ directory: PublishedDirectory, at now: Int64) {
        for (endpoint, channel) in channels {
            if revoked.contains(channel.certificate) || !directory.loginRequired
                || directory.sockets[endpoint] == nil
            {
                channels[endpoint] = nil
            } else {
                channel.lease.renew(until: now + Self.leaseNanoseconds)
            }
        }
    }

    mutating func revokeAll() { channels = [:] }
}
