internal import ClusterModel
internal import Failover
internal import OperationWire

// The requests for one step of a multi-part operation. A route with an open stream gets only the step. Any other route
// first gets a new stream and the kept input. A stream is discarded unless its last request has succeeded, so it never
// receives a piece twice.

struct StreamPlan: CallPlan {
    private struct Cursor {
        enum Phase {
            case new
            case ready
            /// A request has been sent, and has not succeeded so far.
            case uncertain
            /// The stream has completed the step. The number is its position in `outputs`.
            case done(output: Int)
        }

        var stream: Stream
        var route: Int
        var phase: Phase
        /// The position of `step` in the kept input, which the current step follows.
        var index: Int
        var step: StreamStep
        var offset: Int = 0
        /// The output of the last step does not fit into one reply.
        var fetchesRest: Bool = false
        var sentBytes: Int = 0
        var sentAt: Instant = .origin
        /// Holds copies of the input, so that they are erased.
        var buffers: (step: InputBuffer, piece: InputBuffer) = (InputBuffer(), InputBuffer())
    }

    /// After this many errors with merged input, an HSM gets the application's own pieces.
    private static let mergeFailureLimit: Int = 3

    /// Its streams are here during the call.
    private(set) var state: StreamState
    /// False if a new stream would use session keys that have not been compared for it.
    var mayBegin: Bool = true
    private let library: Library
    private let call: ProviderCall
    private let operation: ActiveOperation
    private let step: StreamStep
    private var cursors: [Cursor] = []
    /// The different outputs of the step.
    private var outputs: [[UInt8]] = []
    /// How much of the first one a stream that is behind has confirmed.
    private var commonCount: Int = .max
    /// How far each route has come in any of its attempts.
    private var furthest: [Int: (index: Int, offset: Int)] = [:]
    private var mergeFailures: [String] = []
    /// The latest error of a step that does not call the input invalid.
    private var lastError: OperationReply?

    private var keptSteps: Int { operation.kept?.stepCount ?? 0 }

    init(_ step: StreamStep, of operation: ActiveOperation, for call: ProviderCall, in library: Library) {
        (self.step, self.operation, self.call, self.library) = (step, operation, call, library)
        state = operation.streams
        for stream in exchange(&state.open, with: []) {
            guard let route = call.view.route(of: stream) else { continue }
            resume(stream, on: route)
        }
    }

    private mutating func resume(_ stream: Stream, on route: Int) {
        var cursor: Cursor = Cursor(stream: stream, route: route, phase: .ready, index: keptSteps, step: step)
        cursor.stream.size.largestPiece = state.size.largestPiece
        cursors.append(cursor)
    }

    private func position(of route: Int) -> Int? { cursors.firstIndex { $0.route == route } }

    private func hsm(of route: Int) -> String { call.view.table.routes[route].name.endpoint }

    // MARK: Requests

    func subject(of call: ProviderCall) -> (operation: Operation, keys: [KeySource]) {
        guard operation.key == nil, !call.keys.isEmpty else {
            return (operation.begin(0, with: ObjectReference.placeholders(call.keys.count)), call.keys)
        }
        // Session keys are compared only if one of them comes first.
        let keys: [KeySource] = mayBegin ? call.keys : step.keys
        return (
            .streamUpdateKey(0, ObjectReference.placeholders(1)[0]),
            keys.filter { $0.isSessionKey } + keys.filter { !$0.isSessionKey }
        )
    }

    mutating func keys(on route: Int, of call: ProviderCall) throws(CallError) -> [KeySource]? {
        if let duplicate = state.duplicate, call.view.route(of: duplicate) == route {
            state.duplicate = nil
            resume(duplicate, on: route)
        }
        if let position = position(of: route) {
            switch cursors[position].phase {
            case .new: return operation.sources
            case .ready: return cursors[position].step.keys
            case .uncertain where library.environment.planted("piece-repeated"):
                return cursors[position].step.keys
            case .uncertain, .done: discard(cursors.remove(at: position))
            }
        }
        guard operation.kept != nil else { return nil }
        if operation.hasStream { state.wasReplayed = true }
        guard mayBegin else { throw CallError(.keysNotCompared) }
        var stream: Stream = Stream(number: 0, endpoint: call.view.endpoints[route], size: state.size)
        if state.limitedHSMs.contains(hsm(of: route)) { stream.size.isReduced = true }
        cursors.append(Cursor(stream: stream, route: route, phase: .new, index: -1, step: step))
        return operation.sources
    }

