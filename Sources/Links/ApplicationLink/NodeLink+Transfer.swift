import RingLink
import Synchronization
import TransportSecurity

// One waiting thread reads for all, and one thread at a time writes for all. Socket calls and wake-ups happen outside
// the lock, because the kernel often preempts their caller in favour of the thread that they wake.

/// What was read from a socket outside the lock.
struct SocketInput {
    private var bytes: [UInt8] = []
    private var failure: LinkFailure?

    mutating func read(from socket: Int32) {
        do throws(LinkFailure) { bytes = try SecureStream.read(from: socket) ?? [] } catch { failure = error }
    }

    var isEmpty: Bool { bytes.isEmpty }

    /// False if nothing had arrived.
    mutating func deliver(to stream: SecureStream) throws(LinkFailure) -> Bool {
        if let failure { throw failure }
        guard !isEmpty else { return false }
        try stream.accept(&bytes)
        return true
    }
}

/// The sockets that the reading thread waits for: those of the channels, and then the link's own.
private struct ReadSet {
    var sockets: [WatchedDescriptor] = []
    let channels: [LinkChannel]
    var spins = false

    /// Polls briefly without blocking; false if nothing has arrived.
    mutating func spin(nanoseconds: Int64) -> Bool {
        SpinBudget.spin(nanoseconds: nanoseconds) {
            FinePoll.wait(&sockets, nanoseconds: 0)
            return sockets.contains { $0.isReady }
        }
    }
}

extension NodeLink.State {
    /// The stream of an established link.
    var stream: SecureStream? {
        guard case .up(let stream) = phase, !isDoomed else { return nil }
        return stream
    }

    mutating func resume(_ waiter: Int) {
        wakeUps.append(waiters.remove(at: waiter).word)
        resuming += 1
    }

    /// Makes sure that some waiting thread reads. The newest one is likely to wait longest.
    fileprivate mutating func handOverReading() {
        if !isReading, resuming == 0, !waiters.isEmpty { resume(waiters.count - 1) }
    }

    /// Nil if another thread reads or the link is down.
    fileprivate mutating func beginReading() -> ReadSet? {
        guard !isReading, let stream else { return nil }
        isReading = true
        var set = ReadSet(channels: channels)
        set.sockets.reserveCapacity(channels.count + 1)
        for channel in channels {
            let needsRoom = channel.phase == .connecting || !isWriting && channel.stream.isBlocked
            set.sockets.append(WatchedDescriptor(channel.stream.descriptor, forRoom: needsRoom))
        }
        set.sockets.append(WatchedDescriptor(stream.descriptor, forRoom: !isWriting && stream.isBlocked))
        return set
    }

    fileprivate var isBlocked: Bool { stream?.isBlocked == true || channels.contains { $0.stream.isBlocked } }

    /// The next stream with output; its channel is nil if it is the link's own.
    fileprivate func nextToWrite(except full: [Int32]) -> (stream: SecureStream, channel: LinkChannel?)? {
        guard let stream else { return nil }
        if stream.hasOutput, !full.contains(stream.descriptor) { return (stream, nil) }
        return channels.first {
            $0.stream.hasOutput && $0.phase == .open && !full.contains($0.stream.descriptor)
        }
        .map { ($0.stream, $0) }
    }
}

extension NodeLink {
    private static let channelCheckNanoseconds: Int64 = 5_000_000

    /// Beside a longer call, sleeping and waking cost little.
    private static let spinNanoseconds: Int64 = 400_000

    private enum Turn {
        case over(Int?)
        case read(ReadSet)
        case sleep(WaitWord)
    }

    /// Changes the state, and wakes threads after releasing the lock.
    func update<Value: Sendable>(_ body: (inout State) -> Value) -> Value {
        let (value, wakeUps): (Value, [WaitWord]) = state.withLock { state in
            let value = body(&state)
            if state.isDoomed, !state.isReading, !state.isWriting, case .up(let stream) = state.phase {
                stream.close()
                state.isDoomed = false
                state.phase = .down(since: RingClock.now())
            }
            defer { state.wakeUps = [] }
            return (value, state.wakeUps)
        }
        for word in wakeUps { word.wake() }
        return value
    }

