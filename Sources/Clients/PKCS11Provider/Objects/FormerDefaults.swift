// The cluster's template defaults change when its oldest HSM is removed. A session key that is created again afterwards
// must not lose the protection or the uses that the former defaults have given it.

internal import CCryptoki
internal import ClusterModel
internal import OperationWire
internal import Synchronization

extension SessionObject {
    /// The recipe that creates this same object under the defaults of the directory.
    func recipe(under view: DirectoryView) -> Recipe {
        let current: TemplateDefaults = view.directory.templateDefaults
        let former: TemplateDefaults = firstDefaults.withLock { first in
            if first.rows.isEmpty { first = current }
            return first
        }
        var recipe: Recipe = recipe.withLock { $0 }
        guard former != current, let origin = recipe.origin else { return recipe }
        let named: [ObjectAttribute] = TemplateDefaults.relevantTypes.compactMap { type in
            recipe.template.bytes(CK_ATTRIBUTE_TYPE(type)).map { ObjectAttribute(type, $0) }
        }
        let kept: [ObjectAttribute] = former.additions(
            to: named, origin, by: recipe.mechanism?.mechanism.type, despite: current)
        // SoftHSM rejects what follows CKA_MODIFIABLE false.
        recipe.template = kept.map { WireAttribute($0.type, bytes: $0.value) } + recipe.template
        return recipe
    }

    /// An object that is created like this one is now, whatever becomes of this one.
    func snapshot(owner: UInt64) -> SessionObject {
        let snapshot: SessionObject = SessionObject(
            handle: handle, owner: owner, recipe: recipe.withLock { $0 })
        let defaults: TemplateDefaults = firstDefaults.withLock { $0 }
        snapshot.firstDefaults.withLock { $0 = defaults }
        return snapshot
    }
}

extension Recipe {
    /// Nil if the object takes its attributes from another object or from a package.
    var origin: TemplateDefaults.Origin? {
        switch self {
        case .create: .created
        case .unwrap: .unwrapped
        case .derive(.session(let base), _, _) where base.requested({ $0.bool(CKA_SENSITIVE) }) == false:
            .derivedFromReadable
        case .derive: .derived
        case .copy, .restore, .generated: nil
        }
    }
}
