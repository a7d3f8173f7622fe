import ApplicationLink
import ClusterModel
import OperationWire
import RingLink

// Calls between this node's gateway and one other node's, in both directions, for as long as their link is up. A
// relayed call is executed by the receiving node's own token hosts and never relayed again. Older nodes ignore these
// messages and never report a token host, so nothing is sent through them.

/// Confined to the gateway's thread.
final class PeerRelay {
    private struct Outgoing {
        var number: UInt64
        var sentAt: Int64
        var expiry: Int64
        var bytes: Int
        var respond: (ApplicationFrame) -> Void
    }

    private let node: NodeID
    private unowned let state: GatewayState
    let incoming: HostCalls
    private var clients: [GatewayClient: HostClient] = [:]
    private var outgoing: [UInt64: Outgoing] = [:]
    private var outgoingBytes = 0
    /// Random, so that a late reply from an earlier link matches no call.
    private var nextNumber = UInt64.random(in: 0 ... .max)
    private var hosts: [ApplicationHostStatus] = []
    private var heardAt: Int64 = 0
    private var statusSentAt: Int64 = 0
    private var isSilent = false

    /// The interval between status messages on an idle link.
    private static let idleStatusNanoseconds: Int64 = 1_000_000_000

    /// A token host keeps 128 bytes of an origin, which must include the peer.
    private static let statedOriginBytes = 110

    init(node: NodeID, state: GatewayState) {
        self.node = node
        self.state = state
        incoming = HostCalls(limits: state.settings.limits, peer: node)
    }

    /// The peer's token hosts, by route name.
    var routes: [ApplicationHostStatus] {
        hosts.map {
            ApplicationHostStatus(
                endpoint: RouteName($0.endpoint, on: node.rawValue).description,
                isReady: $0.isReady && !isSilent,
                outstanding: $0.outstanding)
        }
    }

    var isWaiting: Bool { !outgoing.isEmpty }

    /// Sends a call to the peer. `respond` is called once, with the call's own number.
    func relay(
        _ call: HostCall, for client: GatewayClient, origin: String,
        respond: @escaping (ApplicationFrame) -> Void
    ) {
        guard !isSilent, hosts.contains(where: { $0.endpoint == call.route.endpoint }) else {
            return respond(.failed(number: call.number, .unreachable))
        }
        let bytes = call.request.count + max(call.replyBytes, 1_024)
        guard outgoingBytes + bytes <= state.settings.limits.relayedBytes else {
            return respond(.failed(number: call.number, .busy))
        }
        nextNumber &+= 1
        let frame = ApplicationFrame.call(
            number: nextNumber,
            deadlineMilliseconds: UInt32(clamping: (call.deadline - call.startedAt) / 1_000_000),
            replyBytes: UInt32(clamping: call.replyBytes), endpoint: call.route.endpoint,
            request: call.request)
        guard send(RelayMessage(frame, for: client, origin: origin)) else {
            return respond(.failed(number: call.number, .unreachable))
        }
        outgoingBytes += bytes
        outgoing[nextNumber] = Outgoing(
            number: call.number, sentAt: call.startedAt, expiry: call.expiry, bytes: bytes, respond: respond)
    }

    @discardableResult func send(_ message: RelayMessage) -> Bool {
        (try? message.encode()).map { state.cluster.send($0, to: node) } ?? false
    }

    func receive(_ message: RelayMessage, at now: Int64) {
        heardAt = now
        isSilent = false
        switch message.frame {
        case .status(let hosts): self.hosts = hosts
        case .reply(let number, let reply): finish(number) { .reply(number: $0, reply: reply) }
        case .failed(let number, let failure): finish(number) { .failed(number: $0, failure) }
        case .call:
            guard let call = HostCall(message.frame, state.settings.limits, at: now) else { return }
            state.note(call)
            var response: ApplicationFrame? = .failed(number: call.number, .busy)
            if let client = client(of: message) {
                response = incoming.begin(call, for: client, origin: origin(of: message), state.directory)
            }
            if let response { send(RelayMessage(response)) }
        case .retain: client(of: message)?.isRetained = true
        case .failovers(let endpoint, let count):
            client(of: message)?.note(failovers: count, from: endpoint, state.directory)
        case .goodbye(let isFinal):
            guard let identity = message.client, let client = clients.removeValue(forKey: identity) else {
                return
            }
            state.clients.detach(client, isFinal: isFinal)
        default: break
        }
    }

    private func client(of message: RelayMessage) -> HostClient? {
        guard let identity = message.client else { return nil }
        if clients[identity] == nil,
            clients.count < state.settings.limits.connections || identity.privilege == .node
        {
            clients[identity] = state.clients.attach(identity, origin: origin(of: message))
        }
        return clients[identity]
    }

    /// Names the peer, which the link has authenticated, after what the peer states.
    private func origin(of message: RelayMessage) -> String {
        guard message.client?.privilege != .node else { return "node \(node)" }
        let stated = String(decoding: message.origin.utf8.prefix(Self.statedOriginBytes), as: UTF8.self)
        return "\(stated), via node \(node)"
    }

    private func finish(_ number: UInt64, _ response: (UInt64) -> ApplicationFrame) {
        guard let call = outgoing.removeValue(forKey: number) else { return }
        outgoingBytes -= call.bytes
        call.respond(response(call.number))
    }

    /// Returns replies, sends the status when it is due, and gives up overdue calls.
    func advance(at now: Int64, hostsHaveChanged: Bool) {
        incoming.advance(state.directory, at: now) { send(RelayMessage($0)) }
        let interval =
            incoming.count > 0 ? ApplicationLinkLimits.heartbeatNanoseconds : Self.idleStatusNanoseconds
        if hostsHaveChanged || now - statusSentAt >= interval {
            statusSentAt = now
            send(RelayMessage(.status(state.ownHosts)))
        }
        if now - heardAt > 3 * Self.idleStatusNanoseconds { isSilent = true }
        for (number, call) in outgoing {
            let silence = now - max(call.sentAt, heardAt)
            if silence > NodeLinkLimits.suspectNanoseconds { isSilent = true }
            if silence > NodeLinkLimits.lostNanoseconds || now > call.expiry {
                finish(number) { .failed(number: $0, .lost) }
            }
        }
    }

    /// The link is down.
    func end() {
        for number in outgoing.keys { finish(number) { .failed(number: $0, .lost) } }
        for client in clients.values { state.clients.detach(client, isFinal: false) }
    }
}
