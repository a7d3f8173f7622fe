import OperationWire

// Workers serve a client's requests concurrently, so `cancel` and `closeSession` can overtake a slow request that
// creates an object or a stream. Nobody would release what that request leaves behind.

/// Tracks which of one client's creating requests are no longer wanted.
struct UnwantedRequests {
    /// A request in progress.
    struct Running {
        var number: UInt64
        var session: UInt64
        var isCancelled = false
        var isSessionClosed = false
    }

    /// Only a request that waits in one of the client's 64 lanes can begin after its cancellation.
    private static let remembered = 1_024

    private var running: [UInt64: Running] = [:]
    private var lastTicket: UInt64 = 0
    /// Recent cancellations, in two generations. The older one is dropped when the newer one is full.
    private var recent = (new: Generation(), old: Generation())

    private struct Generation {
        var requests: Set<UInt64> = []
        /// The number of the request that closed each session. Later requests may use the session's number again.
        var sessions: [UInt64: UInt64] = [:]

        func covers(_ request: OperationRequest) -> Bool {
            requests.contains(request.number) || request.number < sessions[request.session] ?? 0
        }
    }

    /// Returns a ticket for `end`; nil if the request is already unwanted.
    mutating func begin(_ request: OperationRequest) -> UInt64? {
        guard !recent.new.covers(request), !recent.old.covers(request) else { return nil }
        lastTicket += 1
        running[lastTicket] = Running(number: request.number, session: request.session)
        return lastTicket
    }

    mutating func end(_ ticket: UInt64) -> Running? { running.removeValue(forKey: ticket) }

    mutating func cancel(request number: UInt64) {
        for (ticket, one) in running where one.number == number { running[ticket]?.isCancelled = true }
        makeRoom()
        recent.new.requests.insert(number)
    }

    mutating func close(session: UInt64, by number: UInt64) {
        for (ticket, one) in running where one.session == session { running[ticket]?.isSessionClosed = true }
        makeRoom()
        recent.new.sessions[session] = number
    }

    private mutating func makeRoom() {
        guard recent.new.requests.count + recent.new.sessions.count >= Self.remembered else { return }
        recent = (Generation(), recent.new)
    }
}

extension DataWorker {
    /// Runs a request. If it creates something and has become unwanted meanwhile, that is released again.
    func releasingIfUnwanted(
        _ request: OperationRequest, _ client: DataClient, _ run: () throws -> OperationReply.Body
    ) throws -> OperationReply.Body {
        guard request.operation.allocates else { return try run() }
        guard let ticket = client.begin(request) else { throw DataRefusal(.sessionClosed) }
        let result = Result { try run() }
        var stream: StreamNumber?
        if case .streamBegin(let number, _, _, _) = request.operation, case .success = result {
            stream = number
        }
        guard let ended = client.end(ticket, objects: (try? result.get().objects) ?? [], stream: stream),
            ended.isSessionClosed || ended.isCancelled
        else { return try result.get() }
        if ended.isSessionClosed { client.release(request.session) } else { cancel(request.number, client) }
        throw DataRefusal(.sessionClosed)
    }

    /// Releases what a request has created, or is going to create.
    func cancel(_ request: UInt64, _ client: DataClient) {
        for owned in client.cancel(request: request) { destroy(owned, client) }
    }
}
