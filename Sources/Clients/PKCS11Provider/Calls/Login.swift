internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// Login as `user:password` (PKCS#11 v2.40 §5.6). It belongs to the application, not to a session (§6.7.4),
// and to no HSM: the token hosts check it against the cluster's users. The password is kept until C_Logout,
// in memory that is wiped, since a token host that was restarted has to be shown it again. Where no users are
// configured, nobody has to log in, and whoever does so all the same is let in with any PIN.

/// Whether this application is logged in, and as whom.
final class LoginKeeper: Sendable {
    struct Credential {
        var user: [UInt8]
        var password: [UInt8]
    }
    private let credential = Mutex<Credential?>(nil)
    private let flag = Atomic<Bool>(false)

    private let slot: SlotNumber
    /// The token hosts no longer accept the password. It is still tried, because their nodes may only be behind.
    let isRejected = Atomic<Bool>(false)

    init(slot: SlotNumber) { self.slot = slot }

    var isLoggedIn: Bool { flag.load(ordering: .acquiring) }
    /// False also after a rejection, so that the application can log in with a new password.
    var isAccepted: Bool { isLoggedIn && !isRejected.load(ordering: .relaxed) }

    /// - Parameter new: nil where there is nothing to show.
    func set(_ new: Credential?) {
        credential.withLock { $0 = new }
        isRejected.store(false, ordering: .relaxed)
        flag.store(true, ordering: .releasing)
    }

    /// The request that shows the password to a token host; nil when nobody is logged in.
    func request(number: UInt64, session: UInt64, deadlineMilliseconds: UInt32) -> [UInt8]? {
        credential.withLock { credential in
            guard let credential else { return nil }
            return try? OperationRequest(
                number: number, session: session, deadlineMilliseconds: deadlineMilliseconds, slot: slot,
                operation: .logIn(user: credential.user, password: credential.password)
            ).encode()
        }
    }

    /// True for what was accepted before; for anything where nobody has to log in.
    func accepts(_ given: Credential?) -> Bool {
        credential.withLock { credential in
            guard let credential else { return isLoggedIn }
            guard let given, given.user == credential.user, given.password.count == credential.password.count
            else { return false }
            // All bytes are looked at, wherever the first difference is.
            return zip(given.password, credential.password).reduce(0) { $0 | ($1.0 ^ $1.1) } == 0
        }
    }

    /// Forgets the password; false when nobody was logged in.
    @discardableResult func clear() -> Bool {
        credential.withLock { credential in
            credential?.password.wipe()
            credential = nil
        }
        return flag.exchange(false, ordering: .acquiringAndReleasing)
    }
}

extension Library {
    /// C_Login. All endpoints are asked at once: checking a password is made slow on purpose, and a failover
    /// should not have to wait for it. One that accepts suffices, one that rejects decides.
    func logIn(
        _ session: Session, user type: CK_USER_TYPE, pin: UnsafeBufferPointer<UInt8>
    ) throws(Refusal) {
        switch type {
        case CKU_USER: break
        case CKU_SO: throw Refusal(CKR_USER_TYPE_INVALID)
        case CKU_CONTEXT_SPECIFIC: return try logInForOperation(session, pin)
        default: throw Refusal(CKR_USER_TYPE_INVALID)
        }
        guard !login.isAccepted else { throw Refusal(CKR_USER_ALREADY_LOGGED_IN) }
        // Token hosts count reported errors for the user who is logged in.
        reportFailures()
        logOutEverywhere()
        let view = try anyView()
        guard view.directory.loginRequired else { return login.set(nil) }
        guard pin.count <= OperationLimits.userNameBytes + OperationLimits.passwordBytes,
            var credential = credential(pin)
        else {
            throw Refusal(
                CKR_PIN_INCORRECT,
                "the PIN must have the form USER:PASSWORD, unless provider.conf names a default-user")
        }
        let number = nextRequestNumber()
        // Many may log in at once, as after a restart, and hashing takes its time.
        let deadline = max(view.directory.deadlineMilliseconds, UInt32(CallLimits.login.wholeMilliseconds))
        let encoded = try? OperationRequest(
            number: number, session: 0, deadlineMilliseconds: deadline, slot: slot,
            operation: .logIn(user: credential.user, password: credential.password)
        ).encode()
        guard var request = encoded else {
            credential.password.wipe()
            throw Refusal(CKR_PIN_INCORRECT)
        }
        let outcome = askAll(request, of: view, deadline: deadline)
        request.wipe()
        finishLogout()
        guard outcome == CKR_OK else {
            credential.password.wipe()
            throw outcome == CKR_PIN_INCORRECT ? .loginRejected : Refusal(outcome)
        }
        login.set(credential)
        backgroundLogins.begin(at: clock.now())
        // A token whose objects are unknown must not look empty.
        guard (try? updateObjects()) == true || directories.hasObjectList else {
            logOutEverywhere()
            throw .device
        }
        if let route = view.router.nearest(view.usable).first(where: { _ in true }) {
            reportIfDue(to: route, of: view, at: clock.now())
        }
    }

