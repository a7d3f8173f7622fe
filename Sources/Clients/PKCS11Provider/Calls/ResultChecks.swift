internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// Decides which calls go to a second HSM, and tells the token hosts what the comparison has shown.

/// How the result of one call is checked.
struct CallCheck {
    var rule = ResultVote.Rule.first
    /// The role of a request that goes to one HSM, because its result is checked in another way.
    var role: OperationRequest.CheckRole?
    /// The caller can do without this call, and waits only briefly.
    var isOptional = false
    /// The call confirms another, whose result may be used alone only if no HSM for this one is present.
    var isConfirmation = false
    /// That result may not be used alone at all.
    var isRequired = false
    /// If an HSM refuses the call, the caller would rather compare another one than use a single result.
    var hasAlternative = false
    var type = CallType()
    var valueForBadInput: UInt64?
    var isOfDESKey = false
    var canProveFault = true
    var mayBeRandomized = false
}

extension DirectoryView {
    /// The rule for results of master keys.
    var masterKeyRule: ResultVote.Rule {
        ResultVote.Rule(forMasterKeys: directory.resultChecks?.masterKeys ?? .off)
    }

    /// The rule for sampled results of other keys.
    var sampleRule: ResultVote.Rule { ResultVote.Rule(forSample: directory.resultChecks ?? .standard) }

