import ClusterModel
import OperationWire

// An application repeats a call after CKR_DEVICE_ERROR, but not after CKR_MECHANISM_INVALID. The refusal of one HSM
// must therefore not be reported while another, which may be able to serve the call, is unavailable. Conversely, the
// failure of one HSM must not hide what working HSMs of the same make have said about the request.

/// Which HSMs have refused a call, and at which of its requests.
struct RefusalHistory {
    private enum Cause {
        /// The HSM does not accept a session key that another HSM has accepted.
        case key
        case mechanism
        /// An error such as CKR_GENERAL_ERROR from an HSM that works. Only a second HSM can blame the request for it.
        case isolated
        /// Any other error that may be the fault of the request.
        case request
        /// A device error. The HSM may accept the keys and the call next time.
        case device
        /// The capability record has predicted the refusal.
        case record
    }

    private struct Entry {
        let cause: Cause
        let error: CallError?
        /// All routes to the HSM that has replied.
        let device: EndpointSet
        /// The HSM has refused the call itself, for whatever reason.
        let isRefusal: Bool
        /// It has refused the operation for a reason that does not depend on its replica of the key.
        let isProhibition: Bool
    }

    private var entries: [Entry] = []
    /// The routes to the HSMs that can never serve the call with its session keys, and the error if none can.
    private var unsupported: (routes: EndpointSet, error: CallError)?
    /// The routes that have lost a request or their HSM.
    private var broken: EndpointSet = EndpointSet()

    /// The HSMs whose modules have given an error that shows a limit of the HSM, if another HSM serves the call.
    var limited: EndpointSet {
        routes { entry in
            guard let reply: ErrorReply = entry.error?.reply, reply.origin == .module else { return false }
            return CKR.mayShowLackOfCapability(reply.returnValue)
        }
    }

    /// The HSMs whose modules do not know the mechanism or the function of the call.
    var withoutMechanism: EndpointSet {
        routes { entry in
            guard let reply: ErrorReply = entry.error?.reply, reply.origin == .module, entry.cause != .key
            else { return false }
            return CKR.deniesMechanism(reply.returnValue)
        }
    }

    /// The HSMs that have replied with anything but a device error.
    var refusing: EndpointSet { routes { $0.cause != .device } }

    /// - Parameter device: All routes to the HSM that has replied.
    mutating func note(_ reply: ReplyClass, to kind: RequestKind, on route: Int, of device: EndpointSet) {
        func add(
            _ cause: Cause, _ error: CallError? = nil, isRefusal: Bool = false, isProhibition: Bool = false
        ) {
            entries.append(
                Entry(
                    cause: cause, error: error, device: device, isRefusal: isRefusal,
                    isProhibition: isProhibition))
        }
        func cause(of error: CallError) -> Cause? {
            if case .sessionKey(_, becomesTokenKey: false) = kind { return .key }
            return error.reply?.returnValue == CKR.MECHANISM_INVALID && error.reply?.origin == .module
                ? .mechanism : nil
        }
        switch reply {
        case .predictedRefusal(let error): add(.record, error)
        case .unsupportedKey(let error):
            add(cause(of: error) ?? .request)
            // A missing use says more than a missing key.
            let best: CallError = error.reply == nil ? unsupported?.error ?? error : error
            unsupported = (device.union(unsupported?.routes ?? EndpointSet()), best)
        case .unsuitable(_, let error, _) where error.reply?.isAboutDevice == true: add(.device, error)
        case .unsuitable(.isolatedError, let error, _) where error.reply != nil:
            add(cause(of: error) ?? .isolated, error)
        case .unsuitable(_, let error, _): add(cause(of: error) ?? .request, error)
        case .refused(let error, let precedence):
            let isOperation: Bool = kind == .operation || kind == .deferrable || kind == .streamBegin
            add(
                cause(of: error) ?? .request, error, isRefusal: true,
                isProhibition: precedence == .policy && isOperation)
        case .failed(let outcome, _) where outcome.mayHaveLostObjects || outcome == .notDelivered:
            broken.insert(route)
        case .failed(.failure(let failure), _) where failure.failureClass == .badRequest: add(.request)
        case .vote, .passwordRejected: add(.request)
        default: break
        }
    }

