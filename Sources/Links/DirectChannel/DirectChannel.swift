internal import ApplicationLink
internal import OperationWire
package import RingLink
internal import Synchronization
internal import TransportSecurity

// The token host's end of a TLS connection that the node has authenticated and passed on. It carries only calls and
// their replies. As in the gateway, a client is served only as fast as it reads, and all that it can queue is bounded.

/// Safe to use from any thread. Locks are taken in the order input, output, requests.
package final class DirectChannel: HostChannel {
    private struct Input {
        var reader: RecordReader
        var parser = ApplicationFrameParser()
        var partialSince: Int64?
    }

    private struct Output {
        var stream: ChannelOutput
        var events: (forData: Bool, forRoom: Bool)?
        var fullSince: Int64?
    }

    private struct Requests {
        var queue: [ChannelRequest] = []
        var queuedBytes = 0
        /// Those that are queued or being served, and since when there have been any.
        var open = 0
        var busySince: Int64 = 0
        var lastDeadline: Int64 = 0
    }

    /// As much as the lanes of a ring hold.
    private static let queuedBytes = 5 << 20
    /// How long a reply waits for others to share its write.
    private static let batchNanoseconds: Int64 = 500_000
    /// Early, because `maintain` is called only every 20 ms while requests are slow.
    private static let heartbeatNanoseconds = ApplicationLinkLimits.heartbeatNanoseconds * 4 / 5

    private let socket: ChannelSocket
    private let frameNanoseconds: Int64
    private let input: UnfairMutex<Input>
    private let output: UnfairMutex<Output>
    private let requests = UnfairMutex(Requests())
    private let queuedCount = Atomic<Int>(0)
    /// The client has too much output to read.
    private let isFull = Atomic<Bool>(false)
    private let closedFlag = Atomic<Bool>(false)

    /// Tells the client that the channel is open. Nil if the keys are unusable.
    package init?(
        on socket: ChannelSocket, keys: UnsafeRawBufferPointer,
        frameNanoseconds: Int64 = ApplicationLinkLimits.frameNanoseconds
    ) {
        guard let (reader, writer) = TrafficKeys.resume(keys) else { return nil }
        self.socket = socket
        self.frameNanoseconds = frameNanoseconds
        input = UnfairMutex(Input(reader: reader))
        output = UnfairMutex(Output(stream: ChannelOutput(socket: socket.descriptor, writer: writer)))
        send(.heartbeat, at: RingClock.now())
    }

    deinit {
        input.withLock { $0.parser.wipe() }
        output.withLock { $0.stream.discardFrames() }
        requests.withLock { for index in $0.queue.indices { $0.queue[index].bytes.wipe() } }
    }

    package var isClosed: Bool { closedFlag.load(ordering: .relaxed) }

    package func close() { if !closedFlag.exchange(true, ordering: .relaxed) { socket.shutDown() } }

    // MARK: - Requests

    /// While the lease has lapsed, requests wait as they would in the frozen gateway.
    package var pendingCount: Int {
        let count = queuedCount.load(ordering: .relaxed)
        guard count > 0, !isClosed, !isFull.load(ordering: .relaxed) else { return 0 }
        return socket.lease(at: RingClock.now()) == .valid ? count : 0
    }

    package func claim() -> ChannelRequest? {
        requests.withLock { requests in
            guard pendingCount > 0 else { return nil }
            let request = requests.queue.removeFirst()
            requests.queuedBytes -= request.bytes.count
            queuedCount.store(requests.queue.count, ordering: .relaxed)
            return request
        }
    }

    package func transfer() {
        let now = RingClock.now()
        output.withLock { if $0.stream.unsentBytes > 0 { flush(&$0, at: now) } }
        guard !isFull.load(ordering: .relaxed) else { return }
        input.withLock { input in
            guard !isClosed else { return }
            do { try receive(&input, at: now) } catch { close() }
        }
    }

    private func receive(_ input: inout Input, at now: Int64) throws {
        guard var bytes = try SecureStream.read(from: socket.descriptor) else { return }
        defer { bytes.wipe() }
        try input.reader.open(&bytes)
        input.parser.append(bytes)
        while let frame = try input.parser.next() {
            // The gateway must see logins, to decide which peers may use them.
            guard case .call(let number, let milliseconds, _, _, let request) = frame,
                !OperationRequest.changesLogin(request)
            else { throw WireError.wrongFormat }
            input.partialSince = nil
            let patience = Int64(min(milliseconds, ApplicationLinkLimits.longestCallMilliseconds)) * 1_000_000
            if let failure = admit(
                ChannelRequest(number: number, bytes: request, deadline: now + patience), at: now)
            {
                send(.failed(number: number, failure), at: now)
            }
        }
        if input.parser.bufferedBytes == 0 { input.parser.wipe() }
        let isPartial = input.parser.bufferedBytes + input.reader.bufferedBytes > 0
        input.partialSince = isPartial ? input.partialSince ?? now : nil
        // On a slow network, the client must not take the upload of a long request for silence.
        guard let since = input.partialSince else { return }
        output.withLock { output in
            queueHeartbeat(&output, awaitedSince: since, at: now)
            flush(&output, at: now)
        }
    }

    private func admit(_ request: ChannelRequest, at now: Int64) -> ApplicationCallFailure? {
        guard socket.isHostServing else { return .unreachable }
        if OperationRequest.continuesStream(request.bytes) { socket.noteStreamStep(at: now) }
        return requests.withLock { requests in
            guard requests.open < ApplicationLinkLimits.calls,
                requests.queuedBytes + request.bytes.count <= Self.queuedBytes
            else { return .busy }
            if requests.open == 0 { requests.busySince = now }
            requests.open += 1
            requests.lastDeadline = max(requests.lastDeadline, request.deadline)
            requests.queuedBytes += request.bytes.count
            requests.queue.append(request)
            queuedCount.store(requests.queue.count, ordering: .relaxed)
            return nil
        }
    }

    // MARK: - Replies

    package func reply(to number: UInt64, _ bytes: [UInt8], mayBatch: Bool) {
        let fits = bytes.count <= OperationLimits.messageBytes
        finish(
            with: fits ? .reply(number: number, reply: bytes) : .failed(number: number, .tooLarge),
            mayBatch: mayBatch)
    }

    package func reject(expired number: UInt64) {
        finish(with: .failed(number: number, .expired), mayBatch: false)
    }

    /// The lock's holder is not the crashing thread, which is inside the module.
    package func replyWhileCrashing(to number: UInt64, _ bytes: UnsafeRawBufferPointer) {
        output.withLock { $0.stream.sendWithoutAllocating(reply: bytes, to: number) }
    }

    private func finish(with frame: ApplicationFrame, mayBatch: Bool) {
        requests.withLock { $0.open -= 1 }
        send(frame, mayBatch: mayBatch, at: RingClock.now())
    }

    private func send(_ frame: ApplicationFrame, mayBatch: Bool = false, at now: Int64) {
        output.withLock { output in
            output.stream.queue(frame, at: now)
            let age = now - (output.stream.queuedAt ?? now)
            if mayBatch, age < Self.batchNanoseconds, queuedCount.load(ordering: .relaxed) > 0 { return }
            flush(&output, at: now)
        }
    }

    private func flush(_ output: inout Output, at now: Int64) {
        guard !isClosed, socket.lease(at: now) != .revoked, (try? output.stream.flush(at: now)) != nil
        else { return close() }
        let hasBacklog = output.stream.unsentBytes > ApplicationLinkLimits.unsentBytes
        output.fullSince = hasBacklog ? output.fullSince ?? now : nil
        isFull.store(hasBacklog, ordering: .relaxed)
        let events = (forData: !hasBacklog, forRoom: output.stream.unsentBytes > 0)
        if let registered = output.events, registered == events { return }
        output.events = events
        if !socket.watch(forData: events.forData, forRoom: events.forRoom) { close() }
        // Another thread may have closed the channel just before it was registered again.
        if isClosed { socket.shutDown() }
    }

    // MARK: - Timers

    private func queueHeartbeat(_ output: inout Output, awaitedSince since: Int64, at now: Int64) {
        guard now - max(since, output.stream.flushedAt) >= Self.heartbeatNanoseconds,
            socket.lease(at: now) == .valid
        else { return }
        output.stream.queue(.heartbeat, at: now)
    }

    package func maintain() -> Bool {
        let now = RingClock.now()
        let (open, busySince, lastDeadline) = requests.withLock { ($0.open, $0.busySince, $0.lastDeadline) }
        let isAwaited = open > 0 && now < lastDeadline + Self.heartbeatNanoseconds
        let fullSince: Int64? = output.withLock { output in
            if isAwaited { queueHeartbeat(&output, awaitedSince: busySince, at: now) }
            flush(&output, at: now)
            return output.fullSince
        }
        if let since = fullSince ?? input.withLock({ $0.partialSince }), now - since > frameNanoseconds {
            close()
        }
        return !isClosed && (isAwaited || queuedCount.load(ordering: .relaxed) > 0)
    }
}

extension ApplicationFrame {
    /// The state of token hosts is reported only by their node.
    fileprivate static var heartbeat: Self { .status([]) }
}
