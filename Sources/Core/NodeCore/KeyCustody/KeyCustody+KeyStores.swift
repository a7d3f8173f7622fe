import ClusterModel
import KeyCatalog

// Filling a key store and activating it. The copies themselves are the ordinary ones (`KeyCustody+Copies`), with the
// vault as their source for keys of the software key store; here the leader watches until the store has every key,
// proposes the one entry that switches, or gives up when nothing has got on for a while. The wish is in the catalog, so
// the next leader goes on with it; who waits and since when is not.

/// The filling of one key store.
struct Filling: Sendable {
    /// Who waits for its end.
    var waiters: [Ticket] = []
    /// How many keys were missing when that number last fell, or when this leader took it up.
    var missing: Int
    /// When that was.
    var since: Instant
    /// Why it is being abandoned. Clients are told after the commit, because until then the next leader would continue.
    var failure: ClientRefusal?
}

extension KeyCustody {
    // MARK: Keys of the software key store

    /// Takes up a key that a vault has sealed.
    mutating func startSealed(_ request: ClientRequest.SealKey, _ asking: Asking) {
        if rejectsForLostLabels(request.requestID, isSoftware: true, asking.ticket) { return }
        if let objection = claimSealedImport(request) {
            return answer(asking.ticket, .refused(.catalog(.outOfBounds(objection))))
        }
        let labels = labelsSeen()
        var intent = KeyIntent(
            operation: request.sealed.operation, requestID: request.requestID, keyStore: nil,
            algorithm: request.algorithm, parameters: resolved(request.parameters),
            createdAt: asking.askedAt,
            highestLabelSeen: labels.copied, ambiguousLabel: labels.ambiguous,
            numbering: catalog.counters.numbering)
        intent.label = request.factoryLabel
        intent.isFactoryKey = request.factoryLabel == nil ? nil : true
        submit(
            .beginSealed(intent, request.sealed, request.proof, isImported: request.isImported),
            for: asking.ticket)
    }

    /// What this node's vault is asked to make a copy of a sealed key for an endpoint.
    func packaging(_ key: ManagedKey, for destination: TransportPublicKey) -> EndpointRequest? {
        guard let sealed = key.sealed, let parameters = catalog.softwareKeyStore?.software else { return nil }
        return .vault(.package(parameters, sealed, destinations: [destination]))
    }

    // MARK: Filling

    /// Answers when the store is active, or has failed to become so; at once when it is not on its way.
    mutating func awaitKeyStore(_ keyStore: KeyStore, for ticket: Ticket) {
        guard keyStore.isWanted == true, !keyStore.isActive else {
            return answer(ticket, .keyStore(keyStore))
        }
        noteFilling(keyStore)
        fillings[keyStore.name]?.waiters.append(ticket)
        isDirty = true
    }

    private mutating func noteFilling(_ keyStore: KeyStore) {
        guard fillings[keyStore.name] == nil else { return }
        fillings[keyStore.name] = Filling(
            missing: catalog.missing(in: keyStore).count, since: moment.now)
        // Failures of before say nothing about now.
        for key in copies.keys.sorted() {
            copies[key]?.failure?.retryAt = moment.now
        }
    }

    mutating func advanceKeyStores() {
        let wanted = catalog.wantedKeyStores
        for name in fillings.keys.sorted()
        where !wanted.contains(where: { $0.name == name }) {
            endFilling(name)
        }
        for keyStore in wanted {
            noteFilling(keyStore)
            guard var filling = fillings[keyStore.name] else { continue }
            let missing = catalog.missing(in: keyStore)
            guard !missing.isEmpty else {
                proposeUpkeep("key store \(keyStore.name)", .switchKeyStore(keyStore.name))
                continue
            }
            if missing.count < filling.missing { filling.since = moment.now }
            filling.missing = missing.count
            fillings[keyStore.name] = filling
            guard moment.now - filling.since > settings.generationDeadline else { continue }
            giveUp(keyStore, missing)
        }
    }

    private mutating func giveUp(_ keyStore: KeyStore, _ missing: [MissingKey]) {
        let name = keyStore.name
        guard !upkeep.contains("key store \(name)") else { return }
        let first = missing.prefix(CatalogLimits.labelsNamed).map { reasoned($0) }
        let refusal = ClientRefusal.keyStoreNotFilled(name, missing: first, count: missing.count)
        let places = first.map { "\($0.label)\($0.endpoint.map { " on \($0)" } ?? "")" }
        notice(
            .warning,
            "key store \(name) was not activated: \(missing.count) replicas are missing, including "
                + places.joined(separator: ", "), ["keyStore": name])
        fillings[name]?.failure = refusal
        fillings[name]?.since = moment.now
        proposeUpkeep("key store \(name)", .abandonKeyStore(name))
    }

    /// With what this leader knows about why the key is missing.
    private func reasoned(_ missing: MissingKey) -> MissingKey {
        guard missing.reason == nil, let endpoint = missing.endpoint else { return missing }
        var missing = missing
        let copy = copies.first { key, _ in
            key.endpoint == endpoint && catalog.keys[key.operation]?.label == missing.label
        }
        missing.reason =
            copy?.value.failure?.failure.detail
            ?? (known.isUsable(endpoint) ? nil : "not usable by node \(settings.id)")
        return missing
    }

    /// The store is active, was given up, or was removed.
    mutating func endFilling(_ name: String) {
        guard let filling = fillings.removeValue(forKey: name) else { return }
        for ticket in filling.waiters {
            if let keyStore = catalog.keyStores[name] {
                answer(
                    ticket,
                    keyStore.isActive
                        ? .keyStore(keyStore)
                        : .refused(filling.failure ?? .keyStoreNotFilled(name, missing: [], count: 0)))
            } else {
                answer(ticket, .refused(.catalog(.keyStoreUnknown(name))))
            }
        }
    }
}

extension EndpointReply {
    /// A vault answers with a list of packages; for one endpoint it is a wrapped key like any other.
    var asWrapped: EndpointReply {
        guard case .combined(let combined) = self, combined.packages.count == 1 else { return self }
        return .wrapped(combined.packages[0])
    }
}
