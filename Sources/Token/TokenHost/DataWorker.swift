import ClusterModel
import OperationWire
import PKCS11
import RingLink
import TokenOperations

// One thread of the data path, with its own session. A key is found by CKA_CLASS and CKA_ID, and found again when its
// handle turns out to be invalid. A lost session is reopened, a lost login restored, within the caller's deadline.

/// Serves requests on one session. Confined to its thread.
final class DataWorker: RingWorker {
    /// A session, a login and an object may be lost one after the other, and again while they are restored.
    private static let attempts = 6
    /// How often the keys of one request may be replaced under it.
    private static let replacedHandles = 3

    let service: DataService
    private var own: DataSession?
    /// Replaces `own` for one request.
    var borrowed: DataSession?
    /// Keys in `own` that are destroyed after the reply.
    private var temporaries: [ObjectHandle] = []
    private let crashSlot = CrashReporter.Slot()
    private var lane: RingLane?
    /// A thread that replaces a stuck one also finds old requests, but must not report that the HSM makes progress.
    private var hasServed = false
    /// Carries out what the node asks for as a whole.
    var performer: (any EndpointPerformer)?

    init(_ service: DataService) { self.service = service }

    private(set) var lastDeed: RingDeed?
    /// The last request was a login, which another thread carries out.
    private var login:
        (
            number: UInt64, session: UInt64, claim: LoginClaim, password: [UInt8], client: DataClient,
            deadline: Int64
        )?

    /// The cluster key that the current request computes with, and how many times.
    var usedKey: (identifier: [UInt8], count: Int)?
    /// The cluster key that the current attempt was last authorized for. It saves further lookups in the key policy.
    var authorizedKey: (identifier: [UInt8], rules: [ObjectAttribute])?

    /// Of the current request, by `RingClock`.
    private(set) var deadline: Int64 = 0
    private(set) var startedAt: Int64 = 0

    /// The receipt for the current step of a multi-part operation.
    var streamReceipt: [UInt8] = []

    /// Set if the current attempt has found that the HSM fails valid input too, or has no time for that test.
    var inputTest: InputTest?

    /// What the reply to the current request must wait for.
    var demand: ProofDemand?
    private var withheld: WithheldReply?

    func willServe(in lane: RingLane) { self.lane = lane }

    func didReply() {
        for object in exchange(&temporaries, with: []) { try? own?.session.destroyObject(object) }
    }

    func finishLater(_ makeAnswer: (RingAnswer.Share) -> RingAnswer) -> Bool {
        if let withheld = withheld.take() {
            withheld.sendAfterProof(through: makeAnswer(.released), service)
            return true
        }
        guard var login else { return false }
        self.login = nil
        let (number, session, claim, client) = (login.number, login.session, login.claim, login.client)
        let (answer, service, deadline) = (makeAnswer(.kept), service, end(login.deadline))
        service.login.logIn(
            claim, password: &login.password, from: client.account(among: service.nodes), until: deadline
        ) { accepted in
            service.complete(claim, as: accepted, of: client, session: session, until: deadline) { value in
                let reply = OperationReply(
                    number: number, returnValue: UInt64(value.rawValue), origin: .tokenHost)
                answer.give((try? reply.encode()) ?? [])
            }
        }
        return true
    }

