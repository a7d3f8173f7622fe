// A caller's deadline has to hold even when what is behind it ignores cancellation, so the call runs in a
// task of its own and the caller stops waiting. How many calls are under way, abandoned ones included, is
// counted and bounded: a cluster that hangs costs a known number of tasks.

import ManagementModel
import NIOCore
import NIOPosix
import Synchronization

/// Counts the calls under way.
final class CallGate: Sendable {
    private let limit: Int
    private let underWay = Mutex(0)

    init(limit: Int) { self.limit = limit }

    /// Runs `call`, waiting at most `deadline`. Throws `busy` when too many calls are under way, and what
    /// `expired` returns when the time is over.
    func run<Value: Sendable>(
        deadline: Duration, expired: ManagementError,
        _ call: @escaping @Sendable () async throws -> Value
    ) async throws(ManagementError) -> Value {
        guard enter() else {
            throw ManagementError(
                .busy, detail: "\(limit) calls are in progress.", requestID: expired.requestID)
        }
        let race = Race<Value>()
        let work = Task(executorPreference: ReadingThreads.shared) {
            let result: Result<Value, ManagementError>
            do {
                result = .success(try await call())
            } catch {
                result = .failure(ManagementError(wrapping: error))
            }
            self.leave()
            race.settle(result)
        }
        // On the event loop that this runs on: a sleeping task would wake a thread and could not be taken back.
        let timer = NIOSingletons.posixEventLoopGroup.any().scheduleTask(in: TimeAmount(deadline)) {
            race.settle(.failure(expired))
        }
        let result = await withTaskCancellationHandler {
            await race.result()
        } onCancel: {
            race.settle(.failure(expired))
        }
        timer.cancel()
        work.cancel()
        return try result.get()
    }

    /// Counts a call that keeps its own time. Throws `busy` when there are too many; else `leave` has to follow.
    func begin() throws(ManagementError) {
        guard enter() else { throw ManagementError(.busy, detail: "\(limit) calls are in progress.") }
    }

    private func enter() -> Bool {
        underWay.withLock { count in
            guard count < limit else { return false }
            count += 1
            return true
        }
    }

    func leave() {
        underWay.withLock { $0 -= 1 }
    }
}

/// The first of several results, for one waiter.
private final class Race<Value: Sendable>: Sendable {
    private enum State {
        case open
        case awaited(CheckedContinuation<Result<Value, ManagementError>, Never>)
        case settled(Result<Value, ManagementError>)
    }

    private let state = Mutex(State.open)

    func settle(_ result: Result<Value, ManagementError>) {
        let waiter: CheckedContinuation<Result<Value, ManagementError>, Never>? = state.withLock { state in
            switch state {
            case .open:
                state = .settled(result)
                return nil
            case .awaited(let continuation):
                state = .settled(result)
                return continuation
            case .settled:
                return nil
            }
        }
        waiter?.resume(returning: result)
    }

    func result() async -> Result<Value, ManagementError> {
        await withCheckedContinuation { continuation in
            let settled: Result<Value, ManagementError>? = state.withLock { state in
                if case .settled(let result) = state { return result }
                state = .awaited(continuation)
                return nil
            }
            if let settled { continuation.resume(returning: settled) }
        }
    }
}
