// Carries out what a node asks of an endpoint (`EndpointRequest`) on one PKCS#11 session. No master key is ever in
// clear outside the token: keys are generated, wrapped, unwrapped and derived inside it, and check values are computed
// there. The one exception is a key ceremony, whose components come from outside. Everything here is synchronous and
// may block for as long as the vendor's module does.
//
// The rules that the cluster rests on: an object is found by its exact CKA_ID, never by its label; before making
// one, look whether it is already there and adopt it; never touch an object that the request does not name.

import ClusterModel
import PKCS11

/// One session with one token, and the requests that it can carry out. Not Sendable: the thread that makes it uses it.
package final class TokenOperator {
    let token: Token
    var session: Session
    let cache: TokenCache
    private var lastInfo: TokenInfo?
    /// The latest `info()` has returned `lastInfo`, because C_GetTokenInfo failed.
    package private(set) var hasFailedInfo = false
    private var checksLogin = false
    /// Master keys that cards' keys were derived from, by CKA_ID. An entry is replaced when its handle is invalid.
    var masters: [[UInt8]: MasterObject] = [:]
    private var lastDetails: (mechanisms: [MechanismType], details: [MechanismDescription])?
    /// Wraps session keys. It is taken from the cache or generated on first use.
    var intermediateKey: IntermediateKey?
    /// Session keys with input that is valid for them. An entry is replaced after any error but CKR_DEVICE_MEMORY.
    var validInputs: [InputKind: (key: ObjectHandle, input: [UInt8])] = [:]

    /// What the token can do for keys, once that is settled, and `TokenCache.expireTrials` at that time.
    var settledProfile: (profile: EndpointProfile, expiries: Int)?
    /// The length of a transport key yet to be made; tests save time with a shorter one.
    var transportKeyBits = TransportKeyLimits.preferredBits
    /// Serves as the transport key of a token that has none, until the run of trials ends.
    var standInTransportKey: TrialTransportKey?
    /// It cannot change while the module is loaded.
    private var moduleVersion: String?

    /// Opens a read-write session on `token`.
    package init(token: Token, cache: TokenCache = TokenCache()) throws(EndpointFailure) {
        self.cache = cache
        do {
            self.token = token
            // Whether the token can be used is for C_OpenSession to say; see `info()`.
            let info = try? token.info()
            lastInfo = cache.tokenInfo.withLock { known in
                known = info ?? known
                return known
            }
            session = try token.openSession(readWrite: true)
        } catch {
            throw EndpointFailure(error, during: "open a session")
        }
    }

    /// Works in a session that the caller has opened or borrowed.
    init(session: consuming Session, cache: TokenCache) {
        token = session.token
        self.cache = cache
        self.session = session
    }

    deinit {
        // A session is given up after a failure, which a damaged intermediate key may have caused.
        let handle: ObjectHandle? = intermediateKey?.handle
        cache.intermediateKey.withLock { if $0?.handle == handle { $0 = nil } }
    }

    /// True when the token counts this session as logged in, or asks for no login.
    package func isLoggedIn() throws(EndpointFailure) -> Bool {
        if let lastInfo, !lastInfo.flags.contains(.requiresLogin) { return true }
        do {
            return try session.info().loggedIn == .user
        } catch {
            throw EndpointFailure(error, during: "query the login state")
        }
    }

    /// Logs the user in for every session that this process has on the token, with one call of C_Login. The
    /// caller remembers a rejected PIN and never tries it again. CKR_USER_ALREADY_LOGGED_IN is reported as such.
    package func logIn(_ pin: borrowing SecretBytes) throws(EndpointFailure) {
        do {
            try token.logIn(as: .user, pin: pin, through: &session)
        } catch {
            throw EndpointFailure(error, during: "log in")
        }
    }

    /// Carries one request out. `logIn` and `forgetRejectedPIN` are not among them: they need the PIN and the
    /// record of rejected ones, which the token host keeps. All but `inspect` need a login.
    package func perform(_ request: EndpointRequest) throws(EndpointFailure) -> EndpointReply {
        try named(request.name) {
            try detectingFullToken(during: request.name) { try carryOut(request) }
        }
    }

    /// Derives cards' keys from one master key, in the order of the requests. What the token only encrypts for them, it
    /// encrypts together.
    package func diversify(
        identity: [UInt8], algorithm: KeyAlgorithm, _ requests: [DiversificationRequest], reveals: Bool
    ) throws(EndpointFailure) -> [DerivedKey] {
        try named("diversify") {
            for request in requests {
                try EndpointRequest.diversify(
                    identity: identity, algorithm: algorithm, request, reveals: reveals
                ).validate()
            }
            try demandLogin("diversify")
            return try derive(requests, from: identity, algorithm, reveals: reveals)
        }
    }

    /// Whatever goes wrong in `body`, as a failure of what has this name.
    func named<Value>(_ name: String, _ body: () throws -> Value) throws(EndpointFailure) -> Value {
        do {
            return try body()
        } catch let failure as EndpointFailure {
            throw failure
        } catch let error as PKCS11Error {
            throw EndpointFailure(error, during: name)
        } catch {
            throw EndpointFailure(.invalidRequest, detail: "\(name): \(error)")
        }
    }

    func demandLogin(_ name: String) throws {
        guard try isLoggedIn() else {
            throw EndpointFailure(.notLoggedIn, detail: "\(name): not logged in to the token")
        }
    }

    func carryOut(_ request: EndpointRequest) throws -> EndpointReply {
        try request.validate()
        if case .inspect = request { return .token(try inspect()) }
        // The token host checks the login before and after a scan, and every call counts toward the idle budget.
        if case .hsm(.inventory(let query)) = request { return .hsm(.inventory(try inventory(query))) }
        try demandLogin(request.name)
        switch request {
        case .inspect:
            return .token(try inspect())
        case .logIn, .forgetRejectedPIN, .vault:
            throw EndpointFailure(.invalidRequest, detail: "\(request.name): handled by the token host")
        case .hsm(let request): return try carryOut(request)
        case .scan(let labelPrefix):
            return .objects(try scan(labelPrefix: labelPrefix))
        case .generate(.master(let specification)):
            return .made(adopted: try generate(specification))
        case .transportKey:
            return .transportKey(try transportKey())
        case .exportKey(.master(let identity, _), let destination):
            return .wrapped(try tested(exportKey(identity: identity, for: destination), for: destination))
        case .importKey(.master(let specification), let wrapped):
            return .made(adopted: try importKey(specification, wrapped))
        case .verify(let replica, let challenge): return try verify(replica, challenge: challenge)
        case .claim(let request, let pinned):
            return .ownership(try claim(request, pinned: pinned))
        case .asOwner(let claim, let request):
            try demandOwner(claim)
            return try carryOut(request)
        case .promote(let replica, let wrapped, let challenge, let proof):
            try promote(replica, wrapped, challenge: challenge, proof: proof)
            return .done
        case .restrict(let identity):
            try restrict(identity: identity)
            return .done
        case .destroy(let identity, let label):
            return .destroyed(try destroy(identity: identity, label: label))
        case .removeDuplicates(let specification, let challenge, let proof):
            return .destroyed(try removeDuplicates(specification, challenge: challenge, proof: proof))
        case .diversify(let identity, let algorithm, let request, let reveals):
            return .derived(try derive([request], from: identity, algorithm, reveals: reveals)[0])
        case .computeForCard(let key, let computation):
            return .computed(try compute(computation, with: key))
        case .examine(let foreign):
            return .examined(try examine(foreign))
        case .adoptKey(let specification, let foreign):
            return .made(adopted: try adoptKey(specification, from: foreign))
        case .importWrapped(let request):
            return .combined(try importWrapped(request))
        case .combine(let ceremony):
            return .combined(try combine(ceremony))
        case .generate(.application(let specification)):
            return .made(adopted: try generateObject(specification))
        case .exportKey(.application(let specification), let destination):
            return .wrapped(try tested(exportObject(specification, for: destination), for: destination))
        case .importKey(.application(let specification), let wrapped):
            return .made(adopted: try importObject(specification, wrapped))
        case .packageObject(let packaging):
            return .packaged(try package(packaging))
        case .packageForgotten(let key, let challenge, let destinations):
            return .packaged(try packageForgotten(key, challenge: challenge, for: destinations))
        case .signObject(let specification, let message):
            return .computed(try signObject(specification, message: message))
        }
    }

    private func carryOut(_ request: HSMRequest) throws -> EndpointReply {
        switch request {
        case .qualify(let usesTokenObjects):
            return try namingCrash { .qualified(try qualify(usesTokenObjects: usesTokenObjects)) }
        case .inventory(let query): return .hsm(.inventory(try inventory(query)))
        case .packageRandomKey(let packaging): return .packaged(try packageRandomKey(packaging))
        case .testVectors(let isThorough):
            return .hsm(try KnownAnswerTest(self, isThorough: isThorough == true).run())
        case .repairReplica(let replica, nil, let challenge, let proof):
            try discardWrongCopies(of: replica, challenge: challenge, proof: proof)
            return .made(adopted: false)
        case .repairReplica(let replica, let wrapped?, let challenge, let proof):
            return .made(adopted: try repair(replica, wrapped, challenge: challenge, proof: proof))
        case .sealing(let request): return .hsm(.sealing(try carryOut(request)))
        case .alternativeProofs(let expected, let functions):
            return .hsm(.alternativeProofs(try alternativeProofs(of: expected, functions)))
        case .checkReplica(let expected, let alternativesFirst):
            return try checkReplica(expected, alternativesFirst: alternativesFirst)
        case .tryKey(let trial): return try namingCrash(KeyTrial(self, trial).run)
        case .listForeign: return .hsm(.foreignObjects(try listForeign()))
        case .describeForeign(let object, let challenge, let use, let mayChoose, let options):
            let handle: ObjectHandle = try foreignObject(
                object.name, ObjectClass(rawValue: UInt(object.objectClass)))
            return .hsm(
                try describe(handle, named: object, challenge: challenge, options: options) { key in
                    guard mayChoose == true else {
                        var chosen: ApplicationKey = key.proved(by: use)
                        chosen.proofMechanism = options?.proofMechanism
                        return [chosen]
                    }
                    // The results of a master key are checked with its proof, which has to be the usual one.
                    let mayDiffer: Bool = options != nil && !KeyLabel.names(key.template)
                    return key.proofChoices + (mayDiffer ? key.permittedProofs : [])
                })
        case .native(let request): return .hsm(.native(try carryOut(request)))
        case .adoptObject(let specification, let foreign):
            return .made(adopted: try adoptObject(specification, from: foreign))
        }
    }

    private func qualify(usesTokenObjects: Bool) throws -> Qualification {
        settledProfile = nil
        guard let profile = try inspect().profile else {
            throw EndpointFailure(.busy, detail: "qualify: the token failed during the trials")
        }
        return try TrialRun(self, listed: profile, usesTokenObjects: usesTokenObjects).run()
    }

    /// A health check of one call, which alternates between the token's identity and the login.
    package func isPresent(serialNumber: String) -> Bool {
        checksLogin.toggle()
        return checksLogin ? (try? isLoggedIn()) == true : (try? info())?.serialNumber == serialNumber
    }

    /// The token as it describes itself, with its mechanisms in ascending order.
    private func inspect() throws -> TokenDescription {
        let info = try info()
        let mechanisms = try token.mechanisms().sorted { $0.rawValue < $1.rawValue }
        let details = details(mechanisms)
        let isLoggedIn = try isLoggedIn()
        var description = TokenDescription(
            label: info.label, serialNumber: info.serialNumber, manufacturer: info.manufacturer,
            model: info.model, mechanisms: mechanisms.map { UInt64($0.rawValue) },
            isLoggedIn: isLoggedIn, mechanismDetails: details,
            profile: profile(of: mechanisms, details, isLoggedIn: isLoggedIn))
        description.servesHSMRequests = true
        description.revision = try revision(info, mechanisms)
        return description
    }

    /// Changes when the results of earlier trials may no longer hold.
    func revision(_ info: TokenInfo, _ mechanisms: [MechanismType]) throws -> String {
        if moduleVersion == nil {
            do { moduleVersion = try token.module.info().libraryVersion } catch {
                if error.isTransient { throw error }
            }
        }
        let numbers: [UInt64] = Set(mechanisms).map { UInt64($0.rawValue) }.sorted()
        let digest: String = Hex.encode(SHA256.hash(numbers.flatMap { ByteOrder.bigEndian($0) }).prefix(4))
        return "module \(moduleVersion ?? "unknown"), firmware \(info.firmwareVersion), mechanisms \(digest)"
    }

    /// What the token says of its mechanisms; asked once, since it may be a call over a network for each.
    private func details(_ mechanisms: [MechanismType]) -> [MechanismDescription] {
        if let lastDetails, lastDetails.mechanisms == mechanisms { return lastDetails.details }
        let details = token.describe(mechanisms)
        if details.count == mechanisms.count { lastDetails = (mechanisms, details) }
        return details
    }

    /// What the token says of itself, or has said earlier. A token that fails with CKR_GENERAL_ERROR may still be able
    /// to use its keys, so it counts as present while it makes random numbers. The token host looks for the cause.
    func info() throws -> TokenInfo {
        do {
            let info = try token.info()
            (lastInfo, hasFailedInfo) = (info, false)
            return info
        } catch {
            guard error.returnValue == .generalError, let lastInfo else { throw error }
            _ = try session.randomBytes(1)
            hasFailedInfo = true
            return lastInfo
        }
    }
}