    /// Whether a key wants a login for each operation. Its tokens know nothing of that: they are logged in for all.
    func asksForLogin(_ source: KeySource, in view: DirectoryView) -> Bool {
        switch source {
        case .token(let number): view.key(number: number)?.alwaysAuthenticates == true
        case .session(let object): object.flag(CKA_ALWAYS_AUTHENTICATE) == true
        }
    }

    /// C_Login as CKU_CONTEXT_SPECIFIC (§4.9): the password must be that of the user who has logged in.
    private func logInForOperation(
        _ session: Session, _ pin: UnsafeBufferPointer<UInt8>
    ) throws(Refusal) {
        try session.with { state throws(Refusal) in
            let waiting = state.operations.all.filter { $0.lacksLogin }.map { $0.function }
            guard !waiting.isEmpty else { throw .operationMissing }
            var given = self.credential(pin)
            defer { given?.password.wipe() }
            guard self.login.accepts(given) else { throw Refusal(CKR_PIN_INCORRECT) }
            for function in waiting { state.operations[function]?.lacksLogin = false }
        }
    }

    private func credential(_ pin: UnsafeBufferPointer<UInt8>) -> LoginKeeper.Credential? {
        guard let colon = pin.firstIndex(of: UInt8(ascii: ":")) else {
            guard !settings.defaultUser.isEmpty, !pin.isEmpty, pin.count <= OperationLimits.passwordBytes
            else {
                return nil
            }
            return LoginKeeper.Credential(user: settings.defaultUser, password: Array(pin))
        }
        let user = Array(pin[..<colon])
        let password = Array(pin[(colon + 1)...])
        guard !user.isEmpty, user.count <= OperationLimits.userNameBytes, !password.isEmpty,
            password.count <= OperationLimits.passwordBytes
        else { return nil }
        return LoginKeeper.Credential(user: user, password: password)
    }

    /// Asks until one has answered. Applications start with their machine, as the cluster does, and a token host may
    /// end before it has said anything: neither is a second try of a PIN that was refused.
    private func askAll(_ request: [UInt8], of view: DirectoryView, deadline: UInt32) -> CK_RV {
        let end = clock.now().nanoseconds + ProviderLimits.directoryLagNanoseconds
        while true {
            if let verdict = verdict(on: request, in: directories.view() ?? view, deadline: deadline) {
                return verdict
            }
            guard clock.now().nanoseconds < end else { return CKR_DEVICE_ERROR }
            clock.sleep(nanoseconds: 10 * CallLimits.pollPause.lowerBound.wholeNanoseconds)
        }
    }

