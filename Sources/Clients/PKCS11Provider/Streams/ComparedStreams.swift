internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire

// A multi-part operation with a master key, or in the sample, runs as two streams on different HSMs. Output is released
// when both have produced it, because HSMs differ in how much they hold back until the next step.

/// One step of a multi-part operation.
enum StreamStep {
    case update([UInt8])
    /// C_DigestKey.
    case key(KeySource)
    case end(signature: [UInt8])

    var isEnd: Bool { if case .end = self { true } else { false } }
}

extension Library {
    /// Carries out a step, and returns the output that may be used.
    func advance(
        _ operation: inout ActiveOperation, by step: StreamStep, _ state: inout SessionState,
        _ session: Session
    ) throws(Refusal) -> [UInt8] {
        do throws(Refusal) {
            return try compare(&operation, by: step, &state, session)
        } catch { throw error.isUntested ? .untestedRejection : error }
    }

    private func compare(
        _ operation: inout ActiveOperation, by step: StreamStep, _ state: inout SessionState,
        _ session: Session
    ) throws(Refusal) -> [UInt8] {
        if operation.stream == nil, operation.role == nil {
            try prepareComparison(of: &operation, in: view(&state))
        }
        guard var second = operation.comparison.popLast() else {
            return try advanceUncompared(&operation, by: step, &state, session)
        }
        let before = operation.kept
        second.stepSize.largestPiece = operation.stepSize.largestPiece
        let firstError = run(step, of: &operation, beside: second, &state, session)
        // Until the second stream has begun, the first can use every HSM, so its failure shows none of them absent.
        if let firstError,
            operation.lastStep == nil
                || !firstError.blamesInput
                    && (second.lastStep == nil
                        || firstError != .device && !firstError.mayConcernOneHSM && !step.isEnd)
        {
            abandon(second, session)
            guard firstError.blamesInput else { throw firstError }
            throw try confirmSingle(firstError, of: &operation, in: step, &state, session)
        }
        if firstError == .device || firstError?.mayConcernOneHSM == true { operation.lastStep = nil }
        second.confirmsRejection = firstError?.blamesInput == true
        let secondError = run(step, of: &second, beside: operation, &state, session)
        switch (firstError, secondError) {
        case (nil, nil):
            operation.comparison = [second]
            let count = min(operation.unreleased.count, second.unreleased.count)
            guard operation.unreleased.prefix(count) == second.unreleased.prefix(count),
                !step.isEnd || operation.unreleased.count == second.unreleased.count
            else {
                if isRandomized(operation, session) {
                    operation.comparison = []
                    abandon(second, session)
                    return try continueUnchecked(&operation)
                }
                reportDispute(operation, second, repeating: step, after: before, &state, session)
                throw .device
            }
            operation.comparison[0].unreleased.removeFirst(count)
            defer { operation.unreleased.removeFirst(count) }
            return Array(operation.unreleased.prefix(count))
        case (let error?, let other?):
            abandon(second, session)
            let (stated, lost) =
                error == .device || error.isUntested && other.blamesInput ? (other, error) : (error, other)
            guard stated.blamesInput, !lost.concernsInput else { throw stated }
            // Only one HSM has rejected the input.
            if lost.withholdsResult { throw lost }
            if second.lastStep?.hsm == stated.hsm { operation.lastStep = second.lastStep }
            throw try confirmSingle(stated, of: &operation, in: step, &state, session)
        case (.some(let error), nil), (nil, .some(let error)):
            if firstError != nil { operation.exchangeStream(with: &second) }
            abandon(second, session)
            guard !error.blamesInput else {
                if let last = operation.lastStep {
                    report(dispute: [(last.route, last.receipt)], of: last.view)
                }
                throw .disputedInput
            }
            guard !error.withholdsResult else { throw error }
            return try continueUnchecked(&operation)
        }
    }

