import ClusterModel
import OperationWire

// The only place that decides what a reply means for a call.

/// What has come back for one request.
package enum Delivery: Sendable {
    case reply(OperationReply)
    /// The error of a request over a token host's socket.
    case failure(EndpointFailure)
    /// The request may or may not have been carried out.
    case lost
    /// It was certainly not carried out.
    case notDelivered(isBusy: Bool)
    /// It was withdrawn from a silent relay, because its route works over another link.
    case bypassed
    /// It could not be built, because the route lacks one of its keys.
    case missingKey

    /// Decodes the reply to the request with this number.
    package init(_ bytes: [UInt8], number: UInt64) {
        guard let reply = try? OperationReply(decoding: bytes),
            reply.number == number || reply.isCrashNotice || reply.isFromOutdatedHost
        else {
            self = .lost
            return
        }
        self = .reply(reply)
    }

    package var reply: OperationReply? { if case .reply(let reply) = self { reply } else { nil } }
}

/// The part of a request in its call.
package enum RequestKind: Hashable, Sendable {
    case login
    /// Creates a key that the call needs on this route, from other keys or from its own value or package.
    case sessionKey(hasSources: Bool, becomesTokenKey: Bool)
    case streamBegin
    case streamStep(isEnd: Bool)
    /// Changes a token object, with or without a session key that carries its value.
    case change(hasValue: Bool)
    /// A token host may defer it until it has the storage key.
    case deferrable
    /// Returns a receipt.
    case proof
    case operation

    package init(_ operation: Operation) {
        self =
            switch operation {
            case .streamBegin: .streamBegin
            case .streamUpdate, .streamRest: .streamStep(isEnd: false)
            case .streamEnd: .streamStep(isEnd: true)
            case .objects: .change(hasValue: false)
            case .keep: .change(hasValue: true)
            case .generatePackaged(_, mayDefer: true): .deferrable
            case .reportResult: .proof
            default: .operation
            }
    }

    var isStreamStep: Bool { if case .streamStep = self { true } else { false } }
    var isChange: Bool { if case .change = self { true } else { false } }
}

/// Why one route has rejected a request that another may carry out.
package enum LocalRejection: Sendable {
    /// The caller would get the same error from this HSM alone.
    case policy
    /// The replica is probably not extractable, which is the cluster's choice. The error counts only if all agree.
    case replica
    /// Even another route to the same HSM may succeed.
    case route
}

package enum ReplyClass: Sendable {
    /// Which error is reported if several routes are unsuitable.
    package enum Precedence: Sendable { case low, normal, policy }

    case success
    /// The cluster is working on the change.
    case inProgress
    /// Another token host may not have to defer the request.
    case deferred
    /// The token host is still checking the master key.
    case pendingProof(CallError)
    case loginMissing(AttemptOutcome, CallError)
    case passwordRejected
    /// An error that is weighed against the responses of other HSMs.
    case vote(ResultVote.Ballot, CallError)
    /// The route works, but cannot serve the call.
    case unsuitable(AttemptOutcome, CallError, Precedence)
    /// The same for all routes to its HSM.
    case refused(CallError, Precedence)
    /// The HSM's capability record has predicted this refusal, and that of another HSM has not.
    case predictedRefusal(CallError)
    /// The HSM can never have a session key of the call, or its use. That is an outage if another HSM can, and
    /// otherwise this error.
    case unsupportedKey(CallError)
    /// The router decides what follows.
    case failed(AttemptOutcome, CallError?)
}

/// The circumstances of one reply.
struct ReplyClassifier {
    var kind: RequestKind
    /// With the rule that applies by now.
    var check: CallCheck
    var retry: RetryRule
    var failures: FailureTable
    var hsm: String
    /// The HSM's capability record predicts a refusal, and that of another HSM does not.
    var isIncapable: Bool = false
    /// The call tests that record. An HSM that rejects the input has then disproved it, and has a vote.
    var isProbe: Bool = false
    /// An HSM of another make has not answered the call yet.
    var hasOtherMake: Bool = false
    /// See `Call.isLimitedByMechanism`.
    var isLimitedByMechanism: Bool = false

    /// Whether a reply is plainly good. It needs no classifier then, which keeps the usual call cheap.
    static func isSuccess(_ reply: OperationReply, to kind: RequestKind) -> Bool {
        switch (kind, reply.body) {
        // C_GetAttributeValue succeeds in part.
        case (_, .attributes): true
        case (.change, .none), (.deferrable, .none): false
        // The output is too long for one reply, and is fetched in parts.
        case (.streamStep(isEnd: true), _) where reply.returnValue == CKR.BUFFER_TOO_SMALL: true
        default: reply.returnValue == CKR.OK
        }
    }

