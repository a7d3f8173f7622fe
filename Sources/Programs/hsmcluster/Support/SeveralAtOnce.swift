// Work that takes many requests: some are under way at once, and a person sees how far it is.

import ManagementClient
import ManagementModel

enum SeveralAtOnce {
    /// Works on parts, in their order. After a failure, or when `done` says no, what is under way is waited for and
    /// nothing more is begun.
    /// - Parameters:
    ///   - done: Gets the position of each part with its answer, one at a time, in any order.
    /// - Returns: A failure whose outcome is unknown, or else the first one.
    static func run<Part: Sendable, Answer: Sendable>(
        _ parts: [Part], atOnce: Int,
        _ work: @escaping @Sendable (Part) async throws(ManagementClientError) -> Answer,
        done: (Int, Answer) -> Bool
    ) async -> ManagementClientError? {
        await withTaskGroup(of: (Int, Result<Answer, ManagementClientError>).self) { group in
            var next = parts.enumerated().makeIterator()
            func begin() {
                guard let (place, part) = next.next() else { return }
                group.addTask {
                    let result = await Result.catching { () async throws(ManagementClientError) in
                        try await work(part)
                    }
                    return (place, result)
                }
            }
            for _ in 0..<atOnce { begin() }
            var failure: ManagementClientError?
            var goesOn = true
            for await (place, result) in group {
                switch result {
                case .success(let answer): goesOn = done(place, answer) && goesOn
                case .failure(let error): if failure == nil || error.isOutcomeUnknown { failure = error }
                }
                if goesOn, failure == nil { begin() }
            }
            return failure
        }
    }
}

/// How far something with a known end is, on standard error: one line that changes on a terminal, else a line now and
/// then.
struct Progress {
    private let total: Int
    private let start = ContinuousClock.now
    private var shownAt = ContinuousClock.now
    private static let terminalPause = Duration.milliseconds(200), logPause = Duration.seconds(5)

    init(total: Int) { self.total = total }

    mutating func show(_ done: Int) {
        let now = ContinuousClock.now
        let pause = Terminal.showsProgress ? Self.terminalPause : Self.logPause
        guard now - shownAt >= pause else { return }
        shownAt = now
        let seconds = max((now - start).components.seconds, 1)
        let percent = total > 0 ? done * 100 / total : 100
        Terminal.progress("\(done) of \(total) (\(percent) %), \(done / Int(seconds)) per second")
    }

    func end() { Terminal.endProgress() }
}
