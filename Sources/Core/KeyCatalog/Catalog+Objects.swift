import ClusterModel

// Token objects of applications. A key goes through the same saga as a master key, under a number and a label of the
// cluster's own; what the application calls it stands in the catalog only, so that renaming needs no token.
// Certificates, public keys and data are rows of the catalog. Giving a key up for good turns its objects into orphans,
// which the reconciler destroys.

/// What goes with an `ObjectRequest` into the log.
package struct ObjectOrder: Hashable, Sendable, Codable {
    /// The client's request: asking again finds what it made.
    package var requestID: RequestID
    /// A fresh identifier, for a key.
    package var operation: OperationID
    /// How many verified replicas a key needs before it becomes usable.
    package var minimumReplicas: Int
    /// How many replicas of a key stay wrappable.
    package var repairSources: Int
    /// Seconds since 1970.
    package var createdAt: Int64
    /// Nil until all members support partitions, and for the cluster's own keys.
    package var owner: ObjectOwner?
    /// The command version that the key needs, if older nodes reject it.
    package var version: UInt64?
    /// For an adoption: the objects below this number have been compared with the original.
    package var comparedBelow: UInt64?
    /// The `TokenAdoption` whose approval covers this object.
    package var adoption: RequestID?

    package init(
        requestID: RequestID, operation: OperationID, minimumReplicas: Int, repairSources: Int,
        createdAt: Int64
    ) {
        self.requestID = requestID
        self.operation = operation
        self.minimumReplicas = minimumReplicas
        self.repairSources = repairSources
        self.createdAt = createdAt
    }
}

extension ManagedKey {
    /// The number of the public half of an application's pair.
    package var publicNumber: UInt64 { number + 1 }

    /// CKA_LABEL as applications see it.
    package var applicationLabel: String {
        String(decoding: application?.template.value(CKA.LABEL) ?? [], as: UTF8.self)
    }

    /// Why it was given up when an application has destroyed it.
    static let destroyed = "destroyed by an application"

    /// True when an application has destroyed it: then its objects are removed from the tokens, and nothing is amiss.
    package var isDestroyed: Bool { state == .failed(reason: Self.destroyed) }

    /// True when applications may see the secret key or the private half.
    package var isShown: Bool { application != nil && state == .usable && !isDeleted && !isInternal }

    /// True when applications may see the public half.
    package var isPublicHalfShown: Bool {
        guard let application, application.publicTemplate != nil, !isInternal else { return false }
        return state != .pending && !application.publicAttributes.isEmpty
    }
}

extension ManagedKey {
    /// The record stays, so that its objects are known wherever they turn up; it gets small.
    mutating func giveUp(because reason: String) {
        state = .failed(reason: reason)
        replicas = [:]
        application?.template = []
    }
}

extension Catalog {
    /// The keys of the CMS by label number, without those of applications.
    package var masterKeysInOrder: [ManagedKey] { Array(keysInOrder(among: keyIndex.masterKeys)) }

    /// The same keys with their algorithms and uses.
    package var masterKeys: [MasterKey] { masterKeysInOrder.compactMap(\.master) }

    /// The application objects that are no keys of tokens, by number.
    package var objectsInOrder: [ApplicationObject] { objects.values.sorted { $0.number < $1.number } }

    mutating func apply(
        _ request: ObjectRequest, _ order: ObjectOrder, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        switch request {
        case .generate(let key): return try beginObject(key, order, importedCheckValue: nil, &changes)
        case .create(let attributes): return try createObject(attributes, order, &changes)
        case .change(let number, let attributes):
            try admit(request, of: order.owner)
            return try changeObject(number, attributes, &changes)
        case .destroy(let number):
            try admit(request, of: order.owner)
            return try destroyObject(number, at: order.createdAt, &changes)
        // The node that is asked turns it into a command with the wrapped key's check value.
        case .keep: throw .objectRefused(.secret)
        }
    }

    mutating func takeNumbers(_ changes: inout [RowChange]) throws(CatalogRefusal) -> UInt64 {
        let inUse = objects.count + keyIndex.shown
        guard inUse < ApplicationObjectLimits.objects else {
            throw .tooManyObjects(ApplicationObjectLimits.objects)
        }
        let number = counters.nextObjectNumber ?? ApplicationObjectLimits.firstNumber
        counters.nextObjectNumber = number + 2
        storeCounters(&changes)
        return number
    }

    mutating func beginObject(
        _ application: ApplicationKey, _ order: ObjectOrder, importedCheckValue: String?,
        _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        if let existing = key(ofRequest: order.requestID) {
            // Its templates may have been changed since; what it is has not.
            guard existing.application?.mechanism == application.mechanism,
                existing.importedCheckValue == importedCheckValue,
                existing.partition == order.owner?.partition ?? Partition.defaultSlot
            else {
                throw .requestConflict(order.requestID)
            }
            return .key(existing)
        }
        guard keys[order.operation] == nil, isUnused(order.requestID) else {
            throw .requestConflict(order.requestID)
        }
        if let problem = application.problem(beforeVersion16: order.version == nil) {
            throw .objectRefused(problem)
        }
        try admit(.generate(application), of: order.owner)
        let group = try copyGroup(
            for: application.origin, in: order.owner?.partition ?? Partition.defaultSlot,
            publicKey: application.publicAttributes)
        var key = ManagedKey(
            operation: order.operation, requestID: order.requestID,
            number: try takeNumbers(&changes), kind: .application(application), comment: "",
            createdAt: order.createdAt, minimumReplicas: order.minimumReplicas,
            repairSources: order.repairSources, state: .pending, attempts: [], replicas: [:])
        key.importedCheckValue = importedCheckValue
        assign(&key, to: order.owner)
        if order.owner != nil { notePartitionSupport(&changes) }
        if importedCheckValue == nil { key.application?.publicAttributes = [] }
        store(new: &key, from: application.origin, in: group, &changes)
        return .key(key)
    }