    /// - Parameter localRejection: The driver's knowledge of the keys' attributes.
    func classify(_ delivery: Delivery, localRejection: (OperationReply) -> LocalRejection?) -> ReplyClass {
        switch delivery {
        case .lost: return .failed(.lost, nil)
        case .notDelivered(let isBusy):
            return .failed(isBusy ? AttemptOutcome(.capacity) : .notDelivered, nil)
        case .bypassed: return .failed(AttemptOutcome(.staleSession), nil)
        case .missingKey:
            return .failed(AttemptOutcome(.staleSession, CKR.KEY_HANDLE_INVALID), CallError(.missingKey))
        case .failure(let failure): return classify(failure)
        case .reply(let reply):
            if reply.isFromOutdatedHost { return .unsuitable(.unsuitable, CallError(.outdatedHost), .normal) }
            if reply.isCrashNotice { return .failed(.crashed, nil) }
            if reply.isOverloadNotice { return .failed(.overloaded, CallError(.busy)) }
            guard let failure = failures.classify(UInt(reply.returnValue)) else {
                return kind.isChange ? .inProgress : .deferred
            }
            let error: CallError = CallError(
                .unsuitable,
                reply: ErrorReply(
                    returnValue: reply.returnValue, origin: reply.origin, reason: reply.reason, hsm: hsm))
            if reply.isPendingProof { return .pendingProof(error) }
            if reply.returnValue == CKR.USER_NOT_LOGGED_IN { return .loginMissing(.failure(failure), error) }
            if isIncapable, kind == .operation || kind == .streamBegin, reply.origin == .module,
                failure.failureClass == .badRequest, !isProbe || !CKR.blamesInput(reply.returnValue)
            {
                return .predictedRefusal(error)
            }
            if let specific = classifyByKind(reply, failure, error) { return specific }
            return switch localRejection(reply) {
            case .policy: .refused(error, .policy)
            case .replica: .refused(error, .low)
            case .route: .unsuitable(.refused, error, .normal)
            case nil: classifyByValue(reply, failure, error)
            }
        }
    }

    /// Nil if the error means the same as for any request.
    private func classifyByKind(_ reply: OperationReply, _ failure: Classification, _ error: CallError)
        -> ReplyClass?
    {
        let (value, isFromHost): (UInt64, Bool) = (reply.returnValue, reply.origin == .tokenHost)
        switch (kind, value) {
        case (.login, CKR.PIN_INCORRECT): return .passwordRejected
        // An HSM has already accepted the wrapped key of a session key, and a new stream has no input yet.
        case (.sessionKey, _) where reply.isModuleRejection, (.streamBegin, _) where reply.isModuleRejection:
            return .refused(CallError(.disputedInput), .normal)
        case (.sessionKey(hasSources: false, _), CKR.ENCRYPTED_DATA_INVALID):
            return .unsuitable(.unsuitable, CallError(.disputedPackage), .normal)
        // The token host rejects the key's package, which says nothing about its health.
        case (.sessionKey(hasSources: false, _), CKR.KEY_HANDLE_INVALID) where isFromHost:
            return .unsuitable(.unsuitable, CallError(.missingKey), .normal)
        case (.sessionKey, _)
        where retry.isSequential
            && (reply.isInferred || value == CKR.KEY_UNEXTRACTABLE || value == CKR.FUNCTION_NOT_SUPPORTED),
            (.sessionKey(_, becomesTokenKey: true), CKR.FUNCTION_NOT_SUPPORTED) where reply.origin == .module:
            return .unsuitable(.unsuitable, error, .normal)
        // This HSM cannot restore the key, for example because it was added later.
        case (.sessionKey, CKR.FUNCTION_NOT_SUPPORTED):
            guard reply.reason == OperationReply.unsupportedKey else {
                return .unsuitable(.unsuitable, CallError(.deviceError), .low)
            }
            return isLimitedByMechanism
                ? .unsuitable(.unsuitable, CallError(.missingMechanism), .low)
                : .unsupportedKey(CallError(.unsuitable))
        // The key has this use on other HSMs.
        case (_, CKR.KEY_FUNCTION_NOT_PERMITTED)
        where isFromHost && reply.reason == OperationReply.withheldUse:
            return .unsupportedKey(error)
        case (.operation, _) where reply.isLimitedToSession, (.streamBegin, _) where reply.isLimitedToSession:
            return .refused(error, .low)
        // The token host has been restarted.
        case (.change(hasValue: true), CKR.OBJECT_HANDLE_INVALID):
            return .failed(AttemptOutcome(.staleSession, value), error)
        // Another HSM may export the value, and another node may have a leader.
        case (.change(hasValue: true), _)
        where CKR.deniesExport(value) || [.ambiguous, .gone].contains(failure.failureClass),
            (.change, CKR.DEVICE_ERROR):
            return .unsuitable(.unsuitable, error, .normal)
        case (.change, _): return .failed(AttemptOutcome(.badRequest, value), error)
        // Some tokens accept only whole blocks in each piece.
        case (.streamStep, _) where CKR.isAboutLength(value) && check.rule == .first:
            return .refused(error, .policy)
        // Only a token host can say that the key is gone. A module speaks of its own handle.
        case (.streamStep, CKR.KEY_HANDLE_INVALID) where isFromHost: return nil
        case (.streamStep, _) where failure.failureClass != .badRequest && failure.failureClass != .capacity:
            // The application's session and operation are intact, whatever has become of the HSM's.
            var error: CallError = error
            error.reply?.returnValue = CKR.DEVICE_ERROR
            return reply.isUnsuitable(isKnownValue: failure.failureClass != .ambiguous)
                ? .unsuitable(.isolatedError(CKR.DEVICE_ERROR), error, .normal)
                : .failed(AttemptOutcome(failure.failureClass, CKR.DEVICE_ERROR), error)
        default: return nil
        }
    }

