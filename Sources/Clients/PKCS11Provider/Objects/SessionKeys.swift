internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// Generated session keys. The token host returns an opaque package with each key, from which any other token host can
// restore it. A key that the HSM cannot wrap has no package and exists on one token host only.

/// What earlier key generations of this application have shown.
struct GenerationHistory {
    private struct UnpackagedKey {
        var lifetime: SessionObject.Lifetime
        var host: String
    }

    /// Oldest first.
    private var unpackaged: [UnpackagedKey] = []
    private var sweepAt = 0
    /// When the application stops waiting for an HSM that can package its keys. It waits again after the HSMs have
    /// changed, because a new one may make the storage key possible, and after a key with a package.
    var wait: (until: Instant, hosts: [String])?
    /// What the HSMs have done with the keys of each mechanism.
    var packaging: [UInt64: PackagingHistory] = [:]

    /// The token hosts that have lacked a capability for a key without a package. Cleared with the last such key.
    var limitedHosts: Set<String> = []

    mutating func noteUnpackaged(_ object: SessionObject, on host: String) {
        if unpackaged.count >= sweepAt {
            unpackaged.removeAll { $0.lifetime.hasEnded }
            sweepAt = 2 * unpackaged.count
        }
        unpackaged.append(UnpackagedKey(lifetime: object.lifetime, host: host))
    }

    /// The token host of the newest key that has no package and still exists. New keys go there too, so that they can
    /// be used together.
    mutating func preferredHost() -> String? {
        while let last = unpackaged.last, last.lifetime.hasEnded { unpackaged.removeLast() }
        if unpackaged.isEmpty { limitedHosts = [] }
        return unpackaged.last?.host
    }
}

extension Library {
    private typealias GeneratedKey = (objects: [SessionObject], route: Int, isPackaged: Bool)

    private static let packagePatience = Duration.seconds(5)
    /// The same once packaging has worked. The HSMs that can do it are then probably only busy.
    private static let renewedPatience: Duration = .seconds(2)

    /// Generates a secret key, or a key pair with the public key first.
    func generateSessionKey(
        _ flat: FlatMechanism, public publicTemplate: [WireAttribute]?, _ template: [WireAttribute],
        _ session: Session, in view: DirectoryView
    ) throws(Refusal) -> [SessionObject] {
        guard flat.sources.isEmpty else { throw .parameter }
        let generation = KeyGeneration(flat.mechanism, publicTemplate: publicTemplate, template: template)
        var call: ProviderCall = ProviderCall(
            session: session.handle, view: view, mechanism: FlatMechanism(mechanism: generation.mechanism))
        let neighbour: Int? = neighbour(for: call)
        call.preferred = firstChoice(for: call, beside: neighbour)
        var made: GeneratedKey = try generate(generation, by: call)
        var isRefusedByUsualMake: Bool = false
        // A hedged or deferred request ignores the preference. The key is then generated again, because it may be
        // unable to reach the mechanisms and keys of the preferred token host.
        for _ in view.directory.endpoints {
            let ready: EndpointSet? =
                made.isPackaged
                ? nil
                : slowChoice(of: call, insteadOf: made.route)
                    ?? neighbour.map { view.table.active(among: EndpointSet($0)) }
            guard let better = ready ?? generators(for: call), !better.isEmpty, !better.contains(made.route)
            else { break }
            var other: ProviderCall = call
            (other.allowed, other.preferred) = (better, nil)
            // A package is worth more than the preference, unless it cannot bring the key to that make.
            let isUnreachable: Bool = better.allSatisfy {
                !view.table.endpoint(of: $0).importsKeys
                    && view.table.make(of: $0) != view.table.make(of: made.route)
            }
            guard !made.isPackaged || isUnreachable else { break }
            let next: GeneratedKey
            do throws(Refusal) {
                next = try generate(generation, by: other, awaitsPackage: !made.isPackaged)
            } catch {
                isRefusedByUsualMake = ready == nil && !error.isTemporary
                break
            }
            for object in exchange(&made, with: next).objects {
                _ = objects.remove(object.handle)
                // An HSM that allows each CKA_ID only once could not restore the new key beside it.
                destroyCopies(of: object, in: view)
            }
        }
        guard !made.isPackaged else { return made.objects }
        // A key that only an added make generates must not take the usual mechanisms from later keys.
        if !isRefusedByUsualMake {
            let name: String = view.endpoints[made.route].name
            generations.withLock { history in
                for key in made.objects { history.noteUnpackaged(key, on: name) }
            }
        }
        transport.retain(view.routes[made.route])
        return made.objects
    }

    /// The preferred routes that the router has passed over only for being slow; nil if there are none. An HSM that
    /// packages keys looks slow beside one that fails to.
    private func slowChoice(of call: ProviderCall, insteadOf used: Int) -> EndpointSet? {
        guard let preferred = call.preferred, !preferred.contains(used) else { return nil }
        let now: Instant = clock.now()
        let slow: EndpointSet = call.view.table.active(among: preferred).subset { route in
            switch call.view.router.state(of: route)?.standing(at: now) {
            case .ejected(.slow, _)?, .halfOpen(.slow, _)?: true
            default: false
            }
        }
        return slow.isEmpty ? nil : slow
    }

    /// Keeps later keys away from a token host whose key has failed a call that another make might have served.
    func noteLimitation(_ error: CallError, of keys: [KeySource]) {
        guard
            error.failure == .missingMechanism
                || error.reply.map({ CKR.mayShowLackOfCapability($0.returnValue) }) == true
        else { return }
        for case .session(let key) in keys {
            guard case .generated = key.recipe.withLock({ $0 }) else { continue }
            let hosts: [String] = key.placements.withLock { Array($0.keys) }
            generations.withLock { $0.limitedHosts.formUnion(hosts) }
        }
    }

