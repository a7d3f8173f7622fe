import OperationWire
import RingLink
import Synchronization

// A relayed call looks like a ring call, so that the node's services wait for both in the same way.

/// A node's own call to another node's token host.
final class RelayedCall: PolledCall {
    private let response = Mutex<ApplicationFrame?>(nil)

    func finish(_ frame: ApplicationFrame) { response.withLock { $0 = frame } }

    var isOver: Bool { response.withLock { $0 != nil } }
    var expectedNanoseconds: Int64 { 0 }

    // The other node's gateway supervises the token host.
    func check() {}
    func nudge() {}

    func take() throws(RingError) -> [UInt8] {
        switch response.withLock({ $0.take() }) {
        case .reply(_, let reply)?: return reply
        case .failed(_, .unreachable)?: throw .unreachable
        case .failed(_, .busy)?: throw .busy
        case .failed(_, .expired)?: throw .expired
        case .failed(_, .tooLarge)?: throw .tooLarge
        default: throw .lost
        }
    }
}