    private func classifyByValue(_ reply: OperationReply, _ failure: Classification, _ error: CallError)
        -> ReplyClass
    {
        let value: UInt64 = reply.returnValue
        if reply.isUnsuitable(isKnownValue: failure.failureClass != .ambiguous) {
            return .unsuitable(AttemptOutcome(unsuitable: value), error, .normal)
        }
        // What a token host rejects is final, because another may only be behind with a revocation.
        guard reply.origin == .module, failure.failureClass == .badRequest else {
            return .failed(.failure(failure), error)
        }
        let usual: UInt64? = check.valueForBadInput
        if reply.isInferred || CKR.blamesInput(value, like: usual) || value == check.otherValueForBadInput
            || check.rule != .first && value == usual
        {
            return .vote(ResultVote.Ballot(rejection: reply), error)
        }
        let mayBeLimit: Bool = value == CKR.DATA_LEN_RANGE || value == CKR.DATA_INVALID
        if CKR.mayShowLackOfCapability(value) || mayBeLimit, !check.rule.compares, !kind.isStreamStep,
            !CKR.mayBlameInput(value, like: usual)
        {
            return .refused(error, .policy)
        }
        if check.rule != .first || CKR.mayBlameInput(value, like: usual) {
            // In a comparison, an HSM that accepts what another of its make calls malformed may be faulty.
            let dependsOnHSM: Bool = CKR.mayShowLackOfCapability(value) || hasOtherMake && mayBeLimit
            let isMalformed: Bool = CKR.concernsInput(value) && !(dependsOnHSM && usual == nil)
            return .vote(isMalformed ? .malformedInput : .abstention, error)
        }
        return check.isConfirmation && !CKR.blamesInput(value)
            ? .refused(error, .normal) : .failed(.failure(failure), error)
    }

    private func classify(_ failure: EndpointFailure) -> ReplyClass {
        if failure.isCrash { return .failed(.crashed, nil) }
        let refusal: ReplyClass = .unsuitable(.refused, CallError(.unsuitable), .normal)
        // Each endpoint has its own keys, credential and policy.
        guard let known = failures.classify(failure), !known.dependsOnEndpoint else { return refusal }
        let asksOthers: Bool = check.rule != .first || retry.isSequential && failure.kind != .componentRefused
        return known.failureClass == .badRequest && asksOthers ? refusal : .failed(.failure(known), nil)
    }
}

extension RouteTable {
    /// Records the reply to `Operation.probe`. A working HSM may be busy, or lack a random generator.
    package func probed(_ route: Int, _ delivery: Delivery, sentAt: Instant, at now: Instant) {
        let failure: Classification? = delivery.reply.flatMap {
            failureTables[route].classify(UInt($0.returnValue))
        }
        let works: Bool =
            switch failure?.failureClass {
            case nil: delivery.reply != nil
            case .badRequest, .capacity: true
            case .gone, .ambiguous, .staleSession, .credential: false
            }
        router.probed(route, succeededIn: works ? now.nanoseconds - sentAt.nanoseconds : nil, at: now)
    }
}

extension Operation {
    /// The request that shows whether an ejected route works again.
    package static var probe: Operation { .randomBytes(count: 16) }
}

extension Classification {
    /// Whether the failure comes from an endpoint's own credential or policy.
    package var dependsOnEndpoint: Bool {
        failureClass == .credential || Self.policyValues.contains(UInt64(returnValue ?? 0))
    }
}

extension CKR {
    /// Whether an HSM may be unable to pass on a key's value, which ends the change on its route.
    static func deniesExport(_ value: UInt64) -> Bool {
        value == KEY_UNEXTRACTABLE || mayShowLackOfCapability(value)
    }

    package static func deniesMechanism(_ value: UInt64) -> Bool {
        value == MECHANISM_INVALID || value == FUNCTION_NOT_SUPPORTED
    }

    package static func isAboutLength(_ value: UInt64) -> Bool {
        value == DATA_LEN_RANGE || value == ENCRYPTED_DATA_LEN_RANGE
    }
}

extension OperationReply {
    /// A token host of an earlier version could not read the request.
    fileprivate var isFromOutdatedHost: Bool { number == 0 && origin == .tokenHost }

    /// The HSM hides session keys from other sessions, so it cannot combine them or use one twice at a time.
    fileprivate var isLimitedToSession: Bool {
        origin == .tokenHost && (reason == Self.sessionInUse || reason == Self.separateSessions)
    }

    fileprivate var isModuleRejection: Bool { origin == .module && CKR.blamesInput(returnValue) }
}
