import ClusterModel
import KeyCatalog

// The reconciler compares what the catalog says with what really stands on the endpoints. A replica that ought to be
// there and is not (twice in a row: some tokens show writes of others late) is taken from the catalog, so that it is
// repaired. An object that carries the stamp of one of our operations but that no activation names is an orphan:
// reported, then destroyed by its own logged step (`KeyCustody+Removals`). Objects
// that the cluster did not make are counted for the label numbers, and never touched.

extension KeyCustody {
    mutating func advanceScans() {
        for name in known.allEndpointNames where known.isReachable(name) {
            if let scan = endpoints[name]?.scan, !scan.isRepeatedSoon,
                moment.now - scan.askedAt < settings.reconcilePeriod
            {
                continue
            }
            startScan(name)
        }
    }

    mutating func startScan(_ name: EndpointName) {
        let endpoint = endpoints[name] ?? EndpointCare()
        if let retryAt = endpoint.scanRetryAt, moment.now < retryAt { return }
        guard !endpoint.isBeingScanned else { return }
        endpoints[name, default: endpoint].isBeingScanned = true
        call(name, .scan(labelPrefix: KeyLabel.prefix), for: .scan(name, askedAt: moment.now))
    }

    mutating func scanAnswered(
        _ name: EndpointName, _ askedAt: Instant, _ result: Result<EndpointReply, EndpointFailure>
    ) {
        endpoints[name]?.isBeingScanned = false
        guard case .success(.objects(let objects)) = result else {
            endpoints[name]?.scanRetryAt = moment.now + settings.retryPause * 4
            return
        }
        endpoints[name]?.scanRetryAt = nil
        endpoints[name]?.scan = Scan(askedAt: askedAt, objects: objects)
        reconcile(name, askedAt, objects)
        if catalog.endpoints[name]?.serialNumber == known.reachableToken(at: name)?.serialNumber {
            noticeDuplicates(name, askedAt, objects)
        }
    }

    private mutating func reconcile(_ name: EndpointName, _ askedAt: Instant, _ objects: [KeyObject]) {
        guard let serial = catalog.endpoints[name]?.serialNumber else { return }
        guard serial == known.reachableToken(at: name)?.serialNumber else { return }
        var present: Set<KeyIdentity> = []
        var restricted: Set<KeyIdentity> = []
        for object in objects {
            guard let identity = KeyIdentity(bytes: object.identity) else { continue }
            present.insert(identity)
            if !object.isExtractable { restricted.insert(identity) }
            adoptVendorsCopy(identity, on: name)
            guard catalog.isOrphan(identity), !settings.planted("orphans-ignored") else { continue }
            let rowKey = Orphan.rowKey(name, identity)
            // A scan that was asked for before the destruction was called shows the past.
            if catalog.orphans[rowKey].map({ $0.state == .destroyed }) ?? true,
                orphans[rowKey]?.isLater(than: askedAt) != true
            {
                proposeUpkeep(
                    "orphan \(rowKey)", .reportOrphan(endpoint: name, identity: identity, label: object.label)
                )
            }
        }
        for key in catalog.keysInOrder where key.replicas[name]?.isVerified == true {
            guard let generated = key.generated else { continue }
            let copyKey = CopyKey(operation: key.operation, endpoint: name)
            guard !present.contains(generated.identity) else {
                missing[copyKey] = nil
                // An import that took effect late may have taken the right to copy from an object that a later
                // one had left it to. It is still the key, but no source any more.
                if restricted.contains(generated.identity), key.replicas[name]?.isExtractable == true {
                    proposeUpkeep(
                        "restricted \(name) \(key.operation)",
                        .recordReplica(
                            key.operation, identity: generated.identity, endpoint: name,
                            proof: generated.proof,
                            isExtractable: false, at: moment.wallClock))
                }
                continue
            }
            guard let missedAt = missing[copyKey] else {
                missing[copyKey] = askedAt
                repeatScanSoon(name)
                continue
            }
            guard askedAt - missedAt >= .seconds(1) else { continue }
            missing[copyKey] = nil
            proposeUpkeep(
                "drop \(name) \(key.operation)",
                .dropReplica(key.operation, endpoint: name, problem: "not found on the endpoint"))
        }
    }

    /// Looks again soon rather than in a whole period.
    mutating func repeatScanSoon(_ name: EndpointName) {
        endpoints[name]?.scanRetryAt = moment.now + .seconds(1)
        endpoints[name]?.scan?.isRepeatedSoon = true
    }
}
