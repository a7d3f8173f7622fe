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
    /// It could be submitted when it was last examined, but its partition had no room; see `KeyShares`.
    var isQueued: Bool = false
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
        guard !waitingObjects.isEmpty else { return }
        unappliedObjects = unappliedObjects.filter { moment.now - $0.value.at < settings.callDeadline }
        var shares: KeyShares = keyShares
        let items: [WaitingObject] = waitingObjects
        waitingObjects = []
        for item in items { advance(item, &shares) }
        rejectOverload()
    }

    /// Rejects the queued requests that have waited too long, and those beyond their partition's queue.
    private mutating func rejectOverload() {
        var counts: [SlotNumber: Int] = [:]
        var rejected: Set<RequestID> = []
        for item in waitingObjects where item.isQueued {
            counts[item.asking.partition, default: 0] += 1
            // A node holds `pendingRequests` for all partitions together.
            if counts[item.asking.partition, default: 0] > settings.pendingRequests / 4
                || moment.now - item.arrivedAt > settings.generationDeadline
                    + settings.primeSearch(for: item.key)
            {
                rejected.insert(item.requestID)
            }
        }
        guard !rejected.isEmpty else { return }
        // Repetitions end too, or the key could be created after its request has been rejected.
        for item in waitingObjects where rejected.contains(item.requestID) {
            imports[ImportID(request: item.requestID, checkValue: item.importedCheckValue)] = nil
            answer(item.asking.ticket, .refused(.overloaded))
        }
        waitingObjects.removeAll { rejected.contains($0.requestID) }
    }

    private mutating func advance(_ item: WaitingObject, _ shares: inout KeyShares) {
        var item: WaitingObject = item
        let (ticket, partition): (Ticket, SlotNumber) = (item.asking.ticket, item.asking.partition)
        if let key = catalog.key(ofRequest: item.requestID), key.application?.mechanism == item.key.mechanism,
            key.partition == partition
        {
            return awaitKey(key, for: ticket)
        }
        // A repetition adds no work, and the cluster's own keys are not queued behind an application's.
        let isRepetition: Bool = unappliedObjects[item.requestID] != nil
        let hasTurn: Bool = isRepetition || item.requestID.isReserved || shares.hasRoom(in: partition)
        if item.isQueued, !hasTurn { return waitingObjects.append(item) }
        item.isQueued = false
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
        guard hasTurn else {
            item.isQueued = true
            return waitingObjects.append(item)
        }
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
