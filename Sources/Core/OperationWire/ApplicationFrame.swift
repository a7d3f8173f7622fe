import ClusterModel

// What an application and a node say to each other where the machine of the application has no token hosts: the
// same requests and replies as in the rings, each with the endpoint that they are for, and what otherwise lies in
// files and pages of shared memory (the directory, and how the token hosts are). All of it travels as frames
// inside TLS. A frame is its length (four bytes, little-endian, not counting themselves), a kind, and a body.

/// Bounds of the link between an application and a node.
package enum ApplicationLinkLimits {
    /// The version that both sides have to speak.
    package static let version: UInt32 = 1
    /// A node whose status has an entry with this name understands `identify`, `synchronize`, `ping`, `retain` and
    /// `goodbye`. Older nodes reject any other version number, and older providers ignore unknown entries.
    package static let extensions = "@extensions"
    /// That entry's `outstanding`. Above 0, providers of 0.4.0 would open a kind of channel that no longer exists.
    package static let channelLevel: UInt32 = 0
    /// A node whose status has an entry with this name understands `requestChannel` and `queryLostCall`.
    package static let channels: String = "@channels"
    /// A node whose status has an entry with this name understands `followDirectory`.
    package static let directoryChanges: String = "@directory-changes"
    /// The most bytes of a direct channel's encoded key.
    static let channelKeyBytes: Int = 64
    /// The length of the random value that identifies an application across its connections.
    package static let secretBytes = 16
    /// The most bytes of a frame after its length: the largest message and what goes with it.
    package static let frameBytes = OperationLimits.messageBytes + 4_096
    /// The most bytes of an endpoint's name.
    package static let nameBytes = 256
    /// The most bytes of the directory in one frame.
    package static let directoryPieceBytes = 64 << 10
    /// The most bytes of the whole directory that is taken from a node.
    package static let directoryBytes = 64 << 20
    /// Calls under way on one connection at most; as many as a ring connection has lanes.
    package static let calls = 64
    /// How often a node says that it is alive while calls are under way, in nanoseconds.
    package static let heartbeatNanoseconds: Int64 = 100_000_000
    /// How long a node allows for TLS, and for the first frame after it, in nanoseconds.
    package static let handshakeNanoseconds: Int64 = 5_000_000_000
    /// A reply is still accepted this long after its deadline, because it may say that nothing was executed.
    package static let graceNanoseconds: Int64 = 50_000_000
    /// How long a frame may take to arrive, and how long a client may leave its replies unread, in nanoseconds.
    package static let frameNanoseconds: Int64 = 10_000_000_000
    /// While more bytes wait to be sent to a client, none of its requests is read or started.
    package static let unsentBytes = 256 << 10
    package static let longestCallMilliseconds: UInt32 = 120_000
}

/// Why a node has no reply to a call.
package enum ApplicationCallFailure: UInt8, Hashable, Sendable, CaseIterable {
    /// The node has no token host for this endpoint, or it cannot be reached: nothing has happened.
    case unreachable = 1
    /// There is no room for the call now: nothing has happened.
    case busy
    /// The deadline had passed before the token host began: nothing has happened.
    case expired
    /// The reply is larger than what was expected.
    case tooLarge
    /// The token host is gone; whether it did anything is unknown.
    case lost
}

/// How a token host is, as a node sees it.
package struct ApplicationHostStatus: Hashable, Sendable {
    package var endpoint: String
    /// It can be reached and serves.
    package var isReady: Bool
    /// Operations that it carries out, whoever sent them.
    package var outstanding: UInt32

    package init(endpoint: String, isReady: Bool, outstanding: UInt32) {
        self.endpoint = endpoint
        self.isReady = isReady
        self.outstanding = outstanding
    }
}

