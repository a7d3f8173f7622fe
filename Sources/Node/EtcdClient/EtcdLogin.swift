import Foundation
import NIOCore
import Synchronization

// The token of the node's etcd user. It is replaced when etcd rejects it, when the credentials change, and after a
// timeout: a token names an index in etcd's log, and a restored etcd waits for that index instead of rejecting it.

final class EtcdLogin: Sendable {
    private struct State {
        var token: String?
        /// A call with the token timed out. Usually the token is not the cause, so calls use it until there is another.
        var isSuspect = false
        /// Shared by concurrent calls, because checking a password is expensive for etcd.
        var attempt: (url: String, result: EventLoopFuture<String?>)?
    }

    private let user: String?
    private let loop: any EventLoop
    private let state = Mutex(State())

    init(user: String?, on loop: any EventLoop) {
        self.user = user
        self.loop = loop
    }

    /// Calls need not wait for a login.
    var isComplete: Bool { user == nil || state.withLock { $0.token != nil && !$0.isSuspect } }

    /// Nil if no user is configured. Call it on the event loop.
    func token(from url: String, over connection: EtcdConnection) -> EventLoopFuture<String?> {
        let known = state.withLock { $0 }
        guard let user, known.token == nil || known.isSuspect else {
            return loop.makeSucceededFuture(known.token)
        }
        let pending = known.attempt?.url == url ? known.attempt?.result : nil
        let result = pending ?? authenticate(user, at: url, over: connection)
        return known.token == nil ? result : loop.makeSucceededFuture(known.token)
    }

    func rejected(_ token: String?) { state.withLock { if $0.token == token { $0.token = nil } } }
    func timedOut(_ token: String?) { state.withLock { if $0.token == token { $0.isSuspect = true } } }
    func reset() { state.withLock { $0 = State() } }

    private func authenticate(_ user: String, at url: String, over connection: EtcdConnection)
        -> EventLoopFuture<String?>
    {
        let result = loop.makeCompletedFuture {
            try JSONEncoder().encode(["name": user, "password": connection.credentials.password])
        }.flatMap {
            connection.post(url, String(decoding: $0, as: UTF8.self), token: nil, timeout: .seconds(3))
        }.map { (response: GatewayJSON.Token) -> String? in response.token }
        state.withLock { $0.attempt = (url, result) }
        result.whenSuccess { token in
            self.state.withLock { if $0.attempt?.result === result { $0 = State(token: token) } }
        }
        result.whenFailure { error in
            // A rejected password is not sent again at once.
            let pause: TimeAmount = (error as? Rejection)?.remedy == nil ? .zero : .seconds(5)
            self.loop.scheduleTask(in: pause) {
                self.state.withLock { if $0.attempt?.result === result { $0.attempt = nil } }
            }
        }
        return result
    }
}
