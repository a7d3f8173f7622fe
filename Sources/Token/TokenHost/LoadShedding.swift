import OperationWire
import RingLink
import Synchronization

// Behind a long queue, an HSM would only compute results that come too late, and no call would get two of them. A
// request whose result is compared is therefore answered with "busy" if it has spent most of its time in the queue.
// For a while after that, requests that create a key or a stream need more time left. They begin new work, and
// rejecting them keeps the queue short enough for the calls that complete it.

final class LoadShedding: Sendable {
    private static let overloadNanoseconds: Int64 = 2_000_000_000
    /// The time that new work must have left during an overload, unless the deadlines in use are shorter.
    private static let newWorkMilliseconds: Int64 = 1_250

    private let overload = Mutex<(until: Int64, reserve: Int64)>((.min, 0))

    /// The part of a request's time that must be left when its turn comes.
    static func reserve(ofMilliseconds total: Int64) -> Int64 { total / 4 }

    /// For compared requests only.
    /// - Parameter deadline: In nanoseconds of `RingClock`.
    func rejects(_ request: OperationRequest, deadline: Int64) -> Bool {
        let (now, total) = (RingClock.now(), request.grantedMilliseconds)
        let left = (deadline - now) / 1_000_000
        guard left < Self.reserve(ofMilliseconds: total) else {
            return left < Self.newWorkMilliseconds && request.operation.allocates
                && overload.withLock { now < $0.until && left < $0.reserve }
        }
        overload.withLock { overload in
            // A repeated request has only the rest of its call's time, which must not lower the reserve.
            let reserve = max(total * 5 / 8, now < overload.until ? overload.reserve : 0)
            overload = (now + Self.overloadNanoseconds, reserve)
        }
        return true
    }
}

extension DataClient {
    /// Whether it also sends this request to another HSM.
    func compares(_ request: OperationRequest) -> Bool {
        switch request.operation {
        case .streamUpdate(let number, _), .streamEnd(let number, _):
            stream(number)?.look { $0.transcript != nil } == true
        default: request.check != nil
        }
    }
}

extension OperationRequest {
    /// The time that it had on arrival. Gateways and channels shorten a longer deadline.
    var grantedMilliseconds: Int64 {
        Int64(min(deadlineMilliseconds, ApplicationLinkLimits.longestCallMilliseconds))
    }
}
