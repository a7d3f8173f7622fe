// Lists the keys on a token at a constant number of calls. One search returns the handles of all token objects, and
// attributes are read only for handles that are new. A few known objects are read again in each scan, master keys
// first, because a label can change and a module can reuse a handle.

import ClusterModel
import PKCS11

/// The token objects by handle. An entry is dropped when `HandleRegistry` reports a change. The handles are never used
/// to compute with an object or to change it.
struct Inventory {
    struct Entry {
        var objectClass: ObjectClass?
        /// Nil if the label or CKA_ID is longer than the cluster accepts.
        var object: KeyObject?
        /// Orders the reads.
        var sequence = 0
        /// If this is set, `object` is the replica that the reference stands for.
        var reference: OriginalReference?

        func isListed(labelPrefix: String) -> Bool {
            guard let label = object?.label, !label.hasPrefix(TrialRun.label) else { return false }
            return objectClass == .secretKey && label.hasPrefix(labelPrefix)
                || (objectClass == .secretKey || objectClass == .privateKey)
                    && label.hasPrefix(ObjectLabel.prefix)
        }

        /// The name as an application has set it.
        var name: ForeignObject? {
            guard let object, let objectClass else { return nil }
            return ForeignObject(
                objectClass: UInt64(objectClass.rawValue),
                name: ForeignKey(label: DecoratedLabel.withoutSuffix(object.label), identity: object.identity)
            )
        }

        var isMasterKey: Bool { object?.label.hasPrefix(KeyLabel.prefix) == true }
    }

    /// Reads per scan of an unchanged token.
    static let routineReads = 3
    /// More new objects than this are read within the budget instead of at once.
    static let promptReads = 256
    /// For more new objects than this, searches by class take fewer calls than reading each object's class.
    static let classifiedReads = 8
    /// How long one request may read; it must end well within the node's call deadline.
    static let slice = Duration.seconds(2)
    /// How long a token is read without a budget after many objects have appeared.
    static let warmUp = Duration.seconds(6)

    private static let origin = ContinuousClock.now
    static var now: Duration { origin.duration(to: .now) }

    var entries: [ObjectHandle: Entry] = [:]
    /// Unread handles that are read as soon as possible, and those that wait for the budget.
    var recent: Set<ObjectHandle> = []
    var backlog: Set<ObjectHandle> = []
    /// The probable class of unread objects. It only selects the attributes of the first read, which removes it.
    var classes: [ObjectHandle: ObjectClass] = [:]
    var warmUpLeft = Duration.zero
    var reads = 0
    /// The last list that was sent, from which the next update is computed.
    var reported: [ObjectHandle: KeyObject] = [:]
    var revision = UInt64.random(in: 0 ... .max)
    /// The latest ones, oldest first.
    var listings: [CompleteListing] = []

    /// The keys whose originals were missing at the end of the current scan.
    var brokenReferences: Set<[UInt8]> = []

    var unread: Int { recent.count + backlog.count }

    func nextRoutineRead(prefersMasterKey: Bool) -> ObjectHandle? {
        if prefersMasterKey, let master = Self.oldest(entries.filter(\.value.isMasterKey)) { return master }
        return recent.first ?? backlog.first ?? Self.oldest(entries)
    }

    private static func oldest(_ entries: [ObjectHandle: Entry]) -> ObjectHandle? {
        entries.min { $0.value.sequence < $1.value.sequence }?.key
    }

    /// The keys with the cluster's labels, and other secret keys whose CKA_ID has the cluster's form: a supplier's key
    /// can have any label. Of those, none is listed whose CKA_ID is listed already. It could be a copy that an operator
    /// made, which the leader would destroy as a duplicate. The same holds for a reference to an original.
    private var keys: [ObjectHandle: KeyObject] {
        var keys = entries.compactMapValues {
            $0.isListed(labelPrefix: KeyLabel.prefix) && $0.reference == nil ? $0.object : nil
        }
        let others = entries.filter { handle, entry in
            keys[handle] == nil && entry.objectClass == .secretKey
                && entry.object.flatMap { KeyIdentity(bytes: $0.identity) } != nil
                && (entry.reference == nil || !brokenReferences.contains(entry.object?.identity ?? []))
        }
        guard !others.isEmpty else { return keys }
        var identities = Set(keys.values.map(\.identity))
        for (handle, entry) in others.sorted(by: { $0.key.number < $1.key.number }) {
            if let object = entry.object, identities.insert(object.identity).inserted {
                keys[handle] = object
            }
        }
        return keys
    }

