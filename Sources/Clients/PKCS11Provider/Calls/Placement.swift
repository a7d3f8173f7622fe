internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// A session object exists on the token hosts where it has been needed. Before a request goes to another host, the
// object and everything that it was made from are created there, one request each.

/// Whether a token host has the keys of a request.
enum Placement {
    /// Their references on that host.
    case complete([ObjectReference])
    /// The next object to create, and the operation that does it.
    case missing(SessionObject, Operation)
    /// A key does not exist there, and cannot be created.
    case impossible
}

extension Library {
    /// - Parameter used: The objects for which the call has to call `endUse`.
    func placement(
        of sources: [KeySource], on endpoint: Int, of view: DirectoryView, used: inout [SessionObject]
    ) -> Placement {
        var references: [ObjectReference] = []
        for source in sources {
            switch source {
            case .token(let number):
                guard let reference = view.reference(to: number, on: endpoint) else { return .impossible }
                references.append(reference)
            case .session(let object):
                if !used.contains(where: { $0 === object }) {
                    object.beginUse()
                    used.append(object)
                }
                let name = view.endpoints[endpoint].name
                if let reference = object.placements.withLock({ $0[name] }) {
                    references.append(reference)
                    continue
                }
                let recipe = object.recipe(under: view)
                let inputs = placement(of: recipe.sources, on: endpoint, of: view, used: &used)
                guard case .complete(let known) = inputs else { return inputs }
                guard let operation = recipe.operation(known) else { return .impossible }
                readKeys.noteUse(of: object)
                noteTouch(endpoint, of: view, by: object.owner)
                return .missing(object, operation)
            }
        }
        return .complete(references)
    }

    /// Remembers that an endpoint holds something of a session.
    func noteTouch(_ endpoint: Int, of view: DirectoryView, by session: UInt64) {
        view.endpoints[endpoint].needsLogout.store(true, ordering: .relaxed)
        _ = sessions[session]?.touched.withLock { $0.insert(view.endpoints[endpoint].name) }
    }
}

extension DirectoryView {
    /// The endpoints on which all session objects among the keys stand already; none when there are no
    /// session objects.
    func placed(_ sources: [KeySource]) -> EndpointSet {
        var placed: EndpointSet?
        for source in sources {
            guard case .session(let object) = source else { continue }
            let names = object.placements.withLock { $0 }
            var here = EndpointSet()
            for position in usable where names[endpoints[position].name] != nil { here.insert(position) }
            placed = placed?.intersection(here) ?? here
        }
        return placed ?? EndpointSet()
    }

    /// The routes that have all of these keys or can create them, in service or not.
    func holders(of keys: [KeySource]) -> EndpointSet {
        keys.reduce(EndpointSet(first: table.routes.count)) { $0.intersection(holders(of: $1)) }
    }

    /// Keeps later calls with such keys away from an HSM that has proved to lack the mechanism which creates them.
    func noteMissingMechanism(of object: SessionObject, on route: Int, at now: Instant) {
        guard let (creation, base) = refusableCreation(by: object.recipe.withLock { $0 }) else { return }
        table.noteMissing(creation, variant(of: base), on: route, at: now)
    }

    /// The operation of a recipe and its first key. Nil unless some HSM is expected to refuse its mechanism.
    private func refusableCreation(by recipe: Recipe) -> (Operation, base: KeySource)? {
        guard table.hasRefusals(of: recipe.mechanism?.routingNumber), let base = recipe.sources.first
        else { return nil }
        return recipe.operation(ObjectReference.placeholders(recipe.sources.count)).map { ($0, base) }
    }

    private func holders(of key: KeySource) -> EndpointSet {
        switch key {
        case .token(let number): return holders(of: number)
        case .session(let object):
            let recipe: Recipe = object.recipe.withLock { $0 }
            if case .generated = recipe { return placed([key]) }
            var creators: EndpointSet = holders(of: recipe.sources)
                .subtracting(routes(lackingKeyTypeOf: recipe.template))
            if let mechanism = recipe.mechanism {
                creators = creators.intersection(
                    isRedefined(mechanism) ? EndpointSet() : table.routes(offering: mechanism.routingNumber))
            }
            if let (creation, base) = refusableCreation(by: recipe) {
                let isCompared: Bool = if case .derive = recipe { checksMasterKey([base]) } else { false }
                creators = table.narrowing(
                    creators,
                    without: table.routes(ruledOutFor: creation, variant(of: base), isCompared: isCompared))
            }
            return usable.subtracting(creators).isEmpty ? creators : creators.union(placed([key]))
        }
    }
}

extension KeySource {
    /// Makes the next request to this token host create the key again, together with the keys that it comes from.
    func forget(on endpoint: Endpoint) {
        guard case .session(let object) = self else { return }
        // Only the link may have failed, so the last copy of a key that cannot be recreated is kept.
        let isReplaceable: Bool = object.canBeRemade
        object.placements.withLock { if isReplaceable || $0.count > 1 { $0[endpoint.name] = nil } }
        for source in object.recipe.withLock({ $0.sources }) { source.forget(on: endpoint) }
    }
}
