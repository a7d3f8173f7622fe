import ClusterModel

// One operation of one caller on its way: what was tried, what is under way, what may be done next. It lives
// on the caller's stack; the router reads and changes it and allocates nothing.

/// One request sent to one endpoint.
package struct Attempt: Hashable, Sendable {
    /// The endpoint's position in the router's list.
    package var endpoint: Int
    /// When it was sent.
    package var sentAt: Instant
    /// How many operations were outstanding there, this one included.
    var position: Int
    /// True when this is a copy of a request that another endpoint has, too.
    package var isHedge: Bool
    /// An overdue attempt is held against its endpoint once.
    var isOverdue = false
    /// The deadline of its latest request. That of the call may have been extended since.
    var expiresAt: Instant = Instant(nanoseconds: .max)
    /// For a step of a stream, when it becomes worth a replay on another route.
    var lateAt: Instant = Instant(nanoseconds: .min)
    var type: CallType = CallType()
}

/// How an attempt ended.
package enum AttemptOutcome: Hashable, Sendable {
    /// The endpoint did it.
    case success
    /// It failed so.
    case failure(Classification)
    /// The request could not even be handed over: nothing has happened there. Counts as `gone`.
    case notDelivered
    /// This endpoint lacks the key or the mechanism: another may have it. Nothing against the endpoint.
    case unsuitable
    /// The HSM has failed the request with this value, but has failed no health check. Counts as `unsuitable`.
    case isolatedError(UInt64)
    /// The HSM does not allow or support the request. Counts as `unsuitable`.
    case refused
    /// The token host crashed while serving the request. Counts as `gone`, and against the request.
    case crashed
    /// The HSM completes calls, but this one has waited too long for its turn. Counts as `capacity`.
    case overloaded

    /// For a return value that `OperationReply.Origin.isUnsuitable` accepts.
    package init(unsuitable value: UInt64) {
        self = value == CKR.MECHANISM_INVALID ? .refused : .isolatedError(value)
    }

    init(_ failureClass: FailureClass, _ returnValue: UInt64? = nil) {
        self = .failure(Classification(returnValue: returnValue.map { UInt($0) }, failureClass: failureClass))
    }

    /// No reply has arrived.
    static var lost: AttemptOutcome { AttemptOutcome(.gone) }

    var mayHaveLostObjects: Bool {
        if case .failure(let failure) = self { failure.failureClass == .gone } else { self == .crashed }
    }
}

/// What the caller is to do next.
package enum CallStep: Hashable, Sendable {
    /// Send the request there, then wait until something that is in flight is answered, or `wakeAt`.
    case send(Attempt, wakeAt: Instant)
    /// As `send`, but first open a new session there and find the objects again.
    case reopenAndSend(Attempt, wakeAt: Instant)
    /// Wait until something that is in flight is answered, or `until`. With nothing in flight: sleep.
    case wait(until: Instant)
    /// Let go of this attempt, without waiting: too many are in flight. Its answer is worth nothing any more.
    case abandon(Attempt)
    /// It has failed.
    case fail(CallFailure)
}

/// What an answer means for the call.
package enum CallProgress: Hashable, Sendable {
    /// It has succeeded with this answer. Call `finish`.
    case finished
    /// Ask `next` what to do.
    case goOn
}

