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
    private var ownsSocket: Bool = true
    /// Nil on a Unix socket, which the kernel protects and authenticates.
    private let engine: TLSEngine?
    private var parser = ApplicationFrameParser()
    /// Frames that are encrypted together, as one record, when output is next taken.
    private var queued: [UInt8] = []
    /// Output that the socket did not accept.
    private var unsent: [UInt8] = []
    /// The last `takeOutput` left ciphertext in the engine.
    private var hasCiphertext = false
    private var isClosed = false

    /// Ciphertext that is taken in before the owner gets its turn again.
    private static let readBytes = 32 << 10
    /// Most messages fit, and a larger buffer takes much longer to allocate.
    private static let firstReadBytes = 992
    /// The most ciphertext in one write: a piece of a multi-part operation fits.
    private static let writeBytes = 320 << 10
    /// The largest output buffer that an idle stream keeps.
    private static let keptBytes = 4 << 10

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

    /// TLS with an engine that has not begun.
    /// - Parameter ownsSocket: If false, closing the stream neither writes to the socket nor closes it.
    package init(socket: Int32, engine: TLSEngine, ownsSocket: Bool = true) {
        self.socket = socket
        self.engine = engine
        self.ownsSocket = ownsSocket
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
    package var unsentBytes: Int { queued.count + unsent.count + (engine?.pendingCiphertextBytes ?? 0) }
    /// Like `unsentBytes > 0` for an established connection, without asking OpenSSL.
    package var hasOutput: Bool { !queued.isEmpty || !unsent.isEmpty || hasCiphertext }
    /// The socket did not accept all of the last write.
    var isBlocked: Bool { !unsent.isEmpty }
    /// Bytes of a frame that is not complete yet.
    package var partialBytes: Int { parser.bufferedBytes }
    /// A frame or a record has begun to arrive. Valid after `next` has returned nil.
    package var hasPartialInput: Bool { partialBytes > 0 || engine?.hasPartialRecord == true }

    /// Whom the other side's certificate names.
    package func peerName(in cluster: String) throws(LinkFailure) -> CertificateName.Holder {
        guard let engine else { throw .certificateMissing }
        return try engine.peerName(in: cluster)
    }

    /// Nil on a Unix socket.
    package var peerCertificate: CertificateID? { engine?.peerCertificate }
    package var peerExpiry: Int64? { engine?.peerExpiry }

    /// Says the first word, as a client.
    package func begin() throws(LinkFailure) {
        try engine?.receive(UnsafeRawBufferPointer(start: nil, count: 0))
        try flush()
    }

    /// Takes in what the socket has, up to a bound.
    /// - Returns: Whether anything came.
    /// - Throws: Why the link is over, such as `.closedByPeer`.
    package func receive() throws(LinkFailure) -> Bool {
        guard var input = try Self.read(from: socket) else { return false }
        do throws(LinkFailure) { try accept(&input) } catch {
            // An alert says why.
            try? flush()
            throw error
        }
        try flush()
        return true
    }

    /// The next frame that has come; nil when there is none.
    /// - Throws: `WireError`: the other side says what is no frame.
    package func next() throws(WireError) -> ApplicationFrame? {
        if let frame = try parser.next() { return frame }
        parser.wipeParsedFrames()
        return nil
    }

    /// Adds a frame to the next write.
    package func queue(_ frame: [UInt8]) { queued.appendSecret(frame) }

    /// The same, leaving no copy in `frame`.
    package func queue(moving frame: inout [UInt8]) { queued.appendSecret(moving: &frame) }

    /// Sends a frame, or keeps it until the socket takes it.
    package func send(_ frame: [UInt8]) throws(LinkFailure) {
        queue(frame)
        try flush()
    }

    /// Gives the socket what it takes now.
    package func flush() throws(LinkFailure) {
        while var output = try takeOutput() {
            guard finishWriting(&output, count: try Self.write(output, to: socket)) else { return }
        }
    }

    // MARK: - Steps for an owner that makes system calls outside its lock

    /// Nil if nothing has arrived.
    package static func read(from socket: Int32) throws(LinkFailure) -> [UInt8]? {
        guard var input = try read(from: socket, limit: firstReadBytes) else { return nil }
        // After a failure, the next read finds the end of the stream.
        if input.count == firstReadBytes, var rest = try? read(from: socket, limit: readBytes) {
            input.appendSecret(rest)
            rest.wipe()
        }
        return input
    }

    private static func read(from socket: Int32, limit: Int) throws(LinkFailure) -> [UInt8]? {
        var (count, problem): (Int, Int32) = (0, 0)
        let input = [UInt8](unsafeUninitializedCapacity: limit) { buffer, initialized in
            count = recv(socket, buffer.baseAddress, limit, Int32(MSG_DONTWAIT))
            problem = errno
            initialized = max(0, count)
        }
        if count > 0 { return input }
        if count == 0 { throw .closedByPeer }
        guard problem == EAGAIN || problem == EINTR else { throw .connectionLost(errno: problem) }
        return nil
    }

    /// Decrypts what `read` returned, and leaves no plaintext in it.
    package func accept(_ input: inout [UInt8]) throws(LinkFailure) {
        guard let engine else { return parser.append(moving: &input) }
        var failure: LinkFailure?
        input.withUnsafeBytes { bytes in
            do throws(LinkFailure) { try engine.receive(bytes) } catch { failure = error }
        }
        if let failure { throw failure }
        try engine.readPlaintext { parser.append(moving: &$0) }
        if engine.isClosedByPeer { throw .closedByPeer }
    }

    /// The next bytes to write; nil if there are none. Call `finishWriting` before taking more.
    package func takeOutput() throws(LinkFailure) -> [UInt8]? {
        var output: [UInt8] = []
        if !unsent.isEmpty {
            swap(&output, &unsent)
        } else if let engine {
            if !queued.isEmpty {
                try engine.write(queued[...])
                queued.wipe()
                queued.removeAll(keepingCapacity: queued.capacity <= Self.keptBytes)
            }
            output = engine.takeCiphertext(upTo: Self.writeBytes)
            hasCiphertext = output.count == Self.writeBytes && engine.pendingCiphertextBytes > 0
        } else {
            swap(&output, &queued)
        }
        return output.isEmpty ? nil : output
    }

    /// Returns the number of bytes that the socket accepted.
    package static func write(_ output: [UInt8], to socket: Int32) throws(LinkFailure) -> Int {
        while true {
            let count = output.withUnsafeBytes {
                Glibc.send(socket, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL) | Int32(MSG_DONTWAIT))
            }
            if count >= 0 { return count }
            if errno == EAGAIN { return 0 }
            guard errno == EINTR else { throw .connectionLost(errno: errno) }
        }
    }

    /// Keeps what was not written; false if the socket is full.
    package func finishWriting(_ output: inout [UInt8], count: Int) -> Bool {
        if count < output.count { unsent = [] + output[count...] }
        if engine == nil { output.wipe() }
        return unsent.isEmpty
    }

    /// Wakes whoever waits for the socket, without closing it under them.
    package func shutDown() { Glibc.shutdown(socket, Int32(SHUT_RDWR)) }

    /// Says goodbye, as far as the socket takes it, and closes.
    package func close() {
        guard !isClosed else { return }
        isClosed = true
        if ownsSocket {
            try? flush()
            engine?.close()
            try? flush()
            Glibc.close(socket)
        }
        queued.wipe()
        parser.wipe()
    }
}