    mutating func request(on route: Int, with keys: [ObjectReference], at now: Instant) throws(CallError)
        -> Operation
    {
        guard let position = position(of: route) else { throw CallError(.streamLost) }
        var cursor: Cursor = cursors[position]
        defer { cursors[position] = cursor }
        if case .new = cursor.phase {
            // An earlier attempt may have begun a stream whose reply was lost.
            cursor.stream.number = library.nextRequestNumber()
            return operation.begin(cursor.stream.number, with: keys)
        }
        (cursor.phase, cursor.sentAt, cursor.sentBytes) = (.uncertain, now, 0)
        switch cursor.step {
        case .update(let input):
            cursor.sentBytes = cursor.stream.size.next(of: input.count - cursor.offset)
            guard cursor.sentBytes < input.count else { return .streamUpdate(cursor.stream.number, input) }
            cursor.buffers.piece = InputBuffer(Array(input[cursor.offset..<cursor.offset + cursor.sentBytes]))
            return .streamUpdate(cursor.stream.number, cursor.buffers.piece.bytes)
        case .key: return .streamUpdateKey(cursor.stream.number, keys[0])
        case .end where cursor.fetchesRest: return .streamRest(cursor.stream.number)
        case .end(let signature): return .streamEnd(cursor.stream.number, signature: signature)
        }
    }

    // MARK: Replies

    mutating func progress(after reply: OperationReply, on route: Int, isCompared: Bool, at now: Instant)
        throws(CallError) -> AttemptProgress
    {
        guard let position = position(of: route) else { throw CallError(.streamLost) }
        // Taken out, so that its output grows in place.
        var cursor: Cursor = cursors.remove(at: position)
        defer { cursors.append(cursor) }
        let hasBegun: Bool = cursor.index >= 0
        cursor.phase = .ready
        var isStepComplete: Bool = true
        if hasBegun { isStepComplete = try read(reply, into: &cursor, at: now) }
        if isStepComplete, cursor.index == keptSteps {
            if step.isEnd, cursor.stream.matched != state.released { throw CallError(.replayDiffers) }
            let number: Int = isCompared ? number(of: cursor.stream.unreleased) : 0
            cursor.phase = .done(output: number)
            return .result(
                isCompared
                    ? ResultDigest(length: outputs[number].count, hash: [UInt8(clamping: number)]) : nil)
        }
        if isStepComplete {
            (cursor.index, cursor.offset) = (cursor.index + 1, 0)
            (cursor.step, cursor.buffers.step) =
                operation.kept?.step(at: cursor.index) ?? (step, InputBuffer())
        }
        let isNew: Bool = furthest[route].map { $0 < (cursor.index, cursor.offset) } ?? true
        if isNew { furthest[route] = (cursor.index, cursor.offset) }
        // A module may begin an operation without its HSM.
        return .advanced(isNew: isNew, usedHSM: hasBegun)
    }

    /// Returns whether the cursor's step is complete.
    private func read(_ reply: OperationReply, into cursor: inout Cursor, at now: Instant) throws(CallError)
        -> Bool
    {
        guard reply.returnValue == CKR.OK else {
            cursor.fetchesRest = true
            return false
        }
        var output: [UInt8] = []
        switch reply.body {
        case .bytes(let bytes): output = bytes
        case .none: break
        default: throw CallError(.deviceError)
        }
        guard cursor.stream.add(output, after: state.released) else { throw CallError(.replayDiffers) }
        guard case .update(let input) = cursor.step else {
            cursor.offset += output.count
            return !cursor.fetchesRest || output.count < OperationLimits.dataBytes
        }
        cursor.stream.size.noteSuccess(
            of: cursor.sentBytes, elapsed: now.nanoseconds - cursor.sentAt.nanoseconds,
            deadline: Int64(call.view.directory.deadlineMilliseconds) * 1_000_000)
        cursor.offset += cursor.sentBytes
        return cursor.offset == input.count
    }

    /// Gives outputs that agree the same number. Before the end, one may be ahead of the other. That does not settle a
    /// dispute, because a short output could agree with both sides.
    private mutating func number(of output: [UInt8]) -> Int {
        if let equal = outputs.firstIndex(of: output) { return equal }
        if !step.isEnd, outputs.count == 1, output.starts(with: outputs[0]) || outputs[0].starts(with: output)
        {
            commonCount = min(commonCount, output.count)
            return 0
        }
        outputs.append(output)
        return outputs.count - 1
    }

