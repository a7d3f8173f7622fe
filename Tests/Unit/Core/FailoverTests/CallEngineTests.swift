import ClusterModel
import Failover
import OperationWire
import Testing

// The engine alone, with the calls that only nodes make. CallFailureTests runs it inside the provider.

struct CallEngineTests {
    enum Kind: CaseIterable { case routed, compared, sequential }

    private static let failures: [Delivery] =
        [
            .deadlineExceeded, .tokenHostLost, .moduleUnavailable, .tokenNotFound, .pinUnavailable,
            .credentialRejected, .returnValue, .busy, .notLoggedIn, .keyNotFound, .keyMismatch,
            .mechanismMissing,
        ].map { .failure(EndpointFailure($0, detail: "")) }
        + [.lost, .notDelivered(isBusy: false), .reply(.overloadNotice(number: 1))] + crashes
    private static let crashes: [Delivery] = [
        .failure(EndpointFailure(.tokenHostLost, detail: "").asCrash), .reply(.crashNotice),
    ]
    private static let success = Delivery.reply(OperationReply(number: 1, returnValue: CKR.OK))

    /// Runs a call on three HSMs. `reply` returns nil for one that is silent.
    /// - Parameters:
    ///   - slow: This HSM responds a second after the call has begun.
    ///   - creatingKey: This HSM's reply is to the creation of a session key.
    private func run(
        _ retry: RetryRule, _ rule: ResultVote.Rule = .first, records: [KeyCapabilities] = [],
        slow: Int? = nil, creatingKey: Int? = nil, reply: (Int) -> Delivery?
    ) throws -> (outcome: Result<CallResult, CallError>, asked: [Int]) {
        try run(retry, rule, in: table(records), slow: slow, creatingKey: creatingKey, reply: reply)
    }

    /// - Parameter listing: The HSMs that list the mechanism of the calls. Nil if no list is known.
    private func table(
        _ records: [KeyCapabilities], listing: [UInt32]? = nil, after former: RouteTable? = nil
    )
        throws -> RouteTable
    {
        var directory = Directory(
            epoch: 1, clusterName: "", tokenLabel: "", tokenSerialNumber: "",
            endpoints: ["a", "b", "c"].map { .init(name: $0, service: .inService, socketPath: $0) },
            mechanisms: [], keys: [])
        for (position, record) in records.enumerated() {
            var profile = EndpointProfile.full
            profile.keys = [record]
            directory.endpoints[position].setCapabilities(profile)
        }
        for (type, endpoints) in listing.map({ [(CKM.AES_ECB, [0, 1, 2]), (CKM.AES_CMAC, $0)] }) ?? []
        where !endpoints.isEmpty {
            let mechanism = MechanismDescription(type: type, minimumKeySize: 0, maximumKeySize: 0, flags: 0)
            directory.offers.append(.init(mechanism: mechanism, endpoints: endpoints))
        }
        directory.resultChecks = .standard
        let table = RouteTable(
            try Directory(decoding: directory.encode()), localNode: nil, seed: 0, processors: 8, after: former
        )
        table.update { _ in RouteCondition(isReady: true) }
        return table
    }

