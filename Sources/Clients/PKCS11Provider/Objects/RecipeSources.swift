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
        let snapshot = SessionObject(
            handle: object.handle, owner: object.owner, recipe: object.recipe.withLock { $0 })
        forEachReachableObject { $0.recipe.withLock { $0.replace(object, with: snapshot) } }
    }

    /// Call after removing the objects of a closed session. Those that recipes still use are recreated on demand.
    func retainSources(ofClosedSession session: UInt64) {
        forEachReachableObject { dependent in
            for case .session(let source) in dependent.recipe.withLock({ $0.sources })
            where source.owner == session {
                let retained = SessionObject(
                    handle: source.handle, owner: dependent.owner, recipe: source.recipe.withLock { $0 })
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
        let end = clock.now().nanoseconds + ProviderLimits.clusterNanoseconds
        var crashes = 0
        for route in view.router.ranked(view.usable.intersection(view.able(key)))
        where crashes < RoutedCall.crashLimit {
            for object in dependents {
                let until = min(end, clock.now().nanoseconds + ProviderLimits.clusterExchangeNanoseconds)
                do throws(Refusal) {
                    _ = try reference(to: .session(object), on: route, of: view, until: until)
                } catch {
                    if error.isCrash { crashes += 1 }
                    break
                }
            }
        }
    }

    /// Call after changing an object on one token host. Other copies are destroyed where they can be recreated, and
    /// changed where they cannot.
    func updateCopies(
        of object: SessionObject, with template: [WireAttribute], except changed: Int, in view: DirectoryView
    ) {
        let recreatable: EndpointSet = object.recipe.withLock { $0.sources }.reduce(view.usable) {
            $0.intersection(view.able($1))
        }
        var kept: [String] = [view.endpoints[changed].name]
        for route in view.placed([.session(object)]).subtracting(recreatable) where route != changed {
            let name = view.endpoints[route].name
            guard let reference = object.placements.withLock({ $0[name] }) else { continue }
            let reply = try? exchange(
                .setAttributes(reference, template: template), session: object.owner, with: route, of: view,
                until: clock.now().nanoseconds + view.router.settings.hedgeAfter.wholeNanoseconds)
            if reply?.returnValue == CKR.OK { kept.append(name) }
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
