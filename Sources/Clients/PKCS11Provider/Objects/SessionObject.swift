internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// A session object lives in one token host, and dies with it. So the provider remembers how it was made: a derived key
// is derived again, an unwrapped one unwrapped again, on whichever endpoint it is needed next. A generated key is
// restored from its package; see SessionKeys.swift.

/// A key as an operation names it.
enum KeySource: Sendable {
    /// A key of the cluster, by its number.
    case token(UInt64)
    case session(SessionObject)
}

/// How to make a session object. Its template is what is known of the object's attributes.
enum Recipe: Sendable {
    case derive(base: KeySource, FlatMechanism, template: [WireAttribute])
    case unwrap(unwrappingKey: KeySource, FlatMechanism, wrapped: [UInt8], template: [WireAttribute])
    case create(template: [WireAttribute])
    case copy(KeySource, template: [WireAttribute])
    /// A generated key with its package.
    case restore([UInt8], template: [WireAttribute])
    /// A generated key without a package: it exists on one token host only.
    case generated(template: [WireAttribute])

    var sources: [KeySource] {
        switch self {
        case .derive(let base, let mechanism, _): [base] + mechanism.sources
        case .unwrap(let unwrappingKey, let mechanism, _, _): [unwrappingKey] + mechanism.sources
        case .copy(let source, _): [source]
        case .create, .restore, .generated: []
        }
    }

    /// What makes it, where that takes a mechanism.
    var mechanism: FlatMechanism? {
        switch self {
        case .derive(_, let mechanism, _), .unwrap(_, let mechanism, _, _): mechanism
        case .create, .copy, .restore, .generated: nil
        }
    }

    /// What the application asked for, and has changed since.
    var template: [WireAttribute] {
        get {
            switch self {
            case .derive(_, _, let template), .unwrap(_, _, _, let template), .create(let template),
                .copy(_, let template), .restore(_, let template), .generated(let template):
                template
            }
        }
        set {
            switch self {
            case .derive(let base, let mechanism, _):
                self = .derive(base: base, mechanism, template: newValue)
            case .unwrap(let key, let mechanism, let wrapped, _):
                self = .unwrap(unwrappingKey: key, mechanism, wrapped: wrapped, template: newValue)
            case .create: self = .create(template: newValue)
            case .copy(let source, _): self = .copy(source, template: newValue)
            case .restore(let sealed, _): self = .restore(sealed, template: newValue)
            case .generated: self = .generated(template: newValue)
            }
        }
    }

    /// The operation that makes the object, given what the sources are called there.
    func operation(_ references: [ObjectReference]) -> Operation? {
        switch self {
        case .derive(_, let mechanism, let template):
            .derive(base: references[0], mechanism.wire(references.dropFirst()), template: template)
        case .unwrap(_, let mechanism, let wrapped, let template):
            .unwrap(
                unwrappingKey: references[0], mechanism.wire(references.dropFirst()), wrapped: wrapped,
                template: template)
        case .create(let template): .createObject(template: template)
        // The HSM may hold the original with another CKA_PRIVATE, which the cluster has adapted to some make.
        case .copy(.session(let original), let template) where original.isPrivate == template.isPrivate():
            .copyObject(references[0], template: template.filter { $0.type != UInt64(CKA_PRIVATE) })
        case .copy(_, let template): .copyObject(references[0], template: template)
        case .restore(let sealed, _): .restore(sealed)
        case .generated: nil
        }
    }
}

/// A mechanism whose parameter may name keys, which have other names on each endpoint.
struct FlatMechanism: Sendable {
    var mechanism: WireMechanism
    /// The keys in the parameter.
    var sources: [KeySource] = []
    /// For a vendor mechanism, the digest of the definition under which it was read; 0 if it had none.
    var definition: UInt64?
    /// The output fields of the parameter in the application's memory.
    var outputs: [(address: UInt, count: Int)] = []
    /// Set if only HSMs that do not have the cluster's padding of CKM_AES_KEY_WRAP_PAD may get the call.
    var padding: OtherPadding?

    /// The number under which the route table knows the HSMs that have it.
    var routingNumber: UInt64 { padding?.routingNumber ?? mechanism.type }

    func wire(_ references: ArraySlice<ObjectReference>) -> WireMechanism {
        guard !sources.isEmpty else { return mechanism }
        var named = mechanism
        named.values?.keys = Array(references.prefix(sources.count))
        return named
    }
}

/// A session object of this application.
final class SessionObject: Sendable {
    /// An object that was created on a token host and has not been destroyed.
    struct Copy {
        var endpoint: Endpoint
        var reference: ObjectReference
        /// It was given up after a failure, and another has taken its place.
        var isReplaced: Bool = false
    }

    /// Replaces a weak reference, which the Windows build (Embedded Swift) lacks.
    final class Lifetime: Sendable {
        fileprivate let ended = Atomic<Bool>(false)
        var hasEnded: Bool { ended.load(ordering: .relaxed) }
    }

