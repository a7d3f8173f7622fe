import ClusterModel
import Failover

// Modelled HSMs behind a router, for calls that compare their answers in virtual time.

struct VoteWorld {
    enum Behaviour {
        case right, hung, down, inferring, rejecting, random
        case wrong(UInt8)
        case voting(ResultVote.Ballot)
        /// Right, but not before this time.
        case slow(until: Instant)
        /// Ends every attempt in this way.
        case ending(AttemptOutcome)
        /// Returns a device error after 600 ms. It may pass its health check, or serve other threads meanwhile.
        case failingSlowly(isHealthy: Bool = false, servesOthers: Bool = false)
        /// Completes the calls of other threads, but not this one.
        case servingOthers
        /// Wrong for this many calls.
        case wrongAtFirst(Int)
        /// Ends this many attempts in this way.
        case failingAtFirst(Int, AttemptOutcome)
    }

    static let right = ResultDigest(of: [0])
    var hsms: [Behaviour]
    let router: Router
    var now = Instant(nanoseconds: 1_000_000_000)
    /// The HSMs that the last call went to, and how many had it before any had answered.
    var asked: [Int] = []
    var askedAtOnce = 0
    var mayBeRandomized = false
    var eligible = EndpointSet.all
    var key: UInt64 = 1
    /// Of the second HSM.
    var latency = Duration.zero
    var firstLatency = Duration.zero
    /// Routes on which no response comes in time.
    var lateRoutes = EndpointSet()
    var deadRoutes = EndpointSet()
    /// To each HSM.
    let routes: Int

    init(_ hsms: [Behaviour], routes: Int = 2, firstTurn: UInt64 = 0) {
        (self.hsms, self.routes) = (hsms, routes)
        let endpoints = (0..<routes * hsms.count).map { route in
            var endpoint = RouterEndpoint(name: "route \(route)")
            for other in 0..<routes * hsms.count where other != route && other / routes == route / routes {
                endpoint.sameDevice.insert(other)
            }
            return endpoint
        }
        router = Router(endpoints: endpoints, firstTurn: firstTurn)
    }

    enum Outcome: Equatable {
        case confirmed(ResultVote.Ballot)
        case unconfirmed(ResultVote.Ballot)
        case failed(CallFailure)
    }

    mutating func call(_ rule: ResultVote.Rule, mechanism: UInt64 = 0, within limit: Duration? = nil)
        -> Outcome
    {
        var call = router.begin(eligible: eligible, deadline: limit.map { now + $0 }, at: now)
        call.type = CallType(mechanism: mechanism).with(key: key)
        var way = RoutedOperation(call, by: router, rule: rule)
        way.mayBeRandomized = mayBeRandomized
        defer { way.finish(at: now) }
        var inFlight: [Int] = []
        (asked, askedAtOnce) = ([], 0)
        var sentAt: [Int: Instant] = [:]
        var expiresAt: [Int: Instant] = [:]
        while true {
            switch way.next(at: now) {
            case .send(let route, _):
                asked.append(route / routes)
                (sentAt[route], expiresAt[route]) = (now, way.deadline)
                inFlight.append(route)
            case .wait(let until):
                if askedAtOnce == 0 { askedAtOnce = asked.count }
                if let expired = inFlight.firstIndex(where: { now > expiresAt[$0, default: now] }) {
                    let lost = Classification(returnValue: nil, failureClass: .gone)
                    way.ended(on: inFlight.remove(at: expired), .failure(lost), at: now)
                    continue
                }
                let position = inFlight.firstIndex {
                    let (hsm, waited) = ($0 / routes, now - sentAt[$0, default: now])
                    if lateRoutes.contains($0) || hsm == 1 && waited < latency { return false }
                    if hsm == 0, waited < firstLatency { return false }
                    return switch hsms[hsm] {
                    case .hung, .servingOthers: false
                    case .slow(let end): now >= end
                    case .failingSlowly: waited >= .milliseconds(600)
                    default: true
                    }
                }
                now = position == nil ? min(until, now + .milliseconds(10)) : now + .milliseconds(1)
                for hsm in hsms.indices {
                    switch hsms[hsm] {
                    case .servingOthers, .failingSlowly(_, true):
                        router.observed(.success, on: routes * hsm, sentAt: now, at: now)
                    default: break
                    }
                }
                guard let position else { continue }
                let route = inFlight.remove(at: position)
                if deadRoutes.contains(route) {
                    way.ended(on: route, .notDelivered, at: now)
                } else if let ballot = answer(of: route / routes) {
                    way.answered(on: route, ballot, at: now)
                } else if case .failingSlowly(true, _) = hsms[route / routes] {
                    way.ended(on: route, .isolatedError(CKR.DEVICE_ERROR), at: now)
                } else if case .failingSlowly = hsms[route / routes] {
                    let error = Classification(returnValue: UInt(CKR.DEVICE_ERROR), failureClass: .gone)
                    way.ended(on: route, .failure(error), at: now)
                } else if case .failingAtFirst(let count, let outcome) = hsms[route / routes] {
                    hsms[route / routes] = .failingAtFirst(count - 1, outcome)
                    way.ended(on: route, outcome, at: now)
                } else if case .ending(let outcome) = hsms[route / routes] {
                    way.ended(on: route, outcome, at: now)
                } else {
                    way.ended(on: route, .notDelivered, at: now)
                }
            case .cancel(let route): inFlight.removeAll { $0 == route }
            case .accept(let position):
                let ballot = way.vote.answers[position].ballot
                return way.vote.confirmed == nil ? .unconfirmed(ballot) : .confirmed(ballot)
            case .fail(let failure): return .failed(failure)
            }
        }
    }

    private mutating func answer(of hsm: Int) -> ResultVote.Ballot? {
        switch hsms[hsm] {
        case .right, .slow, .wrongAtFirst(0), .failingAtFirst(0, _): return .result(Self.right)
        case .wrong(let byte): return .result(ResultDigest(of: [byte]))
        case .wrongAtFirst(let count):
            hsms[hsm] = .wrongAtFirst(count - 1)
            return .result(ResultDigest(of: [9]))
        case .random: return .result(ResultDigest(of: ByteOrder.bigEndian(UInt64(now.nanoseconds))))
        case .voting(let ballot): return ballot
        case .inferring: return .inference
        case .rejecting: return .invalidInput
        case .down, .hung, .ending, .servingOthers, .failingSlowly, .failingAtFirst: return nil
        }
    }
}