    func serve(
        _ request: UnsafeRawBufferPointer, from client: UInt64, deadline: Int64, into reply: inout [UInt8]
    ) {
        let lane = lane.take()
        guard var decoded = try? OperationRequest(decoding: request) else {
            let answer = OperationReply(
                number: 0, returnValue: UInt64(ReturnValue.argumentsBad.rawValue), origin: .tokenHost)
            reply = (try? answer.encode()) ?? []
            lastDeed = nil
            return
        }
        let client = service.clients.find(client)
        if case .logIn(let user, let password) = decoded.operation, let client {
            client.noteRequest()
            let claim = LoginClaim(
                name: String(decoding: user, as: UTF8.self), slot: decoded.loginSlot ?? Partition.defaultSlot,
                peer: client.identity(among: service.nodes) ?? .unknown,
                isOlderProvider: decoded.loginSlot == nil)
            login = (decoded.number, decoded.session, claim, password, client, deadline)
            lastDeed = nil
            return
        }
        defer { decoded.wipe() }
        if hasServed { service.saturation.noteTurn(of: decoded, deadline: deadline) }
        let isCompared = client?.compares(decoded) == true
        if hasServed, let client, isCompared || decoded.operation.isCheapToReject,
            !service.saturation.isFailing,
            service.loadShedding.rejects(decoded, of: client, deadline: deadline)
        {
            reply = (try? OperationReply.overloadNotice(number: decoded.number).encode()) ?? []
            lastDeed = nil
            return
        }
        let start = service.willServe(decoded.operation)
        var answer = crashSlot.serve(
            in: lane, sender: client?.sender(among: service.nodes) ?? [],
            mechanism: decoded.operation.mechanism?.type
        ) { self.answer(decoded, client, deadline) }
        var awaited = demand.take()
        awaited?.isCompared = isCompared
        if let demand = awaited, let verdict = demand.verdict(from: service.proofs) {
            awaited = nil
            if let rejection = service.rejection(of: decoded.number, demand, verdict) {
                if let stream = demand.stream { client?.removeStream(stream) }
                answer = rejection
            }
        }
        if decoded.operation.kind != nil, !answer.isFailure { hasServed = true }
        let usage = CallUsage(isCall: decoded.operation.kind != nil, nanoseconds: RingClock.now() - start)
        if decoded.operation.needsHSM, !answer.isFailure {
            service.loadShedding.noteService(nanoseconds: usage.nanoseconds)
        }
        service.didServe(decoded.operation, answer, for: client)
        if answer.returnValue != CKR.OK { service.receipts.noteFailure(of: decoded.operation, answer) }
        if awaited == nil, let client { service.count(usage, endingWith: answer, for: client) }
        lastDeed = decoded.operation.kind.map { kind in
            RingDeed(kind: kind.rawValue, hasFailed: answer.isFailure)
        }
        if isCompared, let client, isOccasionalError(answer, to: decoded, client) {
            answer = .overloadNotice(number: decoded.number)
        }
        do throws(WireError) {
            reply = try answer.encode()
            if let awaited, let client {
                withheld = WithheldReply(&reply, encoding: answer, usage, of: client, until: awaited)
            }
        } catch {
            let tooLarge = OperationReply(
                number: decoded.number, returnValue: UInt64(ReturnValue.deviceMemory.rawValue))
            reply = (try? tooLarge.encode()) ?? []
        }
    }

