internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// A multi-part operation that runs on one endpoint. When the endpoint is lost, the operation begins again on another
// one, which is given the kept input. Its output must equal what the application has received, or the operation fails
// with CKR_FUNCTION_FAILED. If the input was too long to keep, a lost endpoint ends it with CKR_DEVICE_ERROR.

extension Library {
    /// Has an HSM initialize the operation, and abandons it. This does not count as a use of the key.
    /// - Returns: The name of that HSM.
    @discardableResult
    func tryInitialization(
        of operation: ActiveOperation, _ state: inout SessionState, _ session: Session
    ) throws(Refusal) -> String? {
        var trial = operation
        trial.role = .repetition
        try begin(&trial, excluding: EndpointSet(), with: [], &state, session)
        abandon(trial, session)
        return trial.stream.map { $0.view.table.routes[$0.endpoint].name.endpoint }
    }

    /// One step on one stream. After the end the stream is gone, whatever comes of it.
    /// - Parameter dropped: The stream that has given the application its output so far, if it has failed.
    func advanceStream(
        _ operation: inout ActiveOperation, by next: StreamStep, replacing dropped: Stream? = nil,
        _ state: inout SessionState, _ session: Session
    ) throws(Refusal) -> [UInt8] {
        let previous = operation.stream ?? dropped
        var output: [UInt8]
        do throws(Refusal) { output = try step(&operation, by: next, after: previous, &state, session) } catch
        {
            guard operation.kept != nil, operation.stepSize.reduce(after: error) else { throw error }
            output = try step(&operation, by: next, after: previous, &state, session)
        }
        operation.stepSize.noteRecovery()
        switch next {
        case .update(let piece):
            if operation.kept?.append(piece, within: replayBudget) != true { operation.kept = nil }
            operation.stream?.gaveOut(output)
        case .key(let key):
            if operation.kept?.append(key, within: replayBudget) != true { operation.kept = nil }
        case .end: operation.stream = nil
        }
        return output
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

    /// Tells the endpoint that a stream is given up.
    func abandon(_ operation: ActiveOperation, _ session: Session) {
        for second in operation.comparison + operation.duplicate { abandon(second, session) }
        guard let stream = operation.stream else { return }
        tell(.streamAbandon(stream.number), session: session.handle, to: stream.endpoint, of: stream.view)
    }

    /// One step of a stream, which begins again elsewhere if its endpoint is lost.
    /// - Parameter previous: The stream that has given the application its output so far.
    private func step(
        _ operation: inout ActiveOperation, by next: StreamStep, after previous: Stream?,
        _ state: inout SessionState, _ session: Session
    ) throws(Refusal) -> [UInt8] {
        var lost = EndpointSet()
        var mayReconnect = true
        var errors = ErrorStreak()
        // No other HSM could confirm that the input is to blame, so the first must repeat the step.
        var repeatsInference = false
        // The rejection of the step by an HSM, while another is tried.
        var rejection: Refusal?
        while true {
            let isNew = operation.stream == nil
            if isNew {
                guard let kept = operation.kept else { throw .device }
                do throws(Refusal) {
                    try begin(
                        &operation, excluding: lost, repeatsInference: repeatsInference,
                        with: kept.keys + next.keys, &state, session)
                } catch {
                    if error == .device, !operation.blamingHSMs.isEmpty, !repeatsInference {
                        repeatsInference = true
                        continue
                    }
                    throw error.withholdsResult ? error : rejection ?? error
                }
            }
            if operation.kept == nil { operation.stream?.fallbacks = EndpointSet() }
            // Only once, so that an operation on HSMs that are all slow does not keep moving.
            let movesWhenLate =
                !operation.wasRestarted
                && (operation.kept?.count ?? 0) + next.byteCount <= ProviderLimits.quickReplayBytes
            operation.stream?.movesWhenLate = movesWhenLate
            guard let stream = operation.stream else { throw .device }
            let sentAt = clock.now()
            var timesOutAt = stream.deadline(from: sentAt)
            let refusal: Refusal
            do throws(Refusal) {
                if isNew { try replay(&operation, session) }
                if let previous, operation.stream?.hasSameOutput(as: previous) != true { break }
                var record = StreamStepRecord(route: stream.endpoint, view: stream.view)
                defer { operation.lastStep = record }
                timesOutAt = stream.deadline(from: clock.now())
                return try send(next, &operation.stepSize, stream, session, &record.receipt)
            } catch { refusal = error }
            let hsm = stream.view.table.routes[stream.endpoint].name.endpoint
            // The step may only be slow, and its stream holds a session of the HSM.
            dropStream(of: &operation, session)
            operation.wasRestarted = true
            let classification = stream.view.failureTables[stream.endpoint].classify(UInt(refusal.code))
            let failureClass = classification?.failureClass
            operation.noteFailure(
                on: stream, isBusy: failureClass == .capacity, timingOutAt: timesOutAt, at: clock.now())
            // Like a single-part call, the step waits for a busy HSM. The router delays the next attempt.
            if failureClass == .capacity, refusal.origin != .tokenHost, operation.kept != nil,
                let first = operation.delays.first, clock.now() < stream.deadline(from: first.wait.start)
            {
                continue
            }
            if refusal.isCrash { operation.crashedRoutes.append(stream.view.endpoints[stream.endpoint].name) }
            guard operation.crashedRoutes.count < RoutedCall.crashLimit else {
                throw .crash
            }
            if refusal.isInferred {
                operation.blamingHSMs.append(hsm)
                guard !operation.hasInvalidInput(in: stream.view) else { throw refusal.final.from(hsm) }
                continue
            }
            if refusal.blamesInput { throw refusal.from(hsm) }
            let outcome = classification.flatMap(refusal.outcome)
            var isCounted = false
            if operation.isConfirmation, timesOutAt - clock.now() >= RouterSettings.expiryMargin,
                let outcome,
                let error = RouteError(
                    outcome, on: stream.endpoint, sentAt: sentAt, receivedAt: clock.now())
            {
                isCounted = true
                let type = operation.callType(in: stream.view)
                if stream.view.router.shouldRepeat(after: error, of: type, in: &errors), operation.kept != nil
                {
                    continue
                }
            }
            if refusal.isAboutLength
                || outcome == .refused && (operation.role != nil || operation.mayBeRejected(by: refusal)),
                operation.kept != nil
            {
                // Tokens differ in their policies, and some accept only whole blocks in each piece.
                rejection = refusal
                lost = lost.union(stream.view.router.device(at: stream.endpoint))
                continue
            }
            let isLoss =
                refusal == .device || refusal == .operationMissing
                || refusal == .busy && refusal.origin == nil
            if !next.keys.isEmpty, !isLoss, !refusal.isCrash {
                // Beginning a digest does not name the key, so the token host may be one that has not heard of it.
                guard refusal == .keyHandle else { throw refusal }
                rejection = refusal
            }
            // Wrong input is wrong everywhere.
            guard failureClass != .badRequest else { throw refusal }
            if isLoss, !isCounted, mayReconnect, clock.now() < timesOutAt {
                // Perhaps only the connection was lost, and this route may be the only one.
                mayReconnect = false
                continue
            }
            guard operation.kept != nil, !lost.contains(stream.endpoint),
                lost.count + 1 < stream.view.endpoints.count
            else { throw refusal == .keyHandle ? refusal : .device }
            lost.insert(stream.endpoint)
        }
        dropStream(of: &operation, session)
        let difference = rejection ?? Refusal(CKR_FUNCTION_FAILED)
        throw operation.isConfirmation ? difference.withholdingResult : difference
    }

    private func dropStream(of operation: inout ActiveOperation, _ session: Session) {
        guard let stream = operation.stream else { return }
        tell(.streamAbandon(stream.number), session: session.handle, to: stream.endpoint, of: stream.view)
        operation.stream = nil
    }

    private func send(
        _ step: StreamStep, _ size: inout StepSize, _ stream: Stream, _ session: Session,
        _ receipt: inout [UInt8]
    ) throws(Refusal) -> [UInt8] {
        switch step {
        case .update(let input):
            var (rest, output): (ArraySlice<UInt8>, [UInt8]) = (input[...], [])
            while !rest.isEmpty {
                var piece = Array(rest.prefix(size.next(of: rest.count)))
                defer { if piece.count < input.count { piece.wipe() } }
                let start = clock.now()
                if let limit = stream.timeLimit, start >= limit { throw .device }
                do throws(Refusal) {
                    let part = try send(.streamUpdate(stream.number, piece), stream, session, &receipt)
                    if output.isEmpty { output = part } else { output += part }
                } catch {
                    size.noteFailure(of: piece.count)
                    throw error
                }
                size.noteSuccess(
                    of: piece.count, elapsed: clock.now().nanoseconds - start.nanoseconds,
                    deadline: stream.deadline(from: start).nanoseconds - start.nanoseconds)
                rest = rest.dropFirst(piece.count)
            }
            return output
        case .end(let signature):
            return try send(.streamEnd(stream.number, signature: signature), stream, session, &receipt)
        case .key(let key):
            // The key may have to be created there first.
            _ = try perform(session: session.handle, in: stream.view, sources: [key], only: stream.endpoint) {
                .streamUpdateKey(stream.number, $0[0])
            }
            return []
        }
    }

    /// Sends one request of a stream: to its endpoint only, and once, since a piece that was lost on the way
    /// back must not be taken twice.
    private func send(_ request: Operation, _ stream: Stream, _ session: Session, _ receipt: inout [UInt8])
        throws(Refusal) -> [UInt8]
    {
        let sentAt = clock.now()
        let end = stream.deadline(from: sentAt).nanoseconds
        func note(_ outcome: AttemptOutcome) {
            stream.view.router.observed(outcome, on: stream.endpoint, sentAt: sentAt, at: clock.now())
        }
        var reply: OperationReply
        do throws(Refusal) {
            reply = try exchange(
                request, session: session.handle, with: stream.endpoint, of: stream.view, until: end,
                unless: { shouldMove(stream, waitingSince: sentAt) })
        } catch {
            note(.failure(Classification(returnValue: nil, failureClass: error == .busy ? .capacity : .gone)))
            throw error
        }
        if CK_RV(clamping: reply.returnValue) == CKR_BUFFER_TOO_SMALL, case .streamEnd = request {
            return try rest(of: stream, session, &receipt)
        }
        receipt = reply.receipt
        guard CK_RV(clamping: reply.returnValue) == CKR_OK else {
            let table = stream.view.failureTables[stream.endpoint]
            if let classification = table.classify(UInt(reply.returnValue)) {
                note(reply.isOverloadNotice ? .overloaded : .failure(classification))
            }
            // Only a token host can say that the key is gone. A module speaks of its own handle.
            if reply.returnValue == CKR.KEY_HANDLE_INVALID, reply.origin == .module {
                reply.returnValue = CKR.OBJECT_HANDLE_INVALID
            }
            throw Refusal(reply)
        }
        note(.success)
        switch reply.body {
        case .bytes(let bytes): return bytes
        case .none: return []
        default: throw .device
        }
    }

    /// Whether a healthy route can take over a stream whose node is silent, or whose step is unusually late.
    private func shouldMove(_ stream: Stream, waitingSince sentAt: Instant) -> Bool {
        let (router, now) = (stream.view.router, clock.now())
        attend(stream.view, at: now)
        guard !router.healthy(among: stream.fallbacks).isEmpty else { return false }
        guard transport.condition(of: stream.view.routes[stream.endpoint]).isReady else { return true }
        let usual = Duration.nanoseconds(router.state(of: stream.endpoint)?.responseNanoseconds ?? 0)
        return stream.movesWhenLate
            && now - sentAt >= max(router.settings.hedgeAfter, usual * router.settings.slownessFactor)
    }

    /// Begins a stream on the best endpoint.
    private func begin(
        _ operation: inout ActiveOperation, excluding lost: EndpointSet, repeatsInference: Bool = false,
        with extra: [KeySource],
        _ state: inout SessionState, _ session: Session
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
                .intersection(view.endpoints(for: mechanism))
            let candidates = view.router.candidates(able, afterCrashOn: position)
            if !candidates.isEmpty { excluded = view.usable.subtracting(candidates) }
        }
        excluded = excluded.union(view.routes(toHSMs: operation.avoidedHSMs))
        // Another HSM has to confirm an error that was blamed on the input, if there is one.
        let blaming = view.routes(toHSMs: operation.blamingHSMs)
        let able = operation.routes(in: view).subtracting(excluded)
        if repeatsInference {
            excluded = excluded.union(view.usable.subtracting(blaming))
        } else if !view.router.healthy(among: able.subtracting(blaming)).isEmpty {
            excluded = excluded.union(blaming)
        }
        let check = operation.role.map {
            CallCheck(
                role: $0, isOptional: operation.isOptional, isConfirmation: operation.isConfirmation,
                isRequired: !operation.confirmsRejection && operation.requiresComparison(in: view),
                type: operation.callType(in: view))
        }
        // A busy route may still begin the stream, so the router alone would keep choosing it.
        let undelayed = operation.delays.reduce(able) { $0.subtracting($1.wait.routes) }
        let done = try perform(
            session: session.handle, in: view, sources: own + extra, using: mechanism, excluding: excluded,
            preferring: operation.delays.isEmpty ? nil : undelayed, check: check
        ) { references in
            .streamBegin(
                number, function, key: hasKey ? references[0] : nil,
                mechanism.wire(references[..<own.count].dropFirst(hasKey ? 1 : 0)))
        }
        operation.stepSize.restart()
        operation.stream = Stream(
            number: number, endpoint: done.endpoint, view: view,
            fallbacks: extra.reduce(able) { $0.intersection(view.able($1)) }.subtracting(
                EndpointSet(done.endpoint)))
    }

