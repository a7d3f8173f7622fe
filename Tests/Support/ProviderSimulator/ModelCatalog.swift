import ClusterModel
import OperationWire
import PKCS11Provider

// The token objects that the application sees, and the directory that lists them. As in the real catalog, a change is
// applied once for each request ID, so a provider that retries under a new ID applies it twice.

// Sendable: a simulation runs on one thread.
final class ModelCatalog: DirectorySource, @unchecked Sendable {
    struct TokenObject {
        var objectClass: UInt64
        var value: UInt64 = 0
    }

    static let aesKey = ApplicationObjectLimits.firstNumber
    static let rsaKey = aesKey + 1
    private static let mechanisms = [
        CKM.RSA_PKCS, CKM.SHA256, CKM.AES_KEY_GEN, CKM.AES_ECB, CKM.AES_CMAC, CKM.AES_ECB_ENCRYPT_DATA,
        CKM.AES_KEY_WRAP,
    ].sorted().map {
        MechanismDescription(type: $0, minimumKeySize: 0, maximumKeySize: 4_096, flags: 0xFFF00)
    }

    private(set) var objects: [UInt64: TokenObject] = [:] { didSet { version += 1 } }
    /// Whether the objects are only in the object list, as in a partition.
    var usesObjectList = false { didSet { if usesObjectList != oldValue { version += 1 } } }
    /// The objects that each applied request has created; nil if it was rejected.
    private(set) var outcomes: [RequestID: [UInt64]?] = [:]

    private let cluster: any ModelCluster
    private var layout: ClusterLayout
    private var version: UInt64 = 1
    /// The objects of each version that has been sent to a provider.
    private var published: [UInt64: [Directory.Key]] = [:]
    private var lastNumber = rsaKey

    init(_ cluster: any ModelCluster) { (self.cluster, layout) = (cluster, cluster.layout) }

    var masterKey: UInt64 { cluster.layout.masterKey }

    static func value(ofKey number: UInt64) -> UInt64 { ToyCryptography.mix(1, number) }

    func add(_ object: TokenObject) -> UInt64 {
        lastNumber += 1
        objects[lastNumber] = object
        return lastNumber
    }

    func create(_ object: TokenObject, id: RequestID) {
        if outcomes[id] == nil { outcomes[id] = [add(object)] }
    }

    func destroy(_ number: UInt64, id: RequestID) {
        if outcomes[id] == nil { outcomes[id] = .some(objects.removeValue(forKey: number).map { _ in [] }) }
    }

    /// Removes what a scenario has added.
    func reset() {
        if !objects.isEmpty { objects = [:] }
        (outcomes, usesObjectList) = ([:], false)
    }

    func epoch() -> UInt64 {
        let current = cluster.layout
        if current != layout { (layout, version) = (current, version + 1) }
        return version
    }

    func directory() -> Directory? {
        var directory = content()
        let names = directory.endpoints.map(\.name)
        directory.topology = RouteTopology(
            publisher: UInt64(layout.nodes[0] + 1),
            nodes: layout.nodes.map { .init(id: UInt64($0 + 1), endpoints: names) })
        directory.resultChecks = ResultChecks(masterKeys: .preferred, sample: 0)
        directory.mechanisms = Self.mechanisms
        if usesObjectList {
            directory.keys = []
            directory.slots = [
                .init(number: Partition.defaultSlot, tokenLabel: "", serialNumber: "", digest: version)
            ]
        }
        return directory
    }

    func objectList() throws -> [UInt8] {
        try ObjectListHeader(digest: version, applied: version).encoded + content().encode()
    }

    /// Empty if no provider can have the list of that index.
    func objectChanges(after index: UInt64) -> [UInt8] {
        guard let old = published[index] else { return [] }
        let new = content()
        let names = new.endpoints.map(\.name)
        func entry(_ key: Directory.Key?) -> ObjectListChanges.Entry? {
            (try? key?.encoded(endpointCount: names.count)).map { .init($0, isPrivate: true) }
        }
        var changes = ObjectListChanges()
        for key in old { changes.record(key.number, from: nil, to: entry(key)) }
        changes.complete(ObjectListHeader(digest: index, applied: index), endpoints: names)
        for number in Set((old + new.keys).map(\.number)).sorted() {
            let (before, after) = (old.first { $0.number == number }, new.keys.first { $0.number == number })
            if before != after { changes.record(number, from: entry(before), to: entry(after)) }
        }
        changes.complete(ObjectListHeader(digest: version, applied: version), endpoints: names)
        return changes.encoded
    }

    private func content() -> Directory {
        let endpoints = layout.isInService.enumerated().map {
            Directory.Endpoint(name: "hsm-\($0 + 1)", service: $1 ? .inService : .out, socketPath: "")
        }
        let permanent = [
            entry(layout.masterKey, CKO.SECRET_KEY), entry(Self.aesKey, CKO.SECRET_KEY),
            entry(Self.rsaKey, CKO.PRIVATE_KEY),
        ]
        let keys = permanent + objects.sorted { $0.key < $1.key }.map { entry($0, $1.objectClass) }
        published[version] = keys
        return Directory(
            epoch: Directory.epoch(after: 0, applied: version), clusterName: "simulated", tokenLabel: "",
            tokenSerialNumber: "", endpoints: endpoints, mechanisms: [],
            keys: keys)
    }

    private func entry(_ number: UInt64, _ objectClass: UInt64) -> Directory.Key {
        let (identifier, isRSA) = (ToyCryptography.bytes(number), objectClass == CKO.PRIVATE_KEY)
        let holders = objectClass == CKO.DATA ? [] : layout.holders
        return Directory.Key(
            number: number, objectClass: objectClass, keyType: isRSA ? CKK.RSA : CKK.AES, label: "object",
            identifier: identifier, length: isRSA ? 2_048 : 16,
            flags: [.isPrivate, .encrypt, .decrypt, .sign, .verify, .unwrap, .derive],
            replicas: holders.map { .init(endpoint: UInt32($0), identifier: identifier) })
    }
}