    private func answer(_ request: OperationRequest, _ client: DataClient?, _ deadline: Int64)
        -> OperationReply
    {
        func reply(
            _ value: ReturnValue, _ origin: OperationReply.Origin, _ body: OperationReply.Body = .none
        ) -> OperationReply {
            OperationReply(
                number: request.number, returnValue: UInt64(value.rawValue), origin: origin, body: body)
        }
        guard let client else { return reply(.deviceRemoved, .tokenHost) }
        var state = Recovery()
        for _ in 0..<Self.attempts where RingClock.now() < deadline {
            do {
                (usedKey, streamReceipt, self.deadline, startedAt) = (nil, [], deadline, RingClock.now())
                (inputTest, authorizedKey) = (nil, nil)
                let body = try releasingIfUnwanted(request, client) {
                    try perform(request, client, until: deadline)
                }
                if let usedKey {
                    service.count(
                        usedKey.count, usesOf: usedKey.identifier, by: client,
                        isCheck: request.check == .repetition)
                }
                // So that the time does not tell whether the padding was right.
                if request.operation.removesPadding, let input = request.operation.untrustedInput {
                    _ = testInput(like: input)
                }
                var answer = reply(.ok, .module, body)
                if request.takesPublicKey, let first = body.objects.first {
                    answer.publicKey = client.owned(first)?.publicComponents ?? []
                }
                answer.receipt =
                    streamReceipt.isEmpty ? receipt(for: body, of: request, client) : streamReceipt
                return answer
            } catch let failure as StreamFailure {
                guard
                    var answer = self.reply(
                        to: request.number, failedWith: failure.value, blaming: failure.input, client)
                else { return reply(failure.value, .module) }
                excludeDamage(to: failure.lineage, before: &answer, isCompared: failure.isCompared)
                return answer
            } catch let refusal as DataRefusal {
                var last = reply(refusal.returnValue, .tokenHost)
                last.reason = refusal.reason
                // Without a login a token hides its keys, and another thread may have restored it since this one
                // looked: a key is missing when it is not found by a session that was logged in before.
                guard refusal == .keyHandle, !state.wasLoggedIn, !request.operation.advancesStream else {
                    return last
                }
                state.wasLoggedIn = isLoggedIn()
                guard state.wasLoggedIn || restoreLogin(until: deadline) else {
                    return reply(.tokenNotPresent, .tokenHost)
                }
            } catch let error as PKCS11Error
                where error.returnValue == .hostMemory
                && request.operation.mechanism?.hasInvalidBitCount == true
            {
                // NSS rejects such a parameter in this way, which would make the HSM look full.
                return reply(.mechanismParameterInvalid, .module)
            } catch let error as PKCS11Error {
                let value = error.returnValue == .answerOutOfBounds ? .deviceError : error.returnValue
                let last = reply(value, .module)
                if value == .deviceMemory { service.cleanUpSessions() }
                state.wasLoggedIn = false
                let blamed = input(of: request.operation, behind: error.function, value)
                if blamed == nil, request.check != nil, !hasTimeForTest { inputTest = .inconclusive }
                // A handle that could not be verified says nothing about the input.
                if error.function != .getAttributeValue || blamed == nil,
                    var answer = self.reply(
                        to: request.number, failedWith: value, blaming: blamed,
                        request.operation.removesPadding ? nil : client)
                {
                    // A check of the replica would reveal that the padding was invalid.
                    guard !request.operation.removesPadding else { return answer }
                    excludeDamage(
                        to: lineage(of: request.operation, client, needsDigest: false), before: &answer,
                        isCompared: request.check != nil)
                    return answer
                }
                switch recover(from: error, &state, until: deadline) {
                case .stale, .interrupted: if request.operation.advancesStream { return last }
                case .sound, .broken: return last
                // It is this host that has no login: others may, and the application's own one stands.
                case .loggedOut: return reply(.tokenNotPresent, .tokenHost)
                }
            } catch {
                // There is no token at the moment.
                return reply(.tokenNotPresent, .tokenHost)
            }
        }
        // Whatever was restored was lost again: that says nothing of the key.
        return reply(.tokenNotPresent, .tokenHost)
    }

    // MARK: - When something went wrong

    /// What was tried for one request already.
    private struct Recovery {
        /// The session was logged in before the last search.
        var wasLoggedIn = false
        /// How often a handle was invalid.
        var invalidHandles = 0
    }

    private func recover(
        from error: PKCS11Error, _ state: inout Recovery, until deadline: Int64
    ) -> Aftermath {
        switch error.returnValue {
        case .keyHandleInvalid, .objectHandleInvalid:
            state.invalidHandles += 1
            return state.invalidHandles <= Self.replacedHandles ? .stale : .sound
        case .operationActive:
            drop()
            return .stale
        case .bufferTooSmall, .answerOutOfBounds:
            // The session is in the middle of something.
            drop()
            return .broken
        default:
            let aftermath = service.custodian.aftermath(
                of: EndpointFailure(error, during: "an operation"), login: service.custodian.login().number,
                until: end(deadline))
            if aftermath != .sound { drop() }
            return aftermath
        }
    }

    func drop() {
        own = nil
        temporaries = []
        performer = nil
    }