    /// Threads that fail over together each create a copy and may still use it, so only the oldest ones are destroyed.
    private static let copiesPerEndpoint = 64

    let lifetime = Lifetime()
    let handle: UInt64
    /// The session that made it: it dies with that one.
    let owner: UInt64
    let isPrivate: Bool
    /// The changes made since are part of it.
    let recipe: Mutex<Recipe>
    /// The cluster's defaults when it was first created on a token host.
    let firstDefaults: Mutex<TemplateDefaults> = Mutex(TemplateDefaults())
    /// What it is called on the endpoints where it stands, by their names.
    let placements = Mutex<[String: ObjectReference]>([:])
    /// Oldest first. Includes those that `placements` has lost after a failure, because they may still exist.
    private let copies = Mutex<[Copy]>([])
    /// The calls that may be using a copy.
    private let calls: Atomic<Int> = Atomic(0)
    /// Spares the usual call the lock on `copies`.
    private let hasReplacedCopies: Atomic<Bool> = Atomic(false)
    /// CKA_VALUE of a key that was derived only to be read; see ReadKeys.swift.
    let value = Mutex<[UInt8]?>(nil)
    /// The components of a generated public key, which cannot change.
    let publicComponents: Mutex<[ObjectAttribute]> = Mutex([])
    /// Set when a source of the recipe is destroyed and cannot be recreated.
    let hasLostSource = Atomic(false)
    /// Set while the last HSM that was given its package could not decrypt it. That HSM or the one that generated the
    /// key has miscalculated.
    let isPackageDisputed = Atomic(false)

    init(handle: UInt64, owner: UInt64, recipe: Recipe) {
        self.handle = handle
        self.owner = owner
        self.recipe = Mutex(recipe)
        isPrivate = recipe.template.isPrivate()
    }

    deinit {
        lifetime.ended.store(true, ordering: .relaxed)
        recipe.withLock { $0.wipe() }
        forgetValue()
        // A recipe or an operation may have recreated the object after the application destroyed it.
        for copy in removeCopies() { release(copy) }
    }

    /// Records a new copy, which later requests to that token host use.
    func place(_ reference: ObjectReference, on endpoint: Endpoint) {
        let surplus: Copy? = copies.withLock { copies in
            if placements.withLock({ $0.updateValue(reference, forKey: endpoint.name) }) == nil {
                for index in copies.indices where copies[index].endpoint === endpoint {
                    copies[index].isReplaced = true
                    hasReplacedCopies.store(true, ordering: .relaxed)
                }
            }
            copies.append(Copy(endpoint: endpoint, reference: reference))
            let here = copies.indices.filter { copies[$0].endpoint === endpoint }
            return here.count > Self.copiesPerEndpoint ? copies.remove(at: here[0]) : nil
        }
        if let surplus { release(surplus) }
    }

    /// Call before reading `placements` for a request.
    func beginUse() { calls.add(1, ordering: .sequentiallyConsistent) }

    /// Returns the replaced copies once no call can be using them. The caller has them destroyed, because the object
    /// for a token's public key would otherwise keep them until the application ends.
    func endUse() -> [Copy] {
        calls.subtract(1, ordering: .sequentiallyConsistent)
        guard hasReplacedCopies.load(ordering: .relaxed) else { return [] }
        return copies.withLock { copies in
            guard calls.load(ordering: .sequentiallyConsistent) == 0 else { return [] }
            hasReplacedCopies.store(false, ordering: .relaxed)
            defer { copies.removeAll { $0.isReplaced } }
            return copies.filter { $0.isReplaced }
        }
    }

    /// Forgets all copies but those in use on the named token hosts. The caller has them destroyed.
    func removeCopies(except kept: [String] = []) -> [Copy] {
        copies.withLock { copies in
            let remaining: [String: ObjectReference] = placements.withLock { placements in
                placements = placements.filter { kept.contains($0.key) }
                return placements
            }
            let removed = copies.filter { remaining[$0.endpoint.name] != $0.reference }
            copies.removeAll { remaining[$0.endpoint.name] != $0.reference }
            return removed
        }
    }

    private func release(_ copy: Copy) {
        copy.endpoint.enqueue(Untold(operation: .destroyObject(copy.reference), session: owner))
    }

    /// True when it can be made anew on an endpoint where it does not stand.
    var canBeRemade: Bool {
        guard !hasLostSource.load(ordering: .relaxed) else { return false }
        return recipe.withLock { recipe in
            if case .generated = recipe { return false }
            return recipe.sources.allSatisfy { source in
                guard case .session(let object) = source else { return true }
                return object.canBeRemade
            }
        }
    }

    /// Whether it, or an object that it was made from, has lost a source.
    var dependsOnLostSource: Bool {
        for case .session(let source) in recipe.withLock({ $0.sources }) where source.dependsOnLostSource {
            return true
        }
        return hasLostSource.load(ordering: .relaxed)
    }
}
