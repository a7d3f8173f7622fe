import ClusterModel
import KeyCatalog

// From a request to its intent: the number that a key bears is given out only after looking at every token, since other
// programs may have put keys there. From then on the log knows the request, and whoever asks again waits for the same
// key.

extension KeyCustody {
    // MARK: Taking a request

    mutating func startGeneration(
        _ request: ClientRequest.GenerateKey, importedCheckValue: String? = nil, _ asking: Asking
    ) {
        if let key = existingKey(for: request, importedCheckValue) {
            return awaitKey(key, for: asking.ticket)
        }
        guard waiting.count < settings.pendingRequests else {
            return answer(asking.ticket, .refused(.overloaded))
        }
        waiting.append(
            WaitingGeneration(
                request: request, importedCheckValue: importedCheckValue, asking: asking,
                arrivedAt: moment.now))
        isDirty = true
    }

    /// The key that an earlier attempt at the request has begun.
    private func existingKey(for request: ClientRequest.GenerateKey, _ importedCheckValue: String?)
        -> ManagedKey?
    {
        guard let key = catalog.key(ofRequest: request.requestID),
            key.satisfies(
                algorithm: request.algorithm, usage: request.parameters.usage, keyStore: request.keyStore,
                label: request.label, importedCheckValue: importedCheckValue)
        else { return nil }
        return key
    }

    mutating func advanceWaitingGenerations() {
        let items = waiting
        waiting = []
        unappliedIntents = unappliedIntents.filter { moment.now - $0.value < settings.requestDeadline }
        var unsearched: Set<EndpointName> = []
        for item in items where !giveNumber(to: item, &unsearched) { waiting.append(item) }
        for name in unsearched.sorted() where known.isReachable(name) { startScan(name) }
    }

    /// A number is given out only after looking at what stands on the tokens now. Returns false when that takes longer.
    private mutating func giveNumber(to item: WaitingGeneration, _ toSearch: inout Set<EndpointName>) -> Bool
    {
        let (request, ticket) = (item.request, item.asking.ticket)
        // An earlier attempt may have been committed while this one waited, and then no error below is true.
        if let key = existingKey(for: request, item.importedCheckValue), !settings.planted("request-repeated")
        {
            awaitKey(key, for: ticket)
            return true
        }
        let isEarly = moment.now - item.arrivedAt < settings.leaderPatience
        guard let keyStore = request.keyStore.map({ catalog.keyStores[$0] }) ?? catalog.activeKeyStore else {
            guard request.label == nil || !catalog.keyStores.isEmpty else {
                makeDefaultKeyStore(item)
                return false
            }
            answer(ticket, .refused(.catalog(.keyStoreUnknown(request.keyStore))))
            return true
        }
        if let refusal = catalog.lostLabelsRefusal(isSoftware: false), !keyStore.isSoftware {
            if isEarly
                || isLabelSearchProgressing && moment.now - item.arrivedAt <= settings.generationDeadline
            {
                return false
            }
            answer(ticket, .refused(.catalog(.recovery(refusal))))
            return true
        }
        let shape = KeyShape(
            KeyVariant(master: request.algorithm), isImported: item.importedCheckValue != nil,
            isSealed: catalog.sealsKeys)
        if let refusal = policyRefusal(shape, minimum: keyStore.minimumReplicas) {
            answer(ticket, .refused(refusal))
            return true
        }
        if let problem = catalog.problem(holding: request.algorithm, on: keyStore.minimumReplicas) {
            answer(ticket, .refused(.catalog(.outOfBounds(problem))))
            return true
        }
        let inService = catalog.endpointsInService.filter {
            catalog.profile(of: $0).holds(shape.variant)
        }
        let usable = inService.filter { known.isUsable($0) }
        guard usable.count >= keyStore.minimumReplicas else {
            // An imported key has not been wrapped for an endpoint that is enrolled while the request waits.
            let lacksPackages =
                item.importedCheckValue != nil
                && catalog.endpoints.values.count { $0.isEnrolled } < keyStore.minimumReplicas
            // A leader that has just begun may not know its own token hosts yet.
            if isEarly, !lacksPackages { return false }
            answer(ticket, .refused(.notEnoughEndpoints(inService: usable, needed: keyStore.minimumReplicas)))
            return true
        }
        let able = catalog.presentEndpoints.filter {
            catalog.profile(of: $0).holds(shape.variant)
        }
        let unavailable = placement(on: usable, able: able).missingSites
        guard unavailable.isEmpty else {
            if isEarly { return false }
            answer(ticket, .refused(.sitesUnavailable(unavailable)))
            return true
        }
        // A new endpoint is about to enter service, and without export it could not get the key later.
        if isEarly,
            known.allEndpointNames.contains(where: { isHeldBack($0) && catalog.undeclaredTwin(of: $0) == nil }
            )
        {
            return false
        }
        let unsearched = unsearchedEndpoints(for: candidateLabels(for: request), since: item.arrivedAt)
        guard unsearched.isEmpty else {
            guard moment.now - item.arrivedAt > settings.generationDeadline else {
                toSearch.formUnion(unsearched)
                return false
            }
            answer(ticket, .refused(.labelSearchIncomplete(unsearched)))
            return true
        }
        if let label = request.label,
            isLabelSeen(label) || catalog.isReserved(label, forImport: item.importedCheckValue != nil)
        {
            answer(ticket, .refused(.catalog(.labelTaken(label))))
            return true
        }
        let labels = labelsSeen()
        var intent = KeyIntent(
            operation: item.asking.freshIdentifier, requestID: request.requestID, keyStore: request.keyStore,
            algorithm: request.algorithm,
            parameters: ResolvedKeyParameters(
                request.parameters, defaultUsage: keyStore.usage ?? catalog.defaultUsage),
            createdAt: item.asking.askedAt, highestLabelSeen: labels.highest,
            ambiguousLabel: request.label == nil ? labels.ambiguous : nil,
            numbering: catalog.counters.numbering)
        intent.label = request.label
        intent.template = request.template
        intent.origin = catalog.hasKeySafeguards ? request.origin : nil
        intent.isFactoryKey = request.factoryLabel == nil ? nil : true
        unappliedIntents[intent.operation] = moment.now
        submit(
            item.importedCheckValue.map { .beginImport(intent, keyCheckValue: $0) } ?? .beginKey(intent),
            for: ticket)
        return true
    }