    private func derive(
        _ identity: [UInt8], _ algorithm: KeyAlgorithm, _ requests: [DiversificationRequest], _ reveals: Bool
    ) throws -> [DerivedKey] {
        let performer = try performer ?? service.custodian.makePerformer()
        self.performer = performer
        do throws(EndpointFailure) {
            return try performer.diversify(
                identity: identity, algorithm: algorithm, requests, reveals: reveals)
        } catch {
            switch error.kind {
            case .keyNotFound, .keyMismatch: throw DataRefusal.keyHandle
            case .notLoggedIn: throw PKCS11Error(.deriveKey, .userNotLoggedIn)
            case .returnValue, .tokenNotFound:
                throw PKCS11Error(
                    .deriveKey, ReturnValue(rawValue: UInt(error.returnValue ?? CKR.FUNCTION_FAILED)))
            default: throw DataRefusal(.keyFunctionNotPermitted)
            }
        }
    }

    /// False also when the session is gone: then it says nothing of what a search has missed.
    private func isLoggedIn() -> Bool {
        guard let info = try? ownSession().session.info() else {
            drop()
            return false
        }
        return info.loggedIn == .user && service.custodian.login().stands
    }

    /// A deadline of the rings by the token host's clock.
    private func end(_ deadline: Int64) -> HostInstant {
        HostInstant.now.adding(milliseconds: max(0, deadline - RingClock.now()) / 1_000_000)
    }

    private func restoreLogin(until deadline: Int64) -> Bool {
        do throws(EndpointFailure) {
            try service.custodian.restoreLogin(
                newerThan: service.custodian.login().number, until: end(deadline))
            return true
        } catch {
            return false
        }
    }

    // MARK: - Sessions and objects

    func openSession() throws -> DataSession {
        DataSession(try service.custodian.dataToken().openSession(readWrite: true))
    }

    func ownSession() throws -> DataSession {
        if let session = borrowed ?? own { return session }
        let opened = try openSession()
        own = opened
        return opened
    }

    /// Wraps and unwraps session keys.
    func tokenOperator() throws -> TokenOperator {
        performer = try performer ?? service.custodian.makePerformer()
        guard let tokenOperator = performer as? TokenOperator else {
            throw DataRefusal(.functionNotSupported)
        }
        return tokenOperator
    }

    // MARK: - Operations

    private func perform(
        _ request: OperationRequest, _ client: DataClient, until deadline: Int64
    ) throws -> OperationReply.Body {
        client.noteRequest()
        let authorization = try authorize(request, client)
        try checkSessionKeys(of: request.operation, client)
        prepareProof(for: request, client)
        let body = try repeating(request, client, until: deadline) {
            // The node borrows the session of the key while this request waits for it.
            if case .keep = request.operation { return try perform(request, authorization, client) }
            return try borrowingSession(for: request, client) { try perform(request, authorization, client) }
        }
        if request.operation.givesResult, let key = uncheckedKey(of: request, client), body.hasResult {
            try admitUnchecked()
            demandProof(of: key.keys, usedAt: key.since, countedFor: client)
        }
        return body
    }

