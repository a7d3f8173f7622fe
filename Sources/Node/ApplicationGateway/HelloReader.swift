import Glibc
import TransportSecurity

// Links and direct channels share a port. The ClientHello tells them apart, and must stay in the socket for the process
// that performs the handshake.

/// Reads a ClientHello without consuming it. Used by one thread.
struct HelloReader {
    /// Several times the hello of a channel, even with a post-quantum key share.
    private static let helloBytes: Int = 8 << 10

    private let socket: Int32
    private let verifier: HelloVerifier
    private var seenBytes: Int = 0

    init(socket: Int32, verifier: HelloVerifier) {
        self.socket = socket
        self.verifier = verifier
    }

    /// Call when the socket is readable, and again only after `.incomplete`.
    mutating func peek() throws(LinkFailure) -> HelloVerifier.Verdict {
        var bytes = [UInt8](repeating: 0, count: Self.helloBytes)
        let count = recv(socket, &bytes, Self.helloBytes, Int32(MSG_PEEK | MSG_DONTWAIT))
        guard count >= 0 else {
            guard errno == EAGAIN || errno == EINTR else { throw .connectionLost(errno: errno) }
            return .incomplete
        }
        // Without new bytes, the stream has ended or the hello is too long. The handshake of a link handles both.
        let verdict = count > seenBytes ? verifier.receive(bytes[seenBytes..<count]) : .otherProtocol
        if case .incomplete = verdict {
            // The unconsumed bytes would otherwise keep the socket readable, and the listener would spin.
            seenBytes = count
            try setLowWaterMark(count + 1)
        } else if seenBytes > 0 {
            try setLowWaterMark(1)
        }
        return verdict
    }

    private func setLowWaterMark(_ bytes: Int) throws(LinkFailure) {
        var value = Int32(bytes)
        guard setsockopt(socket, SOL_SOCKET, SO_RCVLOWAT, &value, socklen_t(MemoryLayout<Int32>.size)) == 0
        else { throw .connectionLost(errno: errno) }
    }
}
