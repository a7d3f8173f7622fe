// A client's connection that costs next to nothing, since the load generator shares its processors with what it
// measures: a socket on which one thread waits, and TLS on it as a machine without I/O. What is spoken over it,
// ControlExchange.swift says.

import Glibc
import TransportSecurity

/// One connection of one thread. Its calls wait.
final class ControlConnection {
    private let socket: Int32
    private let engine: TLSEngine
    /// What has come and was not used yet.
    private(set) var input: [UInt8] = []

    /// How long one answer is waited for, in seconds.
    private static let patience = 10
    private static let readBytes = 16 << 10

    /// Connects and shakes hands.
    /// - Parameters:
    ///   - url: `https://` with a numeric address and a port.
    ///   - protocolName: What is offered in the handshake (ALPN, RFC 7301); nil: nothing.
    init(to url: String, _ access: ControlAccess, speaking protocolName: String? = nil) throws {
        let parts = url.dropFirst("https://".count).split(separator: ":")
        guard parts.count == 2, let port = UInt16(parts[1]) else {
            throw BenchError(description: "\(url) is not a valid address")
        }
        let (context, _) = try TLSContext.client(
            TransportIdentity(
                certificateChainPath: access.certificate, privateKeyPath: access.key,
                authorityPath: access.authority))
        engine = try TLSEngine(context: context, role: .client, protocolName: protocolName)
        socket = Glibc.socket(AF_INET, Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = port.bigEndian
        inet_pton(AF_INET, String(parts[0]), &address.sin_addr)
        let outcome = withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                connect(socket, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
            }
        }
        guard outcome == 0 else { throw BenchError(description: "\(url) cannot be reached") }
        var isOn: Int32 = 1
        setsockopt(socket, Int32(IPPROTO_TCP), TCP_NODELAY, &isOn, socklen_t(MemoryLayout<Int32>.size))
        var patience = timeval(tv_sec: Self.patience, tv_usec: 0)
        setsockopt(socket, SOL_SOCKET, SO_RCVTIMEO, &patience, socklen_t(MemoryLayout<timeval>.size))
        try engine.receive(UnsafeRawBufferPointer(start: nil, count: 0))
        try flush()
        while !engine.isHandshakeComplete { try receive() }
    }

    /// The server's side of an accepted connection.
    init(accepted socket: Int32, _ context: TLSContext) throws {
        self.socket = socket
        engine = try TLSEngine(context: context, role: .server)
    }

    deinit { close(socket) }

    func send(_ bytes: [UInt8]) throws {
        try engine.write(bytes[...])
        try flush()
    }

    /// Waits for more input.
    func receive() throws {
        var count = 0
        let chunk = [UInt8](unsafeUninitializedCapacity: Self.readBytes) { buffer, initialized in
            count = recv(socket, buffer.baseAddress, buffer.count, 0)
            initialized = max(0, count)
        }
        guard count > 0 else {
            throw BenchError(
                description: count == 0 ? "the server closed the connection" : "no response: errno \(errno)")
        }
        try chunk.withUnsafeBytes { try engine.receive($0) }
        try engine.readPlaintext(into: &input)
        // Of the handshake, and answers to what TLS asks later.
        if engine.pendingCiphertextBytes > 0 { try flush() }
    }

    /// Forgets the first bytes of the input.
    func consume(_ count: Int) {
        if count == input.count { input.removeAll(keepingCapacity: true) } else { input.removeFirst(count) }
    }

    private func flush() throws {
        let bytes = engine.takeCiphertext(upTo: .max)
        var sent = 0
        while sent < bytes.count {
            let count = bytes.withUnsafeBytes {
                Glibc.send(
                    socket, $0.baseAddress?.advanced(by: sent), bytes.count - sent, Int32(MSG_NOSIGNAL))
            }
            guard count > 0 else { throw BenchError(description: "the server closed the connection") }
            sent += count
        }
    }
}