    private func perform(
        _ request: OperationRequest, _ authorization: Authorization, _ client: DataClient
    ) throws -> OperationReply.Body {
        switch request.operation {
        case .data(let function, let key, let wire, let input, let signature):
            let built = try build(wire, client)
            let mechanism = built.mechanism
            let handle = try key.map { try find($0, client) }
            let output: [UInt8]?
            if function == .sign, case .clusterKey(CKO.PRIVATE_KEY, let identifier)? = key, let handle {
                output = try verifiedSignature(of: input, with: handle, identifier, using: mechanism, client)
            } else {
                output = try data(function, handle, mechanism, input, signature)
            }
            if function == .encrypt { service.proofs.noteEncryption() }
            guard let output else { return .none }
            guard output.count <= Int(request.outputLimit) else { throw DataRefusal(.bufferTooSmall) }
            return built.reply(output)
        case .randomBytes(let count): return .bytes(try ownSession().session.randomBytes(Int(count)))
        case .wrap(let wrappingKey, let wire, let key):
            let built = try build(wire, client)
            let (wrapping, wrapped) = (try find(wrappingKey, client), try find(key, client))
            let exported = try ownSession().session.wrapKey(wrapped, under: wrapping, using: built.mechanism)
            if case .clusterKey(_, let identifier) = key {
                service.activity.note(identifier, by: client.caller(among: service.nodes), deniedUse: nil)
            }
            return built.reply(exported)
        case .getAttributes(let reference, [CKA.VALUE_LEN, CKA.carrier]):
            return .attributes(try measureLength(of: reference, client))
        case .getAttributes(let reference, let types):
            if types == [CKA.VALUE_LEN], let carrier = carrier(reference, client) {
                return .attributes(try attributes(carrier, types))
            }
            let owned: DataClient.Owned? = client.owned(reference)
            let history: [ObjectAttribute] = owned?.history ?? []
            let object: ObjectHandle = try find(reference, client, .objectHandle)
            var results: [OperationReply.AttributeResult] = try attributes(object, types, isRequested: true)
                .map { result in
                    history.value(result.type).map { .init(type: result.type, value: $0, isSensitive: false) }
                        ?? result
                }
            if let owned {
                hideSecrets(in: &results, owned.rules)
                try hideForcedSensitivity(in: &results, of: object, owned)
                try computeCheckValue(in: &results, of: object)
                owned.expendableUse?.report(in: &results)
                try reportDerivation(in: &results, of: object, owned)
            }
            return .attributes(results)
        case .closeSession:
            service.sessionCleanup.forget(.init(client: ObjectIdentifier(client), session: request.session))
            client.close(request.session, by: request.number)
            return .none
        case .cancel(let number):
            cancel(number, client)
            return .none
        case .fingerprint(let reference, let isAlternative):
            return .bytes(try fingerprint(of: reference, isAlternative: isAlternative, client))
        case .reportResult(let receipt, let isDisputed):
            try redeem(receipt, isDisputed: isDisputed, client)
            return .none
        case .report(let report):
            service.record(report, of: client)
            return .none
        case .clients: return .bytes(ClientReport.encode(service.reports(for: client)))
        case .listObjects(let page): return try service.listObjects(page: page, for: client)
        case .listPublicObjects(let slot, let page):
            return try service.listPublicObjects(of: slot, page: page, for: client)
        case .objects(let id, let objects): return try ask(id, client) { objects }
        case .keep(let id, let key, let reference):
            return try ask(id, client) {
                try awaitsProof(toStore: reference, request, client)
                    ? nil : borrowingSession(for: request, client) { try offer(reference, as: key, client) }
            }
        // Answered by `DataLogin`.
        case .logIn: return .none
        case .logOut:
            for owned in client.logOut() { destroy(owned, client) }
            return .none
        case .unwrap: return try unwrap(request.operation, session: request.session, client)
        case .derive, .generateKey, .generateKeyPair, .createObject, .copyObject:
            return try make(request.operation, session: request.session, client)
        case .generatePackaged(let generation, let mayDefer):
            return try generatePackaged(generation, mayDefer: mayDefer, session: request.session, client)
        case .restore(let sealed): return try restore(sealed, session: request.session, client)
        case .sealData(let value):
            switch try prepareStorageKey() {
            case .ready: return .bytes(try seal(value, as: .dataObject, in: client.partition))
            case .pending: return .none
            case .elsewhere: throw DataRefusal.noStorageKey
            case .unavailable(let reason): throw DataRefusal(.deviceError, reason)
            }
        case .openData(let sealed): return .bytes(try openData(sealed, in: client.partition))
        case .deriveValue(let base, let wire, let template):
            let make = try maker(.derive(base: base, wire, template: template), client)
            let own = try ownSession()
            let made = try make(own)
            let repliesFirst: Bool =
                borrowed == nil && made.handles.allSatisfy { own.session.mayPostponeDestruction(of: $0) }
            if repliesFirst { temporaries += made.handles }
            defer {
                for object in made.handles where !repliesFirst { try? own.session.destroyObject(object) }
            }
            var results: [OperationReply.AttributeResult] = try attributes(made.handles[0], [CKA.VALUE])
            if service.enforcesSessionKeyRules() {
                let completed: [ObjectAttribute] = template.flattened + made.defaults(at: 0)
                hideSecrets(in: &results, rules(of: completed, madeBy: request.operation, client))
            }
            return .attributes(results)
        case .destroyObject(let reference):
            let (number, owned) = try ownObject(reference, client)
            try discard(owned, client)
            client.forget(number)
            return .none
        case .setAttributes(let reference, let template):
            return try setAttributes(template, of: reference, client)
        case .seedRandom(let seed):
            try ownSession().session.seedRandom(seed)
            return .none
        case .objectSize(let reference):
            return .number(
                UInt64(try ownSession().session.size(of: try find(reference, client, .objectHandle))))
        case .diversify(let identity, let algorithm, let requests, let reveals):
            usedKey = (identity, requests.count)
            return .derived(try derive(identity, algorithm, requests, reveals))
        case .streamBegin, .streamUpdate, .streamUpdateKey, .streamEnd, .streamRest, .streamAbandon:
            return try stream(request, authorization, client)
        }
    }

