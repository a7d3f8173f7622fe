// Applies the commands of adoptions and hand-overs.

import ClusterModel

extension Catalog {
    mutating func apply(_ command: MigrationCommand, _ changes: inout [RowChange]) throws(CatalogRefusal)
        -> CatalogOutcome
    {
        switch command {
        case .beginAdoption(let name, let adoption):
            var endpoint: EndpointRecord = try presentEndpoint(name)
            try demandRoom(in: adoption.partition)
            endpoint.adoption = adoption
            store(endpoint, &changes)
        case .adoptObject(let attributes, let order, let name):
            if objectIndex.numbers[order.requestID] == nil {
                try admitAdoption(of: attributes, from: name, order)
            }
            guard case .object(var object) = try createObject(attributes, order, &changes) else { break }
            object.isAdopted = true
            store(object, &changes)
            return .object(object)
        case .updateKey(let operation, let attributes, _): try update(operation, attributes, &changes)
        case .updateObject(let number, let attributes, _):
            guard var object = objects[number] else { throw .objectUnknown(number) }
            for attribute in updatable(attributes, of: object) { object.attributes.update(attribute) }
            try checkBounds(object.attributes)
            object.isAdopted = true
            store(object, &changes)
        case .setOriginal(let operation, let source):
            _ = try presentEndpoint(source.endpoint)
            guard var key = keys[operation] else { throw .operationUnknown(operation) }
            guard key.hasLostAllReplicas else { break }
            key.adopted = source
            key.application?.isSingleReplica = nil
            if key.replicas[source.endpoint] == nil {
                key.replicas[source.endpoint] = ManagedKey.Replica(
                    isVerified: false, isExtractable: false, verifiedAt: 0, problem: "not copied yet")
            }
            store(key, &changes)
        case .markUnexportable(let operation): markUnexportable(operation, &changes)
        case .beginHandOver(let name, let handOver, let definition, let requestID):
            try begin(handOver, to: name, definition, requestID, &changes)
        case .beginErasure(let name):
            for path in try pathsBeingHandedOver(name) {
                guard var endpoint = endpoints[path] else { continue }
                endpoint.handOver?.isErasing = true
                store(endpoint, &changes)
                for var key in keysInOrder where key.replicas[path] != nil {
                    key.replicas[path] = nil
                    store(key, &changes)
                }
            }
        case .finishHandOver(let name):
            guard endpoints[name]?.withdrawal != .removed else { break }
            guard endpoints[name]?.handOver?.isErasing == true else { throw Self.noHandOver(name) }
            for path in try pathsBeingHandedOver(name) {
                _ = try remove(path, true, &changes)
                guard var removed = endpoints[path] else { continue }
                removed.reason = HandOver.finishedReason
                store(removed, &changes)
            }
        }
        return .done
    }

    // MARK: Adoption

    /// Rejects an object that its approval does not cover, or that a concurrent request has adopted.
    func admitAdoption(of attributes: [ObjectAttribute], from name: EndpointName, _ order: ObjectOrder)
        throws(CatalogRefusal)
    {
        let slot: SlotNumber = order.owner?.partition ?? Partition.defaultSlot
        if let id = order.adoption {
            guard let adoption = endpoints[name]?.adoption, adoption.id == id, adoption.partition == slot,
                adoption.actor == order.owner?.creator, order.createdAt < adoption.expiresAt
            else {
                throw .rule(
                    .conflict, "This adoption of \(name) has expired, or another one has replaced it.",
                    "Run 'hsmcluster endpoints adopt' again.")
            }
        }
        guard let start = order.comparedBelow else { return }
        let wanted: ForeignObject = ForeignObject(attributes)
        let numbers = stride(
            from: max(start, ApplicationObjectLimits.firstNumber), to: nextObjectNumber, by: 2)
        let newerKeys: [ManagedKey] =
            pendingKeys.filter { $0.number >= start } + numbers.compactMap { shownKey($0)?.key }
        let newer: [[ObjectAttribute]] =
            newerKeys.filter { $0.partition == slot }.compactMap(\.application?.template)
            + numbers.compactMap { objects[$0] }.filter { $0.partition == slot }.map(\.attributes)
        guard newer.contains(where: { ForeignObject($0) == wanted }) else { return }
        throw .rule(
            .conflict, "Another request has just created an object with this label and CKA_ID.",
            "Repeat the command, which compares the two.")
    }

    package var nextObjectNumber: UInt64 { counters.nextObjectNumber ?? ApplicationObjectLimits.firstNumber }

    /// Those of an original's attributes that an adopted key can still take. It gains no use, loses no restriction, and
    /// does not regain an export that its application has given up.
    package func updatable(_ attributes: [ObjectAttribute], of key: ManagedKey) -> [ObjectAttribute] {
        guard key.adopted != nil, key.state == .usable else { return [] }
        return attributes.filter { attribute in
            switch attribute.type {
            case CKA.SUBJECT, CKA.START_DATE, CKA.END_DATE, CKA.PUBLIC_KEY_INFO: true
            // Earlier versions showed the cluster's own CKA_ID for a master key, and did not carry these uses.
            case CKA.ID: key.application == nil && key.template == nil
            case CKA.SIGN_RECOVER where attribute.value != [0]:
                key.application.map { $0.template.value(CKA.SENSITIVE) != nil && $0.removedUses == nil }
                    ?? false
            case CKA.ENCRYPT...CKA.DERIVE: attribute.value == [0] && key.application != nil
            case CKA.EXTRACTABLE where attribute.value == [0]: key.application?.isExportable == true
            case CKA.EXTRACTABLE:
                key.application?.template.flag(CKA.EXTRACTABLE) == false && !key.sources.isEmpty
                    && key.sealing == nil && partitions[key.partition]?.allowsExport == true
            default: attribute.isHistory
            }
        }
    }

