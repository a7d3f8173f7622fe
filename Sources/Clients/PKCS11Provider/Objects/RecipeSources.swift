internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// On a token, a derived, unwrapped or copied key is independent of its source. Here the source is needed again whenever
// the key is recreated on another token host, so later changes to the source must not reach the key's recipe.

extension Library {
    /// Call before changing an object's attributes. Recipes that use it get a snapshot of it instead.
    func detachDependents(of object: SessionObject) {
        guard object.canBeRemade else { return }
        let snapshot = object.snapshot(owner: object.owner)
        forEachReachableObject { $0.recipe.withLock { $0.replace(object, with: snapshot) } }
    }

    /// Call before changing an object's attributes. The default of CKA_DECRYPT can depend on CKA_WRAP, so a key that
    /// is recreated from its changed template could gain or lose that use.
    /// - Returns: What the template of the recipe has to name from now on.
    func defaults(of object: SessionObject, affectedBy changes: [WireAttribute], in view: DirectoryView)
        throws(Refusal) -> [WireAttribute]
    {
        let recipe: Recipe = object.recipe.withLock { $0 }
        guard recipe.origin != nil, let wraps = changes.bool(CKA_WRAP),
            wraps != (recipe.template.bool(CKA_WRAP) == true),
            (recipe.template + changes).bool(CKA_DECRYPT) == nil,
            case .value(let bytes)? = try attributes(
                of: object, [CKA.DECRYPT], session: object.owner, in: view
            ).first
        else { return [] }
        // Only a key with both uses or neither differs from what such a default would give.
        return bytes == [wraps ? 1 : 0] ? [WireAttribute(CKA.DECRYPT, bytes: bytes)] : []
    }

    /// Call after removing the objects of a closed session. Those that recipes still use are recreated on demand.
    func retainSources(ofClosedSession session: UInt64) {
        forEachReachableObject { dependent in
            for case .session(let source) in dependent.recipe.withLock({ $0.sources })
            where source.owner == session {
                let retained = source.snapshot(owner: dependent.owner)
                dependent.recipe.withLock { $0.replace(source, with: retained) }
            }
        }
    }

    /// Call before destroying a key or changing a session key. If the key cannot be recreated, neither can the keys
    /// made from it afterwards, so they are created now on every token host that responds.
    func placeDependents(of key: KeySource, in view: DirectoryView) {
        if case .session(let object) = key, !object.dependsOnLostSource { return }
        var dependents: [SessionObject] = []
        forEachReachableObject { object in
            if object.recipe.withLock({ $0.sources }).contains(where: { $0.isSame(as: key) }) {
                dependents.append(object)
            }
        }
        for object in dependents { object.hasLostSource.store(true, ordering: .relaxed) }
        let end: Instant = clock.now() + CallLimits.change
        var crashes: CrashCount = CrashCount()
        for route in view.router.ranked(ProviderCall(view: view, keys: [key]).eligibleRoutes) {
            for object in dependents where !view.placed([.session(object)]).contains(route) {
                var (call, plan): (ProviderCall, SingleRequest) = object.creation(in: view)
                let now: Instant = clock.now()
                call = call.bound(
                    to: route, within: min(end - now, ProviderLimits.changeRequestTimeout), from: now)
                call.crashes = crashes
                defer { crashes = call.crashes }
                guard let done = try? run(&call, &plan) else { break }
                try? place([object], done, of: view)
            }
        }
    }

    /// Call after changing an object on one token host. Other copies are destroyed where they can be recreated, and
    /// changed where they cannot.
    func updateCopies(
        of object: SessionObject, with template: [WireAttribute], except changed: Int, in view: DirectoryView
    ) {
        let recreatable: EndpointSet = view.holders(of: object.recipe.withLock { $0.sources })
        var kept: [String] = [view.endpoints[changed].name]
        for route in view.placed([.session(object)]).subtracting(recreatable) where route != changed {
            let name = view.endpoints[route].name
            guard let reference = object.placements.withLock({ $0[name] }) else { continue }
            let call: ProviderCall = ProviderCall(session: object.owner, view: view)
                .bound(to: route, within: view.router.settings.hedgeAfter, from: clock.now())
            if (try? perform(call) { _ in .setAttributes(reference, template: template) }) != nil {
                kept.append(name)
            }
        }
        destroyCopies(of: object, except: kept, in: view)
    }

    /// Visits the application's objects, and after each one the sources of its recipe.
    private func forEachReachableObject(_ visit: (SessionObject) -> Void) {
        var pending = objects.all().map { $0.1 }
        // Holds the objects, so that no identifier is reused meanwhile.
        var visited: [ObjectIdentifier: SessionObject] = [:]
        while let object = pending.popLast() {
            guard visited.updateValue(object, forKey: ObjectIdentifier(object)) == nil else { continue }
            visit(object)
            for case .session(let source) in object.recipe.withLock({ $0.sources }) { pending.append(source) }
        }
    }
}

extension KeySource {
    fileprivate func isSame(as other: KeySource) -> Bool {
        switch (self, other) {
        case (.token(let left), .token(let right)): left == right
        case (.session(let left), .session(let right)): left === right
        default: false
        }
    }
}

extension Recipe {
    fileprivate mutating func replace(_ old: SessionObject, with new: SessionObject) {
        func replaced(_ source: KeySource) -> KeySource {
            source.isSame(as: .session(old)) ? .session(new) : source
        }
        switch self {
        case .derive(let base, var mechanism, let template):
            mechanism.sources = mechanism.sources.map(replaced)
            self = .derive(base: replaced(base), mechanism, template: template)
        case .unwrap(let key, var mechanism, let wrapped, let template):
            mechanism.sources = mechanism.sources.map(replaced)
            self = .unwrap(unwrappingKey: replaced(key), mechanism, wrapped: wrapped, template: template)
        case .copy(let source, let template): self = .copy(replaced(source), template: template)
        case .create, .restore, .generated: break
        }
    }
}
