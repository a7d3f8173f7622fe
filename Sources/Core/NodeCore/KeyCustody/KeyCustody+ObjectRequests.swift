// From the request for an application's key to its intent in the log, or to the reason why it cannot be created.

import ClusterModel
import KeyCatalog

/// A request for an application's key that has been neither submitted nor refused.
struct WaitingObject: Sendable {
    var key: ApplicationKey
    var requestID: RequestID
    /// Nil unless the key is imported.
    var importedCheckValue: String?
    var asking: KeyCustody.Asking
    var arrivedAt: Instant
}

extension KeyCustody {
    mutating func startObject(
        _ key: ApplicationKey, _ requestID: RequestID, importedCheckValue: String?, _ asking: Asking
    ) {
        waitingObjects.append(
            WaitingObject(
                key: key, requestID: requestID, importedCheckValue: importedCheckValue, asking: asking,
                arrivedAt: moment.now))
        advanceWaitingObjects()
    }

    mutating func advanceWaitingObjects() {
        guard !waitingObjects.isEmpty || !objectQueues.isEmpty else { return }
        unappliedObjects = unappliedObjects.filter { moment.now - $0.value.at < settings.callDeadline }
        var shares: KeyShares = keyShares
        let items: [WaitingObject] = exchange(&waitingObjects, with: [])
        for partition in objectQueues.keys.sorted() {
            for item in objectQueues[partition]?.removeExpired(at: moment.now) ?? [] where !awaitsKey(item) {
                rejectAsOverload(item)
            }
            while objectQueues[partition]?.isEmpty == false, shares.hasRoom(in: partition) {
                for item in objectQueues[partition]?.removeFirst() ?? [] { advance(item, &shares) }
            }
            if objectQueues[partition]?.isEmpty == true { objectQueues[partition] = nil }
        }
        for item in items { advance(item, &shares) }
    }

    private mutating func enqueue(_ item: WaitingObject) {
        let partition: SlotNumber = item.asking.partition
        // A node holds `pendingRequests` for all partitions together. A repetition is never rejected alone, or the key
        // could be created after its request has been rejected.
        guard
            objectQueues[partition]?.count ?? 0 < settings.pendingRequests / 4
                || objectQueues[partition]?.contains(item.requestID) == true
        else { return rejectAsOverload(item) }
        let end: Instant = item.arrivedAt + settings.generationDeadline + settings.primeSearch(for: item.key)
        objectQueues[partition, default: ObjectQueue()].append(item, expiringAt: end)
    }

    private mutating func rejectAsOverload(_ item: WaitingObject) {
        imports[ImportID(request: item.requestID, checkValue: item.importedCheckValue)] = nil
        answer(item.asking.ticket, .refused(.overloaded))
    }

    /// False unless the catalog has the request's key, whose outcome the request then gets.
    private mutating func awaitsKey(_ item: WaitingObject) -> Bool {
        guard let key = catalog.key(ofRequest: item.requestID),
            key.application?.mechanism == item.key.mechanism, key.partition == item.asking.partition
        else { return false }
        awaitKey(key, for: item.asking.ticket)
        return true
    }

    private mutating func advance(_ item: WaitingObject, _ shares: inout KeyShares) {
        guard !awaitsKey(item) else { return }
        let (ticket, partition): (Ticket, SlotNumber) = (item.asking.ticket, item.asking.partition)
        // It gets the outcome of the queued request.
        guard objectQueues[partition]?.contains(item.requestID) != true else { return enqueue(item) }
        // A repetition adds no work, and the cluster's own keys are not queued behind an application's.
        let isRepetition: Bool = unappliedObjects[item.requestID] != nil
        let hasTurn: Bool = isRepetition || item.requestID.isReserved || shares.hasRoom(in: partition)
        if item.key.kind?.isPair == false,
            let refusal = catalog.labelRefusal(for: item.key.template, in: partition)
        {
            return answer(ticket, .refused(.catalog(refusal)))
        }
        var (key, order): (ApplicationKey, ObjectOrder) = intent(of: item)
        if let refusal = refusal(toCreate: key, &order) {
            guard isPremature(refusal, for: item) else { return answer(ticket, .refused(refusal)) }
            return waitingObjects.append(item)
        }
        guard hasTurn else { return enqueue(item) }
        if !isRepetition { shares.noteKey(in: partition) }
        unappliedObjects[item.requestID] = (partition, moment.now)
        submit(
            item.importedCheckValue.map { .keepObject(key, order, keyCheckValue: $0) }
                ?? .object(.generate(key), order), for: ticket)
    }

