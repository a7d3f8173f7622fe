import ClusterModel
import KeyCatalog

// The leader takes an HSM out of service when it has computed a wrong result. The evidence is either a majority among
// the reports about one call, or a failed known-answer test.

/// The leader's volatile state for this work.
struct ResultWork: Sendable {
    /// The reports about one disputed call.
    struct Dispute: Sendable {
        var since: Instant
        var results: [(endpoint: EndpointName, digest: ResultDigest)] = []
    }

    struct Endpoint: Sendable {
        /// Ahead of the catalog until it is recorded.
        var record: ResultCheckRecord
        var testDue: Instant
        /// The next test also includes the test vectors, and uses the key of the disputed result.
        var isSuspect = false
        var disputedKey: OperationID?
        /// The next test includes the test vectors, because the HSM was repaired or has computed unchecked results.
        var needsFullTest = false
        /// The catalog has had a fault on record since the endpoint was last enabled.
        var wasFaulty = false
        var testStartedAt: Instant?
        /// The proof that the running test expects. A pending key may be generated again meanwhile.
        var expectedProof: KeyProof?
        var callsInFlight = 0
        var isTestInconclusive = false
        /// Reports about earlier results are ignored, because an operator has returned the HSM since.
        var enabledAt: Instant?
        /// Of the disputed and unchecked results since the last passed test.
        var keys: [OperationID] = []
        var cards: [String] = []
        /// Proposed until the catalog has it.
        var fault: EndpointFault?
    }

    var disputes: [[UInt8]: Dispute] = [:]
    var endpoints: [EndpointName: Endpoint] = [:]
}

extension KeyCustody {
    private static let disputeLifetime = Duration.seconds(60)
    private static let disputeLimit = 4_096
    private static let resultsPerDispute = 16
    /// Applications can cause tests, so they are spaced.
    private static let testPause = Duration.seconds(2)

    // MARK: Reports

    mutating func take(_ reports: [ResultReport], _ ticket: Ticket) {
        results.disputes = results.disputes.filter { moment.now - $0.value.since < Self.disputeLifetime }
        for report in reports where catalog.endpoints[report.endpoint]?.takesPart == true { take(report) }
        isDirty = true
        answer(ticket, .done)
    }

    private mutating func take(_ report: ResultReport) {
        let name = report.endpoint
        var state = resultState(of: name)
        let age = Duration.milliseconds(min(max(report.ageMilliseconds, 0), Int64(Int32.max)))
        if case .unchecked(let count) = report.finding {
            state.record.uncheckedResults &+= UInt64(clamping: count)
            state.record.lastUncheckedAt = moment.wallClock
        } else if let enabledAt = state.enabledAt, moment.now - enabledAt < age {
            return
        }
        if let key = report.key { state.keys.addBounded(key) }
        if let card = report.card { state.cards.addBounded(card) }
        results.endpoints[name] = state
        switch report.finding {
        case .unchecked:
            // Nothing else would notice a fault soon. The only HSM of a cluster is left to the routine tests.
            guard catalog.presentEndpoints.count > 1 else { break }
            results.endpoints[name]?.needsFullTest = true
            results.endpoints[name]?.testDue = min(
                state.testDue, state.testStartedAt.map { $0 + Self.testPause } ?? moment.now)
        case .wrong(let reason): noteFault(of: name, reason)
        case .suspect: suspect(name, with: report.key)
        case .disputed(let call, let digest): weigh(digest, from: name, in: call, key: report.key)
        }
    }

    private mutating func weigh(
        _ digest: ResultDigest, from name: EndpointName, in call: [UInt8], key: OperationID?
    ) {
        guard results.disputes[call] != nil || results.disputes.count < Self.disputeLimit else {
            return suspect(name, with: key)
        }
        var dispute = results.disputes[call] ?? ResultWork.Dispute(since: moment.now)
        guard dispute.results.count < Self.resultsPerDispute,
            !dispute.results.contains(where: { $0 == (name, digest) })
        else { return }
        dispute.results.append((name, digest))
        results.disputes[call] = dispute
        let all = dispute.results
        guard all.contains(where: { $0.digest != digest }) else { return }
        func supporters(of digest: ResultDigest) -> [EndpointName] {
            all.filter { $0.digest == digest }.map(\.endpoint).sorted()
        }
        // Results that vary everywhere show a randomized mechanism, even if two of them happen to be equal.
        func isConsistent(_ endpoint: EndpointName) -> Bool { all.count { $0.endpoint == endpoint } == 1 }
        for (endpoint, result) in all {
            let majority = all.filter { $0.digest.contradicts(result) }.map { supporters(of: $0.digest) }
                .first { $0.count > 1 && $0.allSatisfy { $0 == endpoint || isConsistent($0) } }
            if let majority, supporters(of: result).count == 1 {
                let names = majority.filter { $0 != endpoint }.map(\.rawValue).joined(separator: " and ")
                noteFault(
                    of: endpoint,
                    majority.contains(endpoint)
                        ? "it returned different results for the same input" : "it was outvoted by \(names)")
            } else {
                // Also the majority, in case two HSMs have the same fault.
                suspect(endpoint, with: key)
            }
        }
    }

    mutating func suspect(_ name: EndpointName, with key: OperationID?) {
        var state = resultState(of: name)
        (state.isSuspect, state.disputedKey) = (true, key ?? state.disputedKey)
        state.testDue = min(state.testDue, state.testStartedAt.map { $0 + Self.testPause } ?? moment.now)
        results.endpoints[name] = state
    }