    /// What the token hosts say together; nil when none has said anything. The nearest routes are asked first, and
    /// the others if those fail or stay silent.
    private func verdict(on request: [UInt8], in view: DirectoryView, deadline: UInt32) -> CK_RV? {
        attend(view, at: clock.now())
        let nearest = view.router.nearest(view.usable)
        var others = view.usable.subtracting(nearest)
        let hedgeAt = clock.now().nanoseconds + view.router.settings.hedgeAfter.wholeNanoseconds
        var pending = send(request, to: nearest, of: view, deadline: deadline)
        let end = clock.now().nanoseconds + Int64(deadline) * 1_000_000
        var hasAccepted = false
        var other: CK_RV?
        while true {
            if !hasAccepted, !others.isEmpty, pending.isEmpty || clock.now().nanoseconds >= hedgeAt {
                pending += send(request, to: others, of: view, deadline: deadline)
                others = EndpointSet()
            }
            // Once one endpoint has accepted, the others get a moment only: they are asked again when used.
            let now = clock.now().nanoseconds
            let until = min(end, hasAccepted ? now + 50_000_000 : others.isEmpty ? end : hedgeAt)
            guard !pending.isEmpty, now < end else { break }
            guard let (position, answer) = wait(for: pending, nanoseconds: max(1, until - now)) else {
                if hasAccepted || others.isEmpty { break }
                continue
            }
            pending.remove(at: position)
            guard case .reply(let bytes) = answer, let reply = try? OperationReply(decoding: bytes) else {
                continue
            }
            switch CK_RV(clamping: reply.returnValue) {
            case CKR_OK: hasAccepted = true
            case CKR_PIN_INCORRECT, CKR_PIN_LOCKED, CKR_PIN_EXPIRED:
                for one in pending { transport.abandon(one) }
                return CK_RV(clamping: reply.returnValue)
            case let value: other = value
            }
        }
        // A host that was silent for so long may still count the password: it is not shown again.
        if !pending.isEmpty, !hasAccepted { other = other ?? CKR_DEVICE_ERROR }
        for one in pending { transport.abandon(one) }
        return hasAccepted ? CKR_OK : other
    }

    /// Waits for the first reply. While it is late, further nodes are connected, so that a failover finds them ready.
    func wait(for pending: [any PendingReply], nanoseconds: Int64) -> (position: Int, answer: HostAnswer)? {
        let end = clock.now().nanoseconds + nanoseconds
        var slice = min(nanoseconds, ProviderLimits.lateAfter.wholeNanoseconds)
        while true {
            if let result = transport.wait(for: pending, nanoseconds: slice) { return result }
            guard clock.now().nanoseconds < end else { return nil }
            transport.connectToAllNodes()
            slice = max(
                1, min(end - clock.now().nanoseconds, ProviderLimits.reviewInterval.wholeNanoseconds))
        }
    }

    /// Sends the request over those of the routes that can be reached.
    private func send(
        _ request: [UInt8], to positions: EndpointSet, of view: DirectoryView, deadline: UInt32
    ) -> [any PendingReply] {
        // Hosts that are frozen must not keep the others waiting.
        let now = clock.now()
        let connectBy = now + Duration.milliseconds(Int64(view.directory.hedgeMilliseconds))
        return positions.compactMap { position in
            view.endpoints[position].needsLogout.store(true, ordering: .relaxed)
            _ = backgroundLogins.claim(view.endpoints[position])
            return try? transport.begin(
                request, over: view.routes[position], replyBytes: 1_024, connectBy: connectBy,
                deadline: now + Duration.milliseconds(Int64(deadline)))
        }
    }

    /// C_Logout: private session objects are destroyed, private keys no longer seen.
    func logOut() throws(Refusal) {
        guard login.isLoggedIn else { throw .notLoggedIn }
        reportFailures()
        logOutEverywhere()
    }

    func logOutEverywhere() {
        let wasLoggedIn: Bool = login.clear()
        endBackgroundLogins()
        guard wasLoggedIn else { return }
        for (handle, object) in objects.all() where object.isPrivate {
            object.recipe.withLock { $0.wipe() }
            _ = objects.remove(handle)
        }
        guard let view = directories.view() else { return }
        let hosts = view.endpoints.indices.filter { position in
            view.endpoints[position].needsLogout.exchange(false, ordering: .relaxed)
        }
        beginLogout(from: hosts, of: view)
    }
}
