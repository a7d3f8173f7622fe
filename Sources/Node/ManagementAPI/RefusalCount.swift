// Counts the requests that were refused because of who sent them, for monitoring. The audit names them, but not fast.

import ManagementModel
import Synchronization

/// The numbers of one node. Safe to use from any thread.
final class RefusalCount: Sendable {
    private static let reasons = ManagementError.Code.all.filter(\.definition.deniesAccess)

    private let numbers = Mutex(
        Dictionary(reasons.map { ($0.rawValue, UInt64(0)) }, uniquingKeysWith: { first, _ in first }))

    /// By reason; those that have not occurred are there, too, so that the first one is seen as a change.
    var now: [String: UInt64] { numbers.withLock { $0 } }

    /// Counts an error if it is one of these reasons.
    func count(_ code: ManagementError.Code) {
        numbers.withLock { numbers in
            if let number = numbers[code.rawValue] { numbers[code.rawValue] = number + 1 }
        }
    }
}
