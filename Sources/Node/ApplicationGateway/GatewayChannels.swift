import ApplicationLink
import ClusterModel
import OperationWire
import RingLink
import TransportSecurity

// The gateway passes an application's direct channels to the token hosts, and keeps the authority over them. A channel
// is served only while the application's own connection is, so every rule for that connection covers it.

/// A new channel whose ClientHello is verified and still in the socket.
// Sendable: the listener's thread hands it over and no longer uses the stream.
struct ChannelAttachment: @unchecked Sendable {
    /// Owns the socket. Its handshake has not begun, so closing it sends nothing.
    var stream: SecureStream
    var grant: ChannelKeys.Grant
}

/// The direct channels of one connection, at most one for each endpoint. Confined to the gateway's thread.
struct GatewayChannels {
    /// How long token hosts serve channels while the gateway is frozen. Leases are renewed at each sweep.
    private static let leaseNanoseconds: Int64 = 1_500_000_000

    private let keys: ChannelKeys
    private let connection: Int32
    /// The identity of the latest unused key, by endpoint.
    private var issued: [String: [UInt8]] = [:]
    /// By endpoint. A lease is kept after its channel has ended, because it gives access to the crash notices.
    private var leases: [String: ChannelLease] = [:]

    init(of connection: Int32, keys: ChannelKeys) {
        self.connection = connection
        self.keys = keys
    }

    /// When a call on one of them last continued a multi-part operation.
    var streamStepAt: Int64? { leases.values.lazy.compactMap(\.streamStepAt).max() }

    /// Replaces the previous key for this endpoint.
    mutating func issueKey(for endpoint: String, until expiry: Int64) -> PreSharedKey? {
        guard let key = PreSharedKey.random() else { return nil }
        if let previous = issued.updateValue(key.identity, forKey: endpoint) { keys.remove(previous) }
        keys.add(ChannelKeys.Grant(key: key, connection: connection, endpoint: endpoint, expiry: expiry))
        return key
    }

    mutating func attach(_ attachment: ChannelAttachment, to ring: RingClient, at now: Int64) {
        let grant = attachment.grant
        // The key's connection may have ended since the listener verified it, and this one may have its descriptor.
        guard issued[grant.endpoint] == grant.key.identity else { return }
        issued[grant.endpoint] = nil
        var parameters = grant.key.encoded.bytes()
        defer { parameters.wipe() }
        leases[grant.endpoint] = ring.openChannel(
            on: attachment.stream.descriptor, parameters: parameters, until: now + Self.leaseNanoseconds)
    }

    /// The response to `queryLostCall`.
    func outcome(ofLostCall number: UInt64, to endpoint: String) -> ApplicationFrame {
        guard leases[endpoint]?.hasCrashNotice(for: number) == true,
            let notice = try? OperationReply.crashNotice.encode()
        else { return .failed(number: number, .lost) }
        return .reply(number: number, reply: notice)
    }

    func renew(_ directory: PublishedDirectory, at now: Int64) {
        for (endpoint, lease) in leases {
            if directory.loginRequired, directory.sockets[endpoint] != nil {
                lease.renew(until: now + Self.leaseNanoseconds)
            } else {
                lease.revoke()
            }
        }
    }

    mutating func revokeAll() {
        for identity in issued.values { keys.remove(identity) }
        (issued, leases) = ([:], [:])
    }
}
