import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// The catalog's keys and objects as the API lists them. A key pair is one item.

struct KeyInventory {
    let catalog: Catalog

    func page(_ query: KeyListQuery, in slot: SlotNumber?) -> KeyListPage {
        var found: [(id: UInt64, item: () -> InventoryItem)] = []
        let search = query.search?.lowercased()
        func offer(
            _ id: UInt64, _ partition: SlotNumber, _ label: String, state: String = "",
            _ item: @escaping () -> InventoryItem
        ) {
            guard slot ?? partition == partition, query.label ?? label == label,
                query.ids?.contains(id) != false,
                query.after.map({ id > $0 }) ?? true,
                search.map({ text in
                    [label.lowercased(), "\(id)"].contains { $0.contains(text) } || state.hasPrefix(text)
                }) ?? true
            else { return }
            found.append((id, item))
        }
        for key in catalog.keys.values
        where query.includesLifecycle ? catalog.listsState(of: key) : key.isInInventory {
            offer(
                key.number, key.partition, Self.label(key),
                state: key.isQuarantined ? "quarantined" : key.keyState.rawValue
            ) {
                var item = item(key)
                if query.includesLifecycle { item.lifecycle = catalog.lifecycle(of: key) }
                return item
            }
        }
        for object in query.includesAll ? catalog.otherObjects : [] {
            offer(object.number, object.partition, Self.label(object.attributes)) { item(object) }
        }
        found.sort { $0.id < $1.id }
        var page = KeyListPage(keys: found.prefix(query.limit).map { $0.item() })
        if found.count > query.limit { page.next = page.keys.last?.id }
        return page
    }

    func item(named name: KeySelector) throws(ManagementError) -> InventoryItem {
        var query = KeyListQuery(includesAll: true)
        query.ids = [try catalog.match(name, among: .inventory).number]
        guard let item = page(query, in: nil).keys.first else {
            throw ManagementError(.keyUnknown, detail: "'\(name.key.quotable)' is not in the inventory.")
        }
        return item
    }

    func item(_ key: ManagedKey) -> InventoryItem {
        let kind =
            key.application.map { $0.kind?.isPair == true ? "private-key" : "secret-key" } ?? "master-key"
        var item = item(key.number, key.owner, kind, key.requestedAttributes, key.createdAt)
        item.label = Self.label(key)
        item.state = key.keyState.rawValue
        item.creator = item.creator ?? catalog.history(of: key).first?.cause?.actor
        switch key.kind {
        case .master(_, let algorithm, _):
            item.type = algorithm.rawValue
            if key.template == nil { item.ckaID = key.generated.map { Hex.encode($0.identity.bytes) } }
        case .application(let application):
            let half = PublicKeyInfo(application.publicAttributes)
            (item.type, item.publicKey) = (half?.type ?? Self.secretType(application), half?.pem)
        }
        (item.exportable, item.singleReplica) = (
            key.isExportable(in: catalog.partitions), key.isUnexportable && key.replicas.count < 2
        )
        item.replicas = key.replicas.sorted { $0.key < $1.key }.map { endpoint, replica in
            ReplicaStatus(
                endpoint: endpoint, verified: replica.isVerified,
                verifiedAt: Timestamp.text(secondsSince1970: replica.verifiedAt), error: replica.problem)
        }
        item.useCounts = (catalog.keyUse[key.operation] ?? []).sorted { $0.user < $1.user }.map {
            UserUseCount(
                user: $0.user, count: $0.count, lastUsedAt: Timestamp.text(secondsSince1970: $0.lastUsedAt))
        }
        item.lastUsedAt = item.useCounts.map(\.lastUsedAt).max()
        return item
    }

    private func item(_ object: ApplicationObject) -> InventoryItem {
        let kind =
            switch object.attributes.number(CKA.CLASS) {
            case CKO.DATA: "data"
            case CKO.CERTIFICATE: "certificate"
            default: "public-key"
            }
        var item = item(object.number, object.owner, kind, object.attributes, object.createdAt)
        let half = PublicKeyInfo(object.attributes)
        (item.type, item.publicKey) = (half?.type, half?.pem)
        if kind == "certificate",
            let key = SubjectPublicKey(certificate: object.attributes.value(CKA.VALUE) ?? [])
        {
            item.publicKey = PublicKeyInfo.pem(der: key.der)
        }
        return item
    }

    private func item(
        _ id: UInt64, _ owner: ObjectOwner?, _ kind: String, _ attributes: [ObjectAttribute],
        _ createdAt: Int64
    ) -> InventoryItem {
        var item = InventoryItem(
            id: id, partition: catalog.partitions.name(of: owner?.partition ?? Partition.defaultSlot),
            label: Self.label(attributes),
            kind: kind, createdAt: Timestamp.text(secondsSince1970: createdAt))
        item.creator = owner?.creator
        if let identifier = attributes.value(CKA.ID), !identifier.isEmpty {
            item.ckaID = Hex.encode(identifier)
        }
        item.uses = ApplicationKeyUse.allCases.filter { attributes.flag($0.attribute) }.map(\.rawValue)
        return item
    }

    private static func secretType(_ key: ApplicationKey) -> String {
        switch key.kind {
        case .tripleDES: KeyAlgorithm.desEDE3.rawValue
        case .twoKeyTripleDES: KeyAlgorithm.desEDE2.rawValue
        default: "\(key.kind == .aes ? "aes" : "generic")" + (key.secretBytes.map { "\($0 * 8)" } ?? "")
        }
    }

    private static func label(_ key: ManagedKey) -> String {
        key.application == nil ? key.label : key.applicationLabel
    }

    private static func label(_ attributes: [ObjectAttribute]) -> String {
        String(decoding: attributes.value(CKA.LABEL) ?? [], as: UTF8.self)
    }
}
