internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// Describes an application's call to the engine, and runs the driver. HSMs can enter service while a call waits, so it
// may start again with a newer directory.

/// A call in terms of the application's sessions and keys. `Call` explains the fields that it shares.
struct ProviderCall {
    /// Owns the objects and streams that the call creates.
    var session: UInt64 = 0
    var view: DirectoryView
    var keys: [KeySource] = []
    var mechanism: FlatMechanism?
    var allowed: EndpointSet = .all
    var needsService: Bool = true
    var preferred: EndpointSet?
    var resumed: EndpointSet = EndpointSet()
    var retry: RetryRule = .freely
    /// It ends a multi-part operation.
    var isLastStep: Bool = false
    /// Nil to choose it by the operation and its keys. Afterwards it is the one that was used.
    var check: CallCheck?
    var deadline: Instant?
    var requestTimeout: Duration?
    var crashes: CrashCount = CrashCount()

    /// Makes it a call that only this route can serve, and whose result needs no check.
    func bound(to route: Int, within time: Duration, from now: Instant) -> ProviderCall {
        var call: ProviderCall = self
        (call.allowed, call.needsService) = (EndpointSet(route), false)
        (call.retry, call.check) = (.oncePerRoute, CallCheck())
        (call.deadline, call.requestTimeout) = (now + time, time)
        return call
    }

    var eligibleRoutes: EndpointSet { (try? view.table.eligibleRoutes(for: requirements)) ?? EndpointSet() }

    fileprivate var requirements: RouteRequirements {
        var needs: RouteRequirements = RouteRequirements(
            mechanism: mechanism?.routingNumber, allowed: allowed, needsService: needsService)
        needs.resumed = resumed
        if !keys.isEmpty { needs.keyHolders = view.holders(of: keys) }
        guard needs.keyHolders?.isEmpty == true else { return needs }
        for case .token(let number) in keys where view.key(number: number)?.flags.contains(.damaged) == true {
            needs.hasDamagedKey = true
        }
        return needs
    }

    /// Moves to `newer` if that has a further route for the call. Callers look up the resulting position in their own
    /// view, so both must list the same routes. They do when only the service state or the replicas have changed.
    fileprivate mutating func move(to newer: DirectoryView?, beyond offered: EndpointSet) -> Bool {
        guard let newer, newer !== view, newer.table.routes == view.table.routes else { return false }
        var moved: ProviderCall = self
        moved.view = newer
        guard !moved.eligibleRoutes.subtracting(offered).isEmpty else { return false }
        self = moved
        return true
    }
}

struct CompletedCall {
    var reply: OperationReply
    var route: Int
    /// The replies of the other HSMs that have had the call, which may have created objects too.
    var otherReplies: [(route: Int, reply: OperationReply)]
    /// The routes that agree on the result; empty if it was not compared.
    var confirmedBy: EndpointSet
    var digest: ResultDigest?
    /// Every HSM has returned another result each time.
    var isRandomized: Bool
}

extension Library {
    /// Performs a call of one request.
    /// - Parameter operation: The request, given the names of the call's keys on a route.
    @discardableResult
    func perform(_ call: consuming ProviderCall, _ operation: @escaping ([ObjectReference]) -> Operation)
        throws(Refusal) -> CompletedCall
    {
        var (call, plan): (ProviderCall, SingleRequest) = (call, SingleRequest(operation))
        do throws(CallError) {
            return try run(&call, &plan)
        } catch { throw Refusal(error, of: call) }
    }

    func run<Plan: CallPlan>(_ call: inout ProviderCall, _ plan: inout Plan) throws(CallError)
        -> CompletedCall
    {
        finishLogout()
        do throws(CallError) {
            return try attempt(&call, &plan)
        } catch {
            noteLimitation(error, of: call.keys)
            throw error
        }
    }

    private func attempt<Plan: CallPlan>(_ call: inout ProviderCall, _ plan: inout Plan) throws(CallError)
        -> CompletedCall
    {
        let givenCheck: CallCheck? = call.check
        // Each move to a newer directory adds a route, which bounds the number of moves.
        var offered: EndpointSet = EndpointSet()
        while true {
            var routed: Call = try route(&call)
            let isFirst: Bool = offered.isEmpty
            offered = offered.union(routed.eligible)
            if call.view.table.hasRefusals(of: call.mechanism?.routingNumber) {
                let (operation, keys): (Operation, [KeySource]) = plan.subject(of: call)
                routed.applyCapabilities(
                    for: operation, keys.first.flatMap(call.view.variant),
                    awaitsAll: call.view.checksMasterKey(keys), in: call.view.table, at: clock.now())
                if isFirst, routed.lacksCapableRoute, findRoute(for: &call, beyond: offered) { continue }
            }
            if let givenCheck {
                routed.check = givenCheck
            } else {
                try chooseCheck(of: &routed, for: plan.subject(of: call), in: call)
            }
            routed.check.type.isLastStep = call.isLastStep
            call.check = routed.check
            routed.check.type = call.view.type(of: routed, with: call.keys)
            var driver: CallDriver<Plan> = CallDriver(call, as: routed, in: self)
            defer { call.crashes = driver.engine.crashes }
            do throws(CallError) {
                let done: CompletedCall? = try driver.run(&plan) {
                    call.move(to: directories.view(), beyond: offered)
                }
                if let done { return done }
            } catch {
                // If only the token host was lost before its proof, another route may lead to the same HSM.
                guard isFirst, error == CallError(.unproved), clock.now() < driver.engine.deadline else {
                    throw error
                }
            }
            // A replay needs time in proportion to its input.
            if call.retry == .freely { call.deadline = driver.engine.deadline }
        }
    }

    private func route(_ call: inout ProviderCall) throws(CallError) -> Call {
        if let mechanism = call.mechanism, call.resumed.isEmpty, call.view.isRedefined(mechanism) {
            throw CallError(.missingMechanism)
        }
        var routed: Call
        do throws(CallError) {
            routed = try Call(call.requirements, in: call.view.table)
        } catch {
            guard error.failure == .noEndpoint || error.failure == .damagedKey, findRoute(for: &call) else {
                throw error
            }
            routed = try Call(call.requirements, in: call.view.table)
        }
        let placed: EndpointSet = call.view.placed(call.keys)
        // A preference for many routes is narrowed to those that have the keys.
        routed.preferred =
            call.preferred.map { placed.intersection($0).isEmpty ? $0 : placed.intersection($0) } ?? placed
        routed.login =
            login.isLoggedIn ? .available : call.view.directory.loginRequired ? .missing : .notRequired
        for case .session(let key) in call.keys {
            routed.beginsWork = false
            if !key.canBeRemade { routed.canRecreateKeys = false }
        }
        (routed.retry, routed.crashes, routed.planted) = (call.retry, call.crashes, environment.planted)
        (routed.deadline, routed.requestTimeout) = (call.deadline, call.requestTimeout)
        return routed
    }

    /// An application that was idle may have missed that an HSM has returned, so it asks before it reports an outage.
    private func findRoute(for call: inout ProviderCall, beyond offered: EndpointSet = EndpointSet()) -> Bool
    {
        if call.move(to: directories.view(), beyond: offered) { return true }
        guard call.allowed == .all else { return false }
        _ = directorySource.synchronize(until: clock.now() + call.view.router.settings.deadline)
        return call.move(to: directories.view(), beyond: offered)
    }

    func nextRequestNumber() -> UInt64 { requestNumbers.add(1, ordering: .relaxed).oldValue }
}
