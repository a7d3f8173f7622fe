// As much of HTTP as a client needs that asks one question at a time: HTTP/1.1 (RFC 9112) for our API, and gRPC over
// HTTP/2 (RFC 9113, PROTOCOL-HTTP2.md of gRPC) for etcd. Requests are put together once; of answers only what proves
// them is read.

/// Questions over HTTP/1.1.
struct PlainExchange {
    private let connection: ControlConnection
    /// Everything before the length of the body.
    private let head: [UInt8]

    /// - Parameter start: Method and path.
    init(_ connection: ControlConnection, _ start: String) {
        self.connection = connection
        head = Array(
            "\(start) HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\nContent-Length: ".utf8)
    }

    /// Sends a body, and returns that of the answer.
    func post(_ body: [UInt8]) throws -> [UInt8] {
        try answer(to: head + Array("\(body.count)\r\n\r\n".utf8) + body)
    }

    /// Sends a whole request, and returns the body of the answer, which has to be a good one with a length.
    func answer(to request: [UInt8]) throws -> [UInt8] {
        try connection.send(request)
        while true {
            if let (status, start, length) = Self.head(of: connection.input) {
                while connection.input.count < start + length { try connection.receive() }
                let body = Array(connection.input[start..<(start + length)])
                connection.consume(start + length)
                guard status == 200 else {
                    throw BenchError(description: "\(status): \(String(decoding: body, as: UTF8.self))")
                }
                return body
            }
            try connection.receive()
        }
    }

    /// The status, where the body begins, and how long it is; nil while the head is not complete.
    private static func head(of input: [UInt8]) -> (status: Int, start: Int, length: Int)? {
        let name = StaticString("\ncontent-length:")
        return input.withUnsafeBufferPointer { input in
            var length = 0
            var index = 0
            while index + 3 < input.count {
                defer { index += 1 }
                guard input[index] == 0x0A else { continue }
                if input[index + 1] == 0x0D, input[index + 2] == 0x0A {
                    let status = input[9..<12].reduce(0) { $0 * 10 + Int($1 & 15) }
                    return (status, index + 3, length)
                }
                let count = name.utf8CodeUnitCount
                guard input[index + 1] | 0x20 == 0x63, index + count < input.count else { continue }
                // Letters of both cases are equal in this bit; so is all else that stands in this name.
                let isLength = (1..<count).allSatisfy {
                    input[index + $0] | 0x20 == name.utf8Start[$0] | 0x20
                }
                guard isLength else { continue }
                length = input[(index + count)...].drop { $0 == 0x20 }.prefix { $0 & 0xF0 == 0x30 }
                    .reduce(0) { $0 * 10 + Int($1 & 15) }
            }
            return nil
        }
    }
}

/// Calls of one method of gRPC.
final class RemoteCalls {
    private let connection: ControlConnection
    private let first: [UInt8]
    private var stream: UInt32 = 1

    /// The four fields of `first` as the server's table holds them from then on (RFC 7541 §2.3.3): the last one is
    /// number 62.
    private static let known: [UInt8] = [0x83, 0x87, 0x80 | 65, 0x80 | 64, 0x80 | 63, 0x80 | 62]

    private enum Frame { static let data = 0, headers = 1, reset = 3, settings = 4, ping = 6, goAway = 7 }

    /// - Parameter connection: A new one, which speaks `h2`.
    init(_ connection: ControlConnection, path: String) throws {
        self.connection = connection
        func text(_ text: String) -> [UInt8] { [UInt8(text.utf8.count)] + text.utf8 }
        // POST and https from the fixed table; path, authority, content-type and te are added to the server's.
        first =
            [0x83, 0x87, 0x44] + text(path) + [0x41] + text("127.0.0.1")
            + [0x5F] + text("application/grpc") + [0x40] + text("te") + text("trailers")
        // The server may send a gigabyte before it waits for leave: more than is asked for on one connection.
        try connection.send(
            Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8) + Self.frame(Frame.settings, 0, 0, [])
                + Self.frame(8, 0, 0, [0x40, 0, 0, 0]))
    }

    private static func frame(_ kind: Int, _ flags: UInt8, _ stream: UInt32, _ payload: [UInt8]) -> [UInt8] {
        let length = payload.count
        var bytes: [UInt8] = []
        bytes.reserveCapacity(9 + length)
        bytes += [UInt8(length >> 16), UInt8(length >> 8 & 255), UInt8(length & 255), UInt8(kind), flags]
        for shift in [24, 16, 8, 0] as [UInt32] { bytes.append(UInt8(stream >> shift & 255)) }
        return bytes + payload
    }

    /// One call. A refusal has no message, since its status comes with the first fields, so these need not be
    /// understood.
    func call(_ message: [UInt8]) throws -> [UInt8] {
        let (endHeaders, endStream) = (UInt8(4), UInt8(1))
        let headers = Self.frame(Frame.headers, endHeaders, stream, stream == 1 ? first : Self.known)
        let length = [0, 0, 0, UInt8(message.count >> 8), UInt8(message.count & 255)]
        try connection.send(headers + Self.frame(Frame.data, endStream, stream, length + message))
        defer { stream += 2 }
        var answer: [UInt8] = []
        while true {
            let input = connection.input
            let length = input.count < 9 ? 0 : Int(input[0]) << 16 | Int(input[1]) << 8 | Int(input[2])
            guard input.count >= 9 + length else {
                try connection.receive()
                continue
            }
            let (kind, flags, payload) = (Int(input[3]), input[4], input[9..<(9 + length)])
            connection.consume(9 + length)
            switch kind {
            case Frame.data: answer += payload
            case Frame.settings where flags & 1 == 0:
                try connection.send(Self.frame(Frame.settings, 1, 0, []))
            case Frame.ping where flags & 1 == 0:
                try connection.send(Self.frame(Frame.ping, 1, 0, Array(payload)))
            case Frame.reset, Frame.goAway: throw BenchError(description: "etcd aborted the request")
            default: break
            }
            guard kind == Frame.data || kind == Frame.headers, flags & endStream != 0 else { continue }
            guard answer.count > 5 else { throw BenchError(description: "etcd rejected the request") }
            return Array(answer.dropFirst(5))
        }
    }
}