    mutating func update(for query: InventoryQuery) -> InventoryUpdate {
        var update: InventoryUpdate = update(since: query.revision)
        guard let known = query.nativeKeysDigest else { return update }
        let keys: [ForeignObject] = entries.values.compactMap(\.name).filter {
            $0.hasSecret && !$0.name.label.hasPrefix(ForeignObject.reservedPrefix)
        }
        let digest: UInt64 = keys.reduce(0) { $0 &+ UInt64(truncatingIfNeeded: $1.hashValue) }
        if digest != known { (update.nativeKeys, update.nativeKeysDigest) = (keys, digest) }
        return update
    }

    mutating func update(since known: UInt64?) -> InventoryUpdate {
        let current = keys
        let base = known == revision ? reported : nil
        revision &+= 1
        reported = current
        return InventoryUpdate(
            revision: revision, removed: base?.filter { current[$0.key] != $0.value }.map(\.value),
            added: current.filter { base?[$0.key] != $0.value }.map(\.value), unread: unread)
    }
}

extension TokenOperator {
    /// One step of the incremental scan.
    func inventory(_ query: InventoryQuery) throws -> InventoryUpdate {
        try cache.inventory.withLock { inventory in
            let end = Inventory.now + Inventory.slice
            try list(&inventory)
            for label in query.labels {
                try search(Template { $0[.label] = label }, &inventory) { $0.label == label }
            }
            for identity in query.identities {
                try search(Template { $0[.id] = identity }, &inventory) { $0.identity == identity }
            }
            try read(Array(inventory.recent), &inventory, until: end)
            // An unread object may be a replica with an alternative CKA_ID.
            for identity in query.identities where inventory.unread > 0 {
                guard !inventory.entries.values.contains(where: { $0.object?.identity == identity }) else {
                    continue
                }
                let reference: [UInt8] = OriginalReference.identifier(of: identity)
                for identifier in ReplicaIdentifier.alternatives(to: identity) + [reference]
                where Inventory.now < end {
                    try search(Template { $0[.id] = identifier }, &inventory) { _ in false }
                }
            }
            // A client may be waiting for a search.
            if query.labels.isEmpty || query.revision == nil { try warmUp(&inventory, until: end) }
            for turn in 0..<Inventory.routineReads {
                guard let handle = inventory.nextRoutineRead(prefersMasterKey: turn == 0) else { break }
                try read(handle, &inventory)
            }
            checkReferences(&inventory, confirming: query.identities, until: end)
            return inventory.update(for: query)
        }
    }

    /// Follows the references whose original is no longer listed with its handle, and those that the leader is about
    /// to give up.
    private func checkReferences(
        _ inventory: inout Inventory, confirming doubted: [[UInt8]], until end: Duration
    ) {
        let references: [Inventory.Entry] = inventory.entries.values.filter { $0.reference != nil }
        guard !references.isEmpty else { return }
        var listed: [ForeignKey: [UInt]] = [:]
        for (handle, entry) in inventory.entries {
            if let name = entry.name, name.hasSecret { listed[name.name, default: []].append(handle.number) }
        }
        for entry in references where Inventory.now < end {
            guard let identity = entry.object?.identity, let target = entry.reference else { continue }
            let name: ForeignKey = ForeignKey(
                label: DecoratedLabel.withoutSuffix(target.original.label), identity: target.original.identity
            )
            let isDoubtful: Bool = cache.originals.withLock { originals in
                switch (originals[identity], listed[name] ?? []) {
                case (.missing?, _): return doubted.contains(identity)
                case (.at(let handle)?, let handles):
                    return inventory.unread == 0 && !handles.contains(handle)
                case (nil, let handles):
                    // Proving every original at each start would keep a large and distant HSM busy for minutes.
                    originals[identity] = handles.first.map { .at($0) }
                    return inventory.unread == 0 && handles.isEmpty
                }
            }
            // An error leaves the reference as it was, and does not keep the other keys from being reported.
            if isDoubtful, let original = try? referencedOriginal(of: identity, target.objectClass) {
                try? read(ObjectHandle(number: original.number), &inventory)
            }
        }
        inventory.brokenReferences = cache.originals.withLock { Set($0.filter { $0.value == .missing }.keys) }
    }