package enum ApplicationFrame: Hashable, Sendable {
    /// From the application, first: its process, for reports.
    case hello(version: UInt32, process: UInt32)
    /// From the application: carry this request (`OperationRequest`) out on an endpoint.
    case call(
        number: UInt64, deadlineMilliseconds: UInt32, replyBytes: UInt32, endpoint: String, request: [UInt8])
    /// From the application: the reply is no longer wanted.
    case cancel(number: UInt64)
    /// From the application: how often it has turned away from an endpoint so far.
    case failovers(endpoint: String, count: UInt64)
    /// From the application, before its first call: connections with the same secret share a login and objects.
    case identify(secret: [UInt8])
    /// From the application: bring the directory up to date. The reply follows the directory, and is the byte 1 if a
    /// quorum confirmed it, otherwise 0.
    case synchronize(number: UInt64)
    /// From the application: answer with a status.
    case ping
    /// From the application: its objects on this token host cannot be recreated and must outlive the connection.
    case retain(endpoint: String)
    /// From the application: it disconnects. If that is final, retained objects are released as well.
    case goodbye(isFinal: Bool)
    /// From the application: issue a key for a direct channel to this token host. The response is `channelKey`.
    case requestChannel(endpoint: String)
    /// From the application: its channel ended during this call. The response is a `reply` with
    /// `OperationReply.crashNotice` if the token host has blamed the call for a crash, and otherwise `failed`.
    case queryLostCall(number: UInt64, endpoint: String)
    /// From the application: it understands changes to a directory, and whether it wants this node's changes to
    /// objects as they happen. Otherwise it gets them with the next `synchronize` or change to the header.
    case followDirectory(Bool)

    /// From the node, instead of `welcome`: why the connection is rejected.
    case rejected(reason: String)
    /// From the node, first.
    case welcome(version: UInt32, node: UInt64)
    /// From the node: the reply (`OperationReply`) to a call.
    case reply(number: UInt64, reply: [UInt8])
    /// From the node: there is no reply to a call.
    case failed(number: UInt64, ApplicationCallFailure)
    /// From the node: how its token hosts are. Sent when that changes, and as a sign of life.
    case status([ApplicationHostStatus])
    /// From the node: a piece of its directory (`Directory`), or of the changes since the last one on this connection,
    /// in order. A piece at offset 0 begins anew.
    case directory(total: UInt32, offset: UInt32, piece: [UInt8])
    /// From the node: the pre-shared key for one direct channel; nil if the token host accepts none now.
    case channelKey(endpoint: String, key: SecretValue?)
    /// From a node that is not followed: it has a directory with this epoch, whose changes it has not sent.
    case directoryNotice(epoch: UInt64)

    /// What a frame is, by its number on the wire.
    fileprivate enum Kind: UInt8 {
        case hello = 1
        case call, cancel, failovers, identify, synchronize, ping, retain, goodbye
        // Providers of 0.4.0 use 10 for their channels.
        case requestChannel = 11
        case queryLostCall
        // 13 and 72 were used for patches to an encoded directory, which nodes no longer offer.
        case followDirectory = 14
        case welcome = 65
        case reply, failed, status, directory, rejected, channelKey
        case directoryNotice = 73
    }

    private var kind: Kind {
        switch self {
        case .hello: .hello
        case .call: .call
        case .cancel: .cancel
        case .failovers: .failovers
        case .identify: .identify
        case .synchronize: .synchronize
        case .ping: .ping
        case .retain: .retain
        case .goodbye: .goodbye
        case .requestChannel: .requestChannel
        case .queryLostCall: .queryLostCall
        case .channelKey: .channelKey
        case .followDirectory: .followDirectory
        case .directoryNotice: .directoryNotice
        case .rejected: .rejected
        case .welcome: .welcome
        case .reply: .reply
        case .failed: .failed
        case .status: .status
        case .directory: .directory
        }
    }

    /// The frame as bytes, its length included.
    /// - Throws: `WireError.tooLarge` when something is beyond its bound.
    package func encode() throws(WireError) -> [UInt8] {
        var writer = ByteWriter(capacity: 64 + payloadBytes)
        writer.write(UInt32(0))
        writer.write(kind.rawValue)
        switch self {
        case .hello(let version, let process):
            writer.write(version)
            writer.write(process)
        case .call(let number, let deadline, let replyBytes, let endpoint, let request):
            guard request.count <= OperationLimits.messageBytes else { throw .tooLarge }
            writer.write(number)
            writer.write(deadline)
            writer.write(replyBytes)
            try writer.writeName(endpoint)
            writer.write(request)
        case .cancel(let number), .synchronize(let number), .directoryNotice(let number): writer.write(number)
        case .identify(let secret): try writer.writeSecret(secret)
        case .queryLostCall(let number, let endpoint):
            writer.write(number)
            try writer.writeName(endpoint)
        case .channelKey(let endpoint, let key):
            var bytes = key?.bytes() ?? []
            defer { bytes.wipe() }
            guard bytes.count <= ApplicationLinkLimits.channelKeyBytes else { throw .tooLarge }
            try writer.writeName(endpoint)
            writer.write(bytes)
        case .ping: break
        case .retain(let text), .rejected(let text), .requestChannel(let text): try writer.writeName(text)
        case .goodbye(let flag), .followDirectory(let flag): writer.write(flag)
        case .failovers(let endpoint, let count):
            try writer.writeName(endpoint)
            writer.write(count)
        case .welcome(let version, let node):
            writer.write(version)
            writer.write(node)
        case .reply(let number, let reply):
            guard reply.count <= OperationLimits.messageBytes else { throw .tooLarge }
            writer.write(number)
            writer.write(reply)
        case .failed(let number, let failure):
            writer.write(number)
            writer.write(failure.rawValue)
        case .status(let hosts):
            guard hosts.count <= DirectoryLimits.endpoints else { throw .tooLarge }
            writer.write(UInt32(hosts.count))
            for host in hosts {
                try writer.writeName(host.endpoint)
                writer.write(UInt8(host.isReady ? 1 : 0))
                writer.write(host.outstanding)
            }
        case .directory(let total, let offset, let piece):
            guard piece.count <= ApplicationLinkLimits.directoryPieceBytes else { throw .tooLarge }
            writer.write(total)
            writer.write(offset)
            writer.write(piece)
        }
        writer.overwrite(UInt32(writer.bytes.count - 4), at: 0)
        return writer.bytes
    }

    /// Reads a frame's kind and body, without its length.
    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        guard bytes.count <= ApplicationLinkLimits.frameBytes else { throw .tooLarge }
        var reader = ByteReader(bytes)
        let tag = try reader.byte()
        guard let kind = Kind(rawValue: tag) else { throw .unknownTag(UInt64(tag)) }
        switch kind {
        case .hello: self = .hello(version: try reader.uint32(), process: try reader.uint32())
        case .call:
            self = .call(
                number: try reader.uint64(), deadlineMilliseconds: try reader.uint32(),
                replyBytes: try reader.uint32(), endpoint: try reader.name(),
                request: try reader.bytes(limit: OperationLimits.messageBytes))
        case .cancel: self = .cancel(number: try reader.uint64())
        case .failovers: self = .failovers(endpoint: try reader.name(), count: try reader.uint64())
        case .identify: self = .identify(secret: try reader.secret())
        case .requestChannel: self = .requestChannel(endpoint: try reader.name())
        case .queryLostCall: self = .queryLostCall(number: try reader.uint64(), endpoint: try reader.name())
        case .channelKey:
            let endpoint = try reader.name()
            var bytes = try reader.bytes(limit: ApplicationLinkLimits.channelKeyBytes)
            self = .channelKey(endpoint: endpoint, key: bytes.isEmpty ? nil : SecretValue(moving: &bytes))
        case .synchronize: self = .synchronize(number: try reader.uint64())
        case .ping: self = .ping
        case .followDirectory: self = .followDirectory(try reader.bool())
        case .directoryNotice: self = .directoryNotice(epoch: try reader.uint64())
        case .retain: self = .retain(endpoint: try reader.name())
        case .goodbye: self = .goodbye(isFinal: try reader.bool())
        case .rejected: self = .rejected(reason: try reader.name())
        case .welcome: self = .welcome(version: try reader.uint32(), node: try reader.uint64())
        case .reply:
            self = .reply(
                number: try reader.uint64(), reply: try reader.bytes(limit: OperationLimits.messageBytes))
        case .failed:
            let number = try reader.uint64()
            let reason = try reader.byte()
            guard let failure = ApplicationCallFailure(rawValue: reason) else {
                throw .unknownTag(UInt64(reason))
            }
            self = .failed(number: number, failure)
        case .status:
            let count = try reader.count(limit: DirectoryLimits.endpoints, elementBytes: 9)
            var hosts: [ApplicationHostStatus] = []
            for _ in 0..<count {
                hosts.append(
                    ApplicationHostStatus(
                        endpoint: try reader.name(), isReady: try reader.bool(),
                        outstanding: try reader.uint32()))
            }
            self = .status(hosts)
        case .directory:
            self = .directory(
                total: try reader.uint32(), offset: try reader.uint32(),
                piece: try reader.bytes(limit: ApplicationLinkLimits.directoryPieceBytes))
        }
        try reader.end()
    }

    /// Overwrites a request or reply with zeros, as far as this value is its only holder: it may hold a secret.
    package mutating func wipe() {
        switch self {
        case .call(let number, _, _, _, var bytes), .reply(let number, var bytes):
            self = .cancel(number: number)
            bytes.wipe()
        default: break
        }
    }

    private var payloadBytes: Int {
        switch self {
        case .call(_, _, _, let endpoint, let request): endpoint.utf8.count + request.count
        case .reply(_, let reply): reply.count
        case .directory(_, _, let piece): piece.count
        case .status(let hosts): hosts.count * 32
        default: 0
        }
    }
}

