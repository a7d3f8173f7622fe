import ApplicationLink
import ClusterModel
import OperationWire
import TransportSecurity

// How a node serves applications of other machines, and how much each of them may cost it. The other side has a
// certificate of the cluster, but may have been broken into: everything it can make the node keep is bounded.

/// Bounds of a gateway.
package struct GatewayLimits: Hashable, Sendable {
    /// The most connections.
    package var connections = 2_048
    /// The most connections with one certificate's name.
    package var connectionsOfClient = 1_024
    /// The most connections that have not finished TLS; the oldest one has to go.
    package var handshakes = 1_024
    /// How long TLS may take, and the first frame after it, in nanoseconds.
    package var handshakeNanoseconds = ApplicationLinkLimits.handshakeNanoseconds
    /// How long the key of a direct channel is valid, in nanoseconds.
    package var channelKeyNanoseconds: Int64 = ApplicationLinkLimits.handshakeNanoseconds
    /// How long a frame may take from its first byte to its last, and how long one may not take what it is
    /// sent, in nanoseconds.
    package var frameNanoseconds = ApplicationLinkLimits.frameNanoseconds
    /// How long one may say nothing at all, in nanoseconds.
    package var idleNanoseconds: Int64 = 3_600_000_000_000
    /// While more bytes wait to be sent, nothing more is taken from a connection, nor answered to it.
    package var unsentBytes = ApplicationLinkLimits.unsentBytes
    /// The most bytes of requests that wait for the connection to a token host.
    package var waitingBytes = 2 << 20
    /// The most bytes of requests and expected replies in flight to one peer. The peer link also carries consensus,
    /// so this stays well below the size of its queue.
    package var relayedBytes = 6 << 20
    /// The most disconnected clients whose objects are retained, each for `idleNanoseconds`.
    package var retainedClients = 1_024
    /// How long a stopping node serves multi-part operations at most, and after their last step, in nanoseconds.
    package var drainNanoseconds: Int64 = 10_000_000_000
    package var drainIdleNanoseconds: Int64 = 2_000_000_000
    /// The longest that an operation may take, in milliseconds.
    package var longestCallMilliseconds = ApplicationLinkLimits.longestCallMilliseconds

    package init() {}
}

/// What a gateway is told.
package struct GatewaySettings: Hashable, Sendable {
    /// The address to listen on; nil to serve only local applications and other nodes.
    package var host: String?
    /// The port; 0 for any free one.
    package var port: UInt16
    /// The node's certificate, key and authority.
    package var identity: TransportIdentity
    /// The cluster's name: certificates of another one are refused.
    package var clusterName: String
    /// The node's number.
    package var node: NodeID
    /// Where the node publishes its directory.
    package var runDirectory: String
    package var limits = GatewayLimits()

    package init(
        host: String?, port: UInt16, identity: TransportIdentity, clusterName: String, node: NodeID,
        runDirectory: String
    ) {
        self.host = host
        self.port = port
        self.identity = identity
        self.clusterName = clusterName
        self.node = node
        self.runDirectory = runDirectory
    }
}

/// What a gateway needs from the rest of its node. Called on the gateway's thread; neither method may block.
package protocol GatewayCluster: Sendable {
    /// Sends an encoded `RelayMessage`; false if the link is down or full.
    func send(_ message: [UInt8], to node: NodeID) -> Bool
    /// Publishes every change that has been acknowledged so far. `completion` is called once, within a few seconds.
    func synchronize(completion: @escaping @Sendable (DirectoryFreshness) -> Void)
    /// Records that a client has connected with a revoked certificate. Does not block.
    func noteRevoked(_ certificate: CertificateID, from address: String)
    /// Called for each new TLS connection, and from time to time while it is open. Does not block.
    func noteUse(of certificate: CertificateID, expiresAt: Int64, from address: String, isNew: Bool)
}
