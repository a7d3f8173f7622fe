import OperationWire
import RingLink

// Behind a long queue, an HSM would only compute results that come too late, and no call would get two of them. A
// request whose result is compared is therefore answered with "busy" if it has spent most of its time in the queue.

enum LoadShedding {
    /// The part of a request's time that must be left when its turn comes.
    static func reserve(ofMilliseconds total: Int64) -> Int64 { total / 4 }

    /// - Parameter deadline: In nanoseconds of `RingClock`.
    static func rejects(_ request: OperationRequest, of client: DataClient, deadline: Int64) -> Bool {
        let left = (deadline - RingClock.now()) / 1_000_000
        guard left < reserve(ofMilliseconds: Int64(request.deadlineMilliseconds)) else { return false }
        switch request.operation {
        case .streamUpdate(let number, _), .streamEnd(let number, _):
            return client.stream(number)?.look { $0.transcript != nil } == true
        default: return request.check != nil
        }
    }
}
