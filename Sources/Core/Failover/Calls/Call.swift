import ClusterModel
import OperationWire

// What the engine knows about a call before it sends anything. The requests themselves come from the driver, because
// keys have another name on each route.

/// When a call may be sent again.
package enum RetryRule: Hashable, Sendable {
    /// What it takes to bring a new stream to the current step.
    package enum ReplayCost: Hashable, Sendable { case low, high, impossible }

    /// The call has no lasting effect, so several routes may have it at once.
    case freely
    /// A step of a stream. After a failure, a new stream must first receive the earlier input.
    case afterReplay(ReplayCost)
    /// A change that the cluster applies once, whichever routes pass it on.
    case underRequestID
    /// Each route gets one attempt, one route at a time.
    case oncePerRoute

    /// Such calls are not hedged, and their duration and errors do not count toward the health of a route.
    package var isSequential: Bool { self == .underRequestID || self == .oncePerRoute }
    var isStream: Bool { if case .afterReplay = self { true } else { false } }
}

/// The token hosts that a call has crashed. Calls that belong to one operation pass it on.
package struct CrashCount: Hashable, Sendable {
    var count: Int = 0
    /// All routes to their HSMs.
    var devices: EndpointSet = EndpointSet()

    package init() {}

    package var isAtLimit: Bool { count >= RoutedCall.crashLimit }
}

