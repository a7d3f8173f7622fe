import Glibc
import OperationWire
import RingLink
import TransportSecurity

// A direct channel is a second TLS connection to a node, which the node passes to one of its token hosts. It is only a
// shortcut: the login and the session objects are those of the link, which carries the calls whenever no channel does.

/// The application's end of a direct channel. Releasing it closes the socket.
// Sendable: it changes only under its link's lock. Outside the lock, threads that hold a reference use the descriptor,
// and the reading thread reads the phase, which only it changes.
final class LinkChannel: @unchecked Sendable {
    enum Phase {
        case connecting, handshaking, open
    }

    let endpoint: String
    let stream: SecureStream
    let dialedAt: Int64
    private(set) var phase = Phase.connecting
    var heardAt: Int64
    var usedAt: Int64
    /// Since when the token host has owed an answer, once that is suspiciously long.
    var silentSince: Int64?

    init(to endpoint: String, stream: SecureStream, at now: Int64) {
        self.endpoint = endpoint
        self.stream = stream
        (dialedAt, heardAt, usedAt) = (now, now, now)
    }

    /// Continues the setup. Call when the socket is ready.
    func advance() throws(LinkFailure) {
        if phase == .connecting {
            let problem = SystemCalls.pendingError(of: stream.descriptor)
            guard problem == 0 else { throw .connectFailed(errno: problem) }
            phase = .handshaking
            return try stream.begin()
        }
        if try !stream.receive() { try stream.flush() }
        // The handshake alone is not enough: the token host may have given up while the application was pausing.
        if case .status? = try? stream.next() { phase = .open }
    }
}

/// Decides when a token host is used enough to repay the handshake of a channel.
struct ChannelDemand {
    /// A handshake costs about as much as the gateway adds to this many calls.
    static let calls = 32
    /// The setup advances only during calls, so those must follow each other closely.
    private static let gapNanoseconds: Int64 = 1_000_000_000
    private static let pauseNanoseconds: ClosedRange<Int64> = 1_000_000_000...64_000_000_000

    private var count = 0
    private var calledAt: Int64 = 0
    private var pause: Int64 = 0
    private var retryAt: Int64 = 0
    /// A key has been requested, and the node has not responded yet.
    var awaitsKey: Bool = false

    /// Counts a call without a channel; true if one should be opened.
    mutating func countCall(at now: Int64) -> Bool {
        count = now - calledAt > Self.gapNanoseconds ? 1 : count + 1
        calledAt = now
        guard count >= Self.calls, now >= retryAt, !awaitsKey else { return false }
        count = 0
        return true
    }

    mutating func noteFailure(dialedAt: Int64, at now: Int64) {
        let range = Self.pauseNanoseconds
        if now - dialedAt > range.upperBound { pause = 0 }
        pause = min(max(2 * pause, range.lowerBound), range.upperBound)
        retryAt = now + pause
    }
}