    mutating func recovers(from error: OperationReply, on route: Int) -> Bool {
        guard let position = position(of: route), case .uncertain = cursors[position].phase else {
            return false
        }
        let (cursor, value): (Cursor, UInt64) = (cursors[position], error.returnValue)
        if !CKR.blamesInput(value) { lastError = error }
        // The token host has not touched the stream, which matters if it cannot be replayed.
        if case .key = cursor.step, error.origin == .tokenHost,
            value == CKR.USER_NOT_LOGGED_IN || value == CKR.OBJECT_HANDLE_INVALID
        {
            cursors[position].phase = .ready
        }
        guard operation.kept != nil, cursor.stream.size.isMerged(cursor.sentBytes), !error.isOverloadNotice
        else {
            return false
        }
        let (hsm, isAboutSize): (String, Bool) = (hsm(of: route), StepSize.mayBlameSize(value))
        mergeFailures.append(hsm)
        if isAboutSize || mergeFailures.count(where: { $0 == hsm }) == Self.mergeFailureLimit {
            state.limitedHSMs.append(hsm)
        }
        return isAboutSize
    }

    // MARK: The end

    /// Without the input, the call could not ask a further HSM. A new stream with only this step shows whether there is
    /// one, and the operation then fails instead of going on unchecked.
    func verify(_ unconfirmed: UnconfirmedResponse, crashes: inout CrashCount) throws(CallError) {
        // An HSM with a limit on the length would fail every such operation, although it accepts a short one.
        guard operation.kept == nil, let present = unconfirmed.presentRoutes,
            lastError.map({ CKR.isAboutLength($0.returnValue) }) != true
        else { return }
        var trial: ActiveOperation = operation.repetition(of: KeptInput())
        var check: CallCheck = CallCheck(role: .repetition, isConfirmation: true)
        check.type = call.check?.type ?? check.type
        check.type.hasInvalidInput = !unconfirmed.isResult
        (trial.streams.check, trial.streams.crashes) = (check, crashes)
        var trialCall: ProviderCall = trial.call(for: step, session: call.session, in: call.view)
        trialCall.allowed = EndpointSet.all.subtracting(present)
        defer {
            crashes = trial.streams.crashes
            library.closeStreams(&trial.streams, session: call.session)
        }
        do throws(CallError) {
            var output: [UInt8] = try library.runStep(step, of: &trial, as: trialCall)
            output.wipe()
        } catch {
            let value: UInt64 = error.reply?.returnValue ?? CKR.DEVICE_ERROR
            let isAboutInput: Bool =
                CKR.concernsInput(value)
                || CKR.mayBlameInput(value, like: operation.function.valueForBadInput)
            guard error.failure == .confirmationOverdue || isAboutInput && value != lastError?.returnValue
            else {
                return
            }
        }
        throw CallError(.comparisonInterrupted)
    }

    /// Keeps the streams that have produced the accepted output, and returns as much of it as all of them have.
    mutating func release(_ done: CompletedCall, keepsSecond: Bool) throws(CallError) -> [UInt8] {
        let accepted: Int = done.digest?.hash.first.map { Int($0) } ?? 0
        for route in done.confirmedBy.union(EndpointSet(done.route))
        where state.open.count < (keepsSecond ? 2 : 1) {
            // A route that has been asked again may have a new stream by now.
            guard let position = position(of: route), case .done(accepted) = cursors[position].phase else {
                continue
            }
            state.open.append(cursors.remove(at: position).stream)
        }
        guard let first = state.open.first else { throw CallError(.streamLost) }
        guard !state.withholdsOutput else { return [] }
        let count: Int =
            done.digest == nil
            ? first.unreleased.count : min(outputs[accepted].count, accepted == 0 ? commonCount : .max)
        var output: [UInt8] = []
        for index in state.open.indices { output = state.open[index].take(count) }
        if step.isEnd {
            state.open = []
        } else if count > 0 {
            state.released.add(output)
            for index in state.open.indices { state.open[index].matched = state.released }
        }
        return output
    }

    mutating func discardAll() { while let cursor = cursors.popLast() { discard(cursor) } }

    private mutating func discard(_ cursor: Cursor) {
        switch cursor.phase {
        // The driver cancels a stream that may be beginning.
        case .new: return
        case .done: if step.isEnd { return }
        case .uncertain: state.size.noteFailure(of: cursor.sentBytes)
        case .ready: break
        }
        library.tell(
            .streamAbandon(cursor.stream.number), session: call.session, to: cursor.route, of: call.view)
    }
}
