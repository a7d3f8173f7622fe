internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// A multi-part operation that runs on one endpoint. When the endpoint is lost, it is begun anew on another
// one and given all input again, as long as that was kept; what was given out before must come out the same
// again, else the operation fails (CKR_FUNCTION_FAILED). Once the input is more than is kept, a lost endpoint
// ends the operation (CKR_DEVICE_ERROR).

extension Library {
    /// Initializes the operation on an endpoint.
    func beginStream(
        _ operation: inout ActiveOperation, _ state: inout SessionState, _ session: Session
    ) throws(Refusal) {
        try begin(&operation, excluding: EndpointSet(), with: [], isTrial: true, &state, session)
    }

    /// One step on one stream. After the end the stream is gone, whatever comes of it.
    func advanceStream(
        _ operation: inout ActiveOperation, by next: StreamStep, _ state: inout SessionState,
        _ session: Session
    ) throws(Refusal) -> [UInt8] {
        switch next {
        case .update(let piece):
            let output = try step(&operation, &state, session) { .streamUpdate($0, piece) }
            if let kept = operation.kept, kept.count + piece.count <= ProviderLimits.keptInputBytes {
                operation.kept?.append(contentsOf: piece)
            } else {
                operation.kept = nil
            }
            operation.stream?.gaveOut(output)
            return output
        case .end(let signature):
            let output = try step(&operation, &state, session) { .streamEnd($0, signature: signature) }
            operation.stream = nil
            return output
        }
    }

    /// What was more than one reply holds.
    private func rest(of stream: Stream, _ session: Session, _ receipt: inout [UInt8]) throws(Refusal)
        -> [UInt8]
    {
        var output: [UInt8] = []
        while true {
            let part = try send(.streamRest(stream.number), stream, session, &receipt)
            output += part
            if part.count < OperationLimits.dataBytes { return output }
        }
    }

    /// The value of a key as the next piece of a digest. It cannot be kept.
    func digest(
        _ operation: inout ActiveOperation, key: KeySource, _ state: inout SessionState, _ session: Session
    ) throws(Refusal) {
        var lost = EndpointSet()
        var failure: Refusal?
        while true {
            let isNew = operation.stream == nil
            do throws(Refusal) {
                if isNew { try begin(&operation, excluding: lost, with: [key], &state, session) }
            } catch { throw failure ?? error }
            guard let stream = operation.stream else { throw .device }
            do throws(Refusal) {
                if isNew { try replay(&operation, session) }
                let done = try perform(
                    session: session.handle, in: stream.view, sources: [key], only: stream.endpoint
                ) { .streamUpdateKey(stream.number, $0[0]) }
                guard CK_RV(clamping: done.reply.returnValue) == CKR_OK else { throw .device }
                operation.kept = nil
                return
            } catch {
                // Beginning a digest does not name the key, so the token host may be one that has not heard of it.
                guard error == .keyHandle || error == .device, operation.kept != nil else { throw error }
                abandon(operation, session)
                (operation.stream, failure) = (nil, error)
                lost.insert(stream.endpoint)
            }
        }
    }

    /// Tells the endpoint that a stream is given up.
    func abandon(_ operation: ActiveOperation, _ session: Session) {
        for second in operation.comparison { abandon(second, session) }
        guard let stream = operation.stream else { return }
        tell(.streamAbandon(stream.number), session: session.handle, to: stream.endpoint, of: stream.view)
    }

    /// One step of a stream, with a new beginning elsewhere if the endpoint is lost.
    private func step(
        _ operation: inout ActiveOperation, _ state: inout SessionState, _ session: Session,
        _ make: (StreamNumber) -> Operation
    ) throws(Refusal) -> [UInt8] {
        var lost = EndpointSet()
        // The stream that has given the application its output so far, once that is lost.
        var previous: Stream?
        // The rejection of a piece by an HSM, while another is tried.
        var rejection: Refusal?
        while true {
            let isNew = operation.stream == nil
            do throws(Refusal) {
                if isNew { try begin(&operation, excluding: lost, with: [], &state, session) }
            } catch { throw rejection ?? error }
            guard let stream = operation.stream else { throw .device }
            let refusal: Refusal
            do throws(Refusal) {
                if isNew { try replay(&operation, session) }
                if let previous, operation.stream?.hasSameOutput(as: previous) != true { break }
                var record = StreamStepRecord(route: stream.endpoint, view: stream.view)
                defer { operation.lastStep = record }
                return try send(make(stream.number), stream, session, &record.receipt)
            } catch { refusal = error }
            if !isNew { previous = stream }
            if refusal.isCrash { operation.crashedRoutes.append(stream.view.endpoints[stream.endpoint].name) }
            guard operation.crashedRoutes.count < RoutedCall.crashLimit else {
                Notice.crashedHosts()
                throw .crash
            }
            if refusal.isInferred {
                operation.stream = nil
                operation.blamingHSMs.append(stream.view.table.routes[stream.endpoint].name.endpoint)
                guard !operation.hasInvalidInput else { throw Refusal(refusal.code) }
                guard operation.kept != nil else { throw .device }
                continue
            }
            if refusal.isAboutLength, operation.kept != nil {
                // Some tokens accept only whole blocks in each piece.
                (rejection, operation.stream) = (refusal, nil)
                lost = lost.union(stream.view.router.device(at: stream.endpoint))
                continue
            }
            // Wrong input is wrong everywhere.
            let failureClass = stream.view.failureTables[stream.endpoint].classify(UInt(refusal.code))?
                .failureClass
            guard failureClass != .badRequest else { throw refusal }
            guard operation.kept != nil, !lost.contains(stream.endpoint),
                lost.count + 1 < stream.view.endpoints.count
            else { throw refusal == .keyHandle ? refusal : .device }
            lost.insert(stream.endpoint)
            operation.stream = nil
        }
        abandon(operation, session)
        operation.stream = nil
        throw rejection ?? Refusal(CKR_FUNCTION_FAILED)
    }

