import ClusterModel

// A flood can leave a thousand requests waiting, and the leader's loop also sends the heartbeats. Adding or taking a
// request therefore copies none of the others.

/// One partition's requests for keys that wait for their turn, in the order of their arrival.
struct ObjectQueue: Sendable {
    private var order: [(id: RequestID, expiresAt: Instant)] = []
    /// Each request with its repetitions, which leave the queue together.
    private var requests: [RequestID: [WaitingObject]] = [:]
    /// Includes the repetitions.
    private(set) var count: Int = 0

    var isEmpty: Bool { order.isEmpty }

    var tickets: [Ticket] { order.flatMap { requests[$0.id] ?? [] }.map(\.asking.ticket) }

    func contains(_ id: RequestID) -> Bool { requests[id] != nil }

    mutating func append(_ item: WaitingObject, expiringAt end: Instant) {
        if !contains(item.requestID) { order.append((item.requestID, end)) }
        requests[item.requestID, default: []].append(item)
        count += 1
    }

    mutating func removeFirst() -> [WaitingObject] { remove(order.removeFirst().id) }

    mutating func removeExpired(at now: Instant) -> [WaitingObject] {
        let expired: [RequestID] = order.filter { $0.expiresAt < now }.map(\.id)
        if !expired.isEmpty { order.removeAll { $0.expiresAt < now } }
        return expired.flatMap { remove($0) }
    }

    private mutating func remove(_ id: RequestID) -> [WaitingObject] {
        let items: [WaitingObject] = requests.removeValue(forKey: id) ?? []
        count -= items.count
        return items
    }
}