    /// A CMS that speaks PKCS#11 only makes its first key where nobody has made a key store: on the HSMs, where it
    /// looks for it.
    private mutating func makeDefaultKeyStore(_ item: WaitingGeneration) {
        proposeUpkeep(
            "first key store",
            .addKeyStore(
                KeyStoreOrder(
                    name: KeyStore.defaultName, minimumReplicas: settings.minimumReplicas,
                    repairSources: settings.repairSources, createdAt: item.asking.askedAt,
                    requestID: item.asking.freshIdentifier.derived(for: "first key store"), software: nil)))
    }

    /// Whether something that is no master key of the cluster bears the label: another program's object on a token, or
    /// an application's key from before the cluster looked at their labels.
    private func isLabelSeen(_ label: String) -> Bool {
        let isForeign = endpoints.values.contains { endpoint in
            (endpoint.scan?.labelled ?? []).contains { object in
                DecoratedLabel.plain(object.label) == label
                    && KeyIdentity(bytes: object.identity).map { catalog.keys[$0.operation] == nil } ?? true
            }
        }
        return isForeign || catalog.mislabelledKeys.contains { $0.applicationLabel == label }
    }

    func labelsSeen() -> (highest: UInt64, copied: UInt64, ambiguous: String?) {
        var seen = catalog.reservedLabels
        for key in catalog.mislabelledKeys {
            seen.include(KeyLabel.read(key.applicationLabel, catalog.counters.numbering))
        }
        var ambiguous: String?
        for (name, endpoint) in endpoints.sorted(by: { $0.key < $1.key }) {
            for object in endpoint.scan?.labelled ?? [] {
                let reading = KeyLabel.read(object.label, catalog.counters.numbering)
                seen.include(reading)
                if reading == .ambiguous { ambiguous = ambiguous ?? "\(object.label) on \(name)" }
            }
        }
        return (seen.highestGenerated, seen.nextCopied, ambiguous)
    }

    // MARK: Answering

    /// Answers when the key is finished, now or later.
    mutating func awaitKey(_ key: ManagedKey, for ticket: Ticket) {
        switch key.state {
        // A software key is activated without the leader's help, so its acknowledgement waits instead.
        case .usable where key.sealed != nil && catalog.awaitsEscrow(key):
            recovery.unacknowledged.insert(key.operation)
            waiters[key.operation, default: []].append(ticket)
        case .usable: answer(ticket, .key(key))
        case .failed(let reason):
            answer(ticket, .refused(.generationFailed(label: key.label, reason: reason)))
        case .pending: waiters[key.operation, default: []].append(ticket)
        }
    }

    mutating func keyFinished(_ key: ManagedKey) {
        works[key.operation] = nil
        if key.state == .usable { keyVariants?.formUnion(key.variant.withDerivedKeys) }
        if !needsPackages(key) { imports[ImportID(key)] = nil }
        for ticket in waiters.removeValue(forKey: key.operation) ?? [] { awaitKey(key, for: ticket) }
    }
}

/// A request for a key that has no number yet.
struct WaitingGeneration: Sendable {
    var request: ClientRequest.GenerateKey
    /// For an import: what the key must prove to be.
    var importedCheckValue: String?
    var asking: KeyCustody.Asking
    var arrivedAt: Instant
}
