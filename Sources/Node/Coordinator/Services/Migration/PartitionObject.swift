// The objects of a partition as its applications see them, and how they are found by the name of a token object.

import ClusterModel
import KeyCatalog
import OperationWire
import Synchronization

struct PartitionObject: Sendable {
    var number: UInt64
    var partition: SlotNumber
    /// Set for a secret or private key.
    var key: ManagedKey?
    /// Set for a certificate, a data object, and a public key that is not half of a generated pair.
    var record: ApplicationObject?
    /// Empty for a key that applications cannot see. The value of a private data object is still encrypted.
    var attributes: [ObjectAttribute] = []

    var isVisible: Bool { !attributes.isEmpty }
    var name: ForeignObject { ForeignObject(attributes) }
    var isMasterKey: Bool { key?.master != nil }
    /// True for a key that has no original on any token, and for the public half of a generated pair.
    var isMadeByCluster: Bool = false

    /// Whether an application that looks for this name could get this object. A CMS finds master keys by label alone.
    func answers(to other: ForeignObject) -> Bool {
        isVisible && (name == other || isMasterKey && name.masterLabel == other.masterLabel)
    }

    var expectedProof: ExpectedProof? {
        guard let key, let generated = key.generated else { return nil }
        return ExpectedProof(
            replica: key.specification(generated.identity).reference, challenge: key.challenge,
            proof: generated.proof, lifetimeMilliseconds: 0)
    }
}

extension PartitionObject {
    init(_ object: ApplicationObject) {
        self.init(DirectoryPublisher.object(object))
        record = object
    }

    fileprivate init(_ entry: Directory.Key) {
        self.init(number: entry.number, partition: entry.partition)
        attributes = [
            ObjectAttribute(CKA.CLASS, number: entry.objectClass),
            ObjectAttribute(CKA.LABEL, Array(entry.label.utf8)),
        ]
        if entry.objectClass != CKO.DATA {
            let type: UInt64 = entry.objectClass == CKO.CERTIFICATE ? CKA.CERTIFICATE_TYPE : CKA.KEY_TYPE
            attributes += [
                ObjectAttribute(type, number: entry.keyType), ObjectAttribute(CKA.ID, entry.identifier),
            ]
        }
        if entry.objectClass == CKO.SECRET_KEY {
            attributes.append(ObjectAttribute(CKA.VALUE_LEN, number: entry.length))
        }
        let flags: [(attribute: UInt64, flag: Directory.Key.Flags)] =
            Directory.Key.Flags.uses + [
                (CKA.PRIVATE, .isPrivate), (CKA.SENSITIVE, .sensitive), (CKA.EXTRACTABLE, .extractable),
                (CKA.LOCAL, .local), (CKA.ALWAYS_SENSITIVE, .alwaysSensitive),
                (CKA.NEVER_EXTRACTABLE, .neverExtractable),
            ]
        attributes += flags.map { ObjectAttribute($0.attribute, entry.flags.contains($0.flag)) }
        // Only a master key's entry leaves these out.
        attributes += [ObjectAttribute(CKA.MODIFIABLE, false), ObjectAttribute(CKA.DESTROYABLE, false)]
        for further in entry.attributes {
            switch further.type {
            case CKA.listedUnwrapTemplate: attributes.set(ObjectAttribute(CKA.UNWRAP_TEMPLATE, further.value))
            case CKA.storedAlwaysAuthenticate: attributes.set(ObjectAttribute(CKA.ALWAYS_AUTHENTICATE, true))
            default: attributes.set(ObjectAttribute(further.type, further.value))
            }
        }
    }
}

extension ForeignObject {
    /// The same name without the CKA_ID, if it is that of a secret key with a master key's label.
    var masterLabel: ForeignObject? {
        guard objectClass == CKO.SECRET_KEY, KeyLabel.read(name.label) != .other else { return nil }
        return ForeignObject(
            objectClass: objectClass, name: ForeignKey(label: DecoratedLabel.plain(name.label), identity: []))
    }
}

extension Catalog {
    /// The secret key, or the halves of the pair that exist.
    func partitionObjects(of key: ManagedKey) -> [PartitionObject] {
        DirectoryPublisher.entries(of: key, partitions, [:]).map { entry in
            var object: PartitionObject = PartitionObject(entry)
            object.isMadeByCluster = key.adopted == nil || entry.objectClass == CKO.PUBLIC_KEY
            if entry.objectClass != CKO.PUBLIC_KEY { (object.key, object.number) = (key, key.number) }
            return object
        }
    }

