// Lets threads sleep until shared state has a certain value. Its methods are inlinable because token hosts call them
// for every request.

/// State that several threads share. `State` need not be Sendable: only one thread at a time sees it.
@usableFromInline package final class Monitor<State>: @unchecked Sendable {
    // Safe: `state` is read and written only while `condition` is locked.

    @usableFromInline let condition: Condition = Condition()
    @usableFromInline var state: State

    package init(_ state: sending State) { self.state = state }

    /// Runs `body` alone, then wakes the threads that wait for a change.
    @inlinable package func change<Result>(_ body: (inout State) -> Result) -> Result {
        condition.lock()
        defer {
            condition.broadcast()
            condition.unlock()
        }
        return body(&state)
    }

    /// Runs `body` alone, without waking anyone.
    @inlinable package func look<Result>(_ body: (State) -> Result) -> Result {
        condition.lock()
        defer { condition.unlock() }
        return body(state)
    }

    /// Runs `body` alone, again after every change, until it returns something; nil when `end` comes first.
    @inlinable package func wait<Result>(until end: HostInstant? = nil, _ body: (inout State) -> Result?)
        -> Result?
    {
        condition.lock()
        defer { condition.unlock() }
        while true {
            if let result = body(&state) { return result }
            if !condition.wait(until: end) { return body(&state) }
        }
    }
}