    private func isUnused(_ requestID: RequestID) -> Bool {
        !keyStores.values.contains { $0.requestID == requestID }
            && objectIndex.numbers[requestID] == nil && keyRequests[requestID] == nil
    }

    mutating func createObject(
        _ attributes: [ObjectAttribute], _ order: ObjectOrder, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        if let existing = objectIndex.numbers[order.requestID].flatMap({ objects[$0] }) {
            return .object(existing)
        }
        guard isUnused(order.requestID) else { throw .requestConflict(order.requestID) }
        if let problem = ApplicationObject.problem(attributes) { throw .objectRefused(problem) }
        if attributes.flag(CKA.PRIVATE), order.version != NativeRequest.version {
            throw .objectRefused(.secret)
        }
        guard order.version != nil || ObjectRequest.create(attributes).createdKind?.commandVersion == nil
        else {
            throw .objectRefused(.value)
        }
        try admit(.create(attributes), of: order.owner)
        var object = ApplicationObject(
            number: try takeNumbers(&changes), requestID: order.requestID, attributes: attributes,
            createdAt: order.createdAt)
        object.owner = order.owner
        store(object, &changes)
        return .object(object)
    }

    /// The key of which an application sees a half, or all, under this number.
    func shownKey(_ number: UInt64) -> (key: ManagedKey, isPublicHalf: Bool)? {
        for key in [number, number &- 1].compactMap({ keyIndex.shownKeys[$0].flatMap { keys[$0] } }) {
            if key.number == number, key.isShown { return (key, false) }
            if key.publicNumber == number, key.isPublicHalfShown { return (key, true) }
        }
        return nil
    }

    private mutating func changeObject(
        _ number: UInt64, _ attributes: [ObjectAttribute], _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        if let problem = ApplicationObject.problem(ofChange: attributes) { throw .objectRefused(problem) }
        func changed(_ old: [ObjectAttribute], by attributes: [ObjectAttribute]) throws(CatalogRefusal)
            -> [ObjectAttribute]
        {
            guard attributes.allSatisfy({ !$0.isPermission || $0.value == [0] || old.flag($0.type) }) else {
                throw .partition(.permissionAdded)
            }
            var new = old
            for attribute in attributes { new.set(attribute) }
            guard ApplicationObject.isWithinBounds(new) else { throw .objectRefused(.tooLarge) }
            return new
        }
        if var object = objects[number] {
            object.attributes = try changed(object.attributes, by: attributes)
            store(object, &changes)
            return .done
        }
        guard let (shown, isPublicHalf) = shownKey(number), let application = shown.application else {
            throw .objectUnknown(number)
        }
        var key = shown
        if isPublicHalf {
            key.application?.publicTemplate = try changed(application.publicTemplate ?? [], by: attributes)
        } else {
            key.application?.template = try changed(
                application.template, by: attributes.filter { !$0.isPermission })
            for permission in attributes where permission.isPermission {
                try key.application?.restrict(permission)
            }
            key.recordFormerLabel(of: shown)
        }
        store(key, &changes)
        return .done
    }

    mutating func destroyObject(
        _ number: UInt64, at time: Int64, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        if let object = objects.removeValue(forKey: number) {
            objectIndex.replace(object, with: nil, row: nil)
            changes.append(Table.objects.deletion(of: "\(number)"))
            return .done
        }
        guard let (shown, isPublicHalf) = shownKey(number) else { throw .objectUnknown(number) }
        var key = shown
        if isPublicHalf {
            if key.state == .usable, key.isDeleted || recovery.policy.deletionDelaySeconds > 0 {
                key.updateLifecycle { $0.publicTemplate = shown.application?.publicTemplate }
            }
            key.application?.publicTemplate = nil
        } else if recovery.settings != nil {
            try destroy(key, at: time, &changes)
            return .done
        } else {
            key.giveUp(because: ManagedKey.destroyed)
        }
        if !key.isPublicHalfShown, key.state != .usable { key.application?.publicAttributes = [] }
        store(key, &changes)
        return .done
    }

    func checkBounds(_ attributes: [ObjectAttribute]) throws(CatalogRefusal) {
        guard ApplicationObject.isWithinBounds(attributes) else { throw .objectRefused(.tooLarge) }
    }

    mutating func recordPublicHalf(
        _ operation: OperationID, _ attributes: [ObjectAttribute], _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        guard var key = keys[operation] else { throw .operationUnknown(operation) }
        key.application?.publicAttributes = attributes
        store(key, &changes)
        return .key(key)
    }

    mutating func store(_ record: ApplicationObject, _ changes: inout [RowChange]) {
        let change: RowChange = Table.objects.row("\(record.number)", record)
        objectIndex.replace(
            objects.updateValue(record, forKey: record.number), with: record, row: change.value)
        changes.append(change)
    }
}