    /// The error for input that only one of the two streams has rejected. The other HSM may only be busy, and a
    /// rejection waits longer for it than a result does.
    private func confirmSingle(
        _ rejection: Refusal, of operation: inout ActiveOperation, in step: StreamStep,
        _ state: inout SessionState, _ session: Session
    ) throws(Refusal) -> Refusal {
        guard try !operation.requiresComparison(in: view(&state)) else { return .unconfirmed }
        let error = confirm(rejection, of: &operation, in: step, &state, session) ?? .disputedInput
        guard error.blamesInput, !operation.isSampled else { return error }
        // The second HSM may be absent, so the replica that has rejected the input must pass its proof.
        guard let last = operation.lastStep, last.hsm == rejection.hsm else { return .comparisonInterrupted }
        try admit(unchecked: last.receipt, on: last.route, of: last.view)
        return error
    }

    /// Carries out a step of one of the two streams, and returns its error.
    private func run(
        _ step: StreamStep, of one: inout ActiveOperation, beside other: ActiveOperation,
        _ state: inout SessionState, _ session: Session
    ) -> Refusal? {
        one.avoidedHSMs = other.lastStep.map { [$0.hsm] } ?? []
        one.isConfirmation =
            other.lastStep.map { !one.isSampled || one.requiresComparison(in: $0.view) } ?? false
        return run(step, of: &one, &state, session)
    }

    /// Carries out a step of a stream whose output is not released at once, and returns its error.
    func run(
        _ step: StreamStep, of one: inout ActiveOperation, _ state: inout SessionState, _ session: Session
    ) -> Refusal? {
        one.isEnding = step.isEnd
        defer { (one.isConfirmation, one.delays) = (false, []) }
        do throws(Refusal) {
            one.unreleased += try advanceStream(&one, by: step, &state, session)
            one.noteAnswer()
            return nil
        } catch {
            let now = clock.now()
            let present = one.delays.filter { !$0.view.router.recordAbsence(after: $0.wait, at: now) }
            guard !error.blamesInput else {
                one.noteAnswer()
                return error
            }
            guard present.isEmpty else { return .confirmationOverdue }
            // An HSM with a limit on the length would fail every such operation, although it accepts a short one.
            guard one.isConfirmation, one.kept == nil, !error.isAboutLength, !error.isCrash else {
                return error
            }
            // The stream cannot be repeated, so a new one with only this step shows whether a second HSM is available.
            var probe = one.repetition(of: KeptInput())
            (probe.avoidedHSMs, probe.isConfirmation, probe.confirmsRejection) = (
                one.avoidedHSMs, true, one.confirmsRejection
            )
            let failure = run(step, of: &probe, &state, session)
            abandon(probe, session)
            guard let failure, !failure.withholdsResult,
                failure == error || !failure.concernsInput && !one.mayBeRejected(by: failure)
            else {
                return .comparisonInterrupted
            }
            return error
        }
    }

    private func prepareComparison(of operation: inout ActiveOperation, in view: DirectoryView)
        throws(Refusal)
    {
        guard let key = operation.key, operation.mechanism.mechanism.isComparable(in: operation.function)
        else { return }
        let hasSecond = view.router.deviceCount(view.able(key).intersection(view.usable)) > 1
        if view.masterKeyRule == .first || !view.comesFromMasterKey(key) {
            guard try samples(operation.sources, hasSecond: hasSecond, in: view) else { return }
            operation.isSampled = true
        }
        guard hasSecond else { return }
        var second = operation
        (operation.role, second.role) = (.original, .repetition)
        second.isOptional = operation.isSampled && !operation.requiresComparison(in: view)
        operation.comparison = [second]
    }

    /// Whether every HSM randomizes the operation, as a single-part call with other input shows.
    private func isRandomized(_ operation: ActiveOperation, _ session: Session) -> Bool {
        let mechanism = operation.mechanism.mechanism
        guard mechanism.mayBeRandomized(in: operation.function), operation.sources.count == 1,
            let view = operation.lastStep?.view
        else { return false }
        let check = CallCheck(rule: .sampled, role: .repetition, canProveFault: false, mayBeRandomized: true)
        let trial = try? perform(
            session: session.handle, in: view, sources: operation.sources, using: operation.mechanism,
            check: check
        ) {
            .data(
                operation.function, key: $0[0], mechanism, input: [UInt8](repeating: 0, count: 16),
                signature: [])
        }
        return trial?.isRandomized == true
    }

