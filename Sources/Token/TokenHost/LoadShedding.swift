import ClusterModel
import OperationWire
import RingLink
import Synchronization

// Behind a long queue, an HSM would only compute results that come too late. A request is therefore answered with
// "busy" if it has spent most of its time in the queue, which also makes its caller send fewer at once. For a while
// after that, a request needs as much time as the HSM has recently taken, and one that creates a key or a stream needs
// more. Those begin new work, and rejecting them keeps the queue short enough for the calls that complete it.
// Each partition has its own queue, so the overload of one rejects no request of another.

final class LoadShedding: Sendable {
    private struct Overload {
        var until: Int64
        /// The milliseconds that new work must have left.
        var reserve: Int64
    }

    private static let overloadNanoseconds: Int64 = 2_000_000_000
    /// The time that new work must have left during an overload, unless the deadlines in use are shorter.
    private static let newWorkMilliseconds: Int64 = 1_250
    /// The average grows from here.
    private static let leastNanoseconds: Int64 = 1_000_000

    private let overloads: Mutex<[SlotNumber: Overload]> = Mutex([:])
    private let usualNanoseconds: Atomic<Int64> = Atomic(0)

    /// The part of a request's time that must be left when its turn comes.
    static func reserve(ofMilliseconds total: Int64) -> Int64 { total / 4 }

    /// Notes how long the HSM took for a request. An outlier, such as a search for primes, counts as twice the average.
    func noteService(nanoseconds: Int64) {
        let usual: Int64 = usualNanoseconds.load(ordering: .relaxed)
        let sample: Int64 = min(nanoseconds, 2 * usual + Self.leastNanoseconds)
        usualNanoseconds.store(usual + (sample - usual) / 8, ordering: .relaxed)
    }

    /// - Parameter deadline: In nanoseconds of `RingClock`.
    func rejects(_ request: OperationRequest, of client: DataClient, deadline: Int64) -> Bool {
        let (now, total): (Int64, Int64) = (RingClock.now(), request.grantedMilliseconds)
        let left: Int64 = (deadline - now) / 1_000_000
        let hasWaitedTooLong: Bool = left < Self.reserve(ofMilliseconds: total)
        guard hasWaitedTooLong || left < Self.newWorkMilliseconds else { return false }
        let partition: SlotNumber = client.partition
        let usual: Int64 = usualNanoseconds.load(ordering: .relaxed) / 1_000_000
        return overloads.withLock { overloads in
            let reserve: Int64 = overloads[partition].map { now < $0.until ? $0.reserve : 0 } ?? 0
            guard hasWaitedTooLong else {
                return left < (request.operation.allocates ? reserve : min(usual, reserve))
            }
            // A repeated request has only the rest of its call's time, which must not lower the reserve.
            overloads[partition] = Overload(
                until: now + Self.overloadNanoseconds, reserve: max(total * 5 / 8, reserve))
            return true
        }
    }
}

extension OperationWire.Operation {
    /// Whether it occupies the HSM, and its caller can send it again. A rejected step would end its stream.
    var isCheapToReject: Bool { needsHSM && !advancesStream }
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
