internal import ClusterModel
internal import OperationWire
internal import Synchronization

// A logout is sent at once, but its replies are collected before the next request, which saves a round trip for each
// card. Only a login is sent earlier. If it overtakes the logout, the token host asks for it again.

/// The logout requests whose replies have not been read.
final class PendingLogout: Sendable {
    fileprivate let replies = Mutex<[any PendingReply]>([])
    fileprivate let isPending = Atomic<Bool>(false)
}

extension Library {
    func beginLogout(from endpoints: [Int], of view: DirectoryView) {
        finishLogout()
        let end = clock.now() + ProviderLimits.tellPatience
        pendingLogout.replies.withLock { replies in
            replies += endpoints.compactMap { try? post(.logOut, 0, to: $0, of: view, until: end) }
            // Polling writes the queued requests.
            replies.removeAll { transport.poll($0) != nil }
            pendingLogout.isPending.store(!replies.isEmpty, ordering: .releasing)
        }
    }

    /// Waits briefly for the last logout, which would destroy the private objects and streams of later requests.
    func finishLogout() {
        guard pendingLogout.isPending.load(ordering: .acquiring) else { return }
        pendingLogout.replies.withLock { replies in
            discard(&replies)
            pendingLogout.isPending.store(false, ordering: .releasing)
        }
    }

    /// Waits briefly for replies whose content is not needed.
    func discard(_ replies: inout [any PendingReply]) {
        let end: Instant = clock.now() + ProviderLimits.tellPatience
        while !replies.isEmpty,
            let (position, _) = wait(for: replies, nanoseconds: max(0, (end - clock.now()).wholeNanoseconds))
        {
            replies.remove(at: position)
        }
        while let reply = replies.popLast() { transport.abandon(reply) }
    }
}
