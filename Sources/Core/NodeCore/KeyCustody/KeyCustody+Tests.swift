import ClusterModel
import KeyCatalog

// Tests an HSM with temporary keys, and the replicas under suspicion with their recorded proofs. An HSM that fails
// the first is faulty. If it fails only the second, those replicas are excluded, and replication replaces them.

/// One test of an HSM that is in progress.
struct EndpointTest: Sendable {
    /// The replicas whose proofs are awaited, as they were when the test began.
    var awaited: [OperationID: ManagedKey.Replica] = [:]
    var awaitsVectors: Bool = true
    var isThorough: Bool
    var startedAt: Instant
    var isObsolete: Bool = false
    var hasError: Bool = false
    var lostVotes: [ResultWork.LostVote] = []
    var intact: [OperationID] = []
    var mismatched: [OperationID] = []
    var unanswered: [OperationID] = []
    /// The keys that have been checked separately, because the test is overdue.
    var bypassed: Set<OperationID> = []
    /// Those of them whose replicas were found damaged.
    var excluded: Set<OperationID> = []
}

extension KeyCustody {
    private static let proofsPerTest: Int = 8
    /// How often an HSM must lose a vote with an intact replica, or the same replica must fail its proof.
    private static let repetitionsForFault: Int = 3
    /// How often a suspicion is tested if the test ends with an error.
    private static let testAttempts: Int = 4
    private static let overdueTest: Duration = .seconds(3)

    mutating func advanceResults() {
        for name in known.allEndpointNames {
            guard let endpoint = catalog.endpoints[name], endpoint.takesPart else { continue }
            let state: ResultWork.Endpoint = resultState(of: name)
            if results.endpoints[name] == nil { results.endpoints[name] = state }
            if endpoint.fault != nil { results.endpoints[name]?.wasFaulty = true }
            if let fault = state.fault { proposeUpkeep("fault \(name)", .hsm(.recordFault(name, fault))) }
            for key in state.damaged {
                proposeUpkeep(
                    "drop \(name) \(key)",
                    .dropReplica(key, endpoint: name, problem: ManagedKey.Replica.damaged))
            }
            if state.record != endpoint.resultChecks ?? ResultCheckRecord() {
                proposeUpkeep("checks \(name)", .hsm(.recordChecks(name, state.record)))
            }
            if endpoint.fault == nil { bypassOverdueTest(of: name, state) }
            // An HSM that is drained or being filled still takes part in replication.
            let isWanted: Bool = endpoint.isInService || endpoint.isEnrolled && state.isSuspect
            let isEntry: Bool = endpoint.isEnrolled && awaitsEntryTest(endpoint)
            if isEntry || moment.now >= state.testDue && isWanted, state.test == nil, state.fault == nil,
                endpoint.fault == nil,
                state.testEndedAt.map({ moment.now - $0 >= Self.testPause }) != false, known.isReachable(name)
            {
                startTest(of: name, state, isThorough: isEntry || state.isSuspect)
            }
        }
    }

    /// Removing or refilling an endpoint erases its fault, which must not be a way around the test.
    func awaitsEntryTest(_ endpoint: EndpointRecord) -> Bool {
        guard !endpoint.wasInService, results.endpoints[endpoint.name]?.hasPassedTest != true else {
            return false
        }
        return results.endpoints[endpoint.name]?.wasRemoved == true
            || catalog.needsEntryTest(
                endpoint, serialNumber: known.reachableToken(at: endpoint.name)?.serialNumber)
    }

    private mutating func startTest(of name: EndpointName, _ previous: ResultWork.Endpoint, isThorough: Bool)
    {
        var state: ResultWork.Endpoint = previous
        var test = EndpointTest(isThorough: isThorough, startedAt: moment.now)
        call(name, .hsm(.testVectors(isThorough: test.isThorough)), for: .knownAnswer(name, nil))
        for operation in state.keysToProve.prefix(Self.proofsPerTest) where !state.damaged.contains(operation)
        {
            guard let key = catalog.keys[operation], key.state == .usable || key.state == .pending,
                let replica = key.replicas[name], replica.isVerified, let identity = key.generated?.identity
            else { continue }
            test.awaited[operation] = replica
            call(name, key.checking(identity), for: .knownAnswer(name, identity))
        }
        let later: [OperationID] = Array(state.keysToProve.dropFirst(Self.proofsPerTest))
        test.lostVotes = state.lostVotes
        state.lostVotes.removeAll { $0.key.map(later.contains) != true }
        (state.test, state.keysToProve, state.isSuspect) = (test, later, state.isSuspect && !later.isEmpty)
        if later.isEmpty { state.testDue = moment.now + settings.knownAnswerPeriod }
        results.endpoints[name] = state
    }

    /// With two HSMs, calls fail until a damaged replica is excluded, so that must not wait for a function that hangs.
    private mutating func bypassOverdueTest(of name: EndpointName, _ state: ResultWork.Endpoint) {
        guard let test = state.test, test.isThorough || state.isSuspect, !test.isObsolete,
            moment.now - test.startedAt >= Self.overdueTest
        else { return }
        let undecided: [OperationID] =
            test.awaited.keys.sorted() + test.mismatched + test.unanswered
            + state.keysToProve.prefix(Self.proofsPerTest)
        for operation in undecided where !test.intact.contains(operation) {
            guard results.endpoints[name]?.test?.bypassed.insert(operation).inserted == true,
                let key = catalog.keys[operation], key.state == .usable,
                let identity = key.generated?.identity,
                let replica = key.replicas[name], replica.isVerified
            else { continue }
            call(
                name, key.checking(identity, alternativesFirst: true),
                for: .bypassingCheck(name, operation, replica))
        }
    }

