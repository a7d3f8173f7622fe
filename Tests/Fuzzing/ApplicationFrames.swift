import ClusterModel
import OperationWire

// What comes to a node's port for applications, inside TLS, from whoever has a certificate; and to an
// application from a node. However the stream is cut into pieces, the same frames come out, and each is
// written in one way only.

enum ApplicationFramesTarget: FuzzTarget {
    static let longestInput = 4096
    private static let limit = 2048

    static func check(_ input: [UInt8]) {
        var reader = InputReader(input)
        let cuts = (0..<4).map { _ in 1 + reader.number(below: 64) }
        let stream = reader.remainder()
        // Between nodes a frame follows a header; the first byte chooses the client's privilege.
        for bytes in [
            stream, [0, 0, 0, 0, 0] + stream, input.prefix(1) + [UInt8](repeating: 0, count: 12) + stream,
        ] {
            guard let message = try? RelayMessage(decoding: bytes) else { continue }
            hold((try? message.encode()) == bytes, "a relayed frame is not what was in the message")
        }
        let whole = parse([stream[...]])
        hold(parse(pieces(of: stream, cuts)) == whole, "the frames depend on where the stream is cut")
        var written: [UInt8] = []
        for frame in whole.frames {
            guard let bytes = try? frame.encode() else {
                return hold(false, "a frame can be read but not written")
            }
            hold(bytes.count - 4 <= limit, "a frame is larger than allowed")
            written += bytes
        }
        hold(stream.starts(with: written), "the frames are not what was in the stream")
        if whole.fault == nil { hold(written.count + whole.buffered == stream.count, "bytes got lost") }
    }

    private struct Outcome: Equatable {
        var frames: [ApplicationFrame] = []
        var fault: WireError?
        var buffered = 0
    }

    private static func parse(_ pieces: [ArraySlice<UInt8>]) -> Outcome {
        var parser = ApplicationFrameParser(limit: limit)
        var outcome = Outcome()
        for piece in pieces where outcome.fault == nil {
            var bytes = Array(piece)
            parser.append(moving: &bytes)
            do {
                while let frame = try parser.next() { outcome.frames.append(frame) }
            } catch { outcome.fault = error }
        }
        outcome.buffered = outcome.fault == nil ? parser.bufferedBytes : 0
        return outcome
    }

    private static var key: SecretValue {
        var bytes: [UInt8] = Array(1...48)
        return SecretValue(moving: &bytes)
    }

    private static let frames: [(String, ApplicationFrame)] = [
        ("hello", .hello(version: 1, process: 4_711)),
        (
            "call",
            .call(
                number: 7, deadlineMilliseconds: 2_000, replyBytes: 512, endpoint: "hsm-a",
                request: [1, 2, 3])
        ),
        ("cancel", .cancel(number: 7)), ("failovers", .failovers(endpoint: "hsm-b", count: 3)),
        ("welcome", .welcome(version: 1, node: 2)), ("reply", .reply(number: 7, reply: [4, 5])),
        ("failed", .failed(number: 8, .lost)),
        (
            "status",
            .status([
                .init(endpoint: "hsm-a", isReady: true, outstanding: 4),
                .init(endpoint: "hsm-b", isReady: false, outstanding: 0),
            ])
        ),
        ("directory", .directory(total: 300, offset: 100, piece: [9, 9, 9])),
        ("identify", .identify(secret: Array(1...16))), ("synchronize", .synchronize(number: 9)),
        ("ping", .ping),
        ("retain", .retain(endpoint: "hsm-a@2")), ("goodbye", .goodbye(isFinal: true)),
        ("rejected", .rejected(reason: "full")),
        ("request-channel", .requestChannel(endpoint: "hsm-a")),
        ("channel-key", .channelKey(endpoint: "hsm-a", key: key)),
        ("no-channel-key", .channelKey(endpoint: "hsm-a", key: nil)),
        ("query-lost-call", .queryLostCall(number: 7, endpoint: "hsm-a")),
        ("follow-directory", .followDirectory(true)),
        ("directory-notice", .directoryNotice(epoch: 7)),
    ]

    static func seeds() throws -> [Seed] {
        let start: [UInt8] = [3, 1, 60, 7]
        var all = start
        var seeds: [Seed] = []
        for (name, frame) in frames {
            let bytes = try frame.encode()
            all += bytes
            seeds.append(Seed(name: name, bytes: start + bytes))
        }
        return seeds + [
            Seed(name: "all", bytes: all), Seed(name: "cut-short", bytes: all.dropLast(3)),
            Seed(name: "too-large", bytes: start + [0xFF, 0xFF, 0xFF, 0x7F, 2, 0]),
            Seed(name: "empty-frame", bytes: start + [0, 0, 0, 0, 1]),
        ]
    }
}
