import ClusterModel
import OperationWire

// A failed call keeps its cause until it becomes a PKCS#11 return value or an HTTP error, so that no caller mistakes a
// disputed result for a lost route.

/// Why a call was given up.
package enum CallFailure: Error, Hashable, Sendable {
    /// No answer in time; what failed last before that, if anything did.
    case deadlineExceeded(last: Classification?)
    /// All that could do it were busy until the deadline.
    case busy
    /// No endpoint in service may be asked.
    case noEndpoint
    /// The request's own fault: give the endpoint's error to the caller.
    case rejected(Classification)
    /// Every endpoint was tried; this was the last failure.
    case allFailed(last: Classification)
    /// No endpoint has what the request needs.
    case unsuitable
    /// The same, except that an HSM has returned CKR_DEVICE_ERROR, so that the request is not to blame.
    case deviceError
    /// The request has crashed `RoutedCall.crashLimit` token hosts.
    case crashedHosts
    /// HSMs have returned different results, and no two agree.
    case disagreement
    /// A second HSM must confirm the result, and none has.
    case unconfirmed
    /// A second HSM could confirm the result, but is too busy or too slow.
    case confirmationOverdue
    /// The HSMs that have rejected the input were too busy or too full for their test with valid input.
    case untestedRejection
    /// The input is invalid, and every HSM that is present has been able to contradict that.
    case invalidInput
    /// One HSM has rejected input that another accepts.
    case disputedInput
    /// An HSM cannot decrypt the package of a session key, so it or the HSM that made the package has miscalculated.
    case disputedPackage
    /// The replica behind an unconfirmed result has not passed its check. Without a reply, its token host was lost.
    case unproved
    /// A key has no replica, or a session key was lost with its token host.
    case missingKey
    /// Every replica of a key is damaged.
    case damagedKey
    /// No HSM with the keys has the mechanism.
    case missingMechanism
    /// The token hosts are too old for the request.
    case outdatedHost
    /// The token hosts no longer accept the caller's password.
    case loginWithdrawn
    /// The token hosts are waiting for the storage key.
    case deferred
    /// The request does not fit into a message.
    case tooLarge
    /// A stream has failed, and its input was too long to keep.
    case streamLost
    /// The same for one of two streams, although a second HSM is present.
    case comparisonInterrupted
    /// A replayed stream has not reproduced the output that was released.
    case replayDiffers
    /// A stream must be replayed, and its keys must be compared again first.
    case keysNotCompared
}

/// An error as an HSM or a token host has returned it.
package struct ErrorReply: Hashable, Sendable {
    package var returnValue: UInt64
    package var origin: OperationReply.Origin?
    package var reason: String?
    package var hsm: String?

    var isAboutDevice: Bool {
        returnValue == CKR.DEVICE_ERROR || returnValue == CKR.DEVICE_MEMORY
    }
}

package struct CallError: Error, Hashable, Sendable {
    package var failure: CallFailure
    /// The reply that describes the failure best; nil if no reply does.
    package var reply: ErrorReply?
    /// A route may have passed the change on to the cluster.
    package var mayHaveEffect: Bool = false
    /// The error is that of one route, and another has not reported the outcome of the change.
    package var isOutcomeUnknown: Bool = false
    /// The error is an HSM's refusal to create a session key that an unavailable HSM of another make may accept.
    package var isKeyRefusal: Bool = false

    package init(_ failure: CallFailure, reply: ErrorReply? = nil) {
        self.failure = failure
        self.reply = reply
    }

    /// Whether no HSM was able to work on the call. Only then may a caller try to get its result in another way.
    package var isOutage: Bool {
        switch failure {
        case .deadlineExceeded, .busy, .noEndpoint, .allFailed, .deviceError, .streamLost:
            reply?.isAboutDevice ?? true
        default: false
        }
    }

    /// Whether working HSMs or token hosts do not accept this request, so that a different one may succeed.
    package var isAboutRequest: Bool {
        if let reply { return !reply.isAboutDevice }
        return switch failure {
        case .unsuitable, .missingKey, .missingMechanism, .outdatedHost: true
        default: false
        }
    }
}

/// The errors of a call's attempts, from which the one to report is chosen.
struct ErrorHistory {
    /// The latest error of any route.
    var latest: CallError?
    /// The error of a route that works, but cannot serve the call.
    private var unsuitable: CallError?
    private var isFromPolicy: Bool = false

    mutating func add(unsuitable error: CallError, _ precedence: ReplyClass.Precedence) {
        latest = error
        switch precedence {
        // The mechanism is missing only if no route may be able to serve the call later.
        case .low: if unsuitable == nil || unsuitable?.failure == .missingMechanism { unsuitable = error }
        case .normal: if !isFromPolicy { unsuitable = error }
        case .policy: (unsuitable, isFromPolicy) = (error, true)
        }
    }

    func error(for failure: CallFailure, canRecreateKeys: Bool) -> CallError {
        switch failure {
        case .rejected(let last): return CallError(failure, reply: reply(for: last))
        case .allFailed(let last):
            return preferred(to: last, as: failure) ?? CallError(failure, reply: reply(for: last))
        case .deadlineExceeded(let last):
            // More time would have restored the login or the keys, so the caller's are not to blame.
            let isRepairable: Bool =
                last?.returnValue == UInt(CKR.USER_NOT_LOGGED_IN)
                || last?.failureClass == .staleSession && canRecreateKeys
            return preferred(to: last, as: failure)
                ?? CallError(failure, reply: reply(for: isRepairable ? nil : last))
        case .busy: return CallError(failure, reply: latestReply(with: CKR.DEVICE_MEMORY))
        case .unsuitable, .deviceError: return unsuitableError(as: failure) ?? CallError(failure)
        default: return CallError(failure)
        }
    }

    /// The error after each route has had its attempt. Nil if they have only been unavailable.
    func errorOfSequence(canRecreateKeys: Bool) -> CallError? {
        if let unsuitable { return unsuitable }
        let value: UInt64? = latest?.reply?.returnValue
        let isKeyLost: Bool =
            latest?.failure == .missingKey || value == CKR.KEY_HANDLE_INVALID
            || value == CKR.OBJECT_HANDLE_INVALID && !canRecreateKeys
        return isKeyLost || latest?.failure == .busy || latest?.reply?.isAboutDevice == true ? latest : nil
    }

    /// The error of a working HSM, if it says more than the last failure of a route, such as a missing first login.
    private func preferred(to last: Classification?, as failure: CallFailure) -> CallError? {
        last?.failureClass == .staleSession || isFromPolicy
            || unsuitable?.reply?.returnValue == CKR.MECHANISM_INVALID ? unsuitableError(as: failure) : nil
    }

    private func unsuitableError(as failure: CallFailure) -> CallError? {
        unsuitable?.failure == .unsuitable ? CallError(failure, reply: unsuitable?.reply) : unsuitable
    }

    /// A lost device and a rejected HSM PIN are the cluster's problem, so their return values are not passed on.
    private func reply(for last: Classification?) -> ErrorReply? {
        guard let last, last.failureClass != .gone, last.failureClass != .credential,
            let value = last.returnValue.map({ UInt64($0) })
        else { return latestReply(with: CKR.DEVICE_ERROR) }
        return latestReply(with: value) ?? ErrorReply(returnValue: value)
    }

    private func latestReply(with value: UInt64) -> ErrorReply? {
        latest?.reply?.returnValue == value ? latest?.reply : nil
    }
}
