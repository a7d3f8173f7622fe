import ClusterModel
import OperationWire

// An application repeats a call after CKR_DEVICE_ERROR, but not after CKR_MECHANISM_INVALID. The refusal of one HSM
// must therefore not be reported while another, which may be able to serve the call, is unavailable.

/// Which HSMs have refused a call, and at which of its requests.
struct RefusalHistory {
    /// They do not accept a session key that another HSM has accepted.
    private var lackingKeys: EndpointSet = EndpointSet()
    private var lackingMechanism: EndpointSet = EndpointSet()
    /// They have refused the call itself, for whatever reason.
    private var refusing: EndpointSet = EndpointSet()
    private var predicted: CallError?
    /// An HSM has had an error that may be the fault of the request.
    private var hasOtherError: Bool = false
    private var keyRefusals: [ErrorReply] = []
    /// The latest error of an HSM that has accepted the keys.
    private var otherReply: ErrorReply?

    /// - Parameter device: All routes to the HSM that has replied.
    mutating func note(_ reply: ReplyClass, to kind: RequestKind, from device: EndpointSet) {
        if case .refused = reply { refusing = refusing.union(device) }
        switch reply {
        case .predictedRefusal(let error): predicted = error
        case .unsuitable(_, let error, _), .refused(let error, _):
            if case .sessionKey(_, becomesTokenKey: false) = kind {
                lackingKeys = lackingKeys.union(device)
                if let reply = error.reply { keyRefusals.append(reply) }
            } else if error.reply?.returnValue == CKR.MECHANISM_INVALID, error.reply?.origin == .module {
                lackingMechanism = lackingMechanism.union(device)
            } else {
                hasOtherError = true
                otherReply = error.reply ?? otherReply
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
        // another template. A timeout leaves the outcome unknown.
        if case .deadlineExceeded = failure, call.mechanism != nil, error.isAboutRequest, !refusing.isEmpty,
            !unlike(refusing).intersection(call.eligible).isEmpty
        {
            return CallError(failure)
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
}