/// One call on its way. Make it with `Router.begin`.
package struct RoutedCall: Sendable {
    /// One crash can be the fault of a module. After a second, the request would take down every token host.
    package static let crashLimit = 2

    /// When it must have ended.
    package private(set) var deadline: Instant
    /// Which endpoints can do it at all, such as those with a verified replica of the key.
    package internal(set) var eligible: EndpointSet
    /// The routes to HSMs that were outvoted recently. Their results count only if another HSM confirms them.
    var distrusted = EndpointSet()
    /// Who can do it with less effort, such as those where a session object stands already. They are asked
    /// first, while one of them is available and not busy.
    package var preferred = EndpointSet()
    package var type = CallType()
    /// Whether an overload may hold it back.
    var beginsWork: Bool = false
    var isHeldBack: Bool = false
    /// Whether `OverloadState` has counted it as admitted or turned away.
    var isCounted: Bool = false
    /// How long an endpoint may be silent, where that is longer than usual, in nanoseconds.
    private(set) var patience: Int64 = 0
    /// How many requests were sent so far.
    package private(set) var attempts = 0
    /// How many of them were hedges.
    package private(set) var hedges = 0

    /// What the call has to do before anything else.
    enum Pending: Hashable {
        case nothing
        case retry(Int)
        case reopen(Int)
        case fail(CallFailure)
    }

    var pending = Pending.nothing
    /// Failed for good in this round.
    var failed = EndpointSet()
    var crashes: CrashCount = CrashCount()
    var retry: RetryRule = .freely
    /// The routes with open streams that have not been sent the step yet.
    var resumed: EndpointSet = EndpointSet()
    /// The routes that were too busy for a step of the stream.
    var busyRoutes: EndpointSet = EndpointSet()
    /// Lack what is needed, whatever the round.
    var unsuitable = EndpointSet()
    /// Somebody failed in this round in a way that passes: gone, busy, or nobody knows.
    var hasPassingFailure = false
    /// The one repetition there is used up.
    var repeated = EndpointSet()
    /// How many different HSMs should have the request at once.
    var width = 1
    /// Routes whose answers would not count, such as those to an HSM that has answered.
    var excluded = EndpointSet()
    /// Set once the call can end without a further answer. It then begins no new round.
    var patienceEnds: Instant?
    /// By how much that time is extended while an awaited HSM makes progress.
    var patienceStep = Duration.zero
    /// Whether a result needs the confirmation of any HSM that is not absent.
    var insistsOnConfirmation = false
    /// Since when the call has had a result that it may use unconfirmed only if all other HSMs are absent.
    var unconfirmedSince: Instant?
    /// Whether it has a result that it may never use unconfirmed, so that it treats no HSM as absent.
    var requiresConfirmation = false
    /// The routes that have failed with a definite error in this round.
    var broken = EndpointSet()
    /// The errors that `reviewErrors` has not seen yet, and those that it has counted.
    var newErrors: [RouteError] = []
    var errors = ErrorStreak()
    /// The routes that have returned an error in this round, and are asked again in the next.
    var repeatable = EndpointSet()
    /// How the call fails if every route is unsuitable.
    var unsuitableFailure = CallFailure.unsuitable
    /// The routes on which a request has timed out, in any round.
    var timedOut = EndpointSet()
    /// The routes on which the latest request of a sequential call was lost or not delivered.
    var unanswered: EndpointSet = EndpointSet()
    /// The routes that had no capacity for it.
    var busy: EndpointSet = EndpointSet()
    /// When such a call first had no route left to try.
    var stalledSince: Instant?
    /// Whether routes that outlast this patience count as silent.
    var marksSilence = true
    var hedgeAt: Int64 = 0
    var round = 0
    /// The rounds in which every route responded. Those spent waiting for a connection must not count: the login often
    /// has to be repeated just after an outage, once for each relay that takes over.
    private(set) var staleRounds = 0
    var roundStartsAt: Int64 = 0
    var wasBusy = false
    var last: Classification?
    let turn: UInt64
    /// How often it may begin again when all have failed.
    let rounds: Int
    let begunAt: Instant
    private var flight: InlineArray<4, Attempt>
    private(set) var inFlightCount = 0

    init(eligible: EndpointSet, deadline: Instant, rounds: Int, turn: UInt64, begunAt: Instant) {
        self.eligible = eligible
        self.deadline = deadline
        self.turn = turn
        self.rounds = rounds
        self.begunAt = begunAt
        let empty = Attempt(endpoint: -1, sentAt: .origin, position: 0, isHedge: false)
        flight = InlineArray(repeating: empty)
    }

    /// Allows for work that takes longer than the settings say.
    package mutating func allow(silence: Duration, inAll total: Duration) {
        // The first attempt has begun before its request was known.
        if silence.wholeNanoseconds > patience { hedgeAt = max(hedgeAt, (begunAt + silence).nanoseconds) }
        patience = silence.wholeNanoseconds
        extend(to: begunAt + total)
    }

    mutating func end(by time: Instant) { deadline = min(deadline, time) }

    mutating func extend(to time: Instant) { deadline = max(deadline, time) }

    /// Who has it now.
    package var inFlight: EndpointSet {
        var endpoints = EndpointSet()
        for index in 0..<inFlightCount { endpoints.insert(flight[index].endpoint) }
        return endpoints
    }

    /// Something is in flight.
    var isWaiting: Bool { inFlightCount > 0 }

    var isFull: Bool { inFlightCount == RouterLimits.attemptsInFlight }

    func attempt(at index: Int) -> Attempt { flight[index] }

    mutating func add(_ attempt: Attempt) {
        flight[inFlightCount] = attempt
        flight[inFlightCount].type = type
        inFlightCount += 1
        attempts += 1
        if attempt.isHedge { hedges += 1 }
    }

    /// Whether a result waits for a second HSM, which is therefore asked again after an error.
    var awaitsConfirmation: Bool { unconfirmedSince != nil || requiresConfirmation }

    /// Whether the endpoints that have failed may be tried again.
    var hasRoundsLeft: Bool { unconfirmedSince != nil || round + 1 < rounds && patienceEnds == nil }

    /// Whether a confirmation still depends on one route after half of the time. That route alone may hang, so another
    /// must be asked before its HSM can count as absent.
    func needsSecondRoute(at now: Instant) -> Bool {
        unconfirmedSince != nil && inFlightCount == 1
            && now - attempt(at: 0).sentAt >= (deadline - begunAt) / 2
    }

    /// Makes the endpoints that have failed eligible again.
    mutating func beginRound() {
        round += 1
        if !hasPassingFailure { staleRounds += 1 }
        failed = EndpointSet()
        broken = EndpointSet()
        repeatable = EndpointSet()
        repeated = EndpointSet()
        hasPassingFailure = false
    }

    mutating func updateAttempt(on route: Int, _ change: (inout Attempt) -> Void) {
        for index in 0..<inFlightCount where flight[index].endpoint == route { change(&flight[index]) }
    }

    mutating func markOverdue(at index: Int) { flight[index].isOverdue = true }

    /// Takes the attempt on `endpoint` out; nil when there is none.
    mutating func remove(endpoint: Int) -> Attempt? {
        for index in 0..<inFlightCount where flight[index].endpoint == endpoint { return remove(at: index) }
        return nil
    }

    mutating func remove(at index: Int) -> Attempt {
        let attempt = flight[index]
        inFlightCount -= 1
        for later in index..<inFlightCount { flight[later] = flight[later + 1] }
        return attempt
    }
}
