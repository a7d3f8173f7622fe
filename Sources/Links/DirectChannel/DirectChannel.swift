internal import ApplicationLink
internal import OperationWire
package import RingLink
internal import Synchronization
internal import TransportSecurity

// The token host's end of a TLS connection, whose socket and pre-shared key the node has passed on. It carries only
// calls and their replies. As in the gateway, a client is served only as fast as it reads, and all that it can queue is
// bounded.

/// Safe to use from any thread. Locks are taken in the order input, output, and then stream or requests.
package final class DirectChannel: HostChannel {
    private struct Input {
        /// Nil once the handshake is complete.
        var handshakeDeadline: Int64?
        var partialSince: Int64?
    }

    private struct Output {
        /// When the oldest frame was queued that no flush has handled.
        var queuedAt: Int64?
        var flushedAt: Int64 = 0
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

    private static let context: ChannelContext? = try? ChannelContext(role: .server)

    package let socket: ChannelSocket
    private let frameNanoseconds: Int64
    private let input: UnfairMutex<Input>
    private let output: UnfairMutex<Output> = UnfairMutex(Output())
    /// Never locked during a system call, so that one worker can read while another writes.
    private let stream: UnfairMutex<SecureStream>
    private let requests = UnfairMutex(Requests())
    private let queuedCount = Atomic<Int>(0)
    /// The client has too much output to read.
    private let isFull = Atomic<Bool>(false)
    private let closedFlag = Atomic<Bool>(false)

    /// Responds to the ClientHello, which is waiting in the socket. Nil if OpenSSL cannot create a connection.
    /// - Parameter parameters: Begin with an encoded `PreSharedKey`.
    package init?(
        on socket: ChannelSocket, parameters: UnsafeRawBufferPointer,
        handshakeNanoseconds: Int64 = ApplicationLinkLimits.handshakeNanoseconds,
        frameNanoseconds: Int64 = ApplicationLinkLimits.frameNanoseconds
    ) {
        guard let context = Self.context, let key = PreSharedKey(prefixOf: parameters),
            let engine = try? TLSEngine(context: context, key: key)
        else { return nil }
        let now = RingClock.now()
        self.socket = socket
        self.frameNanoseconds = frameNanoseconds
        input = UnfairMutex(Input(handshakeDeadline: now + handshakeNanoseconds))
        stream = UnfairMutex(SecureStream(socket: socket.descriptor, engine: engine, ownsSocket: false))
        // The key exchange runs on the setup thread, where it delays no request. The flush registers the socket.
        transfer()
        output.withLock { flush(&$0, at: now) }
    }

    deinit {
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
        output.withLock { if $0.events?.forRoom == true { flush(&$0, at: now) } }
        guard !isFull.load(ordering: .relaxed) else { return }
        input.withLock { input in
            guard !isClosed else { return }
            do { try receive(&input, at: now) } catch { close() }
        }
    }

    private func receive(_ input: inout Input, at now: Int64) throws {
        guard var bytes = try SecureStream.read(from: socket.descriptor) else { return }
        try stream.withLock { try $0.accept(&bytes) }
        if input.handshakeDeadline != nil {
            guard stream.withLock({ $0.isSecure }) else { return output.withLock { flush(&$0, at: now) } }
            input.handshakeDeadline = nil
            // This tells the client that the channel is open.
            send(.heartbeat, at: now)
        }
        while let frame = try stream.withLock({ try $0.next() }) {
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
        let isPartial = stream.withLock { $0.hasPartialInput }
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

    private func finish(with frame: ApplicationFrame, mayBatch: Bool) {
        requests.withLock { $0.open -= 1 }
        send(frame, mayBatch: mayBatch, at: RingClock.now())
    }

    private func send(_ frame: ApplicationFrame, mayBatch: Bool = false, at now: Int64) {
        output.withLock { output in
            queue(frame, &output, at: now)
            let age = now - (output.queuedAt ?? now)
            if mayBatch, age < Self.batchNanoseconds, queuedCount.load(ordering: .relaxed) > 0 { return }
            flush(&output, at: now)
        }
    }

    private func queue(_ frame: ApplicationFrame, _ output: inout Output, at now: Int64) {
        // The service's replies are within the limits of a frame.
        guard var bytes = try? frame.encode() else { return }
        output.queuedAt = output.queuedAt ?? now
        stream.withLock { $0.queue(moving: &bytes) }
    }

    /// Returns the number of bytes that the socket has not accepted. The output lock keeps the records in order.
    private func write() throws -> Int {
        while var records = try stream.withLock({ try $0.takeOutput() }) {
            let count = try SecureStream.write(records, to: socket.descriptor)
            let unsentBytes: Int? = stream.withLock { stream in
                guard stream.finishWriting(&records, count: count) else { return stream.unsentBytes }
                return stream.hasOutput ? nil : 0
            }
            if let unsentBytes { return unsentBytes }
        }
        return 0
    }

    private func flush(_ output: inout Output, at now: Int64) {
        if output.queuedAt.take() != nil { output.flushedAt = now }
        guard !isClosed, socket.lease(at: now) != .revoked, let unsentBytes = try? write() else {
            return close()
        }
        let hasBacklog = unsentBytes > ApplicationLinkLimits.unsentBytes
        output.fullSince = hasBacklog ? output.fullSince ?? now : nil
        isFull.store(hasBacklog, ordering: .relaxed)
        let events = (forData: !hasBacklog, forRoom: unsentBytes > 0)
        if let registered = output.events, registered == events { return }
        output.events = events
        if !socket.watch(forData: events.forData, forRoom: events.forRoom) { close() }
        // Another thread may have closed the channel just before it was registered again.
        if isClosed { socket.shutDown() }
    }

    // MARK: - Timers

    private func queueHeartbeat(_ output: inout Output, awaitedSince since: Int64, at now: Int64) {
        guard now - max(since, output.flushedAt) >= Self.heartbeatNanoseconds,
            socket.lease(at: now) == .valid
        else { return }
        queue(.heartbeat, &output, at: now)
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
        let (handshakeDeadline, partialSince) = input.withLock { ($0.handshakeDeadline, $0.partialSince) }
        if let handshakeDeadline, now > handshakeDeadline { close() }
        if let since = fullSince ?? partialSince, now - since > frameNanoseconds { close() }
        return !isClosed && (isAwaited || queuedCount.load(ordering: .relaxed) > 0)
    }
}

extension ApplicationFrame {
    /// The state of token hosts is reported only by their node.
    fileprivate static var heartbeat: Self { .status([]) }
}
