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
                moment.now - (endpoints[name]?.reconciledAt ?? scan.askedAt) < settings.reconcilePeriod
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
        guard servesHSMRequests(name) else {
            return call(name, .scan(labelPrefix: KeyLabel.prefix), for: .scan(name, askedAt: moment.now, nil))
        }
        var query = InventoryQuery(revision: endpoint.scan?.revision)
        query.labels = wantedLabels()
        query.nativeKeysDigest = nativeKeysDigest(of: name)
        let unanswered = catalog.pendingKeys.filter {
            $0.generated == nil && works[$0.operation]?.isCalling != true
        }
        .compactMap { $0.attempts.last { $0.endpoint == name }?.identity }
        let searches = endpoint.searches.sorted { ($0.value, $0.key) < ($1.value, $1.key) }.map(\.key)
        query.identities = (unanswered + searches).prefix(InventoryQuery.searches - query.labels.count).map(
            \.bytes)
        call(name, .hsm(.inventory(query)), for: .scan(name, askedAt: moment.now, query))
    }

    mutating func scanAnswered(
        _ name: EndpointName, _ askedAt: Instant, _ query: InventoryQuery?,
        _ result: Result<EndpointReply, EndpointFailure>
    ) {
        // Taken out of the table, so that the list of objects has one owner and is not copied.
        guard var care = endpoints.removeValue(forKey: name) else { return }
        care.isBeingScanned = false
        let (wasUnread, isRepetition) = (care.scan?.unread ?? 0, care.scan?.isRepeatedSoon != false)
        var scan: Scan
        var vanished: [KeyObject] = []
        switch result {
        case .success(.objects(let objects)):
            scan = Scan(askedAt: askedAt, query: query, after: care.scan.take())
            scan.apply(InventoryUpdate(revision: 0, removed: nil, added: objects, unread: 0))
        case .success(.hsm(.inventory(let update)))
        where update.removed == nil || care.scan?.revision == query?.revision:
            scan = Scan(askedAt: askedAt, query: query, after: care.scan.take())
            scan.apply(update)
            forgetCheckValues(of: update.added, on: name)
            (scan.revision, scan.unread) = (update.revision, update.unread)
            // A module that renumbers its handles makes every object vanish and as many unread ones appear.
            if let removed = update.removed, !scan.isComplete,
                removed.count <= InventoryQuery.searches
                    || update.unread - wasUnread < removed.count / 2
            {
                vanished = removed
            }
        default:
            care.scanFailures += 1
            care.scanRetryAt = moment.now + settings.pause(after: care.scanFailures + 2)
            endpoints[name] = care
            return
        }
        // A search for labels alone is not compared with the catalog, so a generation costs the same with many keys.
        let isDue =
            query?.labels.isEmpty != false || isRepetition
            || care.reconciledAt.map { askedAt - $0 >= settings.reconcilePeriod } != false
        if isDue { care.reconciledAt = askedAt }
        for identity in query?.identities.compactMap(KeyIdentity.init(bytes:)) ?? Array(care.searches.keys) {
            care.searches[identity] = nil
        }
        if scan.isComplete { care.searches = [:] }
        (care.scan, care.scanRetryAt, care.scanFailures) = (scan, nil, 0)
        endpoints[name] = care
        if case .success(.hsm(.inventory(let update))) = result { noteNativeKeys(in: update, on: name) }
        for identity in vanished.compactMap({ KeyIdentity(bytes: $0.identity) })
        where catalog.isReplica(identity, on: name) {
            search(for: identity, on: name, isUrgent: catalog.keys[identity.operation]?.application == nil)
        }
        if !care.searches.isEmpty { repeatScanSoon(name) }
        guard isDue, catalog.undeclaredTwin(of: name) == nil else { return }
        let objects = scan.objects
        reconcile(name, askedAt, objects)
        checkLabelConflicts(on: name)
        findVendorCopies(on: name)
        if catalog.endpoints[name]?.serialNumber == known.reachableToken(at: name)?.serialNumber {
            noticeDuplicates(name, askedAt, objects)
        }
    }

    private mutating func reconcile(_ name: EndpointName, _ askedAt: Instant, _ objects: [KeyObject]) {
        guard let serial = catalog.endpoints[name]?.serialNumber else { return }
        guard serial == known.reachableToken(at: name)?.serialNumber else { return }
        let takesNoCopies =
            catalog.profile(of: name).level == .keeps || catalog.profile(of: name).has(.noImport)
        let own = objects.compactMap { object in KeyIdentity(bytes: object.identity).map { ($0, object) } }
        let found = Dictionary(own.map { ($0, $1.isExtractable) }) { $0 && $1 }
        endpoints[name]?.extractability = found
        for (identity, object) in own {
            if takesNoCopies
                || catalog.keys[identity.operation].map({ $0.isUnexportable && $0.state == .usable }) == true
            {
                adoptVendorsCopy(identity, on: name)
            }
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
        // Only keys that need attention are sorted.
        let notable = catalog.keys.values.filter { key in
            guard let replica = key.replicas[name], replica.isVerified, let identity = key.generated?.identity
            else { return false }
            return found[identity] == nil || replica.isExtractable && found[identity] == false
                || !missing.isEmpty && missing[CopyKey(operation: key.operation, endpoint: name)] != nil
        }
        var unseen: [ManagedKey] = []
        defer { recordVerification(of: name, unseen: unseen) }
        let scan = endpoints[name]?.scan
        let (conclusive, unread) = notable.reduce(into: ([ManagedKey](), [ManagedKey]())) { groups, key in
            guard let identity = key.generated?.identity else { return }
            if scan?.isComplete == true || found[identity] != nil
                || scan?.query?.identities.contains(identity.bytes) == true
            {
                groups.0.append(key)
            } else if key.state == .usable {
                groups.1.append(key)
            }
        }
        unseen = unread
        let restrictedBefore = endpoints[name]?.restricted ?? [:]
        endpoints[name]?.restricted = [:]
        for key in conclusive.sorted(by: { ($0.number, $0.operation) < ($1.number, $1.operation) }) {
            guard let generated = key.generated else { continue }
            let copyKey = CopyKey(operation: key.operation, endpoint: name)
            guard found[generated.identity] == nil else {
                missing[copyKey] = nil
                // An import that took effect late may have taken the right to copy from an object that a later
                // one had left it to. It is still the key, but no source any more.
                if found[generated.identity] == false, key.replicas[name]?.isExtractable == true {
                    noticeRestricted(key, generated, on: name, since: restrictedBefore[generated.identity])
                }
                continue
            }
            unseen.append(key)
            let missedAt = missing[copyKey] ?? askedAt
            guard askedAt - missedAt >= .seconds(1) else {
                missing[copyKey] = missedAt
                search(for: generated.identity, on: name, isUrgent: key.application == nil)
                continue
            }
            missing[copyKey] = nil
            proposeUpkeep(
                "drop \(name) \(key.operation)",
                .dropReplica(key.operation, endpoint: name, problem: "not found on the endpoint"))
        }
    }

    /// A scan can show an object as it was before its promotion, because the scan began earlier or the token host has
    /// not read the handle again. A key would then lose its last source on record, so a later search has to confirm it.
    private mutating func noticeRestricted(
        _ key: ManagedKey, _ generated: ManagedKey.Generated, on name: EndpointName, since: Instant?
    ) {
        let identity = generated.identity
        guard let since, let scan = endpoints[name]?.scan, scan.askedAt > since,
            scan.query?.identities.contains(identity.bytes) != false
        else {
            endpoints[name]?.restricted[identity] = since ?? moment.now
            return search(for: identity, on: name, isUrgent: key.application == nil)
        }
        proposeUpkeep(
            "restricted \(name) \(key.operation)",
            .recordReplica(
                key.operation, identity: identity, endpoint: name, proof: generated.proof,
                isExtractable: false, at: moment.wallClock))
    }

    /// Looks again soon rather than in a whole period.
    mutating func repeatScanSoon(_ name: EndpointName) {
        endpoints[name]?.scanRetryAt = moment.now + .seconds(1)
        endpoints[name]?.scan?.isRepeatedSoon = true
    }
}
