import ClusterModel
internal import Synchronization

// The endpoints' states, without a lock that all threads meet at. What every call reads and counts are atomic words,
// each endpoint's on its own. The rest of an endpoint's state is behind a lock of its own, which a call that went well
// takes only if nobody holds it: what it would write there is one sample more of an average. Reading old words does no
// harm: a choice made on them is a little less good, and every claim is counted.

/// The endpoints' states, as the rules use them.
struct EndpointBoard: Sendable {
    let endpoints: [RouterEndpoint]
    let cells: [EndpointCell]
    let settings: RouterSettings
    let turns: Turns
    let overload: OverloadState

    var count: Int { cells.count }

    func cell(named name: String) -> EndpointCell? { cells.first { $0.name == name } }

    var hasEjected: Bool {
        for cell in cells where cell.halfOpenAt.load(ordering: .relaxed) != EndpointScore.available {
            return true
        }
        return false
    }

    func score(of position: Int) -> EndpointScore {
        let cell = cells[position]
        let endpoint = endpoints[position]
        let own = cell.outstanding.load(ordering: .relaxed)
        return EndpointScore(
            outstanding: max(own, cell.elsewhere.load(ordering: .relaxed)), own: own,
            limit: min(cell.limit.load(ordering: .relaxed), remainingConcurrency(endpoint)),
            weight: endpoint.weight, rank: endpoint.rank << 16 + distance(of: position),
            response: cell.response.load(ordering: .relaxed),
            occupancy256: cell.occupancy.load(ordering: .relaxed),
            measuredAt: cell.measuredAt.load(ordering: .relaxed),
            busyUntil: cell.busyUntil.load(ordering: .relaxed),
            halfOpenAt: cell.halfOpenAt.load(ordering: .relaxed),
            outSince: cell.outSince.load(ordering: .relaxed), isInService: endpoint.isInService,
            isReady: cell.isReady.load(ordering: .relaxed),
            isComputing: cell.isComputing.load(ordering: .relaxed))
    }

    func distance(of position: Int) -> Int { cells[position].distance.load(ordering: .relaxed) }

    /// A configured limit applies to the HSM, over all routes. Calls stuck on an ejected route do not count, or they
    /// would prevent their own failover.
    private func remainingConcurrency(_ endpoint: RouterEndpoint) -> Int {
        var limit = endpoint.concurrencyLimit
        guard limit < RouterLimits.outstanding else { return limit }
        for other in endpoint.sameDevice where !isEjected(other) {
            limit -= cells[other].outstanding.load(ordering: .relaxed)
        }
        return limit
    }

    /// Counts one more outstanding operation and returns how many that makes; nil when that is more than `limit`.
    func claim(_ position: Int, within limit: Int) -> Int? {
        let cell = cells[position]
        let now = cell.outstanding.add(1, ordering: .relaxed).newValue
        guard now > limit else { return now }
        cell.outstanding.subtract(1, ordering: .relaxed)
        return nil
    }

    func release(_ position: Int) { cells[position].outstanding.subtract(1, ordering: .relaxed) }

    /// Changes a state as one step.
    @discardableResult
    func change<Result>(_ position: Int, _ body: (inout EndpointState) -> Result) -> Result {
        cells[position].change(body)
    }

    /// As `change`, but for what is only a sample: nil when another thread is at it just now.
    func sample<Result>(_ position: Int, _ body: (inout EndpointState) -> Result) -> Result? {
        cells[position].sample(body)
    }

    func isEjected(_ position: Int) -> Bool {
        cells[position].halfOpenAt.load(ordering: .relaxed) != EndpointScore.available
    }

    /// The others' medians.
    /// - Parameter type: Nil for the response times of all calls.
    func medians(excluding position: Int, for type: CallType? = nil) -> (response: Int64?, failureRatio: Int)
    {
        var responses = Median()
        var ratios = Median()
        for other in cells.indices where other != position && endpoints[other].isInService {
            let state = cells[other].change { $0 }
            let response: Int64 =
                type.map { state.typicalTimes.estimate(for: $0) ?? 0 } ?? state.responseNanoseconds
            // A longer route is expected to be slower.
            if response > 0, distance(of: other) == distance(of: position) { responses.add(response) }
            ratios.add(Int64(state.failureRatio(volume: settings.smallestVolume) ?? 0))
        }
        return (responses.value, Int(ratios.value ?? 0))
    }
}

