internal import ClusterModel
internal import Failover
internal import OperationWire

// Each step of a multi-part operation is one call of the engine, so streams fail over and are compared like any other
// call. This file carries the streams, the kept input and the check from one step to the next.

extension Library {
    /// Has an HSM initialize the operation, and abandons it. This does not count as a use of the key.
    /// - Returns: The name of that HSM.
    @discardableResult
    func tryInitialization(
        of operation: ActiveOperation, _ state: inout SessionState, _ session: Session
    ) throws(Refusal) -> String {
        let (view, number): (DirectoryView, StreamNumber) = (try view(&state), nextRequestNumber())
        let call: ProviderCall = ProviderCall(
            session: session.handle, view: view, keys: operation.sources, mechanism: operation.mechanism,
            check: operation.repetitionCheck)
        let route: Int = try perform(call) { operation.begin(number, with: $0) }.route
        tell(.streamAbandon(number), session: session.handle, to: route, of: view)
        return view.table.routes[route].name.endpoint
    }

    /// Carries out a step, and returns the output that may be used. An error or the last step ends all streams.
    func advance(
        _ operation: inout ActiveOperation, by step: StreamStep, _ state: inout SessionState,
        _ session: Session
    ) throws(Refusal) -> [UInt8] {
        let (view, start): (DirectoryView, Instant) = (try view(&state), clock.now())
        let output: [UInt8]
        do throws(CallError) {
            output = try runAdaptedStep(step, of: &operation, session: session.handle, in: view)
        } catch {
            closeStreams(&operation.streams, session: session.handle)
            throw Refusal(error, in: view)
        }
        guard !step.isEnd else {
            closeStreams(&operation.streams, session: session.handle)
            return output
        }
        operation.streams.size.noteRecovery()
        operation.streams.duplicateBudget += (clock.now() - start) * ProviderLimits.duplicateSlowness
        if operation.kept?.append(step, within: replayBudget) != true {
            advanceDuplicate(of: &operation, by: step, session: session.handle, in: view)
            if operation.kept != nil, isRandomized(operation, session: session.handle, in: view) {
                operation.streams.check?.isKnownRandomized = true
            }
            operation.kept = nil
        }
        return output
    }

    /// Runs a step, if necessary with newly compared keys or in smaller pieces.
    private func runAdaptedStep(
        _ step: StreamStep, of operation: inout ActiveOperation, session: UInt64, in view: DirectoryView
    )
        throws(CallError) -> [UInt8]
    {
        do throws(CallError) {
            return try runStep(
                step, of: &operation, as: operation.call(for: step, session: session, in: view))
        } catch {
            // Both change the call itself, and neither can happen twice in a step.
            guard operation.kept != nil,
                error.failure == .keysNotCompared || error.isOutage && operation.streams.size.reduce()
            else { throw error }
            return try runAdaptedStep(step, of: &operation, session: session, in: view)
        }
    }

    func runStep(_ step: StreamStep, of operation: inout ActiveOperation, as call: ProviderCall)
        throws(CallError)
        -> [UInt8]
    {
        var (call, plan): (ProviderCall, StreamPlan) = (
            call, StreamPlan(step, of: operation, for: call, in: self)
        )
        plan.mayBegin = !operation.hasStream || !operation.needsKeyComparison(in: call.view)
        let duplicate: Int? = operation.streams.duplicate.flatMap { call.view.route(of: $0) }
        defer {
            plan.discardAll()
            operation.streams = plan.state
            (operation.streams.check, operation.streams.crashes) = (call.check, call.crashes)
        }
        let done: CompletedCall = try run(&call, &plan)
        let isCompared: Bool = call.check?.rule.compares == true
        if !isCompared, done.route == duplicate || !done.confirmedBy.isEmpty,
            call.view.checksMasterKey(call.keys)
        {
            // This token host still expects the caller to compare the results of the stream.
            for (route, reply) in [(done.route, done.reply)] + done.otherReplies
            where route == done.route || done.confirmedBy.contains(route) {
                try prove(reply.receipt, on: route, of: call.view)
            }
        }
        // The second HSM is absent, and the remaining steps do not wait for it.
        if done.confirmedBy.isEmpty { call.check?.rule = .first }
        return try plan.release(done, keepsSecond: isCompared)
    }

    /// A rejection of the input needs a second HSM, which cannot get the input later once that is too long to keep. It
    /// therefore gets it now, and from then on step by step. The operation does not depend on it.
    private func advanceDuplicate(
        of operation: inout ActiveOperation, by step: StreamStep, session: UInt64, in view: DirectoryView
    ) {
        guard operation.streams.check?.rule == .first,
            operation.kept != nil || operation.streams.duplicate != nil,
            operation.mechanism.mechanism.validatesInput(in: operation.function),
            let first = operation.streams.open.first.flatMap({ view.route(of: $0) })
        else { return }
        var second: ActiveOperation = operation.repetition(of: operation.kept)
        second.streams.open = operation.streams.duplicate.map { [$0] } ?? []
        (second.streams.released, second.streams.withholdsOutput) = (operation.streams.released, true)
        var call: ProviderCall = second.call(for: step, session: session, in: view)
        if operation.kept != nil {
            call.allowed = view.router.healthy(among: view.usable).subtracting(view.router.device(at: first))
            call.check?.isOptional = true
            operation.streams.duplicateBudget += view.router.settings.deadline
        }
        let start: Instant = clock.now()
        call.deadline = start + operation.streams.duplicateBudget
        _ = try? runStep(step, of: &second, as: call)
        operation.streams.duplicateBudget -= clock.now() - start
        operation.streams.duplicate = second.streams.open.first
        operation.streams.crashes = second.streams.crashes
    }

