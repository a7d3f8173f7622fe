import ClusterModel

@testable import Failover

// Clients and endpoints in virtual time, to see what the router makes of them: each client sends one
// operation after the other, each endpoint does so many at once, in order, and may fail, freeze or be busy.

/// An endpoint as it really is.
struct WorldEndpoint {
    enum Manner: Hashable {
        case well
        case answers(UInt)
        case down
        case frozen
    }
    var serviceNanoseconds: Int64 = 1_000_000
    var servers = 1
    var manner = Manner.well
    var freeAt: [Int64] = []
    var served = 0
}

/// The clients, the endpoints and the router between them.
struct RouterWorld {
    struct Client {
        var call: RoutedCall
        var begunAt: Int64
        var wakeAt: Int64 = 0
    }
    struct Reply: Comparable {
        var at: Int64
        var client: Int
        var call: Int64
        var endpoint: Int
        var outcome: AttemptOutcome
        static func < (left: Reply, right: Reply) -> Bool {
            (left.at, left.client, left.endpoint) < (right.at, right.client, right.endpoint)
        }
    }

    var router: Router
    var endpoints: [WorldEndpoint]
    var clients: [Client] = []
    var replies: [Reply] = []
    var probes: [Reply] = []
    var now: Int64 = 1
    /// How long each finished call took.
    var times: [Int64] = []
    var failures: [CallFailure] = []
    /// Called with every request that is sent.
    var onSend: (inout RouterWorld, Attempt, RoutedCall) -> Void = { _, _, _ in }

    init(_ endpoints: [WorldEndpoint], router: Router, clients count: Int) {
        self.router = router
        self.endpoints = endpoints
        for _ in 0..<count { clients.append(fresh()) }
    }

    private mutating func fresh() -> Client {
        var call = router.begin(at: Instant(nanoseconds: now))
        call.beginsWork = true
        return Client(call: call, begunAt: now)
    }

    mutating func run(for span: Int64) {
        let end = now + span
        while now < end {
            for client in clients.indices { while step(client) {} }
            probe()
            let next = clients.map(\.wakeAt).min().map { min($0, replies.map(\.at).min() ?? .max) } ?? end
            now = max(now + 1, min(next, end))
            deliver()
        }
    }

    private mutating func deliver() {
        let due = replies.filter { $0.at <= now }.sorted()
        replies.removeAll { $0.at <= now }
        for reply in due {
            guard clients[reply.client].begunAt == reply.call else { continue }
            let progress = router.ended(
                &clients[reply.client].call, on: reply.endpoint, reply.outcome,
                at: Instant(nanoseconds: now))
            clients[reply.client].wakeAt = now
            if progress == .finished { finish(reply.client) }
        }
        for probe in probes where probe.at <= now {
            let good: Int64? = probe.outcome == .success ? now - probe.call : nil
            router.probed(probe.endpoint, succeededIn: good, at: Instant(nanoseconds: now))
        }
        probes.removeAll { $0.at <= now }
    }

    private mutating func finish(_ client: Int) {
        router.finish(&clients[client].call, at: Instant(nanoseconds: now))
        times.append(now - clients[client].begunAt)
        now += 1
        clients[client] = fresh()
    }

    /// True when the client may go on at once.
    private mutating func step(_ client: Int) -> Bool {
        guard clients[client].wakeAt <= now else { return false }
        switch router.next(&clients[client].call, at: Instant(nanoseconds: now)) {
        case .send(let attempt, let wake), .reopenAndSend(let attempt, let wake):
            onSend(&self, attempt, clients[client].call)
            clients[client].wakeAt = wake.nanoseconds
            return send(attempt, client)
        case .wait(let until):
            clients[client].wakeAt = max(until.nanoseconds, now + 1)
            return false
        case .abandon: return true
        case .fail(let failure):
            failures.append(failure)
            finish(client)
            return true
        }
    }

    private mutating func send(_ attempt: Attempt, _ client: Int) -> Bool {
        guard let (at, outcome) = serve(attempt.endpoint) else { return false }
        if outcome == .notDelivered {
            _ = router.ended(
                &clients[client].call, on: attempt.endpoint, outcome, at: Instant(nanoseconds: now))
            clients[client].wakeAt = now
            return true
        }
        replies.append(
            Reply(
                at: at, client: client, call: clients[client].begunAt, endpoint: attempt.endpoint,
                outcome: outcome))
        return false
    }

    /// When the endpoint answers what; nil for never.
    private mutating func serve(_ position: Int) -> (Int64, AttemptOutcome)? {
        switch endpoints[position].manner {
        case .frozen: return nil
        case .down: return (now, .notDelivered)
        case .answers(let value):
            return FailureTable.standard.classify(value).map { (now + 100_000, .failure($0)) }
        case .well:
            endpoints[position].freeAt.removeAll { $0 <= now }
            endpoints[position].freeAt.sort()
            let queued = endpoints[position].freeAt
            let begin =
                queued.count < endpoints[position].servers
                ? now : queued[queued.count - endpoints[position].servers]
            let end = begin + endpoints[position].serviceNanoseconds
            endpoints[position].freeAt.append(end)
            endpoints[position].served += 1
            return (end, .success)
        }
    }

    private mutating func probe() {
        guard let position = router.takeProbe(at: Instant(nanoseconds: now)) else { return }
        guard let (at, outcome) = serve(position) else {
            probes.append(
                Reply(
                    at: now + 2_000_000_000, client: 0, call: now, endpoint: position,
                    outcome: .notDelivered))
            return
        }
        probes.append(Reply(at: at, client: 0, call: now, endpoint: position, outcome: outcome))
    }

    /// The time within which `share` per cent of the calls ended, in nanoseconds.
    func percentile(_ share: Int) -> Int64 {
        let sorted = times.sorted()
        return sorted.isEmpty ? 0 : sorted[min(sorted.count - 1, sorted.count * share / 100)]
    }
}
