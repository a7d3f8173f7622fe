internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire

// If an HSM rejects the input of a multi-part operation, a second HSM repeats the operation from the kept input. Input
// that becomes too long to keep is sent to the second HSM at that moment, and from then on step by step.

extension Library {
    /// Carries out a step of an operation whose output is not compared.
    func advanceUncompared(
        _ operation: inout ActiveOperation, by step: StreamStep, _ state: inout SessionState,
        _ session: Session
    ) throws(Refusal) -> [UInt8] {
        let (previous, start): (Stream?, Instant) = (operation.stream, clock.now())
        let kept: KeptInput? =
            operation.mechanism.mechanism.validatesInput(in: operation.function) ? operation.kept : nil
        let inferences: Int = operation.blamingHSMs.count
        var output: [UInt8] = []
        do throws(Refusal) {
            output = try advanceStream(&operation, by: step, &state, session)
        } catch {
            let isInferred: Bool = operation.blamingHSMs.count > inferences
            if !error.blamesInput, isInferred || operation.mayBeRejected(by: error) {
                throw askDuplicate(after: error, of: &operation, in: step, &state, session)
            }
            if let refusal = confirm(error, of: &operation, in: step, &state, session) { throw refusal }
            // Either HSM may be the faulty one, unless the first has only returned device errors.
            guard let hsm = error.hsm, operation.blamingHSMs.contains(hsm) else { throw .disputedInput }
            operation.avoidedHSMs = Swift.exchange(&operation.blamingHSMs, with: [])
            do throws(Refusal) {
                output = try advanceStream(&operation, by: step, replacing: previous, &state, session)
            } catch { throw error.blamesInput ? .disputedInput : error }
        }
        operation.duplicateBudget += (clock.now() - start) * ProviderLimits.duplicateSlowness
        if let kept, operation.kept == nil { beginDuplicate(of: &operation, with: kept, &state, session) }
        advanceDuplicate(of: &operation, by: step, &state, session)
        return output
    }

    /// Asks another HSM about a rejected step. Returns the error for the application, or nil if that HSM accepts it.
    func confirm(
        _ error: Refusal, of operation: inout ActiveOperation, in step: StreamStep,
        _ state: inout SessionState, _ session: Session
    ) -> Refusal? {
        guard error.blamesInput, let hsm = error.hsm, let view = try? view(&state) else { return error }
        // A duplicate cannot be repeated. Without a third HSM, one device error that is blamed on the input is enough.
        var second: ActiveOperation =
            operation.takeDuplicate(blamingHSMs: [hsm]) ?? operation.repetition(of: operation.kept)
        let rejecting: [String] = operation.blamingHSMs + [hsm]
        defer { abandon(second, session) }
        (second.avoidedHSMs, second.isOptional) = (rejecting, false)
        (second.isConfirmation, second.confirmsRejection) = (true, true)
        guard !second.routes(in: view).isEmpty else { return error }
        defer { second.unreleased.wipe() }
        guard let other = run(step, of: &second, &state, session) else { return nil }
        return other.withholdsResult || error.isUntested && other.blamesInput ? other : error
    }

    /// Returns the error for the application after one that may be caused by the input, if the duplicate has to take
    /// the place of a repetition.
    private func askDuplicate(
        after error: Refusal, of operation: inout ActiveOperation, in step: StreamStep,
        _ state: inout SessionState, _ session: Session
    ) -> Refusal {
        guard var second = operation.takeDuplicate(blamingHSMs: operation.blamingHSMs) else { return error }
        defer { abandon(second, session) }
        defer { second.unreleased.wipe() }
        guard let other = run(step, of: &second, &state, session) else { return .disputedInput }
        guard error == .device, other.blamesInput else { return error }
        return confirm(other, of: &operation, in: step, &state, session) ?? error
    }

    /// - Parameter kept: The input before the step that has exceeded the buffer limit.
    private func beginDuplicate(
        of operation: inout ActiveOperation, with kept: KeptInput, _ state: inout SessionState,
        _ session: Session
    ) {
        guard let last = operation.lastStep else { return }
        var second: ActiveOperation = operation.repetition(of: KeptInput())
        (second.avoidedHSMs, second.isOptional) = (operation.blamingHSMs + [last.hsm], true)
        guard !last.view.router.healthy(among: second.routes(in: last.view)).isEmpty,
            (try? advanceStream(&second, by: .update([]), &state, session)) != nil
        else { return }
        // A failed step then ends it, so that valid input waits for a hung HSM only once.
        second.kept = nil
        operation.duplicate = [second]
        operation.duplicateBudget += last.view.router.settings.deadline
        for step in kept.steps { advanceDuplicate(of: &operation, by: step, &state, session) }
    }

    /// Repeats a step that the first HSM has accepted.
    private func advanceDuplicate(
        of operation: inout ActiveOperation, by step: StreamStep, _ state: inout SessionState,
        _ session: Session
    ) {
        guard var second = operation.duplicate.popLast() else { return }
        let start: Instant = clock.now()
        second.stream?.timeLimit = start + operation.duplicateBudget
        defer { operation.duplicateBudget -= clock.now() - start }
        guard !step.isEnd, var output = try? advanceStream(&second, by: step, &state, session) else {
            return abandon(second, session)
        }
        output.wipe()
        operation.duplicate = [second]
    }
}

extension ActiveOperation {
    /// Removes the duplicate for a step that has failed. The time limit that protects valid input no longer applies.
    fileprivate mutating func takeDuplicate(blamingHSMs: [String]) -> ActiveOperation? {
        var second: ActiveOperation? = duplicate.popLast()
        second?.blamingHSMs = blamingHSMs
        second?.stream?.timeLimit = nil
        return second
    }
}