    mutating func bypassingCheckAnswered(
        _ name: EndpointName, _ operation: OperationID, _ replica: ManagedKey.Replica,
        _ result: Result<EndpointReply, EndpointFailure>
    ) {
        guard let test = results.endpoints[name]?.test, !test.isObsolete, test.bypassed.contains(operation),
            let key = catalog.keys[operation], key.replicas[name] == replica,
            key.generated?.proof.isReproduced(by: result) == false
        else { return }
        exclude(key, on: name)
    }

    private mutating func exclude(_ key: ManagedKey, on name: EndpointName) {
        var state: ResultWork.Endpoint = resultState(of: name)
        guard state.test?.excluded.insert(key.operation).inserted != false else { return }
        state.keys.addBounded(key.operation)
        state.damaged.append(key.operation)
        state.damageCounts[key.operation, default: 0] += 1
        results.endpoints[name] = state
        notice(
            .alarm, "the replica of \(catalog.qualifiedName(of: key)) on \(name) is damaged and is excluded",
            ["endpoint": "\(name)"])
        if state.damageCounts[key.operation] == Self.repetitionsForFault {
            noteFault(of: name, "it repeatedly failed to reproduce the recorded proof of a key")
        }
    }

    mutating func testAnswered(
        _ name: EndpointName, _ identity: KeyIdentity?, _ result: Result<EndpointReply, EndpointFailure>
    ) {
        guard var test = results.endpoints[name]?.test else { return }
        if let identity {
            note(result, of: identity, on: name, in: &test)
        } else {
            test.awaitsVectors = false
            if case .failure = result { test.hasError = true }
            if case .success(.hsm(.wrongFunctions(let functions, _, _))) = result, !functions.isEmpty,
                !test.isObsolete
            {
                noteFault(of: name, EndpointFault.reason(forFailing: functions))
                test.isObsolete = true
            }
        }
        let isOver: Bool = !test.awaitsVectors && test.awaited.isEmpty
        results.endpoints[name]?.test = isOver ? nil : test
        if isOver, !test.isObsolete { conclude(test, of: name) }
    }

    private mutating func note(
        _ result: Result<EndpointReply, EndpointFailure>, of identity: KeyIdentity, on name: EndpointName,
        in test: inout EndpointTest
    ) {
        let operation: OperationID = identity.operation
        // The replica may have been replaced meanwhile, or a pending key generated again.
        guard let replica = test.awaited.removeValue(forKey: operation), let key = catalog.keys[operation],
            key.replicas[name] == replica, let generated = key.generated, generated.identity == identity
        else { return }
        switch generated.proof.isReproduced(by: result) {
        case true?: test.intact.append(operation)
        case false?: test.mismatched.append(operation)
        case nil:
            test.unanswered.append(operation)
            guard case .failure(let failure) = result, results.endpoints[name]?.failedTests == 0 else {
                return
            }
            notice(
                .warning,
                "cannot check the suspect replica of \(catalog.qualifiedName(of: key)) on \(name): \(failure.detail)",
                ["endpoint": "\(name)"])
        }
    }

    /// Reaches the verdict on an HSM that has returned no wrong result for the test keys.
    private mutating func conclude(_ test: EndpointTest, of name: EndpointName) {
        for key in test.mismatched.compactMap({ catalog.keys[$0] })
        where !test.excluded.contains(key.operation) {
            exclude(key, on: name)
        }
        var state: ResultWork.Endpoint = resultState(of: name)
        var reason: String?
        for vote in test.lostVotes where vote.key.map((test.intact + test.unanswered).contains) != false {
            // Without a proof, the replica may be the cause.
            if vote.key.map(test.intact.contains) != false { state.provenLostVotes += 1 }
            let finding: String =
                "was outvoted by \(vote.majority.map(\.rawValue).joined(separator: " and "))"
            if state.provenLostVotes >= Self.repetitionsForFault {
                reason = "it \(finding)"
            } else {
                notice(.warning, "endpoint \(name) \(finding)", ["endpoint": "\(name)"])
            }
        }
        // An intermittent fault can pass the test that it has caused, so only other tests end the suspect period.
        if !test.isThorough, !test.hasError, test.mismatched.isEmpty, !state.isSuspect {
            (state.record.testPassedAt, state.keys, state.cards) = (moment.wallClock, [], [])
        }
        let isUndecided: Bool =
            test.isThorough && (test.hasError || !test.unanswered.isEmpty)
        state.failedTests = isUndecided ? (state.failedTests + 1) % Self.testAttempts : 0
        state.testEndedAt = moment.now
        if !test.hasError, reason == nil, state.fault == nil { state.hasPassedTest = true }
        results.endpoints[name] = state
        if let reason { return noteFault(of: name, reason) }
        guard state.failedTests > 0 else { return }
        suspect(name, with: nil)
        for key in test.unanswered { suspect(name, with: key) }
    }
}
