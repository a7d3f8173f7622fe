internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// Generated session keys. The token host returns an opaque package with each key, from which any other token host can
// restore it. A key that the HSM cannot wrap has no package and exists on one token host only.

/// What earlier key generations of this application have shown.
struct GenerationHistory {
    /// The token host with the keys that have no package. New keys go there too, so that they can be used together.
    var preferredHost: String?
    /// When the application stops waiting for the cluster's storage key. It waits once.
    var waitsUntil: Instant?
}

extension Library {
    private static let storageKeyPatience = Duration.seconds(5)

    /// Generates a secret key, or a key pair with the public key first.
    func generateSessionKey(
        _ flat: FlatMechanism, public publicTemplate: [WireAttribute]?, _ template: [WireAttribute],
        _ session: Session, in view: DirectoryView
    ) throws(Refusal) -> [SessionObject] {
        guard flat.key == nil else { throw .parameter }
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
                generations.withLock { $0.preferredHost = view.endpoints[done.endpoint].name }
                network.retain(view.routes[done.endpoint])
            }
            return made
        } catch {
            for object in made { _ = objects.remove(object.handle) }
            throw error
        }
    }

    private func generate(
        _ generation: KeyGeneration, _ session: Session, in view: DirectoryView
    ) throws(Refusal) -> Performed {
        var wantsPackage = !generation.mechanism.givesParameters
        while true {
            let history = generations.withLock { $0 }
            let now = network.now()
            let mayDefer = wantsPackage && (history.waitsUntil.map { now < $0 } ?? true)
            let operation =
                wantsPackage ? .generatePackaged(generation, mayDefer: mayDefer) : generation.operation
            do throws(Refusal) {
                let done = try perform(
                    session: session.handle, in: view, sources: [],
                    using: FlatMechanism(mechanism: generation.mechanism),
                    preferring: view.endpoints.firstIndex { $0.name == history.preferredHost }.map {
                        EndpointSet($0)
                    }
                ) { _ in operation }
                guard mayDefer, case .none = done.reply.body else { return done }
                generations.withLock { $0.waitsUntil = $0.waitsUntil ?? now + Self.storageKeyPatience }
                network.sleep(nanoseconds: ProviderLimits.clusterPauseNanoseconds.longest)
            } catch {
                // Older token hosts do not know packages.
                guard wantsPackage, error == .unsupported else { throw error }
                wantsPackage = false
            }
        }
    }
}
