import ClusterModel
import OperationWire

// An application repeats a call after CKR_DEVICE_ERROR, but not after CKR_MECHANISM_INVALID. The refusal of one HSM
// must therefore not be reported while another, which may be able to serve the call, is unavailable. Conversely, the
// failure of one HSM must not hide what working HSMs of the same make have said about the request.

/// Which HSMs have refused a call, and at which of its requests.
struct RefusalHistory {
    /// They do not accept a session key that another HSM has accepted.
    private var lackingKeys: EndpointSet = EndpointSet()
    private var lackingMechanism: EndpointSet = EndpointSet()
    private var mechanismRefusal: ErrorReply?
    /// Errors such as CKR_GENERAL_ERROR from HSMs that work, which only a second HSM can attribute to the request.
    private var isolatedErrors: [(reply: ErrorReply, device: EndpointSet)] = []
    /// They have refused the call itself, for whatever reason.
    private var refusing: EndpointSet = EndpointSet()
    /// Their modules have given an error that shows a limit of the HSM, if another HSM serves the call.
    private(set) var limited: EndpointSet = EndpointSet()
    /// They have returned a device error.
    private var failing: EndpointSet = EndpointSet()
    private var predicted: CallError?
    /// An HSM has had an error that may be the fault of the request.
    private var hasOtherError: Bool = false
    private var keyRefusals: [ErrorReply] = []
    /// The latest error of an HSM that has accepted the keys.
    private var otherReply: ErrorReply?

    /// - Parameter device: All routes to the HSM that has replied.
    mutating func note(_ reply: ReplyClass, to kind: RequestKind, from device: EndpointSet) {
        if case .refused = reply { refusing = refusing.union(device) }
        if let refusal = reply.refusal, refusal.origin == .module,
            CKR.mayShowLackOfCapability(refusal.returnValue)
        {
            limited = limited.union(device)
        }
        switch reply {
        case .predictedRefusal(let error): predicted = error
        // Such an HSM may accept the keys and the call next time.
        case .unsuitable(_, let error, _) where error.reply?.isAboutDevice == true:
            (failing, otherReply) = (failing.union(device), error.reply)
        case .unsuitable(_, let error, _), .refused(let error, _):
            if case .sessionKey(_, becomesTokenKey: false) = kind {
                lackingKeys = lackingKeys.union(device)
                if let reply = error.reply { keyRefusals.append(reply) }
            } else if error.reply?.returnValue == CKR.MECHANISM_INVALID, error.reply?.origin == .module {
                (lackingMechanism, mechanismRefusal) = (lackingMechanism.union(device), error.reply)
            } else {
                hasOtherError = true
                otherReply = error.reply ?? otherReply
                if case .unsuitable(.isolatedError, _, _) = reply, let isolated = error.reply {
                    isolatedErrors.append((isolated, device))
                }
            }
        case .failed(.failure(let failure), _) where failure.failureClass == .badRequest: hasOtherError = true
        case .vote, .passwordRejected: hasOtherError = true
        default: break
        }
    }

    /// The error to report in place of the one that the replies suggest.
    func qualifying(_ error: CallError, after failure: CallFailure, of call: Call, in table: RouteTable)
        -> CallError
    {
        let capable: EndpointSet = call.candidates.subtracting(call.incapable).subtracting(lackingKeys)
        func unlike(_ routes: EndpointSet) -> EndpointSet {
            routes.reduce(capable) { $0.subtracting(table.routes(withMakeOf: $1)) }
        }
        // The refusal is reported if the other make is known to be down, because an application may need it to choose
        // another template. A timeout leaves the outcome unknown, and so does the device error of an HSM that works.
        if case .deadlineExceeded = failure, call.mechanism != nil, error.isAboutRequest, !refusing.isEmpty,
            !unlike(refusing).intersection(call.eligible).isEmpty
        {
            return CallError(failure)
        }
        let rejecting: EndpointSet = isolatedErrors.reduce(refusing) { $0.union($1.device) }
        if call.mechanism != nil, error.isAboutRequest, !rejecting.isEmpty,
            !unlike(rejecting).intersection(failing).isEmpty
        {
            return CallError(.deviceError)
        }
        if error.isOutage, error.failure != .busy, let (reply, routes) = rejection(in: table),
            unlike(routes).isEmpty
        {
            return CallError(.unsuitable, reply: reply)
        }
        // The application has not asked for its key to be created again, so that refusal says less about its call.
        if let otherReply, let reply = error.reply, error.isAboutRequest, keyRefusals.contains(reply) {
            var error: CallError = error
            error.reply = otherReply
            return error
        }
        guard !hasOtherError else { return error }
        if let predicted, capable.isEmpty { return predicted }
        let mayBeServed: Bool =
            !unlike(lackingMechanism).isEmpty && !lackingKeys.union(lackingMechanism).isEmpty
        guard mayBeServed, error.isAboutRequest else { return error }
        if call.mechanism != nil { return CallError(.deviceError) }
        // The provider's own calls, such as a fingerprint, have no mechanism, and try another way after a refusal.
        var error: CallError = error
        error.isKeyRefusal = lackingMechanism.isEmpty && error.reply?.origin == .module
        return error
    }

    /// The error that working HSMs have for the request itself, and the routes to them.
    private func rejection(in table: RouteTable) -> (ErrorReply, EndpointSet)? {
        if let mechanismRefusal, !hasOtherError { return (mechanismRefusal, lackingMechanism) }
        for (reply, _) in isolatedErrors {
            let agreeing: EndpointSet = isolatedErrors.reduce(EndpointSet()) {
                $1.reply.returnValue == reply.returnValue ? $0.union($1.device) : $0
            }
            if table.router.deviceCount(agreeing) > 1 { return (reply, agreeing.union(lackingMechanism)) }
        }
        return nil
    }
}

extension ReplyClass {
    fileprivate var refusal: ErrorReply? {
        switch self {
        case .unsuitable(_, let error, _), .refused(let error, _), .predictedRefusal(let error): error.reply
        default: nil
        }
    }
}