    /// Whether the cause may be an HSM that is unreachable but still in service, as while its token host is replaced.
    private func isPremature(_ refusal: ClientRefusal, for item: WaitingObject) -> Bool {
        switch refusal {
        case .notEnoughEndpoints, .sitesUnavailable, .hsmPolicy:
            moment.now - item.arrivedAt < settings.leaderPatience
                && waitingObjects.count < settings.pendingRequests
                && !catalog.endpointsInService.allSatisfy(known.isReachable)
        default: false
        }
    }

    private func intent(of item: WaitingObject) -> (ApplicationKey, ObjectOrder) {
        var (key, order): (ApplicationKey, ObjectOrder) = (item.key, objectOrder(item.requestID, item.asking))
        order.version = key.commandVersion
        // An older node would not store it.
        if order.owner == nil { key.isLocalCopy = nil }
        if !catalog.hasKeySafeguards { key.origin = nil }
        if order.owner != nil,
            catalog.needsSingleReplica(key, in: item.asking.partition, minimum: settings.minimumReplicas)
        {
            key.isSingleReplica = true
            (order.minimumReplicas, order.repairSources) = (1, 0)
        }
        // The audit key can be replaced, so one replica is better than an unsigned log.
        if order.generatesAuditKey,
            catalog.auditKeyRefusal != nil || !catalog.canReplicate(key, minimum: order.minimumReplicas)
        {
            order.minimumReplicas = 1
            if supportsCapabilities {
                (key.isSingleReplica, order.repairSources, order.version) = (true, 0, KeyCapabilities.version)
            }
        }
        return (key, order)
    }

    /// - Parameter order: Its minimum is lowered instead if policies rule out the replicas of the audit key.
    private mutating func refusal(toCreate key: ApplicationKey, _ order: inout ObjectOrder) -> ClientRefusal?
    {
        if key.isSingleReplica != true, !order.generatesAuditKey || order.minimumReplicas > 1,
            let variant = KeyVariant(key),
            let refusal = policyRefusal(
                KeyShape(
                    variant, isImported: key.isImported == true,
                    isSealed: catalog.sealsKeys && key.masterAlgorithm != nil, application: key),
                minimum: order.minimumReplicas)
        {
            guard order.generatesAuditKey else { return refusal }
            order.minimumReplicas = 1
            return nil
        }
        let able: [EndpointName] = catalog.endpointsAble(toHold: key, order.minimumReplicas)
        guard able.count >= order.minimumReplicas || able.count == catalog.presentEndpoints.count else {
            return .catalog(.objectRefused(.mechanism))
        }
        // A leader that has just begun may not know its own token hosts yet; then the saga waits for them.
        if moment.now - since >= settings.leaderPatience {
            let usable: [EndpointName] = catalog.endpointsInService.filter {
                known.isUsable($0) && able.contains($0)
            }
            guard usable.count >= order.minimumReplicas else {
                return .notEnoughEndpoints(inService: usable, needed: order.minimumReplicas)
            }
            if key.isSingleReplica != true, case let sites = placement(on: usable, able: able).missingSites,
                !sites.isEmpty
            {
                return .sitesUnavailable(sites)
            }
        }
        return nil
    }
}

extension ObjectOrder {
    fileprivate var generatesAuditKey: Bool { requestID.isReserved && !requestID.generatesStorageKey }
}