    /// Writes the queued frames. While woken threads have yet to run, the last of them does it: their next requests
    /// then share one record and one system call.
    func flush(isUrgent: Bool = false) {
        var full: [Int32] = []
        while hasOutput.load(ordering: .relaxed) {
            var output: [UInt8] = []
            let target: (socket: Int32, channel: LinkChannel?)? = update { state in
                guard !state.isWriting, state.resuming == 0 || isUrgent else { return nil }
                guard let (stream, channel) = state.nextToWrite(except: full) else {
                    hasOutput.store(!full.isEmpty, ordering: .relaxed)
                    return nil
                }
                do throws(LinkFailure) { output = try stream.takeOutput() ?? [] } catch {
                    fail(&state, error, RingClock.now())
                    return nil
                }
                state.isWriting = true
                hasOutput.store(false, ordering: .relaxed)
                return (stream.descriptor, channel)
            }
            guard let (socket, channel) = target else { return }
            var (count, failure): (Int, LinkFailure?) = (output.count, nil)
            do throws(LinkFailure) { count = try SecureStream.write(output, to: socket) } catch {
                failure = error
            }
            update { state in
                if let failure {
                    // The reader ends a channel, after it has read the replies that have already arrived.
                    if let channel {
                        channel.stream.shutDown()
                    } else {
                        fail(&state, failure, RingClock.now())
                    }
                }
                state.isWriting = false
                if (channel?.stream ?? state.stream)?.finishWriting(&output, count: count) == false {
                    full.append(socket)
                }
                hasOutput.store(state.nextToWrite(except: []) != nil, ordering: .relaxed)
            }
        }
    }

    /// Reads what has arrived, unless another thread is reading.
    func readAvailable() {
        while let set = update({ $0.beginReading() }), read(set, until: 0) {}
        update { $0.handOverReading() }
    }

    /// Waits for input and ends what `beginReading` began; false if nothing has arrived.
    private func read(_ set: consuming ReadSet, until end: Int64) -> Bool {
        let start = RingClock.now()
        let hasPaid: Bool? = set.spins ? set.spin(nanoseconds: Self.spinNanoseconds) : nil
        if hasPaid != true { FinePoll.wait(&set.sockets, nanoseconds: end - start) }
        // Capped, so that a pause of this process does not count as the node's silence.
        let polledAt = min(RingClock.now(), max(start, end))
        var hasInput = false
        for (channel, socket) in zip(set.channels, set.sockets) where socket.isReady {
            var input = SocketInput()
            // Only this thread changes the phase.
            if channel.phase == .open { input.read(from: socket.descriptor) }
            hasInput = hasInput || !input.isEmpty
            state.withLock { receive(&input, on: channel, &$0) }
        }
        var input = SocketInput()
        if let socket = set.sockets.last, socket.isReady { input.read(from: socket.descriptor) }
        hasInput = hasInput || !input.isEmpty
        update { state in
            state.isReading = false
            if let hasPaid { state.spinning.record(hasPaid: hasPaid) }
            guard let stream = state.stream else { return }
            do throws(LinkFailure) {
                if try input.deliver(to: stream) {
                    try takeFrames(stream, &state, RingClock.now())
                } else {
                    try checkSilence(&state, polledAt)
                }
            } catch { fail(&state, error, RingClock.now()) }
            guard polledAt - state.channelsCheckedAt >= Self.channelCheckNanoseconds else { return }
            state.channelsCheckedAt = polledAt
            checkChannels(&state, polledAt)
        }
        return hasInput
    }

    /// Waits until one of the calls, which are all of this link, is over.
    /// - Returns: Its position; nil when `end` comes first.
    func wait(for calls: [LinkCall], until end: Int64) -> Int? {
        var wakeAt = Int64.max
        while true {
            flush(isUrgent: RingClock.now() >= wakeAt)
            let now = RingClock.now()
            wakeAt = min(end, now + NodeLinkLimits.sliceNanoseconds)
            let turn: Turn = update { state in
                let position = calls.firstIndex { $0.isOver }
                guard position == nil, now < end else {
                    state.handOverReading()
                    return .over(position)
                }
                if var set = state.beginReading() {
                    // With several calls in flight, the processor has better uses.
                    set.spins =
                        state.calls.count == 1 && state.resuming == 0 && !state.calls[0].isOn(nil)
                        && now - state.calls[0].sentAt < Self.spinNanoseconds
                        && state.spinning.allowsSpinning()
                    return .read(set)
                }
                // The reader may have begun to wait before the socket was full.
                if state.isBlocked {
                    wakeAt = min(wakeAt, now + NodeLinkLimits.roomNanoseconds)
                }
                let word = WaitWord()
                state.waiters.append(Waiter(word: word, calls: calls))
                return .sleep(word)
            }
            switch turn {
            case .over(let position): return position
            case .sleep(let word):
                word.sleep(until: wakeAt)
                update { state in
                    guard let own = state.waiters.firstIndex(where: { $0.word === word }) else {
                        return state.resuming -= 1
                    }
                    state.waiters.remove(at: own)
                }
            case .read(let set): _ = read(set, until: wakeAt)
            }
        }
    }
}
