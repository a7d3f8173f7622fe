import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore
import Synchronization

// Sends the trials of one check or qualification to a token host, and records the results of the key types. All
// requests take one route, because a success on another node would hide a crash.

/// The trials of one endpoint.
final class KeyTypeTrials: Sendable {
    typealias Answer = Result<EndpointReply, EndpointFailure>

    struct Findings {
        var entries: [KeyCapabilities] = []
        var trials: [QualificationReport.Trial] = []
        /// Crashes, wrong results and unfinished trials.
        var problems: [EndpointCheck.Step] = []
        var leftovers: String?
        /// Includes hung calls, which also cost a token host.
        var crashes: Int = 0
    }

    /// For a job. The search for the primes of an RSA key alone can take two minutes. A call that hangs ends much
    /// sooner, with the replacement of its token host.
    static let longDeadline: Duration = .seconds(540)
    /// For a client that makes only one request.
    static let shortDeadline: Duration = .seconds(20)
    /// Each crash interrupts the applications of the node.
    private static let crashLimit: Int = 2
    private static let attempts: Int = 3
    private static let restartPatience: Duration = .seconds(15)

    private let endpoints: ClusterEndpoints
    private let name: EndpointName
    private let isMember: Bool
    private let route: NodeID?
    private let state: Mutex<Findings> = Mutex(Findings())

    var findings: Findings { state.withLock { $0 } }

    init(_ name: EndpointName, _ node: Node, _ endpoints: ClusterEndpoints) {
        self.endpoints = endpoints
        self.name = name
        isMember = node.catalog.endpoints[name]?.takesPart == true
        route = node.endpointNames.contains(name) ? node.settings.id : node.routes(to: name).first
    }

    /// An endpoint that is only tried out has no routes.
    func send(_ request: EndpointRequest, within deadline: Duration) async -> Answer {
        guard !isMember else { return await endpoints.call(name, request, via: route, within: deadline) }
        return await withCheckedContinuation { continuation in
            endpoints.loop.queue.async { [self] in
                endpoints.loop.call(name, request, deadline: deadline) { continuation.resume(returning: $0) }
            }
        }
    }

    /// Sends trials. If the module crashes or hangs, the failure names the call.
    func run(_ request: HSMRequest, within deadline: Duration) async -> Answer {
        let answer: Answer = await send(.hsm(request), within: deadline)
        guard case .failure(let failure) = answer, failure.kind == .tokenHostLost else { return answer }
        let crash: Qualification.Trial? = await cleanUp()
        guard failure.isCrash || failure.hungFunction != nil else { return answer }
        state.withLock { $0.crashes += 1 }
        let detail: String =
            failure.hungFunction.map { "\($0) did not return" } ?? crash?.error ?? "the module has crashed"
        return .failure(
            EndpointFailure(.returnValue, function: failure.hungFunction ?? crash?.function, detail: detail))
    }

    /// Adds trials that did not finish to the report, and returns their step.
    func unfinished(_ title: String, _ answer: Answer, of variant: KeyVariant? = nil) -> EndpointCheck.Step {
        var failure: EndpointFailure = EndpointFailure(.invalidRequest, detail: "unexpected response")
        if case .failure(let given) = answer { failure = given }
        var trial: Qualification.Trial = Qualification.Trial(name: title)
        // The other texts can name a token, a node or a file.
        trial.error = failure.kind == .returnValue ? failure.detail : failure.kind.rawValue
        (trial.function, trial.returnValue) = (failure.function, failure.returnValue)
        note([trial], of: variant)
        return EndpointCheck.Step(
            title, .failed, detail: "the trials did not finish: \(failure.detail)",
            whatToDo: failure.isFull ? EndpointFailure.fullRemedy : nil)
    }

    func note(_ trials: [Qualification.Trial], of variant: KeyVariant? = nil) {
        state.withLock { $0.trials += trials.map { QualificationReport.Trial($0, of: variant) } }
    }

    /// Runs the trials of key types in turn.
    /// - Parameter recorded: The HSM's record before them.
    func run(_ requests: [KeyTrialRequest], after recorded: EndpointProfile, for job: QualificationJob?) async
    {
        for (index, request) in requests.enumerated() where job?.isAbandoned != true {
            job?.progress = "trying \(request.variant.name) (\(index + 1) of \(requests.count))"
            let answer: Answer = await persist(with: request)
            if case .success(.hsm(.triedKey(let entry, let trials))) = answer {
                await record(entry, trials, request, after: recorded.keys?.entry(for: request.variant))
                continue
            }
            let step: EndpointCheck.Step = unfinished(request.variant.name, answer, of: request.variant)
            state.withLock { $0.problems.append(step) }
            if case .failure(let failure) = answer,
                failure.kind == .returnValue || failure.returnValue != nil,
                findings.crashes < Self.crashLimit
            {
                continue
            }
            let rest: String = requests.dropFirst(index + 1).map(\.variant.name).joined(separator: ", ")
            if !rest.isEmpty {
                state.withLock { $0.problems.append(.init("other key types", .skipped, detail: rest)) }
            }
            return
        }
    }

    /// A busy HSM fails some of the hundreds of calls in a trial.
    private func persist(with request: KeyTrialRequest) async -> Answer {
        let crashes: Int = findings.crashes
        var answer: Answer = await run(.tryKey(request), within: Self.longDeadline)
        for _ in 1..<Self.attempts {
            guard case .failure(let failure) = answer, failure.kind != .deadlineExceeded,
                findings.crashes == crashes
            else { break }
            answer = await run(.tryKey(request), within: Self.longDeadline)
        }
        return answer
    }

    private func record(
        _ entry: KeyCapabilities, _ trials: [Qualification.Trial], _ request: KeyTrialRequest,
        after earlier: KeyCapabilities?
    ) async {
        var entry: KeyCapabilities = entry
        if request.scope == .replication { entry.keepRefusedUses(of: earlier) }
        note(trials, of: entry.variant)
        if isMember, entry != earlier {
            // Without a quorum, or during an upgrade, the report is still correct.
            _ = try? await endpoints.ask(.change(.hsm(.recordCapabilities(name, [entry]))), requestID: nil)
        }
        state.withLock { state in
            state.entries.append(entry)
            state.leftovers =
                trials.first { $0.name == Qualification.Trial.cleanup }?.error ?? state.leftovers
            for trial in trials where trial.isFault == true {
                state.problems.append(
                    .init(entry.variant.name, .failed, detail: "\(trial.name): \(trial.error ?? "")"))
            }
        }
    }

    /// Has the next token host remove the keys of a lost one. Returns the crash that the lost one has recorded.
    private func cleanUp() async -> Qualification.Trial? {
        let end: ContinuousClock.Instant = .now + Self.restartPatience
        let request: KeyTrialRequest = KeyTrialRequest(
            .defaultMasterKey, scope: .cleanup, usesTokenObjects: false, profile: .full)
        while ContinuousClock.now < end, !Task.isCancelled {
            try? await Task.sleep(for: EndpointCheckLimits.pause)
            guard case .success(.token(let token)) = await send(.inspect, within: Self.shortDeadline),
                token.isLoggedIn
            else { continue }
            guard token.revision != nil,
                case .success(.hsm(.triedKey(_, let trials))) = await send(
                    .hsm(.tryKey(request)), within: Self.shortDeadline)
            else { break }
            state.withLock { $0.leftovers = trials.first { $0.name == Qualification.Trial.cleanup }?.error }
            return trials.first { $0.isFault == true }
        }
        state.withLock { $0.leftovers = "the token host was lost, and no other has removed its keys" }
        return nil
    }
}