    private func run(
        _ retry: RetryRule, _ rule: ResultVote.Rule, in table: RouteTable, awaitsAll: Bool = false,
        after start: Duration = .zero, slow: Int? = nil, creatingKey: Int? = nil, reply: (Int) -> Delivery?
    ) throws -> (outcome: Result<CallResult, CallError>, asked: [Int]) {
        var call = try Call(RouteRequirements(mechanism: CKM.AES_CMAC), in: table)
        (call.retry, call.check.rule) = (retry, rule)
        if awaitsAll { call.check.valueForBadInput = CKR.SIGNATURE_INVALID }
        let signing = Operation.data(.sign, key: nil, WireMechanism(CKM.AES_CMAC), input: [], signature: [])
        var (now, asked, inFlight) = (Instant.origin + .seconds(100) + start, [Int](), [Int]())
        call.applyCapabilities(for: signing, .defaultMasterKey, awaitsAll: awaitsAll, in: table, at: now)
        var engine = CallEngine(call, in: table, at: now)
        let slowUntil = now + .seconds(1)
        defer {
            engine.finish(at: now)
            #expect((0..<3).allSatisfy { table.router.outstanding(at: $0) == 0 })
        }
        while true {
            switch engine.next(at: now) {
            case .send(let route) where retry == .afterReplay(.impossible) && asked.contains(route):
                engine.withhold(from: route, because: .streamLost)
            case .send(let route), .logIn(let route):
                #expect(!inFlight.contains(route), "a route has one request at a time")
                _ = engine.terms(for: nil, as: .operation, on: route, at: now)
                asked.append(route)
                inFlight.append(route)
            case .wait(let until):
                guard
                    let route = inFlight.first(where: { reply($0) != nil && ($0 != slow || now >= slowUntil) }
                    ),
                    let delivery = reply(route)
                else {
                    now = now < slowUntil ? min(until, slowUntil) : until
                    continue
                }
                inFlight.removeAll { $0 == route }
                now = now + .milliseconds(1)
                let kind: RequestKind =
                    route == creatingKey ? .sessionKey(hasSources: false, becomesTokenKey: false) : .operation
                switch engine.classify(delivery, to: kind, on: route) {
                case .success: engine.succeeded(.result(ResultDigest(of: [1])), on: route, at: now)
                case let meaning: engine.record(meaning, to: kind, on: route, at: now)
                }
            case .cancel(let route): inFlight.removeAll { $0 == route }
            case .forgetKeys: break
            case .verify: engine.admit()
            case .complete(let result): return (.success(result), asked)
            case .fail(let error): return (.failure(error), asked)
            }
        }
    }

    private static func error(_ value: UInt64) -> Delivery {
        .reply(OperationReply(number: 1, returnValue: value))
    }

    private static func record(make: String = "", signs: Bool = true) -> KeyCapabilities {
        var record = KeyCapabilities(.defaultMasterKey)
        record.revision = make
        if !signs { record.refusals = [.init(.use(MechanismUse(CKM.AES_CMAC, CKF.SIGN)), reason: "")] }
        return record
    }

    @Test(arguments: [12, .max]) func changeOutlastsABriefLossOfAllConnections(failures: Int) throws {
        var count = 0
        let (outcome, asked) = try run(.underRequestID) { _ in
            count += 1
            return count > failures ? Self.success : count < 3 ? .lost : .notDelivered(isBusy: false)
        }
        #expect(((try? outcome.get()) != nil) == (failures == 12))
        #expect(asked.count < 500)
    }

    @Test(arguments: [12, .max]) func changeOutlastsBusyHSMs(failures: Int) throws {
        var count = 0
        let (outcome, asked) = try run(.underRequestID) { route in
            count += 1
            return count > failures
                ? Self.success : Self.error(route == 0 ? CKR.DEVICE_ERROR : CKR.DEVICE_MEMORY)
        }
        #expect(((try? outcome.get()) != nil) == (failures == 12))
        #expect(asked.count < 500)
    }

    @Test(
        arguments: [
            CKR.MECHANISM_PARAM_INVALID, CKR.ARGUMENTS_BAD, CKR.KEY_SIZE_RANGE, CKR.CURVE_NOT_SUPPORTED,
        ],
        [ResultVote.Rule.first, .paired, .sampled, .compared])
    func theOnlyCapableHSMIsFound(_ value: UInt64, _ rule: ResultVote.Rule) throws {
        for capable in 0..<3 {
            let (outcome, _) = try run(.freely, rule) { $0 == capable ? Self.success : Self.error(value) }
            #expect(try outcome.get().route == capable)
        }
        let (outcome, asked) = try run(.freely, rule) { _ in Self.error(value) }
        #expect(asked.sorted() == [0, 1, 2])
        let error = #expect(throws: CallError.self) { try outcome.get() }
        #expect(error?.reply?.returnValue == value)
    }

