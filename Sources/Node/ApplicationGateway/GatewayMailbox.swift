import ApplicationLink
import ClusterModel
import OperationWire
import Synchronization

// The gateway's state belongs to one thread. Other threads reach it only through this queue.

/// What other threads pass to the gateway's thread.
enum GatewayEvent: Sendable {
    case accepted(AcceptedConnection)
    case attached(ChannelAttachment)
    case linkChanged(NodeID, isUp: Bool)
    case message([UInt8], from: NodeID)
    /// A call of this node itself to another node's token host.
    case call(HostCall, RelayedCall)
    case directoryChanged
    case condition(NodeCondition)
    case unusableEndpoints(Set<String>)
    case rejectApplications(reason: String?, exceptLocal: Bool)
    case revoked(Set<CertificateID>)
    case synchronized(DirectoryFreshness)
    case drain
    case stop
}

/// The state that the gateway's thread shares with other threads.
final class GatewayMailbox: Sendable {
    let pipe = WakePipe()
    let channelKeys: ChannelKeys = ChannelKeys()
    let connectionCount = Atomic<Int>(0)
    /// See `GatewayState.streamStepAt`; `.max` until the gateway is draining.
    let streamStepAt = Atomic<Int64>(.max)
    /// The `revoked` events that have not reached the direct channels yet.
    let pendingRevocations = Atomic<Int>(0)
    let routes = Mutex<[ApplicationHostStatus]>([])
    private let events = Mutex<[GatewayEvent]>([])

    /// Beyond this many events, peers' messages are dropped as if their link had lost them.
    private static let capacity = 16_384

    func post(_ event: GatewayEvent) {
        let isFirst: Bool = events.withLock { events in
            if case .message = event, events.count >= Self.capacity { return false }
            events.append(event)
            return events.count == 1
        }
        if isFirst { pipe.wake() }
    }

    func take() -> [GatewayEvent] {
        pipe.drain()
        return events.withLock { events in
            defer { events = [] }
            return events
        }
    }
}