    /// The same for a certificate, a public key or a data object, whose value and privacy stay as they are.
    package func updatable(_ attributes: [ObjectAttribute], of object: ApplicationObject) -> [ObjectAttribute]
    {
        let objectClass: UInt64 = object.attributes.number(CKA.CLASS) ?? CKO.DATA
        let fixed: [UInt64] =
            [CKA.CLASS, CKA.KEY_TYPE, CKA.CERTIFICATE_TYPE, CKA.VALUE] + ApplicationKey.Kind.publicComponents
        return attributes.filter { attribute in
            switch attribute.type {
            case CKA.PRIVATE: attribute.value != [0] && objectClass != CKO.DATA
            case CKA.TRUSTED: objectClass == CKO.CERTIFICATE
            case CKA.MODIFIABLE...CKA.DESTROYABLE: attribute.value == [0]
            default:
                !fixed.contains(attribute.type)
                    && ObjectAttribute.portableTypes(ofClass: objectClass, keyType: nil).contains(
                        attribute.type)
            }
        }
    }

    private mutating func update(
        _ operation: OperationID, _ attributes: [ObjectAttribute], _ changes: inout [RowChange]
    ) throws(CatalogRefusal) {
        guard var key = keys[operation] else { throw .operationUnknown(operation) }
        let accepted: [ObjectAttribute] = updatable(attributes, of: key)
        var template: [ObjectAttribute] = key.application?.template ?? key.requestedAttributes
        if key.application == nil, key.template == nil {
            template.set(ObjectAttribute(CKA.ID, key.generated?.identity.bytes ?? []))
        }
        for attribute in accepted {
            if attribute.isPermission, attribute.value == [0] {
                try key.application?.restrict(attribute)
            } else {
                template.update(attribute)
            }
        }
        try checkBounds(template)
        if key.application == nil { key.template = template } else { key.application?.template = template }
        if accepted.flag(CKA.EXTRACTABLE) {
            assign(&key, to: key.owner ?? ObjectOwner(partition: key.partition))
        }
        store(key, &changes)
    }

    // MARK: Hand-over

    private static func noHandOver(_ name: EndpointName) -> CatalogRefusal {
        .rule(
            .conflict, "No hand-over of \(name) is at this step.",
            "Run 'hsmcluster endpoints hand-over' again.")
    }

    /// All paths to a shared store lead to the token that is handed over.
    private func pathsBeingHandedOver(_ name: EndpointName) throws(CatalogRefusal) -> [EndpointName] {
        guard endpoints[name]?.handOver != nil else { throw Self.noHandOver(name) }
        let paths: [EndpointName] = [name] + otherPaths(of: name)
        if let other = paths.first(where: { endpoints[$0]?.handOver == nil }) { throw Self.noHandOver(other) }
        return paths
    }

    private mutating func begin(
        _ handOver: HandOver, to name: EndpointName, _ definition: EndpointDefinition?,
        _ requestID: RequestID,
        _ changes: inout [RowChange]
    ) throws(CatalogRefusal) {
        try demandRoom(in: handOver.partition)
        guard endpoints[name]?.handOver.map({ $0.partition == handOver.partition && !$0.isErasing }) != false
        else {
            throw .rule(
                .conflict, "Another hand-over of \(name) is under way.",
                "Finish it, or abandon it with 'hsmcluster endpoints enable \(name)'.")
        }
        if let definition, endpoints[name]?.handOver == nil || endpoints[name]?.definition != definition {
            _ = try add(name, definition, requestID, &changes)
        } else if endpoints[name]?.withdrawal == .removed {
            _ = try enable(name, &changes)
        }
        guard endpoints[name]?.takesPart == true else { throw .endpointUnknown(name) }
        for path in [name] + otherPaths(of: name) {
            _ = try drain(path, &changes)
            guard var endpoint = endpoints[path] else { continue }
            (endpoint.handOver, endpoint.reason) = (handOver, "being handed over to an application")
            store(endpoint, &changes)
        }
    }
}

extension Catalog {
    /// The endpoint with whose hand-over the key's last replica has left the cluster. That is no fault.
    package func recipient(of key: ManagedKey) -> EndpointName? {
        guard key.hasLostAllReplicas, !key.isInternal,
            let last: KeyEvent = history(of: key).last(where: { $0.kind == .detached || $0.kind == .lost }),
            last.kind == .detached, let endpoint: EndpointRecord = endpoints[EndpointName(last.subject)],
            endpoint.reason == HandOver.finishedReason || endpoint.handOver?.isErasing == true
        else { return nil }
        return endpoint.name
    }
}

extension ManagedKey {
    package var hasLostAllReplicas: Bool { state == .usable && sealed == nil && verifiedEndpoints.isEmpty }

    /// A token cannot enforce a suspension or a compromise, and applications do not see the other keys.
    package var canBeHandedOver: Bool {
        isInInventory && isFactoryKey != true && (keyState == .active || keyState == .deactivated)
    }
}

extension [ObjectAttribute] {
    /// Sets an attribute without spending room on a default value.
    fileprivate mutating func update(_ attribute: ObjectAttribute) {
        if attribute.isDefault { removeAll { $0.type == attribute.type } } else { set(attribute) }
    }
}
