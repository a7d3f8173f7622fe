// A session is one conversation with a token (PKCS#11 v2.40 §5.6). Cryptoki allows one operation of a kind at
// a time in it and says nothing good about two threads in one session, so ours can't be copied: whoever owns
// it is the only one to use it, closing it twice does not compile, and forgetting it closes it.

internal import CP11Kit

/// An open session. It may move between threads, but only its owner uses it.
package struct Session: ~Copyable, Sendable {
    /// The module that it belongs to.
    package let module: Module
    /// The slot of its token.
    package let slotID: UInt
    /// The handles of its token.
    package let registry: HandleRegistry
    let state: SessionState
    /// What the multi-part operations in progress have lent to the module.
    var operationMemory: [MultiPartFunction: ParameterMemory] = [:]
    /// The keys of the multi-part operations in progress.
    var operationKeys: [MultiPartFunction: [ObjectHandle]] = [:]
    /// The bounds of their output.
    var outputBounds: [MultiPartFunction: OutputBound] = [:]
    /// Set during trials.
    package var journal: ObjectJournal?
    /// Another `Session` owns it; see SessionSharing.swift.
    private(set) var isBorrowed: Bool = false
    /// The multi-part operations in progress, if sessions are borrowed on this token.
    var claimed: Set<MultiPartFunction> = []
    /// Set if it goes to `IdleSessions` in the end.
    var pooledDuring: LoginPeriod?

    init(borrowing state: SessionState, like other: borrowing Session) {
        module = other.module
        slotID = other.slotID
        registry = other.registry
        self.state = state
        isBorrowed = true
    }

    init(_ token: Token, _ registry: HandleRegistry, _ state: SessionState) {
        module = token.module
        slotID = token.slotID
        self.registry = registry
        self.state = state
    }

    package var token: Token { Token(module: module, slotID: slotID) }

    /// The module's handle. Use it only inside `call` and `output`.
    var handle: CK_SESSION_HANDLE { state.handle }

    /// Closes the session and destroys its session objects (C_CloseSession).
    package consuming func close() throws(PKCS11Error) {
        pooledDuring = nil
        try end()
    }

    deinit {
        // An error has no one to go to here, and nothing can be done about it.
        try? end()
    }

    private func end() throws(PKCS11Error) {
        guard !isBorrowed else { return abandonOperations() }
        // A borrower could still be using it.
        if let pooledDuring, registry.verifiesObjects, !registry.hidesSessionObjects,
            registry.idleSessions.keep(state, login: pooledDuring)
        {
            return
        }
        state.wasClosed.store(true, ordering: .relaxed)
        state.takeDiscarded()
        defer { registry.remove(state) }
        for object in registry.temporaries.objects(of: state) { try? destroy(object) }
        let handle = handle
        try call(
            .closeSession, module.functions.pointee.C_CloseSession,
            isListing: module.objectStore.includesClosing
        ) { $0(handle) }
    }

    /// The state of the session, and through it whether the token is logged in (C_GetSessionInfo).
    package mutating func info() throws(PKCS11Error) -> SessionInfo {
        var info = CK_SESSION_INFO()
        let handle = handle
        try call(.getSessionInfo, module.functions.pointee.C_GetSessionInfo) { $0(handle, &info) }
        return SessionInfo(info)
    }

    /// `Module.call` in this session.
    func call<Entry>(
        _ function: Function, _ entry: Entry?, isListing: Bool = false, allowance: Int64 = 0,
        _ body: (Entry) -> CK_RV
    ) throws(PKCS11Error) {
        let module = module
        try perform(function) { () throws(PKCS11Error) in
            try module.call(function, entry, isListing: isListing, allowance: allowance, body)
        }
    }

    /// `Module.output` in this session.
    func output<Entry>(
        _ function: Function, _ entry: Entry?, offering bound: Int, limit: Int, mayFill: Bool = false,
        _ body: (Entry, UnsafeMutablePointer<UInt8>?, UnsafeMutablePointer<CK_ULONG>) -> CK_RV
    ) throws(PKCS11Error) -> [UInt8] {
        let module = module
        return try perform(function) { () throws(PKCS11Error) in
            try module.output(function, entry, offering: bound, limit: limit, mayFill: mayFill, body)
        }
    }

    private func perform<Value>(_ function: Function, _ call: () throws(PKCS11Error) -> Value)
        throws(PKCS11Error) -> Value
    {
        guard function.isRepeatable else { return try state.perform(function, call) }
        return try OverloadRetry.run { () throws(PKCS11Error) in try state.perform(function, call) }
    }
}

/// What a session says of itself (CK_SESSION_INFO).
package struct SessionInfo: Hashable, Sendable {
    /// True when it may change token objects.
    package var isReadWrite: Bool
    /// Who is logged in to the token; nil for nobody.
    package var loggedIn: UserType?

    init(_ info: CK_SESSION_INFO) {
        isReadWrite = info.flags & CKF_RW_SESSION != 0
        switch info.state {
        case CKS_RO_USER_FUNCTIONS, CKS_RW_USER_FUNCTIONS: loggedIn = .user
        case CKS_RW_SO_FUNCTIONS: loggedIn = .securityOfficer
        default: loggedIn = nil
        }
    }
}

extension Token {
    /// Opens a session (C_OpenSession), without notifications from the module.
    package func openSession(readWrite: Bool) throws(PKCS11Error) -> Session {
        let registry = module.registry(ofSlot: slotID)
        let flags = CKF_SERIAL_SESSION | (readWrite ? CKF_RW_SESSION : 0)
        for _ in 0..<Limits.reusedSessions {
            var handle: CK_SESSION_HANDLE = 0
            do {
                try module.call(.openSession, module.functions.pointee.C_OpenSession) {
                    $0(slotID, flags, nil, nil, &handle)
                }
            } catch {
                // Idle sessions and those of the helpers may be what exceeds the HSM's limit.
                registry.verifications.pause()
                guard closeIdleSessions(onlyExpired: false) else { throw error }
                continue
            }
            let session = Session(self, registry, SessionState(handle))
            if registry.add(session.state) { return session }
        }
        throw PKCS11Error(.openSession, .sessionCount)
    }
}