    @Test(
        arguments: [CKR.KEY_TYPE_INCONSISTENT, CKR.DATA_LEN_RANGE],
        [ResultVote.Rule.first, .sampled, .compared])
    func theOnlyCapableHSMMayBeSlow(_ value: UInt64, _ rule: ResultVote.Rule) throws {
        let records = ["a", "b", "c"].map { Self.record(make: $0) }
        for capable in 0..<3 {
            let (outcome, _) = try run(.freely, rule, records: records, slow: capable) {
                $0 == capable ? Self.success : Self.error(value)
            }
            #expect(try outcome.get().route == capable)
        }
    }

    @Test func anHSMConfirmsResultsAgainWhateverItsRecordSays() throws {
        let records = [Self.record(), Self.record(signs: false), Self.record(signs: false)]
        var table = try table(records)
        func call(after milliseconds: Int, serving: Int...) throws -> (asked: [Int], isConfirmed: Bool) {
            table = try self.table(records, after: table)
            let (outcome, asked) = try run(
                .freely, .compared, in: table, awaitsAll: true, after: .milliseconds(milliseconds)
            ) { serving.contains($0) ? Self.success : Self.error(CKR.MECHANISM_INVALID) }
            return (asked.sorted(), try !outcome.get().confirmedBy.isEmpty)
        }
        #expect(try call(after: 0, serving: 0) == ([0, 1, 2], false))
        #expect(try call(after: 1_000, serving: 0) == ([0], false))
        #expect(try call(after: 2_100, serving: 0, 1).isConfirmed)
        #expect(try call(after: 2_200, serving: 0, 1) == ([0, 1], true))
        #expect(try !call(after: 2_300, serving: 0).isConfirmed)
        #expect(try !call(after: 2_400, serving: 0).asked.contains(1))
    }

    @Test func aProbedHSMThatRejectsTheInputContradictsAResult() throws {
        let table = try table([Self.record(), Self.record(signs: false), Self.record(signs: false)])
        let (outcome, _) = try run(.freely, .compared, in: table, awaitsAll: true) {
            $0 == 0 ? Self.success : Self.error($0 == 1 ? CKR.SIGNATURE_INVALID : CKR.MECHANISM_INVALID)
        }
        #expect(throws: CallError(.disagreement)) { try outcome.get() }
    }

    @Test func anHSMThatDoesNotListTheMechanismIsTheLastResort() throws {
        let table = try table(["a", "b", "c"].map { Self.record(make: $0) }, listing: [0])
        #expect(try run(.freely, .first, in: table) { _ in Self.success }.asked == [0])
        let invalid = Self.error(CKR.MECHANISM_INVALID)
        let outage = try run(.freely, .first, in: table) { $0 == 0 ? .lost : invalid }
        let error = #expect(throws: CallError.self) { try outage.outcome.get() }
        #expect(error?.isOutage == true)
        #expect(Set(outage.asked) == [0, 1, 2])
        let repeated = try run(.freely, .first, in: table, after: .seconds(60)) { $0 == 0 ? .lost : invalid }
        #expect(!repeated.asked.contains { $0 != 0 })
        let later = try run(.freely, .first, in: table, after: .seconds(700)) {
            [.lost, invalid, Self.success][$0]
        }
        #expect(try later.outcome.get().route == 2)
    }

    @Test(arguments: [false, true]) func anAbsentHSMHidesARefusalOnlyIfItHasServedTheCall(hasServed: Bool)
        throws
    {
        let table = try table(["a", "b", "b"].map { Self.record(make: $0) }, listing: [])
        let invalid = Self.error(CKR.MECHANISM_INVALID)
        if hasServed {
            _ = try run(.freely, .first, in: table) { $0 == 0 ? Self.success : invalid }.outcome.get()
        }
        table.update { RouteCondition(isReady: $0 != 0) }
        let (outcome, _) = try run(.freely, .first, in: table) { $0 == 0 ? .lost : invalid }
        let error = #expect(throws: CallError.self) { try outcome.get() }
        #expect(error?.isOutage == hasServed)
    }

