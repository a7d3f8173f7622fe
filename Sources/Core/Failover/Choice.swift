// Who gets the next operation: among the endpoints of the best priority that are available, the one with the
// fewest operations outstanding for its weight, leaving out those whose answer would clearly come later than
// another's. What an answer takes there is known from the past only (response time r with n operations
// outstanding), and whether more operations mean longer ones is not: an HSM may do many at once or one after
// the other. So each has two estimates for the next operation, behind o others: r, if they do not disturb
// each other, and r / n * (o + 1), if they queue. An endpoint is left out when even the better one is beyond
// the worse one of somebody else. That keeps a slow endpoint from dragging the rest, and spreads the load
// evenly where nothing is known to speak against it. Equals take turns in proportion to their weights, by the
// multiples of the golden ratio modulo one (Weyl's equidistribution; Knuth, TAOCP 6.4), which needs no memory
// of earlier turns; a turn lasts some milliseconds. Pure: it reads scores.

/// What the choice needs to know of one endpoint, gathered in one glance.
struct EndpointScore {
    /// Operations outstanding, whoever started them.
    var outstanding: Int
    /// Those of this router alone.
    var own: Int
    /// The most of them that may be outstanding.
    var limit: Int
    var weight: Int
    /// Priority, standby ones behind all others; then distance.
    var rank: Int
    /// A typical time to its answer, in nanoseconds; 0 when unknown.
    var response: Int64
    /// How many operations were outstanding then, typically, in 256ths.
    var occupancy256: Int64
    /// When that was last measured; the least value when never.
    var measuredAt: Int64
    /// It wants nothing before this.
    var busyUntil: Int64
    /// When it is half-open; `available` while it is not ejected.
    var halfOpenAt: Int64
    /// `EndpointState.outSince`.
    var outSince: Int64
    /// False when the view has it out.
    var isInService: Bool
    /// False when its host says that it does not serve, or cannot be reached just now.
    var isReady: Bool
    /// Its operations are computed by the processors of this machine.
    var isComputing: Bool

    static let available = Int64.min

    /// Any call may go there: it is in service, serves, and is not ejected.
    var isWell: Bool { isInService && isReady && halfOpenAt == Self.available }

    /// The time of a further operation if all of them run in turn.
    func delay(behind others: Int) -> Int64 {
        let share = response.multipliedReportingOverflow(by: 256).partialValue / max(occupancy256, 1)
        return share.multipliedReportingOverflow(by: Int64(others + 1)).partialValue
    }
}

/// The result of a choice.
enum Choice: Equatable {
    /// This one. `isLastResort` when it is ejected, or said not to be ready, and nobody better is left.
    case endpoint(Int, isLastResort: Bool)
    /// Those who could do it are busy: look again at this time.
    case busy(until: Int64)
    /// Nobody is left in service.
    case none
}

/// Who may be chosen at all; the first kind that is there counts.
private enum Condition: Int, CaseIterable {
    case available
    case ejected
    case notReady

    init?(_ score: EndpointScore) {
        guard score.isInService else { return nil }
        guard score.isReady else {
            self = .notReady
            return
        }
        self = score.halfOpenAt == EndpointScore.available ? .available : .ejected
    }
}

extension EndpointBoard {
    /// Orders routes by condition and distance, without regard to their load.
    func cost(of position: Int) -> Int {
        let score = score(of: position)
        return (score.isWell ? 0 : score.isReady ? 1 : 2) << 16 + distance(of: position)
    }

    /// Chooses among `candidates`.
    /// - Parameters:
    ///   - turn: Where to begin, so that equals take turns.
    ///   - spills: True when a lower priority may be used because all of the best one are busy.
    ///   - isPressed: True when whoever is ejected is better than waiting any longer for those who are busy.
    ///   - maximumDelay: Nobody whose expected delay is longer; used for hedges, which must not pile up.
    func choose(
        among candidates: EndpointSet, at now: Int64, turn: UInt64, spills: Bool = false,
        isPressed: Bool = false, maximumDelay: Int64 = .max
    ) -> Choice {
        var field = Field()
        for position in candidates { field.enter(position, score(of: position)) }
        guard let condition = field.condition else { return .none }
        func hold(among members: EndpointSet) -> Contest {
            var contest = Contest(now: now, maximumDelay: maximumDelay)
            for position in members { contest.survey(score(of: position)) }
            for position in members { contest.enter(position, score(of: position)) }
            return contest
        }
        let awake = awake(among: field.members, turn)
        var contest = hold(among: awake)
        if contest.winners.isEmpty, awake != field.members { contest = hold(among: field.members) }
        guard contest.winners.isEmpty else {
            let winner = contest.winners.count == 1 ? contest.winners.first : drawn(contest, turn)
            return .endpoint(winner ?? 0, isLastResort: condition != .available)
        }
        var rest = candidates.subtracting(field.members)
        if !spills {
            for position in rest where score(of: position).rank > field.rank { rest.remove(position) }
        }
        if spills || isPressed, !rest.isEmpty {
            let other = choose(
                among: rest, at: now, turn: turn, spills: spills, isPressed: isPressed,
                maximumDelay: maximumDelay)
            if case .endpoint(_, let isLastResort) = other, isPressed || !isLastResort { return other }
        }
        let wait =
            contest.busyUntil > now && contest.busyUntil != .max ? contest.busyUntil - now : contest.pause
        return .busy(until: now + min(wait, Self.look))
    }

