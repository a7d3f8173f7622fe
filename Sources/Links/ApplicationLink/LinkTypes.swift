import OperationWire
import RingLink
import Synchronization

// What the application's side of a link to a node speaks of: nodes, calls, and how they end.

/// Where a node serves applications.
package struct NodeAddress: Hashable, Sendable, CustomStringConvertible {
    /// A numeric address or a name.
    package var host: String
    package var port: UInt16

    /// Reads `host:port`, with an IPv6 address in brackets; nil for anything else.
    package init?(_ text: String) {
        guard let colon = text.lastIndex(of: ":"),
            let port = UInt16(text[text.index(after: colon)...]), port > 0
        else { return nil }
        var host = text[..<colon]
        if host.first == "[", host.last == "]" { host = host.dropFirst().dropLast() }
        guard !host.isEmpty, host.utf8.count <= 253, !host.contains("["), !host.contains("]") else {
            return nil
        }
        self.host = String(host)
        self.port = port
    }

    package var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
}

/// What came of a call.
package enum LinkAnswer: Hashable, Sendable {
    /// The bytes of an `OperationReply`.
    case reply([UInt8])
    /// The node says why there is none.
    case failed(ApplicationCallFailure)
    /// The link is gone; whether anything was done is unknown.
    case lost
}

/// Bounds of the application's side.
package enum NodeLinkLimits {
    /// The most nodes of a list.
    package static let nodes = 16
    /// How long connecting, TLS and the greeting may take together, in nanoseconds.
    package static let setupNanoseconds: Int64 = 2_000_000_000
    /// How long a search that has a node's answer waits for a step of another link's setup.
    static let setupStepNanoseconds: Int64 = 450_000_000
    /// How long an application without a directory waits for one while nodes make progress, in nanoseconds.
    static let startNanoseconds: Int64 = 10_000_000_000
    /// The pauses between attempts to reach a node, in nanoseconds: the first one, doubled up to the last.
    package static let firstPause: Int64 = 50_000_000
    package static let longestPause: Int64 = 5_000_000_000
    /// With calls under way and nothing heard for so long, new calls take another node: two signs of life
    /// have failed to come.
    package static let suspectNanoseconds: Int64 = 250_000_000
    /// With calls under way and nothing heard for so long, the link is given up.
    package static let lostNanoseconds: Int64 = 1_000_000_000
    /// The same where nothing had been heard for so long before the call: something on the way may have
    /// forgotten the connection.
    package static let idleNanoseconds: Int64 = 30_000_000_000
    /// The most bytes that wait for a socket before calls count as too many.
    static let unsentBytes = 2 << 20
    /// How long a sleeping thread goes without a look, in nanoseconds.
    static let sliceNanoseconds: Int64 = 50_000_000
    /// The same while the socket is full.
    static let roomNanoseconds: Int64 = 1_000_000
    /// The shortest pause between two lookups of a node's name, in nanoseconds.
    static let lookupPause: Int64 = 1_000_000_000
    /// The longest pause between attempts while no node is connected, in nanoseconds.
    static let urgentPause: Int64 = 250_000_000
}

/// One request on one link.
// Sendable: the two variables are used only under the link's lock, and the rest is immutable or synchronized.
final class LinkCall: @unchecked Sendable {
    let number: UInt64
    let begunAt: Int64
    private(set) var sentAt: Int64
    /// Nil if the gateway owes the response. Closing a channel moves its calls, so no open call has a reused address.
    private var channel: ObjectIdentifier?
    /// When a call on a channel is given up. The gateway does that for its own calls.
    let expiry: Int64
    private let ended = Atomic<Bool>(false)
    private let answer = Mutex<LinkAnswer?>(nil)

    init(number: UInt64, sentAt: Int64, on channel: LinkChannel?, expiry: Int64) {
        self.channel = channel.map { ObjectIdentifier($0) }
        self.expiry = expiry
        self.number = number
        self.sentAt = sentAt
        begunAt = sentAt
    }

    func isOn(_ other: LinkChannel?) -> Bool { channel == other.map { ObjectIdentifier($0) } }

    /// The time starts again, so that the wait on the channel does not count as the gateway's silence.
    func moveToGateway(at now: Int64) { (channel, sentAt) = (nil, now) }

    var isOver: Bool { ended.load(ordering: .acquiring) }

    func end(_ answer: LinkAnswer) {
        self.answer.withLock { $0 = answer }
        ended.store(true, ordering: .releasing)
    }

    func take() -> LinkAnswer {
        answer.withLock { answer in
            defer { answer = nil }
            return answer ?? .lost
        }
    }
}

/// Why a call could not be sent.
package enum LinkRefusal: Error, Hashable, Sendable {
    /// No node can be reached now.
    case unreachable
    /// As many calls are under way as a link takes.
    case busy
    /// The request is larger than any may be.
    case tooLarge
}