    /// The secret keys whose label starts with `labelPrefix`, and the secret and private keys of applications.
    func scan(labelPrefix: String) throws -> [KeyObject] {
        try allObjects().filter { $0.isListed(labelPrefix: labelPrefix) }.compactMap(\.object)
    }

    /// Every token object. On a large and distant token this fails as busy, and the next call continues.
    func allObjects() throws -> [Inventory.Entry] {
        try cache.inventory.withLock { inventory in
            let start = Inventory.now
            try list(&inventory)
            let known = inventory.entries.sorted { $0.value.sequence < $1.value.sequence }.map(\.key)
            var invalid: [ObjectHandle] = try read(
                Array(inventory.recent.union(inventory.backlog)), &inventory,
                until: Inventory.now + Inventory.slice)
            if inventory.unread == 0 {
                invalid += try read(known, &inventory, until: start + Inventory.slice / 2)
            }
            if !invalid.isEmpty {
                try list(&inventory)
                try read(Array(inventory.recent), &inventory, until: Inventory.now + Inventory.slice / 2)
            }
            guard inventory.unread == 0 else {
                throw EndpointFailure(
                    .busy,
                    detail:
                        "\(inventory.unread) objects on the token have not been read yet; repeat the command to continue"
                )
            }
            return inventory.entries.sorted { $0.key.number < $1.key.number }.map(\.value)
        }
    }

    func list(_ inventory: inout Inventory) throws {
        let end: Duration = Inventory.now + Inventory.slice / 2
        let handles = Set(
            try session.findObjects(
                matching: Template { $0[.token] = true }, limit: ObjectLimits.scanned + 1,
                batch: ObjectLimits.listed))
        // Half a list would look like lost keys.
        guard handles.count <= ObjectLimits.scanned else {
            throw EndpointFailure(
                .invalidRequest, detail: "scan: the token has more than \(ObjectLimits.scanned) objects")
        }
        let modified = session.registry.takeChanges()
        if modified == nil { inventory = Inventory() }
        inventory.entries = inventory.entries.filter {
            handles.contains($0.key) && modified?.contains($0.key.number) != true
        }
        inventory.backlog.formIntersection(handles)
        inventory.recent = handles.subtracting(inventory.entries.keys).subtracting(inventory.backlog)
        inventory.classes = inventory.classes.filter {
            handles.contains($0.key) && modified?.contains($0.key.number) != true
        }
        try classify(&inventory, until: end)
        guard inventory.recent.count > Inventory.promptReads else { return }
        inventory.backlog.formUnion(inventory.recent)
        inventory.recent = []
        inventory.warmUpLeft = Inventory.warmUp
    }

    private func classify(_ inventory: inout Inventory, until end: Duration) throws {
        var unknown: Set<ObjectHandle> = inventory.recent.subtracting(inventory.classes.keys)
        for objectClass in [ObjectClass.secretKey, .privateKey, .publicKey, .certificate]
        where unknown.count > Inventory.classifiedReads && Inventory.now < end {
            let found: [ObjectHandle]? = try unlessPolicyRefuses {
                try session.findObjects(
                    matching: Template { ($0[.token], $0[.objectClass]) = (true, objectClass) },
                    limit: ObjectLimits.scanned, batch: ObjectLimits.listed)
            }
            for handle in found ?? [] where unknown.remove(handle) != nil {
                inventory.classes[handle] = objectClass
            }
        }
        for handle in unknown { inventory.classes[handle] = .data }
    }

    private func warmUp(_ inventory: inout Inventory, until end: Duration) throws {
        guard inventory.warmUpLeft > .zero else { return }
        let start = Inventory.now
        let end = min(end, start + inventory.warmUpLeft)
        try read(Array(inventory.backlog), &inventory, until: end)
        inventory.warmUpLeft -= Inventory.now - start
    }

    /// Reads the objects that match now, and those that matched when they were last read.
    private func search(
        _ template: Template, _ inventory: inout Inventory, matched: @escaping (KeyObject) -> Bool
    )
        throws
    {
        var template = template
        template[.token] = true
        let found = try session.findObjects(matching: template, limit: ObjectLimits.duplicates)
        let former = inventory.entries.filter { $0.value.object.map(matched) == true }.keys
        for handle in Set(found + former.prefix(ObjectLimits.duplicates)) { try read(handle, &inventory) }
    }

