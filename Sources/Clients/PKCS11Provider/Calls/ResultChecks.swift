internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// Describes an application's keys to `CheckSelector`, compares session keys, and returns receipts to token hosts.

extension DirectoryView {
    /// The rule for results of master keys.
    var masterKeyRule: ResultVote.Rule {
        ResultVote.Rule(forMasterKeys: directory.resultChecks?.masterKeys ?? .off)
    }

    /// Whether results of one of these keys are checked as those of a master key.
    func checksMasterKey(_ keys: [KeySource]) -> Bool {
        masterKeyRule != .first && masterKey(behind: keys) != nil
    }

    /// Whether a key is a master key, or a secret key that comes from one.
    func comesFromMasterKey(_ source: KeySource) -> Bool { masterKey(behind: source) != nil }

    /// The number of the first master key that one of these keys is or comes from.
    func masterKey(behind sources: [KeySource]) -> UInt64? {
        for source in sources { if let number = masterKey(behind: source) { return number } }
        return nil
    }

    private func masterKey(behind source: KeySource) -> UInt64? {
        switch source {
        case .token(let number): return directory.keys.isMasterKey(number) ? number : nil
        case .session(let object):
            let recipe = object.recipe.withLock { $0 }
            if case .copy(.token, _) = recipe { return nil }
            if case .unwrap = recipe, !isSecretKey(source) { return nil }
            return masterKey(behind: recipe.sources)
        }
    }

    /// The type under which the errors and the absence of HSMs are recorded for a call.
    func type(of call: Call, with keys: [KeySource]) -> CallType {
        let check: CallCheck = call.check
        guard check.rule.compares || check.role != nil else { return check.type }
        var type: CallType =
            keys.lazy.compactMap { self.failingCreation(of: $0, among: call.eligible) }.first
            ?? check.type.with(key: masterKey(behind: keys))
        type.hasInvalidInput = check.type.hasInvalidInput
        return type
    }

    /// The type of call with which an HSM keeps failing to create this session key, as when it is full. Uses of the key
    /// count under that type, so that each of them is not refused for as long again.
    private func failingCreation(of source: KeySource, among eligible: EndpointSet) -> CallType? {
        guard case .session(let object) = source,
            let mechanism = object.recipe.withLock({ $0.mechanism?.mechanism.type })
        else { return nil }
        let type = CallType(mechanism: mechanism).with(key: masterKey(behind: source))
        guard router.hasGivenUp(type, on: eligible) else { return nil }
        let lacking = placed([source]).reduce(eligible) { $0.subtracting(router.device(at: $1)) }
        return router.hasGivenUp(type, on: lacking) ? type : nil
    }

    fileprivate func isSecretKey(_ source: KeySource) -> Bool {
        switch source {
        case .token(let number): key(number: number)?.objectClass == CKO.SECRET_KEY
        case .session(let object): object.originalTemplate.number(CKA_CLASS) == CKO.SECRET_KEY
        }
    }
}

extension SessionObject {
    /// The template that gave the object its class and key type.
    fileprivate var originalTemplate: [WireAttribute] {
        let recipe = recipe.withLock { $0 }
        guard case .copy(.session(let original), _) = recipe else { return recipe.template }
        return original.originalTemplate
    }
}

extension Library {
    /// Sets the call's check. If its output cannot be compared, this compares its keys instead, and limits the call to
    /// the routes that agree on them.
    func chooseCheck(
        of routed: inout Call, for subject: (operation: Operation, keys: [KeySource]), in call: ProviderCall
    ) throws(CallError) {
        let (operation, keys, view): (Operation, [KeySource], DirectoryView) = (
            subject.operation, subject.keys, call.view
        )
        var described: CheckSubject = CheckSubject(operation, keys: keys.isEmpty ? .none : .ordinary)
        if view.masterKey(behind: keys) != nil {
            described.keys =
                !view.comesFromMasterKey(keys[0])
                ? .otherFromMaster : keys[0].isSessionKey ? .derived : .master
        }
        // Tokens encode private keys differently.
        if case .wrap = operation, !view.isSecretKey(keys[1]) { described.isComparable = false }
        if case .wrap = operation, described.isComparable, keys[1].isDerivedDESKey {
            if let alike = view.table.routes(withEqualParityAmong: routed.eligible) {
                routed.eligible = alike
            } else if view.checksMasterKey(keys)
                ? view.masterKeyRule != .required : view.directory.resultChecks?.isSampleRequired != true
            {
                // The wrapped keys would differ, so the keys are compared instead.
                described.isComparable = false
                if described.keys == .master { described.keys = .otherFromMaster }
            }
        }
        routed.check = try checkSelector.check(
            for: described, among: routed.eligible.subtracting(routed.lastResort), of: view.table,
            settings: view.directory.resultChecks,
            maySample: { keys.allSatisfy { $0.isSameOnEveryHSM } })
        if keys.contains(where: { $0.isSessionKey }) {
            routed.check.canProveFault = operation.canProveFault(with: keys)
        }
        guard routed.check.comparesKeys else { return }
        routed.check.role = .original
        for key in keys where view.comesFromMasterKey(key) {
            if key.isSessionKey, try compare(key, among: &routed.eligible, for: call) { continue }
            // The token host proves the master key, and counts the result as unchecked.
            routed.check.role = nil
        }
    }