    /// Gives a new stream the input that was kept.
    private func replay(_ operation: inout ActiveOperation, _ session: Session) throws(Refusal) {
        guard let stream = operation.stream, let kept = operation.kept else { return }
        var receipt: [UInt8] = []
        for step in kept.steps {
            let output = try send(step, &operation.stepSize, stream, session, &receipt)
            operation.stream?.gaveOut(output)
        }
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
    func hasInvalidInput(in view: DirectoryView) -> Bool {
        let (hsms, unasked) = (
            Set(blamingHSMs).count, routes(in: view).subtracting(view.routes(toHSMs: blamingHSMs))
        )
        return hsms > 1 && view.router.healthy(among: unasked).isEmpty
            || blamingHSMs.count - hsms >= Self.failuresOfBadInput - 1
    }

    /// The routes on which it could run.
    func routes(in view: DirectoryView) -> EndpointSet {
        sources.reduce(view.usable.subtracting(view.routes(toHSMs: avoidedHSMs))) {
            $0.intersection(view.able($1))
        }
        .intersection(view.endpoints(for: mechanism))
    }
}

extension DirectoryView {
    func routes(toHSMs names: [String]) -> EndpointSet {
        guard !names.isEmpty else { return EndpointSet() }
        return EndpointSet(first: table.routes.count).subset {
            names.contains(table.routes[$0].name.endpoint)
        }
    }
}

extension Refusal {
    /// How the router counts this failure of a step. Nil if there was no reply.
    fileprivate func outcome(_ classification: Classification) -> AttemptOutcome? {
        guard let origin else { return nil }
        if origin.isUnsuitable(UInt64(code)) { return AttemptOutcome(unsuitable: UInt64(code)) }
        return classification.failureClass == .badRequest && mayConcernOneHSM
            ? .refused : .failure(classification)
    }
}

extension StreamStep {
    fileprivate var byteCount: Int {
        if case .update(let piece) = self { piece.count } else { 0 }
    }

    fileprivate var keys: [KeySource] { if case .key(let key) = self { [key] } else { [] } }
}

extension Stream {
    fileprivate func deadline(from start: Instant) -> Instant {
        start + .milliseconds(Int64(view.directory.deadlineMilliseconds))
    }

    fileprivate func hasSameOutput(as other: Stream) -> Bool {
        outputCount == other.outputCount && outputHash == other.outputHash
    }
}