    /// Of endpoints that all compute with the processors of this machine, as many as there are processors, the next
    /// ones in
    /// turn: more would only wait for each other, and each that is woken costs time.
    private func awake(among members: EndpointSet, _ turn: UInt64) -> EndpointSet {
        let processors = settings.processors
        guard members.count > processors else { return members }
        for position in members where !score(of: position).isComputing { return members }
        var rest = members
        for _ in 0..<Int(turn % UInt64(members.count)) { rest.remove(rest.first ?? 0) }
        var chosen = EndpointSet()
        for position in rest where chosen.count < processors { chosen.insert(position) }
        for position in members where chosen.count < processors { chosen.insert(position) }
        return chosen
    }

    /// The turn's place on the circle of all weights.
    private func drawn(_ contest: Contest, _ turn: UInt64) -> Int? {
        let place = (turn &* 0x9E37_79B9_7F4A_7C15).multipliedFullWidth(by: UInt64(contest.weight)).high
        var passed: UInt64 = 0
        for position in contest.winners {
            passed += UInt64(score(of: position).weight)
            if place < passed { return position }
        }
        return contest.winners.first
    }

    /// A busy endpoint may be free earlier than it seems, and others may come back: look again after this
    /// long.
    private static var look: Int64 { 10_000_000 }
}

/// Those of the best condition and, among them, of the best priority.
private struct Field {
    var condition: Condition?
    var rank = Int.max
    var members = EndpointSet()

    mutating func enter(_ position: Int, _ score: EndpointScore) {
        guard let kind = Condition(score) else { return }
        if let condition, kind.rawValue > condition.rawValue { return }
        if kind != condition || score.rank < rank {
            (condition, rank, members) = (kind, score.rank, EndpointSet())
        }
        if score.rank == rank { members.insert(position) }
    }
}

/// Who wins.
private struct Contest {
    let now: Int64
    let maximumDelay: Int64
    var winners = EndpointSet()
    /// The sum of the winners' weights.
    var weight = 0
    var busyUntil = Int64.max
    /// The shortest of the longer estimates.
    private var threshold = Int64.max
    private var quickest = Int64.max
    private var lightest = Double.infinity
    private var lightestOwn = Double.infinity
    private var longestOut = Int64.max

    init(now: Int64, maximumDelay: Int64) {
        self.now = now
        self.maximumDelay = maximumDelay
    }

    /// How long until room may be expected.
    var pause: Int64 {
        let quickest = quickest == .max ? 0 : quickest
        return min(max(quickest, RouterSettings.roomPause.lowerBound), RouterSettings.roomPause.upperBound)
    }

    mutating func survey(_ score: EndpointScore) {
        if score.response > 0 { quickest = min(quickest, score.response) }
        guard now >= score.busyUntil else {
            busyUntil = min(busyUntil, score.busyUntil)
            return
        }
        guard score.own < score.limit, score.response > 0 else { return }
        threshold = min(threshold, max(score.response, queued(score)))
    }

    mutating func enter(_ position: Int, _ score: EndpointScore) {
        guard now >= score.busyUntil, score.own < score.limit else { return }
        let expected = expected(score)
        guard expected <= maximumDelay, expected / 3 * 2 <= threshold else { return }
        let load = Double(score.outstanding) / Double(score.weight)
        // A host reports only the operations that it is executing, so all saturated hosts report the same number.
        let own = Double(score.own) / Double(score.weight)
        // Among those that are out, the one that failed last is the least likely to be well.
        if (score.outSince, load, own) < (longestOut, lightest, lightestOwn) {
            (longestOut, lightest, lightestOwn) = (score.outSince, load, own)
            (winners, weight) = (EndpointSet(), 0)
        }
        guard (score.outSince, load, own) == (longestOut, lightest, lightestOwn) else { return }
        winners.insert(position)
        weight += score.weight
    }

    /// With all operations after each other.
    private func queued(_ score: EndpointScore) -> Int64 { score.delay(behind: score.outstanding) }

    /// The better estimate; 0 when nothing is known. An old one is halved each second, so that an endpoint
    /// that was slow once gets another chance.
    private func expected(_ score: EndpointScore) -> Int64 {
        guard score.response > 0 else { return 0 }
        let expected = min(score.response, queued(score))
        let age = now &- score.measuredAt
        guard age >= RouterSettings.relaxationNanoseconds else { return expected }
        return expected >> min(age / RouterSettings.relaxationNanoseconds, 62)
    }
}

extension EndpointSet {
    fileprivate var first: Int? { isEmpty ? nil : rawValue.trailingZeroBitCount }
}
