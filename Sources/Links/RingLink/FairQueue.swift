// Workers are shared among groups first and among a group's connections second, so a group gains nothing by opening
// more connections or sending slower requests. A token host has one group for each partition. Only connections with
// requests are queued, so idle ones cost nothing.

/// Decides whose request is served next. It and its entries are used under the scheduler's lock.
struct FairQueue {
    final class Client {
        let connection: HostConnection
        fileprivate var group: Group
        /// Its requests that count against its share.
        fileprivate var serving = 0
        fileprivate var isQueued = false

        fileprivate init(_ connection: HostConnection, _ group: Group) {
            self.connection = connection
            self.group = group
        }
    }

    fileprivate final class Group {
        let number: Int
        var members = 0
        /// The workers that serve the group now.
        var serving = 0
        /// A queue of two stacks.
        private var front: [Client] = []
        private var back: [Client] = []

        init(_ number: Int) { self.number = number }

        var count: Int { front.count + back.count }

        func push(_ client: Client) { back.append(client) }

        func pop() -> Client? {
            if front.isEmpty { while let client = back.popLast() { front.append(client) } }
            return front.popLast()
        }
    }

    /// A request and the shares that it occupies.
    struct Claim {
        let client: Client
        fileprivate let group: Group
        var request: HostRequest
    }

    private(set) var clients: [UInt64: Client] = [:]
    private var groups: [Int: Group] = [:]
    /// The groups with queued clients, least recently served first.
    private var waiting: [Group] = []
    /// The most workers for one client or group while there are others.
    private let share: Int
    /// Workers whose request has run for too long. They do not count against a group's share.
    var stuckWorkers = 0

    init(workers: Int) { share = Self.share(of: workers) }

    static func share(of workers: Int) -> Int { max(1, workers - 1) }

    /// `claim` is likely to return a request.
    var hasWork: Bool { nextGroup != nil }

    /// The number of clients that wait.
    var length: Int { waiting.reduce(0) { $0 + $1.count } }

    mutating func add(_ connection: HostConnection) {
        clients[connection.number] = Client(connection, join(0))
    }

    mutating func remove(_ number: UInt64) {
        if let client = clients.removeValue(forKey: number) { leave(client.group) }
    }

    mutating func move(_ number: UInt64, to group: Int) {
        guard let client = clients[number] else { return }
        leave(exchange(&client.group, with: join(group)))
    }

    /// Call whenever a client may have a new request.
    mutating func enqueue(_ client: Client) {
        guard !client.isQueued, client.serving < (clients.count > 1 ? share : RingLimits.lanes),
            client.connection.pendingCount > 0
        else { return }
        client.isQueued = true
        if client.group.count == 0 { waiting.append(client.group) }
        client.group.push(client)
    }

    /// Takes a request from the group that has the fewest workers. Follow it with `release` and `replied`.
    mutating func claim() -> Claim? {
        while let position = nextGroup {
            let turn = waiting.remove(at: position)
            guard let client = turn.pop() else { continue }
            if turn.count > 0 { waiting.append(turn) }
            client.isQueued = false
            guard let request = client.connection.claim() else { continue }
            client.serving += 1
            client.group.serving += 1
            enqueue(client)
            return Claim(client: client, group: client.group, request: request)
        }
        return nil
    }

    /// The claim's worker is free again.
    func release(_ claim: Claim) { claim.group.serving -= 1 }

    mutating func replied(to client: Client) {
        client.serving -= 1
        enqueue(client)
    }

    private var nextGroup: Int? {
        var (chosen, fewest): (Int?, Int) = (nil, groups.count > 1 ? share + stuckWorkers : .max)
        for position in waiting.indices where waiting[position].serving < fewest {
            (chosen, fewest) = (position, waiting[position].serving)
        }
        return chosen
    }

    private mutating func join(_ number: Int) -> Group {
        let group = groups[number] ?? Group(number)
        groups[number] = group
        group.members += 1
        return group
    }

    private mutating func leave(_ group: Group) {
        group.members -= 1
        if group.members == 0 { groups[group.number] = nil }
    }
}
