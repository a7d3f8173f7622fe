import ClusterModel

// What an operator may turn. The names are those of load balancers (Envoy's outlier detection: consecutive
// errors, success rate, ejection time; "The Tail at Scale", Dean and Barroso 2013, for the hedge). The
// defaults assume calls of 50 µs to 50 ms and HSMs that are few and dear: one lost device matters, so it is
// noticed at the first sign, and tried again soon, but in the background.

/// Bounds of the router.
package enum RouterLimits {
    /// The most endpoints that one router knows: they are bits of a word.
    package static let endpoints = 64
    /// The most attempts of one call that are under way at the same time.
    package static let attemptsInFlight = 4
    /// The most operations that may be outstanding on one endpoint.
    package static let outstanding = 1 << 20
}

/// One endpoint as the view and the configuration describe it.
package struct RouterEndpoint: Hashable, Sendable {
    /// Its name; states are carried over by name when the list changes.
    package var name: String
    /// Its share of the load relative to the others of its priority; 1 to 1,000.
    package var weight: Int
    /// Endpoints of the lowest number are used; the others stand by until none of those is available.
    package var priority: Int
    /// It is used only while no endpoint that is not a standby one can be, whatever the priorities.
    package var isStandby: Bool
    /// The most operations outstanding at once; more wait or go elsewhere.
    package var concurrencyLimit: Int
    /// False while the view has it out of service: then it is never used, not even as the last resort.
    package var isInService: Bool
    /// The other positions that lead to the same HSM.
    package var sameDevice = EndpointSet()
    /// The other positions that lead through the same node.
    package var sameNode = EndpointSet()

    /// Puts a description together; numbers out of bounds are moved to the bound.
    package init(
        name: String, weight: Int = 1, priority: Int = 0, isStandby: Bool = false,
        concurrencyLimit: Int = RouterLimits.outstanding, isInService: Bool = true
    ) {
        self.name = name
        self.weight = min(max(weight, 1), 1_000)
        self.priority = min(max(priority, 0), 127)
        self.concurrencyLimit = min(max(concurrencyLimit, 1), RouterLimits.outstanding)
        self.isInService = isInService
        self.isStandby = isStandby
    }

    /// Lower first.
    var rank: Int { isStandby ? priority + 128 : priority }
}

/// How the router behaves. Times are whole nanoseconds inside, since they are compared in every call.
package struct RouterSettings: Hashable, Sendable {
    /// How long a call waits for an answer before the same request also goes to another endpoint.
    package var hedgeAfter: Duration {
        get { .nanoseconds(hedgeNanoseconds) }
        set { hedgeNanoseconds = max(newValue.wholeNanoseconds, 1_000) }
    }

    /// A silent endpoint costs a call so much and no more: another one is asked a tenth earlier, so that its answer is
    /// there by then.
    package mutating func boundSilence(to limit: Duration) { hedgeAfter = limit * 9 / 10 }

    /// The limit that was given to `boundSilence`.
    var longestSilence: Duration { .nanoseconds(hedgeNanoseconds / 9 * 10) }

    /// How long a call may take when its caller does not say.
    package var deadline: Duration {
        get { .nanoseconds(deadlineNanoseconds) }
        set { deadlineNanoseconds = max(newValue.wholeNanoseconds, 1_000_000) }
    }

    /// So many failures in a row, each after the repetition that its class allows, eject. A failure of class
    /// `gone` ejects at once.
    package var consecutiveFailures: Int = 3
    /// The share of failed calls, in per mille and more than the median of the others, that ejects.
    package var failureRatioPerMille: Int = 250
    /// So many calls a window are needed before their share of failures means anything.
    package var smallestVolume: Int = 20
    /// An endpoint whose typical answer takes so many times the median of the others is ejected.
    package var slownessFactor: Int = 4
    /// How often a call that has failed everywhere begins again, within its deadline.
    package var rounds: Int = 100

    /// How many processors this machine has, for endpoints that compute with them.
    package var processors: Int = 64

    var hedgeNanoseconds: Int64 = 300_000_000
    var deadlineNanoseconds: Int64 = 2_000_000_000
    /// The first ejection lasts so long; each one that follows soon lasts twice as long as the one before.
    var ejectionNanoseconds: Int64 = 1_000_000_000
    var longestEjectionNanoseconds: Int64 = 30_000_000_000
    /// An endpoint that is slower than the others by less than this is not slow, whatever the factor.
    var slownessFloorNanoseconds: Int64 = 5_000_000

    /// The window over which failures are counted.
    static let windowNanoseconds: Int64 = 10_000_000_000
    /// While fewer than two HSMs are well, the others are probed so soon after a failure, however long they are
    /// out.
    static let urgentPauseNanoseconds: Int64 = 250_000_000
    /// How many hedge times a call waits for an optional answer from an HSM that makes no progress.
    static let confirmationHedges: Int64 = 4
    /// An attempt is late after this many times the usual time of its type, unless the hedge time is longer.
    static let lateFactor: Int64 = 2
    /// A route that makes progress earns one hedge with this many successful calls, and can save `savedHedges`.
    static let callsPerHedge: Int = 10
    static let savedHedges: Int = 3
    /// For this long after a route was found silent, calls do not wait for its optional answers.
    static let silenceNanoseconds: Int64 = 3_000_000_000
    /// How long an HSM that was found absent is not awaited. A probe that times out comes soon enough to prolong it.
    var absenceNanoseconds: Int64 { deadlineNanoseconds + 1_000_000_000 }
    /// An HSM that responds, but confirms no result of a call type in this many deadlines, is failing and not busy.
    static let refusedDeadlines: Int64 = 5
    /// Bounds the wait for a second HSM in a call that has more time than usual.
    static let longestConfirmation = Duration.seconds(5)
    /// Deadlines are rounded down on each hop, so a request can expire this much before its call.
    package static let expiryMargin = Duration.milliseconds(10)
    /// How long an outvoted HSM is avoided if the cluster does not take it out of service, as without a quorum.
    static let distrustNanoseconds: Int64 = 60_000_000_000
    /// A well-behaved endpoint is forgiven one ejection after so long.
    static let forgivenessNanoseconds: Int64 = 30_000_000_000
    /// The first pause after a busy answer; doubled with each that follows, up to `longestBusyPause`.
    static let busyPauseNanoseconds: Int64 = 1_000_000
    static let longestBusyPauseNanoseconds: Int64 = 64_000_000
    /// How long a call waits for those who are busy before it tries those that are ejected.
    static let busyPatienceNanoseconds: Int64 = 20_000_000
    /// The first pause before a call that failed everywhere begins again; doubled each time.
    static let roundPauseNanoseconds: Int64 = 25_000_000
    /// How many more rounds there are when nobody accepts a session or a handle: less than 0.2 s in all.
    static let staleRounds = 3
    /// How long a call waits at least and at most before it looks for room again.
    static let roomPause: ClosedRange<Int64> = 50_000...2_000_000
    /// The first pause of a call that an overload holds back. Later ones grow, because hundreds may be waiting.
    static let admissionPauseNanoseconds: Int64 = 50_000_000
    /// Among equals one has its turn for so long. Short operations in a row then meet a token host that is awake,
    /// whereas to wake one costs more than many an operation; HSMs whose operations take longer have their turn call by
    /// call.
    static let turnNanoseconds: Int64 = 100_000_000
    /// An estimate of an endpoint's speed that is older than this is halfway forgotten, and so on.
    static let relaxationNanoseconds: Int64 = 1_000_000_000

    package init() {}
}