    /// Returns the handles that were invalid. Their objects are gone, or have other handles by now.
    @discardableResult
    func read(_ handles: [ObjectHandle], _ inventory: inout Inventory, until end: Duration? = nil) throws
        -> [ObjectHandle]
    {
        var invalid: [ObjectHandle] = []
        for handle in handles {
            if let end, Inventory.now >= end { break }
            try read(handle, &inventory)
            if inventory.entries[handle] == nil { invalid.append(handle) }
        }
        return invalid
    }

    private func read(_ handle: ObjectHandle, _ inventory: inout Inventory) throws {
        let expected: ObjectClass? =
            inventory.classes.removeValue(forKey: handle) ?? inventory.entries[handle]?.objectClass
        inventory.entries[handle] = try entry(of: handle, expected: expected)
        inventory.reads += 1
        inventory.entries[handle]?.sequence = inventory.reads
        inventory.recent.remove(handle)
        inventory.backlog.remove(handle)
    }

    /// Nil if the object no longer exists.
    private func entry(of handle: ObjectHandle, expected: ObjectClass?) throws -> Inventory.Entry? {
        func wanted(_ objectClass: ObjectClass?) -> [SizedAttribute] {
            // A data object has only those that every object has.
            let shape: ObjectShape = ObjectShape(
                objectClass.flatMap { $0.rawValue <= CKO.SECRET_KEY ? $0 : nil } ?? .data)
            return ObjectLimits.inventoried.filter { shape.mayHave($0.type) }
        }
        var attributes: Template
        do {
            attributes = try session.attributes(of: handle, sized: wanted(expected))
            if wanted(attributes[.objectClass]).count > wanted(expected).count {
                attributes = try session.attributes(of: handle, sized: wanted(attributes[.objectClass]))
            }
        } catch {
            if error.returnValue == .objectHandleInvalid { return nil }
            if error.isTransient { throw error }
            // The handle may have passed to an object of another class.
            let objectClass = try session.attribute(.objectClass, of: handle)
            guard objectClass == .secretKey || objectClass == .privateKey else {
                return Inventory.Entry(objectClass: objectClass)
            }
            attributes = try session.attributes(of: handle, wanted(objectClass).map(\.type))
        }
        var entry = Inventory.Entry(objectClass: attributes[.objectClass])
        if let identity: [UInt8] = attributes[.id].flatMap(OriginalReference.identity(of:)),
            let reference: OriginalReference = attributes[.label].flatMap(OriginalReference.init(label:)),
            reference.replicaLabel.utf8.count <= EndpointLimits.attributeBytes
        {
            entry.reference = reference
            entry.object = KeyObject(
                label: reference.replicaLabel, identity: identity, algorithm: nil, isSensitive: true,
                isExtractable: false)
            return entry
        }
        note(attributes[.id] ?? [], isInUse: true)
        let (label, identity) = (
            attributes[.label] ?? "", ReplicaIdentifier.identity(of: attributes[.id] ?? [])
        )
        guard max(label.utf8.count, identity.count) <= EndpointLimits.attributeBytes else { return entry }
        entry.object = KeyObject(
            label: ReplicaLabel.original(label), identity: identity, algorithm: attributes.algorithm,
            isSensitive: attributes[.sensitive] ?? false, isExtractable: attributes[.extractable] ?? true)
        return entry
    }
}

extension ObjectLimits {
    /// Handles per C_FindObjects call when the whole token is listed.
    fileprivate static let listed = 32_768
    fileprivate static let inventoried: [(type: AttributeType, length: Int)] = [
        (AttributeKey<ObjectClass>.objectClass.type, MemoryLayout<UInt>.size),
        (AttributeKey<String>.label.type, EndpointLimits.attributeBytes),
        (AttributeKey<[UInt8]>.id.type, EndpointLimits.attributeBytes),
        (AttributeKey<KeyType>.keyType.type, MemoryLayout<UInt>.size),
        (AttributeKey<Bool>.sensitive.type, 1), (AttributeKey<Bool>.extractable.type, 1),
        (AttributeKey<UInt>.valueLength.type, MemoryLayout<UInt>.size),
    ]
}