    @Test func noProbeIsSentWhileTwoHSMsAreCapable() throws {
        let table = try table([Self.record(), Self.record(), Self.record(signs: false)])
        let (_, asked) = try run(.freely, .compared, in: table, awaitsAll: true) { _ in Self.success }
        #expect(asked.sorted() == [0, 1])
    }

    @Test(arguments: [false, true]) func anUnansweredProbeDoesNotFailTheCall(isSaturated: Bool) throws {
        let table = try table([Self.record(), Self.record(signs: false), Self.record(signs: false)])
        table.update { RouteCondition(isReady: true, isSaturated: isSaturated && $0 != 0) }
        let (outcome, asked) = try run(.freely, .compared, in: table, awaitsAll: true) {
            $0 == 0 ? Self.success : nil
        }
        #expect(try outcome.get().route == 0 && asked.count > 1)
    }

    @Test(arguments: 0..<3) func aRefusalIsNotReportedWhileAnotherMakeIsUnavailable(_ absent: Int) throws {
        for make in ["usual", "other"] {
            let records = (0..<3).map { Self.record(make: $0 == absent ? make : "usual") }
            let (outcome, _) = try run(.freely, records: records) {
                $0 == absent ? .lost : Self.error(CKR.MECHANISM_INVALID)
            }
            let error = #expect(throws: CallError.self) { try outcome.get() }
            #expect(error?.isOutage == (make == "other"))
        }
    }

    @Test(arguments: 0..<3) func aRefusalIsNotReportedAfterATimeoutOfAnotherMake(_ silent: Int) throws {
        for make in ["usual", "other"] {
            let records = (0..<3).map { Self.record(make: $0 == silent ? make : "usual") }
            let (outcome, _) = try run(.freely, records: records) {
                $0 == silent ? nil : Self.error(CKR.KEY_SIZE_RANGE)
            }
            let error = #expect(throws: CallError.self) { try outcome.get() }
            #expect(error?.isOutage == (make == "other"))
        }
    }

    @Test(arguments: 0..<3, [CKR.MECHANISM_INVALID, CKR.GENERAL_ERROR])
    func aFailingHSMHidesARejectionOnlyIfItIsOfAnotherMake(_ failing: Int, _ value: UInt64) throws {
        let rejection = OperationReply(
            number: 1, returnValue: value, origin: value == CKR.GENERAL_ERROR ? .tokenHost : .module)
        let isolated = OperationReply(number: 1, returnValue: CKR.DEVICE_ERROR, origin: .tokenHost)
        for make in ["usual", "other"] {
            let records = (0..<3).map { Self.record(make: $0 == failing ? make : "usual") }
            for (failure, creatingKey) in [
                (Delivery.reply(isolated), nil), (.reply(isolated), failing),
                (Self.error(CKR.DEVICE_ERROR), nil),
            ] {
                let (outcome, _) = try run(.freely, records: records, creatingKey: creatingKey) {
                    $0 == failing ? failure : .reply(rejection)
                }
                let error = #expect(throws: CallError.self) { try outcome.get() }
                #expect(error?.isOutage == (make == "other"))
                #expect((error?.reply?.returnValue == value) == (make == "usual"))
            }
        }
    }