    /// Whether a call to the last of several HSMs asks for its proof in a second request, as if another HSM had just
    /// failed. Behind a long queue, result and proof would not both fit into one deadline.
    fileprivate func provesSeparately(on routes: EndpointSet) -> Bool {
        masterKeyRule == .compared && directory.endpoints.count > 1 && router.isSaturated(routes)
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
        case .token(let number): return masterKeys.contains(number) ? number : nil
        case .session(let object):
            let recipe = object.recipe.withLock { $0 }
            if case .copy(.token, _) = recipe { return nil }
            if case .unwrap = recipe, !isSecretKey(source) { return nil }
            return masterKey(behind: recipe.sources)
        }
    }

    /// The type of call with which an HSM keeps failing to create this session key, as when it is full. Uses of the key
    /// count under that type, so that each of them is not refused for as long again.
    func failingCreation(of source: KeySource, among eligible: EndpointSet) -> CallType? {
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
    /// Chooses the check for an operation. If its output cannot be compared, this confirms its keys instead, and
    /// narrows `eligible` to the routes that have them.
    func check(
        for operation: Operation, _ sources: [KeySource], among eligible: inout EndpointSet, session: UInt64,
        in view: DirectoryView
    ) throws(Refusal) -> CallCheck {
        var check = CallCheck(type: CallType(operation), valueForBadInput: operation.valueForBadInput)
        check.canProveFault = operation.canProveFault(with: sources)
        check.mayBeRandomized = operation.mayBeRandomized
        guard view.directory.resultChecks != nil, let key = sources.first else { return check }
        let hasSecond = view.router.deviceCount(eligible) > 1
        var isComparable = operation.isComparable
        // Tokens encode private keys differently.
        if case .wrap = operation, !view.isSecretKey(sources[1]) { isComparable = false }
        switch (operation, key) {
        case (.deriveValue(_, _, let template), _): check.isOfDESKey = template.desKeyType != nil
        case (.getAttributes, .session(let object)):
            check.isOfDESKey = object.originalTemplate.desKeyType != nil
        default: break
        }
        guard view.masterKeyRule != .first, sources.contains(where: view.comesFromMasterKey) else {
            if operation.removesPadding {
                if hasSecond { check.rule = .paired }
            } else if isComparable, operation.givesResult,
                try samples(sources, hasSecond: hasSecond, in: view)
            {
                check.rule = view.sampleRule
            }
            return check
        }
        if isComparable, hasSecond || view.provesSeparately(on: eligible) {
            check.rule = view.masterKeyRule
        } else if view.comesFromMasterKey(key), isComparable || !key.isSessionKey {
            // The token host counts the result as unchecked.
            guard view.masterKeyRule != .required || !isComparable && !operation.givesResult else {
                throw .unconfirmed
            }
        } else if operation.givesResult || operation.startsDataFunction {
            check.role = .original
            for source in sources where view.comesFromMasterKey(source) {
                if source.isSessionKey, try confirm(source, among: &eligible, session: session, in: view) {
                    continue
                }
                // The token host proves the master key, and counts the result as unchecked.
                check.role = nil
            }
        }
        return check
    }

    /// Counts a computation that needs no check, and returns whether it is compared as part of the sample.
    /// - Parameter hasSecond: Whether two HSMs can compute it.
    func samples(_ sources: [KeySource], hasSecond: Bool, in view: DirectoryView) throws(Refusal) -> Bool {
        guard hasSecond || view.sampleRule == .required,
            view.directory.resultChecks?.samples(call: sampledCalls.add(1, ordering: .relaxed).newValue)
                == true,
            sources.allSatisfy({ $0.isSameOnEveryHSM })
        else { return false }
        guard hasSecond else { throw .unconfirmed }
        return true
    }

    /// Compares a session key between HSMs, and narrows `eligible` to the routes that agree.
    /// - Returns: False if `eligible` still includes an HSM on which the key is neither compared nor proved.
    func confirm(_ key: KeySource, among eligible: inout EndpointSet, session: UInt64, in view: DirectoryView)
        throws(Refusal) -> Bool
    {
        /// Nil if too many HSMs refuse, as for a key that is too short or whose template does not allow it.
        func fingerprint(isAlternative: Bool = false, hasAlternative: Bool = false) throws(Refusal)
            -> Performed?
        {
            let operation: Operation = .fingerprint(
                ObjectReference.placeholders(1)[0], isAlternative: isAlternative)
            let check: CallCheck = CallCheck(
                rule: view.masterKeyRule, hasAlternative: hasAlternative,
                canProveFault: operation.canProveFault(with: [key]))
            do throws(Refusal) {
                return try perform(
                    session: session, in: view, sources: [key], preferring: eligible, check: check
                ) {
                    .fingerprint($0[0], isAlternative: isAlternative)
                }
            } catch {
                guard error.isUnconfirmed || error.code != CKR_DEVICE_ERROR && error != .busy else {
                    throw error
                }
                return nil
            }
        }
        var done: Performed?
        if view.router.deviceCount(eligible) > 1 {
            done = try fingerprint(hasAlternative: true)
            if done == nil { done = try fingerprint(isAlternative: true) }
        }
        // As a last resort, one HSM's fingerprint passes the checks of any unchecked result.
        if done == nil { done = try fingerprint() }
        guard let done else {
            guard view.masterKeyRule != .required else { throw .unconfirmed }
            return false
        }
        guard !done.confirmedBy.isEmpty else {
            return eligible.subtracting(view.router.device(at: done.endpoint)).isEmpty
        }
        eligible = eligible.intersection(done.confirmedBy)
        guard !eligible.isEmpty else { throw .device }
        return true
    }

    /// Returns the receipts of a disputed call to their token hosts. Waits, because the application may exit next.
    func report(dispute receipts: [(route: Int, receipt: [UInt8])], of view: DirectoryView) {
        Notice.disagreement(at: clock.now())
        for (route, receipt) in receipts where !receipt.isEmpty {
            _ = try? exchange(
                .reportResult(receipt: receipt, isDisputed: true), session: 0, with: route, of: view,
                until: clock.now().nanoseconds + view.router.settings.hedgeAfter.wholeNanoseconds)
        }
    }

    /// Rejects a sampled result that no second HSM has confirmed, if none could decrypt the package of its key. A fault
    /// that damages packages would otherwise prevent its own detection.
    func admitUnconfirmed(
        _ sources: [KeySource], _ receipt: [UInt8], from route: Int, of view: DirectoryView
    ) throws(Refusal) {
        guard sources.contains(where: { $0.isPackageDisputed }) else { return }
        report(dispute: [(route, receipt)], of: view)
        throw .device
    }

    /// Has the token host count an unchecked master key result and check its replica. Throws unless it has done so.
    func admit(unchecked receipt: [UInt8], on route: Int, of view: DirectoryView) throws(Refusal) {
        guard !receipt.isEmpty else { return }
        var reply: OperationReply?
        for _ in 0..<OperationReply.proofDeadlines {
            reply = try? exchange(
                .reportResult(receipt: receipt, isDisputed: false), session: 0, with: route, of: view,
                until: clock.now().nanoseconds + view.router.settings.deadline.wholeNanoseconds)
            guard reply?.isPendingProof == true else { break }
        }
        if let reply, reply.returnValue == CKR.DEVICE_ERROR, reply.reason != nil { throw Refusal(reply) }
        guard reply?.returnValue == CKR.OK else {
            throw Refusal(
                CKR_DEVICE_ERROR, "the only available HSM was lost before it had checked the master key")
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

    fileprivate var isPackageDisputed: Bool {
        guard case .session(let object) = self else { return false }
        return object.isPackageDisputed.load(ordering: .relaxed)
            || object.recipe.withLock { $0.sources }.contains { $0.isPackageDisputed }
    }

    /// Nil unless this is a DES key that each HSM computes for itself.
    fileprivate var desKeyType: UInt64? {
        guard case .session(let object) = self else { return nil }
        return object.originalTemplate.desKeyType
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
