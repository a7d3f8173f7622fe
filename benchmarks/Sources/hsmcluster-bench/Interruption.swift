import Glibc
import Synchronization

// Turns termination signals into a flag, so that a command can destroy its keys before it exits.

enum Interruption {
    private static let flag = Atomic<Bool>(false)
    private static let deferred: Atomic<Int32> = Atomic(0)

    static var isRequested: Bool { flag.load(ordering: .relaxed) }

    /// Runs `body`, and delivers a termination signal only afterwards. Only one thread may call it at a time.
    static func deferring(_ body: () throws -> Void) rethrows {
        let numbers: [Int32] = [SIGINT, SIGTERM, SIGHUP]
        let handlers: [sig_t?] = numbers.map { number in
            signal(number) { Interruption.deferred.store($0, ordering: .relaxed) }
        }
        defer {
            for (number, handler) in zip(numbers, handlers) { signal(number, handler) }
            let number: Int32 = deferred.exchange(0, ordering: .relaxed)
            if number != 0 { kill(getpid(), number) }
        }
        try body()
    }

    static func catchSignals() {
        for number in [SIGINT, SIGTERM, SIGHUP, SIGPIPE] {
            signal(number) { _ in Interruption.flag.store(true, ordering: .relaxed) }
        }
    }
}
