// What can go wrong between the provider and an HSM, where, and from which request on.

package enum FailureKind: CaseIterable, Sendable {
    // MARK: Events

    /// The token host restarts, and forgets logins, session objects and streams.
    case restart
    /// The HSM closes its sessions, with their objects and streams.
    case sessionsClosed
    /// The requests in progress take effect, but their replies are lost.
    case connectionReset

    // MARK: Conditions that last until the scenario ends

    /// The token host has exited.
    case unreachable
    /// The token host has exited, and the first proof of a master key on each other one is late.
    case unreachableWithLateProofs
    /// The node has no connection to the token host.
    case undelivered
    /// The node has no room for requests.
    case queueFull
    /// Every request takes effect, but its reply is lost.
    case repliesLost
    /// The token host reads no requests.
    case frozen
    /// Calls of the module do not return, and take effect later.
    case hang
    /// Calls of the module take twice the hedge time.
    case slow
    /// Calls of the module crash the token host, which sends a crash notice and is replaced.
    case crash
    /// Operations fail, although the HSM passes its health check.
    case deviceError
    case deviceRemoved
    /// The HSM has no memory to spare.
    case busy
    /// The token host responds to compared requests with an overload notice.
    case overload
    /// The HSM's policy forbids the use of the cluster's keys.
    case policyRejection
    /// The token host does not know the cluster's keys.
    case unknownKey
    /// The token host ends the login and rejects the password.
    case passwordRejected
    /// Operations on untrusted input fail, and the token host infers that the input is invalid.
    case inferredRejection
    /// The HSM computes with wrong keys. No two HSMs are wrong in the same way.
    case wrongResults
    /// The same after a restart, so that the replay of a stream differs from its released output.
    case restartWithWrongResults

    var corrupts: Bool { self == .wrongResults || self == .restartWithWrongResults }
    var failsOperations: Bool { [.crash, .deviceError, .deviceRemoved, .busy].contains(self) }
    var stopsHost: Bool { self == .unreachable || self == .unreachableWithLateProofs }
}

/// The token hosts that fail, relative to the one that receives the request.
package enum FailureScope: CaseIterable, Sendable {
    case route, hsm, everywhere

    func includes(_ host: HostAddress, around origin: HostAddress) -> Bool {
        switch self {
        case .route: host == origin
        case .hsm: host.hsm == origin.hsm
        case .everywhere: true
        }
    }
}

package struct InjectedFailure: CustomStringConvertible, Sendable {
    package let kind: FailureKind
    package let scope: FailureScope
    /// The failure begins when the scenario sends this request, counted from 0. Cleanup requests do not count.
    package let request: Int

    package init(_ kind: FailureKind, _ scope: FailureScope, atRequest request: Int) {
        (self.kind, self.scope, self.request) = (kind, scope, request)
    }

    package var description: String { "\(kind) (\(scope)) from request \(request)" }
}