    func partitionObjects(in slot: SlotNumber) -> [PartitionObject] {
        keys.values.filter { $0.partition == slot }.flatMap(partitionObjects)
            + objects.values.filter { $0.partition == slot }.map { PartitionObject($0) }
    }

    /// The key of which a token object is a replica, or the public half that was generated with one.
    func owner(of object: ForeignObject) -> ManagedKey? {
        guard object.objectClass >= CKO.PUBLIC_KEY else { return nil }
        return KeyIdentity(bytes: object.name.identity).flatMap { keys[$0.operation] }
    }

    func isOwn(_ object: ForeignObject) -> Bool {
        object.name.label.hasPrefix(ForeignObject.reservedPrefix) || owner(of: object) != nil
    }
}

/// Keeps the migration of one object from costing a pass over all. Entries are added as the catalog's journals report
/// changes. They are never removed, so each lookup checks them against the catalog.
final class ObjectNameIndex: Sendable {
    private struct Entries {
        var keys: [ForeignObject: Set<OperationID>] = [:]
        var objects: [ForeignObject: Set<UInt64>] = [:]
        var cursors: (keys: FNV1a, objects: FNV1a)?

        mutating func update(_ catalog: Catalog) {
            let changedKeys: Set<OperationID>? = catalog.keyIndex.journal.changes(since: cursors?.keys)
            for key in changedKeys?.compactMap({ catalog.keys[$0] }) ?? Array(catalog.keys.values) {
                for name in key.nativeNames {
                    keys[name.masterLabel ?? name, default: []].insert(key.operation)
                }
            }
            let changed: Set<UInt64>? = catalog.objectIndex.journal.changes(since: cursors?.objects)
            for object in changed?.compactMap({ catalog.objects[$0] }) ?? Array(catalog.objects.values) {
                objects[ForeignObject(object.attributes), default: []].insert(object.number)
            }
            cursors = (catalog.keyIndex.journal.cursor, catalog.objectIndex.journal.cursor)
        }
    }

    private let entries: Mutex<Entries> = Mutex(Entries())

    /// The objects of any partition that have this name or were adopted under it, by number. They include pending and
    /// destroyed keys, which are not visible.
    func objects(named name: ForeignObject, in catalog: Catalog) -> [PartitionObject] {
        let (operations, numbers): (Set<OperationID>, Set<UInt64>) = entries.withLock {
            $0.update(catalog)
            return ($0.keys[name.masterLabel ?? name] ?? [], $0.objects[name] ?? [])
        }
        var found: [PartitionObject] = numbers.compactMap { catalog.objects[$0] }.map { PartitionObject($0) }
            .filter { $0.name == name }
        for key in operations.compactMap({ catalog.keys[$0] })
        where key.master != nil || key.nativeNames.contains(name) {
            let shown: [PartitionObject] = catalog.partitionObjects(of: key).filter {
                ($0.key != nil) == name.hasSecret
            }
            found +=
                shown.isEmpty && name.hasSecret
                ? [PartitionObject(number: key.number, partition: key.partition, key: key)] : shown
        }
        return found.sorted { $0.number < $1.number }
    }
}

extension ManagedKey {
    /// Whether it is compromised, or was destroyed while it was not active. Its original outlives both.
    var isRevoked: Bool {
        let state: KeyState = lifecycle?.state ?? .active
        return state == .compromised || isDeleted && state != .active
    }

    /// The names under which a token can have its halves or its original.
    fileprivate var nativeNames: [ForeignObject] {
        guard !isInternal, isFactoryKey != true else { return [] }
        func name(_ objectClass: UInt64, _ template: [ObjectAttribute]) -> ForeignObject {
            ForeignObject([ObjectAttribute(CKA.CLASS, number: objectClass)] + template)
        }
        guard let application else {
            return [name(CKO.SECRET_KEY, [ObjectAttribute(CKA.LABEL, Array(label.utf8))])]
        }
        let objectClass: UInt64 = application.kind?.isPair == true ? CKO.PRIVATE_KEY : CKO.SECRET_KEY
        let original: ForeignObject? = adopted.map {
            name(
                objectClass,
                [
                    ObjectAttribute(CKA.LABEL, Array($0.object.label.utf8)),
                    ObjectAttribute(CKA.ID, $0.object.identity),
                ])
        }
        return [
            application.template.isEmpty ? nil : name(objectClass, application.template),
            application.publicTemplate.map { name(CKO.PUBLIC_KEY, $0) }, original,
        ].compactMap(\.self)
    }
}
