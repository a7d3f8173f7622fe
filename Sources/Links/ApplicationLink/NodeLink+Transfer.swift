import RingLink
import Synchronization
import TransportSecurity

// One waiting thread reads for all, and one thread at a time writes for all. Socket calls and wake-ups happen outside
// the lock, because the kernel often preempts their caller in favour of the thread that they wake.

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
    fileprivate mutating func beginReading() -> WatchedDescriptor? {
        guard !isReading, let stream else { return nil }
        isReading = true
        return WatchedDescriptor(stream.descriptor, forRoom: !isWriting && stream.isBlocked)
    }
}

extension NodeLink {
    private enum Turn {
        case over(Int?)
        case read(WatchedDescriptor)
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
        while hasOutput.load(ordering: .relaxed) {
            var output: [UInt8] = []
            let socket: Int32? = update { state in
                guard !state.isWriting, state.resuming == 0 || isUrgent else { return nil }
                do throws(LinkFailure) { output = try state.stream?.takeOutput() ?? [] } catch {
                    fail(&state, error, RingClock.now())
                }
                hasOutput.store(false, ordering: .relaxed)
                state.isWriting = !output.isEmpty
                return output.isEmpty ? nil : state.stream?.descriptor
            }
            guard let socket else { return }
            var (count, failure): (Int, LinkFailure?) = (0, nil)
            do throws(LinkFailure) { count = try SecureStream.write(output, to: socket) } catch {
                failure = error
            }
            let hasRoom: Bool = update { state in
                if let failure { fail(&state, failure, RingClock.now()) }
                state.isWriting = false
                guard let stream = state.stream else { return false }
                defer { hasOutput.store(stream.unsentBytes > 0, ordering: .relaxed) }
                return stream.finishWriting(&output, count: count)
            }
            guard hasRoom else { return }
        }
    }

    /// Reads what has arrived, unless another thread is reading.
    func readAvailable() {
        while let socket = update({ $0.beginReading() }), read(socket.descriptor) {}
        update { $0.handOverReading() }
    }

    /// Ends what `beginReading` began; false if nothing had arrived.
    private func read(_ socket: Int32) -> Bool {
        // Taken before reading, so that a pause of this process does not count as the node's silence.
        let before = RingClock.now()
        var (input, failure): ([UInt8], LinkFailure?) = ([], nil)
        do throws(LinkFailure) { input = try SecureStream.read(from: socket) ?? [] } catch { failure = error }
        let hasInput = !input.isEmpty
        update { state in
            state.isReading = false
            guard let stream = state.stream else { return }
            do throws(LinkFailure) {
                if let failure { throw failure }
                guard hasInput else { return try checkSilence(&state, before) }
                try stream.accept(&input)
                try takeFrames(stream, &state, RingClock.now())
            } catch { fail(&state, error, RingClock.now()) }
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
                if let socket = state.beginReading() { return .read(socket) }
                // The reader may have begun to wait before the socket was full.
                if state.stream?.isBlocked == true {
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
            case .read(let socket):
                var watched = [socket]
                FinePoll.wait(&watched, nanoseconds: wakeAt - now)
                _ = read(socket.descriptor)
            }
        }
    }
}