    /// Compares a session key between HSMs, and narrows `eligible` to the routes that agree.
    /// - Returns: False if `eligible` still includes an HSM on which the key is neither compared nor proved.
    func compare(_ key: KeySource, among eligible: inout EndpointSet, for use: ProviderCall) throws(CallError)
        -> Bool
    {
        let view: DirectoryView = use.view
        /// Nil if too many HSMs refuse, as for a key that is too short or whose template does not allow it.
        func fingerprint(isAlternative: Bool = false, hasAlternative: Bool = false) throws(CallError)
            -> CompletedCall?
        {
            var plan: SingleRequest = SingleRequest { .fingerprint($0[0], isAlternative: isAlternative) }
            var call: ProviderCall = ProviderCall(
                session: use.session, view: view, keys: [key],
                preferred: eligible.intersection(use.preferred ?? .all))
            var check: CallCheck = CallCheck(rule: view.masterKeyRule)
            check.hasAlternative = hasAlternative
            check.canProveFault = plan.subject(of: call).operation.canProveFault(with: [key])
            call.check = check
            do throws(CallError) {
                return try run(&call, &plan)
            } catch {
                guard error.failure == .unconfirmed || error.isAboutRequest else { throw error }
                return nil
            }
        }
        var done: CompletedCall?
        if view.router.deviceCount(eligible) > 1 {
            done = try fingerprint(hasAlternative: true)
            if done == nil { done = try fingerprint(isAlternative: true) }
        }
        // As a last resort, one HSM's fingerprint passes the checks of any unchecked result.
        if done == nil { done = try fingerprint() }
        guard let done else {
            guard view.masterKeyRule != .required else { throw CallError(.unconfirmed) }
            return false
        }
        guard !done.confirmedBy.isEmpty else {
            return eligible.subtracting(view.router.device(at: done.route)).isEmpty
        }
        eligible = eligible.intersection(done.confirmedBy)
        guard !eligible.isEmpty else { throw CallError(.noEndpoint) }
        return true
    }

    /// Returns the receipts of a disputed call to their token hosts. Waits, because the application may exit next.
    func report(dispute receipts: [(route: Int, receipt: [UInt8])], of view: DirectoryView) {
        environment.logDisagreement(clock.now())
        for (route, receipt) in receipts where !receipt.isEmpty {
            let call: ProviderCall = ProviderCall(view: view)
                .bound(to: route, within: view.router.settings.hedgeAfter, from: clock.now())
            _ = try? perform(call) { _ in .reportResult(receipt: receipt, isDisputed: true) }
        }
    }

    /// Has the token host count an unchecked master key result and check its replica. Throws unless it has done so.
    func prove(_ receipt: [UInt8], on route: Int, of view: DirectoryView) throws(CallError) {
        guard !receipt.isEmpty else { return }
        let call: ProviderCall = ProviderCall(view: view)
            .bound(to: route, within: view.router.settings.deadline, from: clock.now())
        do throws(Refusal) {
            try perform(call) { _ in .reportResult(receipt: receipt, isDisputed: false) }
        } catch {
            let reply: ErrorReply? = error.cause?.reply
            let isVerdict: Bool = reply?.returnValue == CKR.DEVICE_ERROR && reply?.reason != nil
            throw CallError(.unproved, reply: isVerdict ? reply : nil)
        }
    }
}

extension KeySource {
    /// False if invalid input to an unwrap, or parity bits, may have given the key another value on each HSM.
    fileprivate var canProveFault: Bool {
        guard case .session(let object) = self else { return true }
        let recipe = object.recipe.withLock { $0 }
        let creation = recipe.operation(ObjectReference.placeholders(2))
        if case .unwrap = recipe, creation?.canProveFault == false { return false }
        return creation?.dependsOnParity(of: recipe.sources) != true
            && recipe.sources.allSatisfy { $0.canProveFault }
    }

    /// False if correct HSMs may give a session key different values.
    fileprivate var isSameOnEveryHSM: Bool {
        guard case .session(let object) = self else { return true }
        let recipe = object.recipe.withLock { $0 }
        if recipe.mechanism != nil, let creation = recipe.operation(ObjectReference.placeholders(2)),
            !creation.isComparable || creation.mayHideInvalidPadding
        {
            return false
        }
        return recipe.sources.allSatisfy { $0.isSameOnEveryHSM }
    }

    var isPackageDisputed: Bool {
        guard case .session(let object) = self else { return false }
        return object.isPackageDisputed.load(ordering: .relaxed)
            || object.recipe.withLock { $0.sources }.contains { $0.isPackageDisputed }
    }

    /// Nil unless this is a DES key that each HSM computes for itself.
    var desKeyType: UInt64? {
        guard case .session(let object) = self else { return nil }
        return object.originalTemplate.desKeyType
    }

    fileprivate var isDerivedDESKey: Bool {
        guard case .session(let object) = self else { return false }
        switch object.recipe.withLock({ $0 }) {
        case .derive: return desKeyType != nil
        case .copy(let original, _): return original.isDerivedDESKey
        default: return false
        }
    }

    var isSessionKey: Bool { if case .session = self { true } else { false } }
}

extension Operation {
    fileprivate func canProveFault(with sources: [KeySource]) -> Bool {
        canProveFault && !dependsOnParity(of: sources) && sources.allSatisfy { $0.canProveFault }
    }

    fileprivate func dependsOnParity(of sources: [KeySource]) -> Bool {
        dependsOnParity(keyCount: sources.count) { sources[$0].desKeyType }
    }
}

extension ObjectReference {
    /// For building an operation that is only examined.
    static func placeholders(_ count: Int) -> [ObjectReference] {
        Array(repeating: .hostObject(handle: 0, incarnation: 0), count: count)
    }
}