    /// The route of the newest key without a package, if new keys should be able to meet that key.
    private func neighbour(for call: ProviderCall) -> Int? {
        let (host, limited): (String?, Set<String>) = generations.withLock {
            ($0.preferredHost(), $0.limitedHosts)
        }
        guard let host, let route = call.view.endpoints.firstIndex(where: { $0.name == host }),
            call.view.table.endpoint(of: route).combinesKeys
        else { return nil }
        return limited.contains(host) && generators(for: call)?.contains(route) == false ? nil : route
    }

    /// A key need not be generated beside an unpackaged one if it can be sent there later. It would otherwise be
    /// limited to the mechanisms of whichever HSM has stood in during an outage.
    private func firstChoice(for call: ProviderCall, beside neighbour: Int?) -> EndpointSet? {
        guard let route = neighbour else { return generators(for: call) }
        let table: RouteTable = call.view.table
        guard table.endpoint(of: route).importsKeys, let best = generators(for: call), !best.contains(route),
            !best.intersection(packagingRoutes(for: call)).isEmpty
        else { return EndpointSet(route) }
        return best
    }

    /// The routes to the HSMs whose latest such key had a package, or that have not generated one yet.
    private func packagingRoutes(for call: ProviderCall) -> EndpointSet {
        guard let mechanism = call.mechanism?.mechanism,
            let history = generations.withLock({ $0.packaging[mechanism.type] })
        else { return call.eligibleRoutes }
        let now: Instant = clock.now()
        return call.eligibleRoutes.subset {
            history.mayPackage(
                call.view.table.endpoint(of: $0), isCostly: mechanism.searchesForPrimes, at: now)
        }
    }

    /// The routes that may package such a key. The key has to reach the oldest make, or adding an HSM could break a
    /// call that has worked, so it is generated there if it cannot be sent there. Nil if all routes are alike.
    private func generators(for call: ProviderCall) -> EndpointSet? {
        let table: RouteTable = call.view.table
        // Waiting for a token host that is not ready would be worse than a key with fewer mechanisms.
        let eligible: EndpointSet = table.active(among: call.eligibleRoutes)
        let packaging: EndpointSet = eligible.intersection(packagingRoutes(for: call))
        let oldest: (routes: EndpointSet, importsKeys: Bool) = table.oldestMake(among: eligible)
        let best: EndpointSet = packaging.isEmpty || !oldest.importsKeys ? oldest.routes : packaging
        return best == eligible ? nil : best
    }

    private func generate(_ generation: KeyGeneration, by call: ProviderCall, awaitsPackage: Bool = true)
        throws(Refusal) -> GeneratedKey
    {
        var made: [SessionObject] = []
        do throws(Refusal) {
            for template in generation.templates {
                made.append(try addObject(owner: call.session, recipe: .generated(template: template)))
            }
            let done = try request(generation, by: call, awaitsPackage: awaitsPackage)
            try place(made, done, of: call.view)
            var isPackaged: Bool = false
            if case .packaged(_, _, let packages) = done.reply.body {
                for (object, sealed) in zip(made, packages) {
                    object.recipe.withLock { $0 = .restore(sealed, template: $0.template) }
                }
                made[0].publicComponents.withLock { $0 = done.reply.publicKey }
                isPackaged = true
            }
            let (mechanism, now): (UInt64, Instant) = (generation.mechanism.type, clock.now())
            let hsm: Directory.Endpoint = call.view.table.endpoint(of: done.route)
            generations.withLock { history in
                history.packaging[mechanism, default: PackagingHistory()].note(
                    hsm, isPackaged: isPackaged, at: now)
            }
            return (made, done.route, isPackaged)
        } catch {
            for object in made { _ = objects.remove(object.handle) }
            throw error
        }
    }

    /// A token host defers the request if it cannot package a key at the moment. A key without a package is accepted
    /// only when all HSMs have done that.
    private func request(_ generation: KeyGeneration, by call: ProviderCall, awaitsPackage: Bool)
        throws(Refusal) -> CompletedCall
    {
        var mayDefer: Bool = awaitsPackage
        while !generation.mechanism.generatesDomainParameters {
            do throws(Refusal) {
                return try perform(call) { [mayDefer] _ in .generatePackaged(generation, mayDefer: mayDefer) }
            } catch {
                // Older token hosts do not know packages.
                if error == .unsupported { break }
                guard error.failure == .deferred, awaitsPackage else { throw error }
                mayDefer = waitForPackaging(
                    of: generation.mechanism.type, on: call.view.endpoints.map { $0.name })
            }
        }
        return try perform(call) { _ in generation.operation }
    }

    /// Pauses, unless the application has waited long enough.
    private func waitForPackaging(of mechanism: UInt64, on hosts: [String]) -> Bool {
        let now = clock.now()
        let end: Instant = generations.withLock { history in
            var end: Instant = now + Self.packagePatience
            if let wait = history.wait, wait.hosts == hosts { end = wait.until }
            if history.packaging[mechanism]?.beginWait() == true {
                end = max(end, now + Self.renewedPatience)
            }
            history.wait = (end, hosts)
            return end
        }
        if now < end { clock.sleep(nanoseconds: CallLimits.pollPause.upperBound.wholeNanoseconds) }
        return now < end
    }
}
