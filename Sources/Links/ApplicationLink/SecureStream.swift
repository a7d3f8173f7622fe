import ClusterModel
import Glibc
import OperationWire
import TransportSecurity

// TLS on a socket that never blocks, and the frames inside it; both ends of a link use it. OpenSSL works on
// buffers in memory, so it neither waits nor writes to a socket itself: a write to a connection that is gone
// would raise SIGPIPE, which a library must not do to the application that it is a guest of.

/// One end of a link. Used by one thread at a time; its owner closes it.
package final class SecureStream {
    private let socket: Int32
    /// Nil on a Unix socket, which the kernel protects and authenticates.
    private let engine: TLSEngine?
    private var parser = ApplicationFrameParser()
    private var unsent: [UInt8] = []
    private var sent = 0
    private var isClosed = false

    /// Ciphertext that is taken in before the owner gets its turn again.
    private static let readBytes = 64 << 10

    /// TLS on a connected socket, which belongs to the stream from now on, also when this throws.
    package init(socket: Int32, context: TLSContext, role: TLSEngine.Role) throws(LinkFailure) {
        self.socket = socket
        do throws(LinkFailure) {
            engine = try TLSEngine(context: context, role: role)
        } catch {
            Glibc.close(socket)
            throw error
        }
    }

    /// Frames without TLS on a connected Unix socket, which belongs to the stream from now on.
    package init(unixSocket: Int32) {
        socket = unixSocket
        engine = nil
    }

    deinit { close() }

    /// The descriptor, for poll(2).
    package var descriptor: Int32 { socket }
    /// True once both sides' keys stand.
    package var isSecure: Bool { engine?.isHandshakeComplete ?? true }
    /// Bytes that wait until the socket takes them.
    package var unsentBytes: Int { unsent.count - sent + (engine?.pendingCiphertextBytes ?? 0) }
    /// Bytes of a frame that is not complete yet.
    package var partialBytes: Int { parser.bufferedBytes }

    /// Whom the other side's certificate names.
    package func peerName(in cluster: String) throws(LinkFailure) -> CertificateName.Holder {
        guard let engine else { throw .certificateMissing }
        return try engine.peerName(in: cluster)
    }

    /// Says the first word, as a client.
    package func begin() throws(LinkFailure) {
        try engine?.receive(UnsafeRawBufferPointer(start: nil, count: 0))
        try flush()
    }

    /// Takes in what the socket has, up to a bound.
    /// - Returns: Whether anything came.
    /// - Throws: Why the link is over, such as `.closedByPeer`.
    package func receive() throws(LinkFailure) -> Bool {
        var failure: LinkFailure?
        var count = 0
        var chunk = [UInt8](unsafeUninitializedCapacity: Self.readBytes) { buffer, initialized in
            count = recv(socket, buffer.baseAddress, buffer.count, Int32(MSG_DONTWAIT))
            initialized = max(0, count)
        }
        if count == 0 { throw .closedByPeer }
        guard count > 0 else {
            guard errno == EAGAIN || errno == EINTR else { throw .connectionLost(errno: errno) }
            return false
        }
        guard let engine else {
            parser.append(chunk)
            chunk.wipe()
            return true
        }
        chunk.withUnsafeBytes { bytes in
            do throws(LinkFailure) { try engine.receive(bytes) } catch { failure = error }
        }
        if let failure {
            // An alert says why.
            try? flush()
            throw failure
        }
        chunk = []
        try engine.readPlaintext(into: &chunk)
        parser.append(chunk)
        chunk.wipe()
        if engine.isClosedByPeer { throw .closedByPeer }
        try flush()
        return true
    }

    /// The next frame that has come; nil when there is none.
    /// - Throws: `WireError`: the other side says what is no frame.
    package func next() throws(WireError) -> ApplicationFrame? { try parser.next() }

    /// Sends a frame, or keeps it until the socket takes it.
    package func send(_ frame: [UInt8]) throws(LinkFailure) {
        if let engine {
            try engine.write(frame[...])
        } else {
            unsent.removeFirst(sent)
            sent = 0
            unsent.append(contentsOf: frame)
        }
        try flush()
    }

    /// Gives the socket what it takes now.
    package func flush() throws(LinkFailure) {
        while true {
            if sent == unsent.count {
                if engine == nil { unsent.wipe() }
                unsent = engine?.takeCiphertext(upTo: Self.readBytes) ?? []
                sent = 0
                guard !unsent.isEmpty else { return }
            }
            let count = unsent.withUnsafeBytes { bytes in
                Glibc.send(
                    socket, bytes.baseAddress?.advanced(by: sent), bytes.count - sent,
                    Int32(MSG_NOSIGNAL) | Int32(MSG_DONTWAIT))
            }
            guard count >= 0 else {
                if errno == EAGAIN { return }
                if errno == EINTR { continue }
                throw .connectionLost(errno: errno)
            }
            sent += count
        }
    }

    /// Wakes whoever waits for the socket, without closing it under them.
    package func shutDown() { Glibc.shutdown(socket, Int32(SHUT_RDWR)) }

    /// Says goodbye, as far as the socket takes it, and closes.
    package func close() {
        guard !isClosed else { return }
        isClosed = true
        engine?.close()
        try? flush()
        parser.wipe()
        Glibc.close(socket)
    }
}
