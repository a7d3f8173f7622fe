import ClusterModel
import OperationWire
import RingLink

// The last hop of a call, whether it came from a connection or from a peer. Nothing here waits.

/// A request for a token host.
struct HostCall: Sendable {
    var number: UInt64
    var route: RouteName
    var request: [UInt8]
    var replyBytes: Int
    var startedAt: Int64
    var deadline: Int64

    var expiry: Int64 { deadline + ApplicationLinkLimits.graceNanoseconds }
}

extension HostCall {
    /// Nil for any frame but a call.
    init?(_ frame: ApplicationFrame, _ limits: GatewayLimits, at now: Int64) {
        guard case .call(let number, let milliseconds, let replyBytes, let endpoint, let request) = frame
        else {
            return nil
        }
        self.init(
            number: number, route: RouteName(parsing: endpoint), request: request,
            replyBytes: min(Int(replyBytes), RingLimits.messageBytes), startedAt: now,
            deadline: now + Int64(min(milliseconds, limits.longestCallMilliseconds)) * 1_000_000)
    }
}

/// The calls of one connection or peer to this node's token hosts. Confined to the gateway's thread.
final class HostCalls {
    private struct Entry {
        var call: HostCall
        var client: HostClient
        /// Nil while the ring connection is being set up.
        var sent: RingCall?
        /// When to make sure that the token host has taken the request.
        var checkAt: Int64
        var loginChange: RelayedLogin.Change?
    }

    static let checkNanoseconds: Int64 = 5_000_000

    private let waitingBytes: Int
    private let peer: NodeID?
    private var entries: [Entry] = []
    private var unsubmitted: [RingClient] = []

    /// - Parameter peer: The node that relays the calls; nil for a client's own connection.
    init(limits: GatewayLimits, peer: NodeID? = nil) {
        waitingBytes = limits.waitingBytes
        self.peer = peer
    }

    var count: Int { entries.count }

    /// A token host has replied.
    var hasReply: Bool { entries.contains { $0.sent?.isOver == true } }

    /// Some call waits for its ring connection.
    var isConnecting: Bool { entries.contains { $0.sent == nil } }

    func collectInFlight(into calls: inout [RingCall]) {
        for index in entries.indices { if let sent = entries[index].sent { calls.append(sent) } }
    }

    /// Wakes the token hosts, once for all requests since the last time.
    func submit() { while let ring = unsubmitted.popLast() { ring.submit() } }

    func contains(_ number: UInt64) -> Bool { entries.contains { $0.call.number == number } }

    /// Starts a call; returns the response if it has failed already.
    func begin(_ call: HostCall, for client: HostClient, origin: String, _ directory: PublishedDirectory)
        -> ApplicationFrame?
    {
        var entry = Entry(call: call, client: client, checkAt: call.startedAt + Self.checkNanoseconds)
        switch client.judge(call, from: peer, origin: origin, directory) {
        case .send(let change): entry.loginChange = change
        case .reject(let reply): return .reply(number: call.number, reply: (try? reply.encode()) ?? [])
        }
        if let response = send(&entry, directory, at: call.startedAt) { return response }
        guard entry.sent != nil || entries.reduce(0, { $0 + $1.call.request.count }) <= waitingBytes else {
            return .failed(number: call.number, .busy)
        }
        entries.append(entry)
        return nil
    }

    /// Dropping a ring call abandons it.
    func cancel(_ number: UInt64) { entries.removeAll { $0.call.number == number } }

    /// Delivers the responses that are ready, until `respond` returns false.
    func advance(_ directory: PublishedDirectory, at now: Int64, respond: (ApplicationFrame) -> Bool) {
        defer { submit() }
        var index = 0
        while index < entries.count {
            guard var response = poll(&entries[index], directory, at: now) else {
                index += 1
                continue
            }
            entries.remove(at: index)
            defer { response.wipe() }
            guard respond(response) else { return }
        }
    }

    private func poll(_ entry: inout Entry, _ directory: PublishedDirectory, at now: Int64)
        -> ApplicationFrame?
    {
        guard let sent = entry.sent else { return send(&entry, directory, at: now) }
        let number = entry.call.number
        guard sent.isOver else {
            guard now <= entry.call.expiry else { return .failed(number: number, .lost) }
            if now >= entry.checkAt {
                entry.checkAt = now + Self.checkNanoseconds
                sent.nudge()
                // This also detects a token host that has ended.
                _ = entry.client.ring(entry.call.route.endpoint, directory)
            }
            return nil
        }
        do throws(RingError) {
            let reply = try sent.take()
            if let change = entry.loginChange, (try? OperationReply(decoding: reply))?.returnValue == CKR.OK {
                entry.client.confirm(change, on: entry.call.route.endpoint, from: peer)
            }
            return .reply(number: number, reply: reply)
        } catch {
            return .failed(number: number, ApplicationCallFailure(error) ?? .lost)
        }
    }

    private func send(_ entry: inout Entry, _ directory: PublishedDirectory, at now: Int64)
        -> ApplicationFrame?
    {
        let number = entry.call.number
        guard now < entry.call.deadline else { return .failed(number: number, .expired) }
        let (ring, isConnecting) = entry.client.ring(entry.call.route.endpoint, directory)
        guard let ring else { return isConnecting ? nil : .failed(number: number, .unreachable) }
        defer {
            entry.call.request.wipe()
            entry.call.request = []
        }
        do throws(RingError) {
            entry.sent = try ring.begin(
                entry.call.request, replyBytes: entry.call.replyBytes, deadline: entry.call.deadline,
                sendBy: now, isBatched: true)
            unsubmitted.append(ring)
            return nil
        } catch { return .failed(number: number, ApplicationCallFailure(error) ?? .unreachable) }
    }
}

extension ApplicationCallFailure {
    /// Nil if the meaning depends on whether the request was sent.
    fileprivate init?(_ error: RingError) {
        switch error {
        case .busy: self = .busy
        case .expired: self = .expired
        case .tooLarge: self = .tooLarge
        default: return nil
        }
    }
}