extension ByteWriter {
    fileprivate mutating func writeSecret(_ secret: [UInt8]) throws(WireError) {
        guard secret.count == ApplicationLinkLimits.secretBytes else { throw .wrongFormat }
        write(secret)
    }

    fileprivate mutating func writeName(_ name: String) throws(WireError) {
        guard name.utf8.count <= ApplicationLinkLimits.nameBytes else { throw .tooLarge }
        write(name)
    }
}

extension ByteReader {
    fileprivate mutating func secret() throws(WireError) -> [UInt8] {
        let secret = try bytes(limit: ApplicationLinkLimits.secretBytes)
        guard secret.count == ApplicationLinkLimits.secretBytes else { throw .wrongFormat }
        return secret
    }

    fileprivate mutating func name() throws(WireError) -> String {
        try text(limit: ApplicationLinkLimits.nameBytes)
    }
}

/// Finds the frames in a stream of bytes, however it was cut into pieces.
///
/// It never holds more than one frame and one piece. After an error the stream is of no use any more.
package struct ApplicationFrameParser: Sendable {
    private var bytes: [UInt8] = []
    private var start = 0
    private let limit: Int

    /// A parser.
    /// - Parameter limit: The most bytes of a frame.
    package init(limit: Int = ApplicationLinkLimits.frameBytes) { self.limit = limit }

    /// Bytes that were taken in and are no whole frame yet.
    package var bufferedBytes: Int { bytes.count - start }

    /// Takes bytes in, and leaves no copy of them in `piece`.
    package mutating func append(moving piece: inout [UInt8]) {
        wipeParsedFrames()
        bytes.appendSecret(moving: &piece)
    }

    /// Erases the frames that have been returned, unless the beginning of another one follows them.
    package mutating func wipeParsedFrames() {
        if start > 0, start == bytes.count {
            bytes.wipe()
            bytes.removeAll(keepingCapacity: bytes.capacity <= Self.keptBytes)
            start = 0
        }
    }

    /// The next frame; nil when more bytes are needed.
    /// - Throws: `WireError` when the bytes are no frame.
    package mutating func next() throws(WireError) -> ApplicationFrame? {
        let present = bytes.count - start
        guard present >= 4 else { return nil }
        var length = 0
        for index in 0..<4 { length |= Int(bytes[start + index]) << (8 * index) }
        guard length <= limit else { throw .tooLarge }
        guard length >= 1 else { throw .truncated }
        guard present - 4 >= length else {
            compact()
            return nil
        }
        let range = start + 4..<start + 4 + length
        let result: Result<ApplicationFrame, WireError> = bytes.withUnsafeBytes { raw in
            do throws(WireError) {
                return .success(
                    try ApplicationFrame(decoding: UnsafeRawBufferPointer(rebasing: raw[range])))
            } catch { return .failure(error) }
        }
        start = range.upperBound
        return try result.get()
    }

    /// Moves the beginning of a frame to the front, so that frames that were read do not pile up before it.
    private mutating func compact() {
        guard start > Self.keptBytes else { return }
        let rest = Array(bytes[start...])
        bytes.wipe()
        bytes = rest
        start = 0
    }

    /// Overwrites what is left with zeros.
    package mutating func wipe() {
        bytes.wipe()
        bytes = []
        start = 0
    }

    private static let keptBytes = 128 << 10
}