    /// Only one stream is left.
    private func continueUnchecked(_ operation: inout ActiveOperation) throws(Refusal) -> [UInt8] {
        guard let last = operation.lastStep, !operation.requiresComparison(in: last.view) else {
            throw .unconfirmed
        }
        if operation.isSampled {
            try admitUnconfirmed(operation.sources, last.receipt, from: last.route, of: last.view)
        } else {
            try admit(unchecked: last.receipt, on: last.route, of: last.view)
            // If the stream moves, the next token host must know that nothing compares it.
            operation.role = nil
        }
        (operation.avoidedHSMs, operation.isOptional) = ([], false)
        defer { operation.unreleased = [] }
        return operation.unreleased
    }

    /// Has a third HSM repeat the operation, so that the cluster can tell which of the two is faulty.
    private func reportDispute(
        _ first: ActiveOperation, _ second: ActiveOperation, repeating step: StreamStep,
        after kept: KeptInput?,
        _ state: inout SessionState, _ session: Session
    ) {
        var steps = [first.lastStep, second.lastStep].compactMap { $0 }
        if let kept {
            var third = first.repetition(of: kept)
            third.isOptional = true
            third.avoidedHSMs = steps.map { $0.hsm }
            if (try? advanceStream(&third, by: step, &state, session)) != nil, let last = third.lastStep {
                steps.append(last)
            }
            abandon(third, session)
        }
        for step in steps { report(dispute: [(step.route, step.receipt)], of: step.view) }
    }
}

extension ActiveOperation {
    func callType(in view: DirectoryView) -> CallType {
        var type = CallType(mechanism: mechanism.mechanism.type, function: function, isMultiPart: true)
        (type.isLastStep, type.hasInvalidInput) = (isEnding, confirmsRejection)
        return type.with(key: view.masterKey(behind: sources))
    }

    /// Whether the HSM may have used this error to call the input invalid.
    func mayBeRejected(by refusal: Refusal) -> Bool {
        refusal.origin == .module && CKR.mayBlameInput(UInt64(refusal.code), like: function.valueForBadInput)
    }

    /// Records that the HSM of the last step has returned a result or rejected the input.
    fileprivate func noteAnswer() {
        if let lastStep { lastStep.view.router.confirmed(callType(in: lastStep.view), on: lastStep.route) }
    }

    /// Remembers a failed step unless its error was definite, because its HSM may be only busy or slow.
    mutating func noteFailure(on stream: Stream, isBusy: Bool, timingOutAt deadline: Instant, at now: Instant)
    {
        let (route, limit) = (EndpointSet(stream.endpoint), stream.view.router.settings.deadline)
        guard isConfirmation, isBusy || deadline - now < limit / 4 else { return }
        let wait = ConfirmationWait(
            routes: route, timedOut: isBusy ? EndpointSet() : route, type: callType(in: stream.view),
            start: deadline - limit)
        delays.append((stream.view, wait))
    }

    /// A further stream with this input, which does not count as a use of the key.
    func repetition(of input: KeptInput?) -> ActiveOperation {
        var copy = ActiveOperation(function: function, key: key, mechanism: mechanism)
        (copy.kept, copy.role, copy.stepSize, copy.crashedRoutes) = (
            input, .repetition, stepSize, crashedRoutes
        )
        return copy
    }

    func requiresComparison(in view: DirectoryView) -> Bool {
        (isSampled ? view.sampleRule : view.masterKeyRule) == .required
    }

    /// Goes on with the other operation's stream, and leaves its own to the other.
    fileprivate mutating func exchangeStream(with other: inout ActiveOperation) {
        swap(&stream, &other.stream)
        swap(&stepSize, &other.stepSize)
        (kept, lastStep, unreleased) = (other.kept, other.lastStep, other.unreleased)
    }
}

extension Refusal {
    var blamesInput: Bool { CKR.blamesInput(UInt64(code)) }
    var concernsInput: Bool { CKR.concernsInput(UInt64(code)) }

    /// Whether another HSM may accept the step of a stream that has failed with this error.
    var mayConcernOneHSM: Bool { isAboutLength || origin == .module && !blamesInput }
}
