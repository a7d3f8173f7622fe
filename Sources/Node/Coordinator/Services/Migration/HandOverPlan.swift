// Decides from the names of the objects whether a token can be handed over. The application that gets it must find each
// name of its partition once, and no key that is not its own. Values and attributes are compared object by object.

import ClusterModel
import KeyCatalog
import ManagementModel
import OperationWire

struct HandOverPlan {
    private let catalog: Catalog
    private let name: EndpointName
    private let partition: Partition
    /// How many objects of the partition have each name.
    private let wanted: [ForeignObject: Int]
    /// The same for the token, without the cluster's own objects.
    private var natives: [ForeignObject: Int] = [:]
    /// The keys that have an object on the token which is to be destroyed, by its CKA_ID.
    private(set) var replicas: [[UInt8]: ManagedKey] = [:]
    private var unknownReplicas: [ForeignObject] = []
    /// The master keys whose replica has the name that applications use, by its CKA_ID. The token may lack them.
    private(set) var ownReplicas: [[UInt8]: ManagedKey] = [:]
    private(set) var hasHelpers: Bool = false
    /// The endpoints that lead to other tokens, and those among them that work.
    private let others: (all: [EndpointName], working: [EndpointName])

    init(
        _ name: EndpointName, _ partition: Partition, _ objects: [ForeignObject], _ catalog: Catalog,
        working: [EndpointName]
    ) {
        (self.name, self.partition, self.catalog) = (name, partition, catalog)
        let paths: [EndpointName] = [name] + catalog.otherPaths(of: name)
        others = (
            catalog.presentEndpoints.filter { !paths.contains($0) }, working.filter { !paths.contains($0) }
        )
        let included: [PartitionObject] = catalog.partitionObjects(in: partition.slot).compactMap(
            \.forHandOver)
        wanted = included.reduce(into: [:]) { $0[$1.name, default: 0] += 1 }
        for object in included where object.isOwnReplica {
            ownReplicas[object.name.name.identity] = object.key
        }
        for object in objects {
            if wanted[object] != nil || !catalog.isOwn(object) {
                natives[object, default: 0] += 1
            } else if let key = catalog.owner(of: object), !key.isQuarantined {
                replicas[object.name.identity] = key
            } else if object.name.label.hasPrefix(ObjectLabel.prefix) || catalog.owner(of: object) != nil {
                unknownReplicas.append(object)
            } else {
                hasHelpers = true
            }
        }
    }

    var objects: [TokenObject] {
        ClusterMigration.counted(wanted.flatMap { repeatElement($0.key, count: $0.value) })
    }

    /// The names of which the token has too few objects.
    var missing: [ForeignObject] { wanted.filter { natives[$0.key] ?? 0 < $0.value }.map(\.key) }

    var leftOut: [TokenObject] {
        catalog.keysInOrder.filter {
            $0.partition == partition.slot && $0.isInInventory && !$0.canBeHandedOver
        }.map { key in
            let name: ForeignObject? = catalog.partitionObjects(of: key).first { $0.key != nil }?.name
            var object: TokenObject =
                name.map { TokenObject($0) }
                ?? TokenObject(type: .secretKey, label: key.label, id: "", adopted: false)
            object.detail =
                key.isFactoryKey == true ? "it is a supplier's factory key" : "it is \(key.keyState.rawValue)"
            return object
        }
    }

    /// Whether no other HSM that works has a replica of the key.
    func isLastReplica(of key: ManagedKey) -> Bool {
        key.state == .usable && key.sealed == nil
            && !key.verifiedEndpoints.contains(where: others.working.contains)
    }

    /// The only replica of the storage key stays, because the cluster could never store private data again.
    func keeps(_ key: ManagedKey) -> Bool {
        key.requestID.generatesStorageKey && key.state == .usable && key.sealed == nil
            && !key.verifiedEndpoints.contains(where: others.all.contains)
    }

    /// Whether an application still needs the key, here or in the cluster.
    func mustSurvive(_ key: ManagedKey) -> Bool {
        guard key.isInternal else { return key.isInInventory || key.partition != partition.slot }
        return key.requestID.generatesStorageKey
            && catalog.objects.values.contains {
                $0.partition != partition.slot && $0.attributes.value(CKA.sealedValue) != nil
            }
    }

    /// What other partitions would lose with the token's replicas.
    var lossesOfOthers: [String] {
        var losses: [String] = []
        let lost: [ManagedKey] = ofOthers.filter(isLastReplica)
        if !lost.isEmpty {
            losses.append(
                "\(name) holds the last working replica of keys of other partitions: \(summary(lost)). Return their "
                    + "other HSMs to service, or purge the keys that are no longer needed.")
        }
        if keys.contains(where: { $0.isInternal && mustSurvive($0) && isLastReplica(of: $0) }) {
            losses.append(
                "\(name) holds the last working replica of the key that encrypts the data of other partitions. "
                    + "Add another HSM, or return one to service.")
        }
        return losses
    }