    /// Whether every HSM randomizes a compared operation that has given no output yet, as a single-part call shows.
    /// Without its input, the operation itself cannot be repeated to find out.
    private func isRandomized(_ operation: ActiveOperation, session: UInt64, in view: DirectoryView) -> Bool {
        guard let own = operation.streams.check, own.rule.compares, own.mayBeRandomized,
            operation.streams.released.count == 0, operation.sources.count == 1
        else { return false }
        var check: CallCheck = CallCheck(rule: .sampled, role: .repetition)
        (check.canProveFault, check.mayBeRandomized) = (false, true)
        let call: ProviderCall = ProviderCall(
            session: session, view: view, keys: operation.sources, mechanism: operation.mechanism,
            check: check)
        let trial: CompletedCall? = try? perform(call) {
            .data(
                operation.function, key: $0[0], operation.mechanism.mechanism,
                input: [UInt8](repeating: 0, count: 16), signature: [])
        }
        return trial?.isRandomized == true
    }

    func abandon(_ operation: ActiveOperation, _ session: Session) {
        var streams: StreamState = operation.streams
        closeStreams(&streams, session: session.handle)
    }

    func closeStreams(_ streams: inout StreamState, session: UInt64) {
        if let duplicate = streams.duplicate.take() { streams.open.append(duplicate) }
        while let stream = streams.open.popLast() {
            guard let view = directories.view(), let route = view.route(of: stream) else { continue }
            tell(.streamAbandon(stream.number), session: session, to: route, of: view)
        }
    }
}

extension ActiveOperation {
    var hasStream: Bool { !streams.open.isEmpty }

    /// - Parameter keys: The names of `sources` on a route.
    func begin(_ number: StreamNumber, with keys: [ObjectReference]) -> Operation {
        .streamBegin(
            number, function, key: key == nil ? nil : keys[0],
            mechanism.wire(keys.dropFirst(key == nil ? 0 : 1)))
    }

    func call(for step: StreamStep, session: UInt64, in view: DirectoryView) -> ProviderCall {
        var call: ProviderCall = ProviderCall(
            session: session, view: view, keys: sources + (kept?.keys ?? []) + step.keys,
            mechanism: mechanism,
            check: streams.check, crashes: streams.crashes)
        for stream in streams.open { call.resumed.insert(view.route(of: stream) ?? -1) }
        if let kept {
            let isShort: Bool = kept.count + step.byteCount <= ProviderLimits.quickReplayBytes
            call.retry = .afterReplay(isShort && !streams.wasReplayed ? .low : .high)
        } else {
            (call.retry, call.allowed) = (.afterReplay(.impossible), call.resumed)
            if let duplicate = streams.duplicate, let route = view.route(of: duplicate) {
                call.allowed.insert(route)
            }
        }
        call.isLastStep = step.isEnd
        if !hasStream, needsKeyComparison(in: view) { call.check = nil }
        guard case .key = step else { return call }
        // The stream's HSM may lack this key, and the key needs a check of its own.
        if hasStream { call.preferred = exchange(&call.resumed, with: EndpointSet()) }
        call.check = nil
        return call
    }

    /// Whether its output is not compared, so that the session keys of each new stream are.
    fileprivate func needsKeyComparison(in view: DirectoryView) -> Bool {
        streams.check?.role != .repetition
            && view.checksMasterKey((sources + (kept?.keys ?? [])).filter { $0.isSessionKey })
            && !mechanism.mechanism.isComparable(in: function)
    }

    /// For a stream that does not count as a use of the key, and whose output is discarded.
    fileprivate var repetitionCheck: CallCheck {
        var check: CallCheck = CallCheck(role: .repetition)
        check.type = CallType(mechanism: mechanism.mechanism.type, function: function, isMultiPart: true)
        return check
    }

    /// Such a stream with this input.
    func repetition(of input: KeptInput?) -> ActiveOperation {
        var copy: ActiveOperation = ActiveOperation(
            function: function, key: key, mechanism: mechanism, kept: input)
        copy.streams = StreamState(
            check: repetitionCheck, crashes: streams.crashes, size: streams.size,
            limitedHSMs: streams.limitedHSMs)
        return copy
    }
}

extension DirectoryView {
    /// Nil if the stream's token host has left the cluster.
    func route(of stream: Stream) -> Int? { endpoints.firstIndex { $0 === stream.endpoint } }
}