    /// The output; nil for verify.
    func data(
        _ function: DataFunction, _ key: ObjectHandle?, _ mechanism: Mechanism, _ input: [UInt8],
        _ signature: [UInt8]
    ) throws -> [UInt8]? {
        let own = try ownSession()
        if function == .digest { return try own.session.digest(input, using: mechanism) }
        guard let key else { throw DataRefusal.keyHandle }
        try checkType(of: key, mechanism)
        try checkLength(input, key, mechanism)
        switch function {
        case .sign: return try own.session.sign(input, with: key, using: mechanism)
        case .verify:
            try own.session.checkSignature(signature, of: input, with: key, using: mechanism)
            return nil
        case .encrypt: return try own.session.encrypt(input, with: key, using: mechanism)
        case .decrypt: return try own.session.decrypt(input, with: key, using: mechanism)
        case .signRecover: return try own.session.signRecover(input, with: key, using: mechanism)
        case .verifyRecover: return try own.session.verifyRecover(input, with: key, using: mechanism)
        case .digest: return try own.session.digest(input, using: mechanism)
        }
    }

    /// - Parameter isRequested: An application has chosen the attributes, so the module gets all of them.
    func attributes(
        _ object: ObjectHandle, _ types: [UInt64], isRequested: Bool = false
    ) throws -> [OperationReply.AttributeResult] {
        let asked = types.map { AttributeType(rawValue: UInt($0)) }
        var known =
            try isRequested
            ? ownSession().session.attributes(of: object, exactly: asked)
            : ownSession().session.attributes(of: object, asked)
        // SoftHSM tells no length of what it has unwrapped, but that of a value that it may tell.
        if known[.valueLength] == 0,
            let length = try ownSession().session.length(of: AttributeKey<[UInt8]>.value.type, in: object)
        {
            known[.valueLength] = UInt(length)
        }
        let hasSeed =
            try types.contains(CKA.SEED)
            && ownSession().session.attribute(.keyType, of: object)?.rawValue == UInt(CKK.ML_DSA)
            && ownSession().session.attribute(.objectClass, of: object) == .privateKey
        return types.map { type in
            let value = known[AttributeKey<[UInt8]>(AttributeType(rawValue: UInt(type)))]
            return OperationReply.AttributeResult(
                type: type, value: value,
                isSensitive: value == nil && Self.mayBeSensitive(type) && (type != CKA.SEED || hasSeed))
        }
    }

    /// Attributes that tokens hide: the secret components of keys. If any other is missing, the object lacks it.
    private static func mayBeSensitive(_ type: UInt64) -> Bool {
        ApplicationKey.Kind.secretComponents.contains(type)
    }
}