    private var live: [ManagedKey] {
        keys.filter { !$0.isInternal && ($0.state == .usable || $0.state == .pending) }
    }

    private var ofOthers: [ManagedKey] { live.filter { $0.partition != partition.slot } }

    private var keys: [ManagedKey] { Set(replicas.values).sorted { $0.number < $1.number } }

    private func summary(_ keys: [ManagedKey]) -> String {
        KeyNaming(catalog: catalog, showsInventory: true).summary(keys)
    }

    static func summary(_ objects: some Collection<ForeignObject>) -> String {
        Catalog.summary(
            ClusterMigration.sorted(Array(objects)).map { "\($0.type.rawValue) \($0.label.quoted)" })
    }

    /// - Parameter isWritten: The keys that are still missing will not reach the token.
    func problems(ignoring ignored: [String], _ index: ObjectNameIndex, isWritten: Bool = false) -> [String] {
        var problems: [String] = tokenProblems
        func add(_ keys: [ManagedKey], _ text: (String) -> String) {
            if !keys.isEmpty { problems.append(text(summary(keys))) }
        }
        func add(_ objects: [ForeignObject], _ text: (String) -> String) {
            if !objects.isEmpty { problems.append(text(Self.summary(objects))) }
        }
        add(ignored.contains(ObjectDifference.otherPartitions) ? [] : ofOthers) {
            "\(name) holds keys of other partitions, which the application must not reach: \($0). Hand over to an "
                + "empty token, or add --ignore other-partitions to destroy these replicas."
        }
        problems += lossesOfOthers
        let unnamed: [ForeignObject] = wanted.keys.filter {
            $0.name.label.hasPrefix(ForeignObject.reservedPrefix)
        }
        add(unnamed) {
            "Recovered keys still have the cluster's labels: \($0). Give them their labels through PKCS#11, or destroy them."
        }
        let absent: Set<ForeignObject> = ignored.contains(ObjectDifference.partitionOnly) ? Set(missing) : []
        add(
            live.filter { key in
                key.partition == partition.slot && key.isInInventory && isLastReplica(of: key)
                    && (!key.canBeHandedOver
                        || (isWritten || catalog.obstacle(toHandingOver: key, to: name) != nil)
                            && catalog.partitionObjects(of: key).contains {
                                $0.key != nil && absent.contains($0.name)
                            })
            }
        ) {
            "\(name) holds the last working replica of keys that are left out, and the hand-over would destroy it: \($0). "
                + "Activate those that are needed and purge the others, or hand over to an empty token."
        }
        if !ignored.contains(ObjectDifference.partitionOnly) {
            let escape: String = "If the application needs none of them, add --ignore partition-only."
            if catalog.recovery.settings?.rollback?.isReconciled == false {
                problems.append(
                    "The cluster was rolled back, and newer keys may still be in quarantine. Run "
                        + "'hsmcluster master-keys recover'. \(escape)")
            }
            add(
                Array(
                    catalog.keysInOrder.filter {
                        $0.isInInventory && $0.partition == Partition.unassignedSlot
                    })
            ) {
                "These keys belong to no partition: \($0). Move each to its own with 'hsmcluster keys move'. \(escape)"
            }
        }
        add(unknownReplicas) {
            "\(name) holds cluster keys that the catalog does not list: \($0). Run 'hsmcluster master-keys recover', or use an empty token."
        }
        var (stale, ambiguous, extra): ([ForeignObject], [ForeignObject], [ForeignObject]) = ([], [], [])
        let taken: Set<ForeignObject> = Set(wanted.keys.flatMap(\.partialNames))
        for (object, count) in natives where count > wanted[object] ?? 0 {
            if wanted[object] != nil || object.partialNames.contains(where: taken.contains) {
                ambiguous.append(object)
            } else if object.hasSecret, index.objects(named: object, in: catalog).contains(where: \.wasServed)
            {
                stale.append(object)
            } else {
                extra.append(object)
            }
        }
        let removal: String =
            "Hand over to an empty token, or correct them with the vendor's tools. Before you remove a key, make sure "
            + "that another HSM has it or that it is no longer needed."
        add(ambiguous) {
            "Objects on \(name) would make a label or CKA_ID of the partition ambiguous: \($0). \(removal)"
        }
        add(stale) {
            "\(name) holds keys that the cluster has renamed, withdrawn, destroyed or given to another partition: \($0). \(removal)"
        }
        add(ignored.contains(ObjectDifference.tokenOnly) ? [] : extra) {
            "\(name) holds objects that partition \(partition.name) does not have: \($0). If the application may see them, add --ignore token-only."
        }
        return problems
    }

