// The vendor's tools can copy a key that no HSM exports. The scans show where an object has the name of such a key's
// original, at no cost in HSM requests. If it proves to be the same key, it gets a replica beside it.

import ClusterModel
import KeyCatalog

extension KeyCustody {
    /// Keeps a catalog with many old keys from filling the log at once.
    private static let marksPerScan: Int = 32

    /// The value of `InventoryQuery.nativeKeysDigest` for the next scan.
    func nativeKeysDigest(of name: EndpointName) -> UInt64? {
        guard commonVersion >= NativeRequest.version, !catalog.keyIndex.dependentOnOriginals.isEmpty else {
            return nil
        }
        return endpoints[name]?.nativeKeys.digest ?? 0
    }

    mutating func noteNativeKeys(in update: InventoryUpdate, on name: EndpointName) {
        guard let keys = update.nativeKeys, let digest = update.nativeKeysDigest else { return }
        endpoints[name]?.nativeKeys = (Set(keys), digest)
    }

    /// Queues the keys that the latest scan has found on an endpoint without a replica.
    mutating func findVendorCopies(on name: EndpointName) {
        guard commonVersion >= NativeRequest.version, catalog.takesReplicas(name) else { return }
        var (found, marks): ([OperationID], Int) = ([], 0)
        for operation in catalog.keyIndex.dependentOnOriginals.sorted() {
            guard let key = catalog.keys[operation] else { continue }
            if marks < Self.marksPerScan, catalog.isUnmarkedUnexportable(key) {
                marks += 1
                proposeUpkeep("unexportable \(operation)", .hsm(.migration(.markUnexportable(operation))))
            }
            guard key.adopted?.holders != nil, key.replicas[name] == nil, !key.isDeleted else { continue }
            let copyKey: CopyKey = CopyKey(operation: operation, endpoint: name)
            let failure: StepFailure? = copies[copyKey]?.failure
            guard package(of: key, for: name) != nil || isListed(originalOf: key, on: name) else {
                // The next object with this name may be the key.
                if copies[copyKey]?.isUnderWay == false { copies[copyKey] = nil }
                continue
            }
            // Two HSMs can have different keys with one name, and comparing them at every scan would cost requests.
            let isSettled: Bool = failure.map { $0.failure.kind == .keyMismatch || $0.isFinal } ?? false
            if let failure, isSettled, moment.now - failure.retryAt < .seconds(3_600) { continue }
            found.append(operation)
        }
        endpoints[name]?.backlog.vendorCopies = found[...]
    }

    private func isListed(originalOf key: ManagedKey, on name: EndpointName) -> Bool {
        guard key.application != nil, let original = key.adopted?.object else {
            return standingOriginal(of: key, on: name) != nil
        }
        return endpoints[name]?.nativeKeys.names.contains(key.foreignObject(named: original)) == true
    }

    /// An adopted key that may not leave its token may have been put on others by their vendor: the object there that
    /// bears the same name. Whether it is the same key is for its proof to say.
    func standingOriginal(of key: ManagedKey, on target: EndpointName) -> ForeignKey? {
        guard let adopted = key.adopted else { return nil }
        if key.application != nil {
            let isKnown: Bool = adopted.endpoint == target || adopted.holders?.contains(target) == true
            return isKnown || isListed(originalOf: key, on: target) ? adopted.object : nil
        }
        let found: KeyObject? = endpoints[target]?.scan?.labelled.first { object in
            DecoratedLabel.plain(object.label) == key.label
                && KeyIdentity(bytes: object.identity).map { catalog.keys[$0.operation] == nil } ?? true
        }
        return found.map { ForeignKey(label: $0.label, identity: $0.identity) }
    }
}