    /// Sends one request of a stream: to its endpoint only, and once, since a piece that was lost on the way
    /// back must not be taken twice.
    private func send(_ request: Operation, _ stream: Stream, _ session: Session, _ receipt: inout [UInt8])
        throws(Refusal) -> [UInt8]
    {
        let end = network.now().nanoseconds + Int64(stream.view.directory.deadlineMilliseconds) * 1_000_000
        let sentAt = network.now()
        func note(_ outcome: AttemptOutcome) {
            stream.view.router.observed(outcome, on: stream.endpoint, sentAt: sentAt, at: network.now())
        }
        let reply: OperationReply
        do throws(Refusal) {
            reply = try exchange(
                request, session: session.handle, with: stream.endpoint, of: stream.view, until: end)
        } catch {
            note(.failure(Classification(returnValue: nil, failureClass: .gone)))
            throw error
        }
        if CK_RV(clamping: reply.returnValue) == CKR_BUFFER_TOO_SMALL, case .streamEnd = request {
            return try rest(of: stream, session, &receipt)
        }
        guard CK_RV(clamping: reply.returnValue) == CKR_OK else {
            let table = stream.view.failureTables[stream.endpoint]
            if let classification = table.classify(UInt(reply.returnValue)) { note(.failure(classification)) }
            let refusal = Refusal(reply)
            // Only a token host can say that the key is gone. A module speaks of its own handle.
            throw refusal == .keyHandle && reply.origin == .module ? .objectHandle : refusal
        }
        note(.success)
        receipt = reply.receipt
        switch reply.body {
        case .bytes(let bytes): return bytes
        case .none: return []
        default: throw .device
        }
    }

    /// Begins a stream on the best endpoint.
    private func begin(
        _ operation: inout ActiveOperation, excluding lost: EndpointSet, with extra: [KeySource],
        isTrial: Bool = false, _ state: inout SessionState, _ session: Session
    ) throws(Refusal) {
        let view = try view(&state)
        let number = requestNumbers.add(1, ordering: .relaxed).oldValue
        let function = operation.function
        let hasKey = operation.key != nil
        let mechanism = operation.mechanism
        for position in lost { forget(operation.sources, on: position, of: view) }
        let own = operation.sources
        var excluded = lost
        for position in view.usable where operation.crashedRoutes.contains(view.endpoints[position].name) {
            let able = (own + extra).reduce(view.usable.subtracting(lost)) { $0.intersection(view.able($1)) }
                .intersection(view.endpoints(with: mechanism.mechanism.type))
            let candidates = view.router.candidates(able, afterCrashOn: position)
            if !candidates.isEmpty { excluded = view.usable.subtracting(candidates) }
        }
        excluded = excluded.union(view.routes(toHSMs: operation.avoidedHSMs))
        // Another HSM has to confirm an error that was blamed on the input, if there is one.
        let blaming = view.routes(toHSMs: operation.blamingHSMs)
        let able = own.reduce(view.usable.subtracting(excluded)) { $0.intersection(view.able($1)) }
            .intersection(view.endpoints(with: mechanism.mechanism.type))
        if !able.subtracting(blaming).isEmpty { excluded = excluded.union(blaming) }
        // A trial of the initialization has no result to check.
        let check =
            isTrial || operation.role != nil
            ? CallCheck(role: operation.role, isOptional: operation.isOptional) : nil
        let done = try perform(
            session: session.handle, in: view, sources: own + extra, using: mechanism, excluding: excluded,
            check: check
        ) { references in
            .streamBegin(
                number, function, key: hasKey ? references[0] : nil,
                mechanism.wire(references[..<own.count].dropFirst(hasKey ? 1 : 0)))
        }
        noteTouch(done.endpoint, of: view, by: session.handle)
        operation.stream = Stream(number: number, endpoint: done.endpoint, view: view)
    }

    /// Gives a new stream the input that was kept.
    private func replay(_ operation: inout ActiveOperation, _ session: Session) throws(Refusal) {
        guard let stream = operation.stream, let kept = operation.kept, !kept.isEmpty else { return }
        var receipt: [UInt8] = []
        let output = try send(.streamUpdate(stream.number, kept), stream, session, &receipt)
        operation.stream?.gaveOut(output)
    }

    private func forget(_ sources: [KeySource], on endpoint: Int, of view: DirectoryView) {
        for source in sources {
            guard case .session(let object) = source, object.canBeRemade else { continue }
            _ = object.placements.withLock { $0.removeValue(forKey: view.endpoints[endpoint].name) }
        }
    }
}

extension ActiveOperation {
    /// How often a stream must fail on the only HSM before its input is blamed.
    static var failuresOfBadInput: Int { 3 }

    /// Whether the device errors so far show that the input is to blame.
    var hasInvalidInput: Bool { Set(blamingHSMs).count > 1 || blamingHSMs.count >= Self.failuresOfBadInput }
}

extension DirectoryView {
    fileprivate func routes(toHSMs names: [String]) -> EndpointSet {
        guard !names.isEmpty else { return EndpointSet() }
        return table.routes.indices.reduce(EndpointSet()) {
            names.contains(table.routes[$1].name.endpoint) ? $0.union(EndpointSet($1)) : $0
        }
    }
}

extension Stream {
    fileprivate func hasSameOutput(as other: Stream) -> Bool {
        outputCount == other.outputCount && outputHash == other.outputHash
    }
}