    private var tokenProblems: [String] {
        var problems: [String] = []
        let twins: [EndpointName] = catalog.presentEndpoints.filter {
            $0 == name ? false : catalog.undeclaredTwin(of: $0) == name
        }
        if let twin = catalog.undeclaredTwin(of: name) ?? twins.first {
            problems.append(
                "\(name) has the same key store as \(twin). Declare that with 'hsmcluster endpoints share'.")
        }
        // The owner of a token is known only once it has been opened.
        if catalog.endpoints[name]?.takesPart == true,
            let refusal = catalog.readOnlyRefusal(needing: 1, of: [name]),
            catalog.endpoints[name]?.handOver?.isErasing != true
        {
            let error: ManagementError = ManagementError(refusal, requestID: nil)
            problems.append("\(error.detail) \(error.whatToDo)")
        }
        if catalog.endpoints[name]?.fault != nil {
            problems.append("\(name) has computed wrong results. Use another HSM.")
        }
        if catalog.profile(of: name).has(.noDestroy), keys.contains(where: { !$0.isInternal }) {
            problems.append(
                "\(name) does not destroy objects, so the replicas would stay. Hand over to an empty token instead."
            )
        }
        return problems
    }

    /// What the cluster loses together with the token.
    var warnings: [String] {
        let held: [ManagedKey] = Array(
            catalog.keysInOrder.filter { $0.isInInventory && $0.replicas[name]?.isVerified == true })
        let lost: [ManagedKey] = held.filter(isLastReplica)
        let reduced: [ManagedKey] = held.filter {
            !isLastReplica(of: $0)
                && $0.verifiedEndpoints.count(where: others.working.contains) < $0.minimumReplicas
        }
        return
            (lost.isEmpty
            ? []
            : [
                "The cluster will no longer serve \(summary(lost)), because no other HSM has a working replica."
            ])
            + (reduced.isEmpty
                ? [] : ["The cluster will have fewer replicas than required of \(summary(reduced))."])
            + keys.filter(keeps).map {
                "'\($0.label)' stays on the token, because no other HSM has this key, which encrypts private data."
            }
    }
}

extension ForeignObject {
    /// The searches by label alone and by CKA_ID alone that find it.
    fileprivate var partialNames: [ForeignObject] {
        [
            ForeignKey(label: DecoratedLabel.plain(name.label), identity: []),
            ForeignKey(label: "", identity: name.identity),
        ]
        .filter { !$0.label.isEmpty || !$0.identity.isEmpty }.map {
            ForeignObject(objectClass: objectClass, name: $0)
        }
    }
}

extension PartitionObject {
    /// The object with only the uses that its state permits; nil if it is left out.
    var forHandOver: PartitionObject? {
        guard let key else { return self }
        guard key.canBeHandedOver else { return nil }
        var object: PartitionObject = self
        for use in CKA.ENCRYPT...CKA.DERIVE where !key.permits(use) {
            object.attributes.set(ObjectAttribute(use, false))
        }
        return object
    }

    /// False for the record that a failed adoption has left.
    fileprivate var wasServed: Bool { key.map { $0.state == .usable || $0.isDestroyed } ?? true }

    /// True for a master key that an operator has created. Applications see the label and CKA_ID of its replicas.
    var isOwnReplica: Bool { isMasterKey && name.name.identity == key?.generated?.identity.bytes }
}

extension Catalog {
    /// Why no native object of the key can be created on an endpoint.
    func obstacle(toHandingOver key: ManagedKey, to name: EndpointName) -> String? {
        guard key.replicas[name]?.isVerified != true else { return nil }
        guard !key.sources.isEmpty else {
            return key.sealed != nil
                ? "it is only in the software key store; activate a key store on the HSMs first"
                : key.verifiedEndpoints.isEmpty
                    ? "the cluster has no replica of it"
                    : "no HSM can export it; hand over \(key.verifiedEndpoints.listed(with: "or")), or copy it with the vendor's tools"
        }
        let measured: String? =
            profile(of: name).obstacle(to: .import, key.variant) ?? useObstacle(to: key.shape, on: name)
            ?? (endpoints[name]?.profile?.holds(key.variant) == false ? "\(name) cannot hold such keys" : nil)
        return measured.map {
            "\($0); if the HSM has changed since its trials, run 'hsmcluster endpoints qualify \(name)'"
        }
    }
}
