internal import ApplicationLink
internal import Glibc
internal import OperationWire
internal import TransportSecurity

// Frames are collected, encrypted together and written without blocking.

/// The sending half of a channel. Used by one thread at a time.
struct ChannelOutput {
    /// The largest frame of `sendWithoutAllocating`.
    private static let stackBytes = 256

    private let socket: Int32
    private let writer: RecordWriter
    private var frames: [UInt8] = []
    /// Records that the socket has not accepted.
    private var unsent: [UInt8] = []
    /// When the oldest of `frames` was queued.
    private(set) var queuedAt: Int64?
    private(set) var flushedAt: Int64 = 0

    init(socket: Int32, writer: RecordWriter) {
        self.socket = socket
        self.writer = writer
    }

    var unsentBytes: Int { unsent.count }

    mutating func queue(_ frame: ApplicationFrame, at now: Int64) {
        // The service's replies are within the limits of a frame.
        guard var bytes = try? frame.encode() else { return }
        queuedAt = queuedAt ?? now
        guard !frames.isEmpty else { return frames = bytes }
        frames.appendSecret(bytes)
        bytes.wipe()
    }

    mutating func flush(at now: Int64) throws(LinkFailure) {
        if queuedAt.take() != nil {
            flushedAt = now
            try sealFrames()
        }
        guard !unsent.isEmpty else { return }
        let written = try SecureStream.write(unsent, to: socket)
        if written > 0 { unsent = Array(unsent[written...]) }
    }

    private mutating func sealFrames() throws(LinkFailure) {
        var records = [UInt8](repeating: 0, count: RecordWriter.sealedBytes(for: frames.count))
        let isSealed = frames.withUnsafeBytes { data in
            records.withUnsafeMutableBytes { writer.seal(data, into: $0) }
        }
        discardFrames()
        guard isSealed else { throw .tlsFailed("cannot encrypt a record") }
        if unsent.isEmpty { unsent = records } else { unsent += records }
    }

    mutating func discardFrames() {
        frames.wipe()
        frames = []
    }

    /// Sends a short reply ahead of the queued frames, unless the socket is full.
    func sendWithoutAllocating(reply: UnsafeRawBufferPointer, to number: UInt64) {
        guard unsent.isEmpty else { return }
        withUnsafeTemporaryAllocation(byteCount: 3 * Self.stackBytes, alignment: 8) { stack in
            let frame = UnsafeMutableRawBufferPointer(rebasing: stack[..<Self.stackBytes])
            let record = UnsafeMutableRawBufferPointer(rebasing: stack[Self.stackBytes...])
            guard let count = ApplicationFrame.encode(reply: reply, number: number, into: frame),
                writer.seal(UnsafeRawBufferPointer(rebasing: frame[..<count]), into: record)
            else { return }
            send(
                socket, record.baseAddress, RecordWriter.sealedBytes(for: count),
                Int32(MSG_NOSIGNAL | MSG_DONTWAIT))
        }
    }
}