package struct Call: Sendable {
    /// What the caller can do if a token host asks for a login.
    package enum Login: Sendable {
        /// Callers need no login, so it is the token host that has lost its own.
        case notRequired
        case missing
        case available
    }

    /// Never empty.
    package var eligible: EndpointSet
    /// The routes that need less preparation, and are tried first if they are healthy.
    package var preferred: EndpointSet = EndpointSet()
    /// The routes that have the call's open streams, and get it whatever their health.
    package let resumed: EndpointSet
    /// The routes to HSMs that have refused such calls in trials or do not list the mechanism, while another HSM with
    /// the keys is expected to serve the call.
    private(set) var incapable: EndpointSet = EndpointSet()
    /// Those of them for which a compared call does not wait as it does for a capable HSM.
    private(set) var ruledOut: EndpointSet = EndpointSet()
    /// A compared call asks some of them, whose replies confirm or disprove their records.
    private(set) var isProbe: Bool = false
    /// Set if a refusal is predicted for some HSM.
    private(set) var subject: RefusalProbes.Subject?
    /// The routes that get the call only if the others fail, and are not expected to check its result.
    package private(set) var lastResort: EndpointSet = EndpointSet()
    /// The routes that would be eligible if all HSMs were in service.
    private(set) var candidates: EndpointSet
    let mechanism: UInt64?
    /// Some routes with the keys are not eligible or do not list the mechanism, and none of those lists it.
    let isLimitedByMechanism: Bool
    package var login: Login = .notRequired
    /// Whether a route that has lost a key of the call can get it again.
    package var canRecreateKeys: Bool = true
    /// False if it needs no HSM, or if earlier calls have worked for it. An overload holds back only the others.
    package var beginsWork: Bool
    package var retry: RetryRule = .freely
    /// How often all routes may be tried; nil for the router's setting.
    package var rounds: Int?
    package var check: CallCheck = CallCheck()
    /// Nil for the router's setting. Progress extends the time of a call with many requests, but not beyond this.
    package var deadline: Instant?
    /// How long a sequential call waits for one reply.
    package var requestTimeout: Duration?
    package var crashes: CrashCount = CrashCount()
    package var planted: Planted = Planted()

    package init(_ requirements: RouteRequirements, in table: RouteTable) throws(CallError) {
        eligible = try table.eligibleRoutes(for: requirements)
        (resumed, mechanism) = (requirements.resumed, requirements.mechanism)
        beginsWork = requirements.mechanism != nil || requirements.keyHolders != nil
        candidates = EndpointSet(first: table.routes.count).intersection(requirements.keyHolders ?? .all)
            .intersection(requirements.allowed).intersection(
                requirements.mechanism.map(table.routes(offering:)) ?? .all)
        let listing: EndpointSet = requirements.mechanism.map(table.routes(listing:)) ?? .all
        let others: EndpointSet = EndpointSet(first: table.routes.count)
            .intersection(requirements.keyHolders ?? .all).subtracting(eligible.intersection(listing))
        isLimitedByMechanism = !others.isEmpty && others.intersection(listing).isEmpty
    }

    /// Whether all HSMs that are expected to serve the call are out of service.
    package var lacksCapableRoute: Bool { !incapable.isEmpty && eligible.subtracting(incapable).isEmpty }

    /// Prefers the HSMs that are capable of the operation. The others stay eligible, because a record can be outdated
    /// and a mechanism list can be incomplete.
    /// - Parameters:
    ///   - variant: That of the operation's first key.
    ///   - awaitsAll: The call would wait for every eligible HSM. The others then get it only if no capable one is
    ///     ready, or as a probe if its result would be unchecked.
    package mutating func applyCapabilities(
        for operation: Operation, _ variant: KeyVariant?, awaitsAll: Bool = false, in table: RouteTable,
        at now: Instant
    ) {
        guard let mechanism else { return }
        let subject: RefusalProbes.Subject = RefusalProbes.Subject(
            use: operation.use ?? MechanismUse(mechanism, 0), variant: variant)
        self.subject = subject
        let lacking: EndpointSet = table.routes(lacking: subject)
        guard !candidates.subtracting(lacking).isEmpty else {
            // A refusal is likely, and an absent HSM must neither delay it nor turn it into a device error.
            let present: EndpointSet = table.router.ready(among: eligible)
            if !present.isEmpty {
                eligible = table.router.devices(present).intersection(eligible).union(resumed)
            }
            candidates = eligible
            return
        }
        var refusing: EndpointSet = lacking.union(table.routes(refusing: subject, isFromMasterKey: awaitsAll))
        if candidates.subtracting(refusing).isEmpty { refusing = lacking }
        guard !refusing.isEmpty else { return }
        let capable: EndpointSet = candidates.subtracting(refusing)
        incapable = refusing
        preferred = preferred.intersection(capable).isEmpty ? capable : preferred.intersection(capable)
        var probed: EndpointSet {
            table.routes(toHSMs: table.probes.hsms(probedFor: subject, justBefore: now))
        }
        guard awaitsAll else {
            guard !lacking.isEmpty else { return }
            let others: EndpointSet = eligible.subtracting(lacking.intersection(probed)).union(resumed)
            if !others.isEmpty { eligible = others }
            if !eligible.subtracting(lacking).isEmpty { lastResort = lacking }
            return
        }
        ruledOut = table.routes(refusing, stillRefusing: subject)
        var asked: EndpointSet = table.narrowing(eligible, without: ruledOut).union(resumed)
        let isAlone: Bool = table.router.deviceCount(asked) == 1
        // A multi-part operation cannot take up another HSM after its beginning.
        if resumed.isEmpty, isAlone || !lacking.isEmpty {
            // An HSM that has never been asked may serve what all that list the mechanism refuse.
            let due: EndpointSet = table.router.ready(
                among: isAlone ? eligible : eligible.intersection(lacking)
            )
            .subtracting(asked).subtracting(probed)
            asked = asked.union(eligible.intersection(table.router.devices(due)))
        }
        eligible = asked
        isProbe = !asked.intersection(refusing).isEmpty
    }
}

extension Router {
    /// All routes to the HSMs behind these routes.
    fileprivate func devices(_ routes: EndpointSet) -> EndpointSet {
        routes.reduce(EndpointSet()) { $0.union(device(at: $1)) }
    }
}

/// Time limits that differ from a call's usual deadline.
package enum CallLimits {
    /// A change to a token object: a key is created, copied and verified.
    package static let change: Duration = .seconds(30)
    /// The first and the longest pause before a request that is in progress is sent again.
    package static let pollPause: ClosedRange<Duration> = .milliseconds(2) ... .milliseconds(50)
    /// The least time for checking a password, which is slow on purpose.
    package static let login: Duration = .seconds(5)
    /// How long an HSM may search for primes before another one does so too. The search that loses cannot be cancelled,
    /// and may keep its HSM from serving later calls.
    static let primeSearch: Duration = .seconds(10)
    /// Packaging a session key, restoring it and importing it by unwrapping take dozens of HSM requests, so they may
    /// use this many deadlines.
    static let packagingDeadlines: Int = 5
    static let restoreDeadlines: Int = 3
}