    /// Whether waiting for the remaining routes would only delay the refusal, because their HSMs have failed this call
    /// and are of a make that has already answered. An HSM that is merely slow, busy or not yet connected is awaited.
    func isFinal(despite remaining: EndpointSet, in table: RouteTable) -> Bool {
        guard !remaining.isEmpty, !broken.isEmpty else { return false }
        let answered: EndpointSet = routes { $0.isProhibition }.union(
            rejection(in: table)?.1 ?? EndpointSet())
        return table.router.healthy(among: remaining).isEmpty
            && table.router.ready(among: remaining).subtracting(broken).isEmpty
            && broken.reduce(remaining) { $0.subtracting(table.router.device(at: $1)) }.isEmpty
            && table.routes(remaining, unlike: answered).isEmpty
    }

    /// The error to report in place of the one that the replies suggest.
    func qualifying(_ error: CallError, after failure: CallFailure, of call: Call, in table: RouteTable)
        -> CallError
    {
        let (lackingKeys, lackingMechanism): (EndpointSet, EndpointSet) = (routes(.key), routes(.mechanism))
        let capable: EndpointSet = call.candidates.subtracting(call.incapable).subtracting(lackingKeys)
        func unlike(_ routes: EndpointSet) -> EndpointSet { table.routes(capable, unlike: routes) }
        func hasOtherMake(than refusing: EndpointSet, among others: EndpointSet) -> Bool {
            !refusing.isEmpty && !unlike(refusing).intersection(others).isEmpty
        }
        // The refusal is reported if the other make is known to be down, because an application may need it to choose
        // another template. A timeout leaves the outcome unknown, and so does the device error of an HSM that works.
        if call.mechanism != nil, error.isAboutRequest {
            let refusing: EndpointSet = routes { $0.isRefusal }
            if case .deadlineExceeded = failure, hasOtherMake(than: refusing, among: call.eligible) {
                return CallError(failure)
            }
            if hasOtherMake(than: refusing.union(routes(.isolated)), among: routes(.device)) {
                return CallError(.deviceError)
            }
        }
        if error.isOutage, error.failure != .busy, let (reply, routes) = rejection(in: table),
            unlike(routes).isEmpty
        {
            return CallError(.unsuitable, reply: reply)
        }
        // The application has not asked for its key to be created again, so that refusal says less about its call.
        if let reply = error.reply, error.isAboutRequest, replies(.key).contains(reply),
            let other: ErrorReply = replies(.isolated, .request, .device).last
        {
            var error: CallError = error
            error.reply = other
            return error
        }
        let predicted: CallError? = entries.last { $0.cause == .record }?.error
        if let unsupported, error.failure == .deviceError,
            call.candidates.subtracting(unsupported.routes).subtracting(routes(.record)).isEmpty
        {
            return predicted ?? unsupported.error
        }
        guard !mayBlameRequest else { return error }
        if capable.isEmpty, let predicted { return predicted }
        let mayBeServed: Bool =
            !unlike(lackingMechanism).isEmpty && !lackingKeys.union(lackingMechanism).isEmpty
        guard mayBeServed, error.isAboutRequest else { return error }
        if call.mechanism != nil { return CallError(.deviceError) }
        // The provider's own calls, such as a fingerprint, have no mechanism, and try another way after a refusal.
        var error: CallError = error
        error.isKeyRefusal = lackingMechanism.isEmpty && error.reply?.origin == .module
        return error
    }

    private var mayBlameRequest: Bool { entries.contains { $0.cause == .isolated || $0.cause == .request } }

    /// The error that working HSMs have for the request itself, and the routes to them.
    private func rejection(in table: RouteTable) -> (ErrorReply, EndpointSet)? {
        if !mayBlameRequest, let reply = replies(.mechanism).last { return (reply, routes(.mechanism)) }
        for reply in replies(.isolated) {
            let agreeing: EndpointSet = routes {
                $0.cause == .isolated && $0.error?.reply?.returnValue == reply.returnValue
            }
            if table.router.deviceCount(agreeing) > 1 { return (reply, agreeing.union(routes(.mechanism))) }
        }
        return nil
    }

    private func routes(where isIncluded: (Entry) -> Bool) -> EndpointSet {
        entries.reduce(EndpointSet()) { isIncluded($1) ? $0.union($1.device) : $0 }
    }

    private func routes(_ cause: Cause) -> EndpointSet { routes { $0.cause == cause } }

    private func replies(_ causes: Cause...) -> [ErrorReply] {
        entries.compactMap { causes.contains($0.cause) ? $0.error?.reply : nil }
    }
}
