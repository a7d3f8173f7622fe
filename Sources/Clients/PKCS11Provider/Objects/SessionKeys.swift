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
    /// When the application stops waiting for an HSM that can package its keys. It waits once.
    var waitsUntil: Instant?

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
        return unpackaged.last?.host
    }
}

extension Library {
    private static let packagePatience = Duration.seconds(5)

    /// Generates a secret key, or a key pair with the public key first.
    func generateSessionKey(
        _ flat: FlatMechanism, public publicTemplate: [WireAttribute]?, _ template: [WireAttribute],
        _ session: Session, in view: DirectoryView
    ) throws(Refusal) -> [SessionObject] {
        guard flat.sources.isEmpty else { throw .parameter }
        let generation = KeyGeneration(flat.mechanism, publicTemplate: publicTemplate, template: template)
        var made: [SessionObject] = []
        do throws(Refusal) {
            for template in generation.templates {
                made.append(try addObject(owner: session.handle, recipe: .generated(template: template)))
            }
            let done = try generate(generation, session, in: view)
            try place(made, done, of: view)
            if case .packaged(_, _, let packages) = done.reply.body {
                for (object, sealed) in zip(made, packages) {
                    object.recipe.withLock { $0 = .restore(sealed, template: $0.template) }
                }
            } else {
                let host = view.endpoints[done.route].name
                generations.withLock { history in for key in made { history.noteUnpackaged(key, on: host) } }
                transport.retain(view.routes[done.route])
            }
            return made
        } catch {
            for object in made { _ = objects.remove(object.handle) }
            throw error
        }
    }

    /// A token host defers the request if it cannot package a key at the moment. A key without a package is accepted
    /// only when all HSMs have done that.
    private func generate(
        _ generation: KeyGeneration, _ session: Session, in view: DirectoryView
    ) throws(Refusal) -> CompletedCall {
        let host = generations.withLock { $0.preferredHost() }
        let preferred = view.endpoints.firstIndex { $0.name == host }.map { EndpointSet($0) }
        let call: ProviderCall = ProviderCall(
            session: session.handle, view: view, mechanism: FlatMechanism(mechanism: generation.mechanism),
            preferred: preferred)
        var mayDefer: Bool = true
        while !generation.mechanism.generatesDomainParameters {
            do throws(Refusal) {
                return try perform(call) { [mayDefer] _ in .generatePackaged(generation, mayDefer: mayDefer) }
            } catch {
                // Older token hosts do not know packages.
                if error == .unsupported { break }
                guard error.failure == .deferred else { throw error }
                mayDefer = waitForPackaging()
            }
        }
        return try perform(call) { _ in generation.operation }
    }

    /// Pauses, unless the application has waited long enough.
    private func waitForPackaging() -> Bool {
        let now = clock.now()
        let end = generations.withLock { history in
            let end = history.waitsUntil ?? now + Self.packagePatience
            history.waitsUntil = end
            return end
        }
        if now < end { clock.sleep(nanoseconds: CallLimits.pollPause.upperBound.wholeNanoseconds) }
        return now < end
    }
}