    @Test(arguments: 0..<3) func aRefusalDoesNotWaitForABrokenHSMOfTheSameMake(_ broken: Int) throws {
        func attempts(onMake make: String) throws -> Int {
            let records = (0..<3).map { Self.record(make: $0 == broken ? make : "usual") }
            let (outcome, asked) = try run(.freely, records: records) {
                Self.error($0 == broken ? CKR.DEVICE_REMOVED : CKR.KEY_SIZE_RANGE)
            }
            let error = #expect(throws: CallError.self) { try outcome.get() }
            if make == "usual" { #expect(error?.reply?.returnValue == CKR.KEY_SIZE_RANGE) }
            return asked.count { $0 == broken }
        }
        #expect(try (1...3).contains(attempts(onMake: "usual")))
        #expect(try attempts(onMake: "other") > 3)
    }

    @Test(arguments: 0..<3, [1, 2]) func twoFailingHSMsDoNotHideTheRefusalOfTheirMake(
        _ working: Int, _ step: Int
    ) throws {
        let isolated = OperationReply(number: 1, returnValue: CKR.DEVICE_ERROR, origin: .tokenHost)
        let (outcome, _) = try run(.freely, records: Array(repeating: Self.record(), count: 3)) {
            $0 == working
                ? Self.error(CKR.MECHANISM_INVALID) : $0 == (working + step) % 3 ? .reply(isolated) : .lost
        }
        let error = #expect(throws: CallError.self) { try outcome.get() }
        #expect(error?.reply?.returnValue == CKR.MECHANISM_INVALID)
    }

    @Test func anUntriedHSMIsPresumedToBehaveLikeItsMake() {
        func profile(_ entries: [KeyCapabilities]?, restrictions: [String]? = []) -> EndpointProfile {
            var profile = EndpointProfile.full
            (profile.keys, profile.restrictions) = (entries, restrictions)
            return profile
        }
        var unrelated = KeyCapabilities(KeyVariant(.rsa, size: nil, isMasterKey: false))
        unrelated.revision = "usual"
        let refusing = (profile([Self.record(make: "usual", signs: false)]), String?.none)
        // Whether the last HSM gets the make and the refusal of the first.
        func presumed(_ others: (profile: EndpointProfile, revision: String?)...) -> [Bool] {
            let records: [(profile: EndpointProfile, revision: String?)] = [refusing] + others
            var endpoints = records.map { record in
                var endpoint = Directory.Endpoint(name: "", service: .out, socketPath: "")
                endpoint.setCapabilities(record.profile)
                return endpoint
            }
            endpoints.presumeCapabilities(from: records)
            return [endpoints.last?.make == endpoints[0].make, endpoints.last?.capabilities.count == 1]
        }
        let (unmeasured, strict) = (
            profile(nil, restrictions: nil), profile([unrelated], restrictions: ["no-export"])
        )
        #expect(presumed((profile([unrelated]), nil)) == [true, true])
        #expect(presumed((unmeasured, "usual")) == [true, true])
        #expect(presumed((profile([Self.record(make: "usual")]), "usual")) == [false, false])
        var untried = Self.record(make: "usual")
        untried.hasUntriedUses = true
        #expect(presumed((profile([untried]), "usual")) == [true, true])
        #expect(presumed((profile(nil, restrictions: ["no-transport-key"]), "usual")) == [true, true])
        #expect(presumed(refusing) == [true, true])
        #expect(presumed((strict, "usual")) == [false, false])
        #expect(presumed((unmeasured, "other")) == [false, false])
        #expect(presumed((strict, "usual"), (unmeasured, "usual")) == [false, false])
    }

    @Test func anUnknownValueOfAWorkingHSMIsTriedOnceOnEachRoute() throws {
        let (outcome, asked) = try run(.freely) { _ in
            .reply(OperationReply(number: 1, returnValue: 0x8000_7777, origin: .tokenHost))
        }
        #expect(asked.sorted() == [0, 1, 2])
        let error = #expect(throws: CallError.self) { try outcome.get() }
        #expect(error?.reply?.returnValue == 0x8000_7777)
    }

    @Test(arguments: ["usual", "other"]) func aLengthIsTriedOnEveryHSM(_ make: String) throws {
        let refused = try run(.freely, records: Array(repeating: Self.record(), count: 3)) { _ in
            Self.error(CKR.DATA_LEN_RANGE)
        }
        #expect(refused.asked.sorted() == [0, 1, 2])
        let error = #expect(throws: CallError.self) { try refused.outcome.get() }
        #expect(error?.reply?.returnValue == CKR.DATA_LEN_RANGE)
        for other in 0..<3 {
            let records = (0..<3).map { Self.record(make: $0 == other ? make : "usual") }
            let (outcome, _) = try run(.freely, records: records) {
                $0 == other ? Self.success : Self.error(CKR.DATA_LEN_RANGE)
            }
            #expect(try outcome.get().route == other)
        }
    }

    @Test(arguments: 0..<3) func routingFollowsTheCapabilityRecords(_ capable: Int) throws {
        let records = (0..<3).map { Self.record(signs: $0 == capable) }
        #expect(try run(.freely, records: records) { _ in Self.success }.asked == [capable])
        let outdated = try run(.freely, records: records) { $0 == capable ? .lost : Self.success }
        #expect(try outdated.outcome.get().route != capable)
        let outage = try run(.freely, records: records) {
            $0 == capable ? .lost : Self.error(CKR.MECHANISM_INVALID)
        }
        let error = #expect(throws: CallError.self) { try outage.outcome.get() }
        #expect(error?.isOutage == true)
        let impossible = try run(.freely, records: records, creatingKey: capable) {
            Self.error($0 == capable ? CKR.CURVE_NOT_SUPPORTED : CKR.MECHANISM_INVALID)
        }
        let refusal = #expect(throws: CallError.self) { try impossible.outcome.get() }
        #expect(refusal?.reply?.returnValue == CKR.MECHANISM_INVALID)
    }

    private func run(_ kind: Kind, reply: (Int) -> Delivery?) throws
        -> (outcome: Result<CallResult, CallError>, asked: [Int])
    {
        try run(
            kind == .sequential ? .oncePerRoute : .freely, kind == .compared ? .compared : .first,
            reply: reply)
    }

    @Test(arguments: Kind.allCases) func aCallSurvivesAnyFailureOfOneHSM(kind: Kind) throws {
        for failure in Self.failures {
            for broken in 0..<3 {
                let result = try run(kind) { $0 == broken ? failure : Self.success }.outcome.get()
                #expect(result.route != broken)
                #expect(result.confirmedBy.count == (kind == .compared ? 2 : 0), "\(failure)")
            }
            let outcome = try run(kind) { _ in failure }.outcome
            #expect(throws: CallError.self) { try outcome.get() }
        }
    }

    @Test(arguments: Kind.allCases) func aCallCrashesTwoTokenHostsAtMost(kind: Kind) throws {
        for crash in Self.crashes {
            let (outcome, asked) = try run(kind) { _ in crash }
            #expect(throws: CallError(.crashedHosts)) { try outcome.get() }
            #expect(asked.count == 2)
        }
    }

    @Test func aLostStreamWithoutItsInputIsNotReportedAsAnOutageOfAllHSMs() throws {
        let outcome = try run(.afterReplay(.impossible)) { _ in .lost }.outcome
        #expect(throws: CallError(.streamLost)) { try outcome.get() }
    }

    @Test func onlyARejectedComponentEndsASequenceEarly() throws {
        #expect(
            try run(.sequential) { _ in .failure(EndpointFailure(.componentRefused, detail: "")) }.asked == [
                0
            ])
        #expect(
            try run(.sequential) { _ in .failure(EndpointFailure(.invalidRequest, detail: "")) }.asked == [
                0, 1, 2,
            ])
    }

    @Test func theOnlyHSMRepeatsAStepBeforeItsInputIsBlamed() throws {
        let inference = OperationReply(
            number: 1, returnValue: CKR.ENCRYPTED_DATA_INVALID, body: .number(CKR.GENERAL_ERROR))
        let (outcome, asked) = try run(.afterReplay(.low)) { $0 == 0 ? .reply(inference) : nil }
        let error = #expect(throws: CallError.self) { try outcome.get() }
        #expect(error?.failure == .invalidInput)
        #expect(asked.count { $0 == 0 } == 3)
    }
}