    private mutating func noteFault(of name: EndpointName, _ reason: String) {
        var state = resultState(of: name)
        guard state.fault == nil, catalog.endpoints[name]?.fault == nil else { return }
        let keys = state.keys.compactMap { catalog.keys[$0] }.map(catalog.auditName(of:))
        let fault = EndpointFault(
            reason: reason, suspectSince: state.record.testPassedAt, detectedAt: moment.wallClock, keys: keys,
            cards: state.cards)
        state.fault = fault
        results.endpoints[name] = state
        notice(.alarm, "endpoint \(name) computes wrong results: \(fault.summary)", ["endpoint": "\(name)"])
    }

    private func resultState(of name: EndpointName) -> ResultWork.Endpoint {
        if let state = results.endpoints[name] { return state }
        let record = catalog.endpoints[name]?.resultChecks ?? ResultCheckRecord()
        // Frequent elections must not postpone the test for ever.
        let elapsed = record.testPassedAt.map { Duration.seconds(max(0, moment.wallClock &- $0)) } ?? .zero
        let wait = max(settings.knownAnswerPeriod - elapsed, settings.reconcilePeriod)
        return ResultWork.Endpoint(
            record: record, testDue: moment.now + min(wait, settings.knownAnswerPeriod))
    }

    mutating func noteForResults(_ command: CatalogCommand) {
        switch command {
        case .hsm(.recordFault(let name, _)):
            results.endpoints[name]?.fault = nil
            results.endpoints[name]?.wasFaulty = true
        case .enableEndpoint(let name):
            guard var state = results.endpoints[name], state.wasFaulty, catalog.endpoints[name]?.fault == nil
            else { return }
            (state.wasFaulty, state.enabledAt, state.keys, state.cards) = (false, moment.now, [], [])
            results.endpoints[name] = state
            for call in results.disputes.keys {
                results.disputes[call]?.results.removeAll { $0.endpoint == name }
            }
            results.endpoints[name]?.isSuspect = false
            results.endpoints[name]?.needsFullTest = true
            results.endpoints[name]?.testDue = moment.now
        case .removeEndpoint(let name, _) where catalog.endpoints[name]?.takesPart != true:
            results.endpoints[name] = nil
        default: break
        }
    }

    // MARK: Known-answer tests

    mutating func advanceResults() {
        for name in known.allEndpointNames {
            guard let endpoint = catalog.endpoints[name], endpoint.takesPart else { continue }
            let state = resultState(of: name)
            if results.endpoints[name] == nil { results.endpoints[name] = state }
            if endpoint.fault != nil { results.endpoints[name]?.wasFaulty = true }
            if let fault = state.fault { proposeUpkeep("fault \(name)", .hsm(.recordFault(name, fault))) }
            if state.record != endpoint.resultChecks ?? ResultCheckRecord() {
                proposeUpkeep("checks \(name)", .hsm(.recordChecks(name, state.record)))
            }
            if moment.now >= state.testDue, state.callsInFlight == 0, endpoint.isInService,
                known.isReachable(name)
            {
                startTest(of: name, state)
            }
        }
    }

    /// A routine test makes one request, to stay within the budget for calls to an idle HSM.
    private mutating func startTest(of name: EndpointName, _ previous: ResultWork.Endpoint) {
        let key = [previous.disputedKey, catalog.activeKeyStore?.activeKey].lazy
            .compactMap { [catalog] in $0.flatMap { catalog.keys[$0] } }
            .first { ($0.state == .usable || $0.state == .pending) && $0.replicas[name]?.isVerified == true }
        var state = previous
        state.expectedProof = key?.generated?.proof
        if let key, let identity = key.generated?.identity {
            state.callsInFlight += 1
            call(name, key.proving(identity), for: .knownAnswer(name, key.operation))
        }
        if key == nil || state.isSuspect || state.needsFullTest, servesHSMRequests(name) {
            state.callsInFlight += 1
            call(name, .hsm(.testVectors), for: .knownAnswer(name, nil))
        }
        (state.testStartedAt, state.testDue) = (moment.now, moment.now + settings.knownAnswerPeriod)
        // A test that a dispute has caused may pass although the fault is intermittent, and so clears nothing.
        (state.isTestInconclusive, state.isSuspect, state.disputedKey) = (state.isSuspect, false, nil)
        state.needsFullTest = false
        results.endpoints[name] = state
    }

    mutating func testAnswered(
        _ name: EndpointName, _ operation: OperationID?, _ result: Result<EndpointReply, EndpointFailure>
    ) {
        guard var state = results.endpoints[name] else { return }
        state.callsInFlight = max(0, state.callsInFlight - 1)
        let key = operation.flatMap { catalog.keys[$0] }
        var reason: String?
        switch (result, state.expectedProof) {
        case (.success(.hsm(.wrongFunctions(let functions))), _) where !functions.isEmpty:
            reason = "it failed the known-answer test of \(functions.joined(separator: ", "))"
        case (.success(let reply), let proof?) where reply.keyProof?.matches(proof) == false:
            reason = "it did not reproduce the recorded proof of a key"
        case (.failure(let failure), _) where failure.kind == .keyMismatch && key?.application != nil:
            reason = failure.detail
        case (.failure, _): state.isTestInconclusive = true
        case (.success, _): break
        }
        if reason != nil, let operation { state.keys.addBounded(operation) }
        if reason == nil, state.callsInFlight == 0, !state.isTestInconclusive, state.fault == nil {
            (state.record.testPassedAt, state.keys, state.cards) = (moment.wallClock, [], [])
        }
        results.endpoints[name] = state
        if let reason { noteFault(of: name, reason) }
    }
}

extension Array where Element: Equatable {
    fileprivate mutating func addBounded(_ element: Element) {
        if count < EndpointFault.names, !contains(element) { append(element) }
    }
}