/// One endpoint for all threads and across changes of the list.
final class EndpointCell: Sendable {
    let name: String
    let outstanding = Atomic<Int>(0)
    /// What its host says of all clients' operations.
    let elsewhere = Atomic<Int>(0)
    let isReady = Atomic<Bool>(true)
    let isComputing = Atomic<Bool>(false)
    let distance = Atomic<Int>(0)
    // What a choice reads, written after every change of the state.
    let limit: Atomic<Int>
    let response = Atomic<Int64>(0)
    let occupancy = Atomic<Int64>(256)
    let measuredAt = Atomic<Int64>(.min)
    let busyUntil = Atomic<Int64>(.min)
    let halfOpenAt = Atomic<Int64>(EndpointScore.available)
    let outSince = Atomic<Int64>(.min)
    let silentAt = Atomic<Int64>(.min)
    let presence = RoutePresence()
    /// Its HSM was outvoted, and is not used before this time.
    let distrustedUntil = Atomic<Int64>(.min)
    /// Its HSM has refused a call that another of its make has served. This holds until the route leaves the directory.
    let differsFromMake: Atomic<Bool> = Atomic(false)
    private let state: Mutex<EndpointState>

    init(_ endpoint: RouterEndpoint) {
        name = endpoint.name
        limit = Atomic(endpoint.concurrencyLimit)
        state = Mutex(EndpointState(concurrencyLimit: endpoint.concurrencyLimit))
    }

    @discardableResult
    func change<Result>(_ body: (inout EndpointState) -> Result) -> Result {
        state.withLock { state in
            defer { publish(state) }
            return body(&state)
        }
    }

    func sample<Result>(_ body: (inout EndpointState) -> Result) -> Result? {
        state.withLockIfAvailable { state in
            defer { publish(state) }
            return body(&state)
        }
    }

    private func publish(_ state: EndpointState) {
        limit.store(state.limit, ordering: .relaxed)
        response.store(state.responseNanoseconds, ordering: .relaxed)
        occupancy.store(state.occupancy256, ordering: .relaxed)
        measuredAt.store(state.answeredAt?.nanoseconds ?? .min, ordering: .relaxed)
        busyUntil.store(state.busyUntil?.nanoseconds ?? .min, ordering: .relaxed)
        halfOpenAt.store(
            state.halfOpenAt?.nanoseconds ?? EndpointScore.available, ordering: .relaxed)
        outSince.store(state.outSince, ordering: .relaxed)
        silentAt.store(state.silentAt?.nanoseconds ?? .min, ordering: .relaxed)
    }
}

/// Whose turn it is among equals.
final class Turns: Sendable {
    private let count: Atomic<UInt64>
    private let turnedAt = Atomic<Int64>(.min)

    init(first: UInt64) { count = Atomic(first) }

    func present(at now: Int64) -> UInt64 {
        let last = turnedAt.load(ordering: .relaxed)
        guard last == .min || now &- last >= RouterSettings.turnNanoseconds,
            turnedAt.compareExchange(expected: last, desired: now, ordering: .relaxed).exchanged
        else { return count.load(ordering: .relaxed) }
        return count.add(1, ordering: .relaxed).newValue
    }
}

/// The median of a few values, kept in order on the stack.
private struct Median {
    private var values = InlineArray<64, Int64>(repeating: 0)
    private var count = 0

    mutating func add(_ value: Int64) {
        guard count < RouterLimits.endpoints else { return }
        var place = count
        while place > 0, values[place - 1] > value {
            values[place] = values[place - 1]
            place -= 1
        }
        values[place] = value
        count += 1
    }

    /// The lower of the two in the middle; nil of nothing.
    var value: Int64? { count == 0 ? nil : values[(count - 1) / 2] }
}
