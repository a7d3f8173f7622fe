import ClusterModel

// Keys that another program left on a token. The key keeps the number and the label that it has there; what is ours is
// a copy under a CKA_ID of ours, and the original is never touched. How a label is to be read may be for an operator to
// decide, once: numbers that were given out by one reading could come again by the other.

extension Catalog {
    /// Throws when a label on a token leaves open which number comes next, or was read in another way than decided
    /// since.
    func demandNumbering(_ intent: KeyIntent) throws(CatalogRefusal) {
        if let label = intent.ambiguousLabel { throw .labelAmbiguous(cut(label)) }
        guard intent.numbering == counters.numbering else {
            throw .labelAmbiguous("the numbering changed during the request; retry")
        }
    }

    mutating func decide(
        _ numbering: KeyLabel.Numbering, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        guard counters.numbering ?? numbering == numbering else {
            throw .numberingDecided(counters.numbering ?? numbering)
        }
        counters.numbering = numbering
        storeCounters(&changes)
        return .done
    }

    mutating func beginAdoption(
        _ intent: KeyIntent, _ source: ManagedKey.AdoptedFrom, _ keyCheckValue: String,
        _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        if let existing = key(ofRequest: intent.requestID) {
            guard existing.adopted == source, existing.importedCheckValue == keyCheckValue else {
                throw .requestConflict(intent.requestID)
            }
            return .key(existing)
        }
        try demandNew(intent)
        guard let keyStore = activeKeyStore else { throw .keyStoreUnknown(nil) }
        guard !keyStore.isSoftware else { throw .keyStoreUnfit(keyStore.name) }
        guard try presentEndpoint(source.endpoint).withdrawal == nil else {
            throw .endpointWithdrawn(source.endpoint)
        }
        guard keyCheckValue.utf8.count == 6, source.object.label.utf8.count <= EndpointLimits.attributeBytes,
            source.object.identity.count <= EndpointLimits.attributeBytes
        else { throw .outOfBounds("the description of the key to adopt is invalid") }
        let label = intent.label ?? DecoratedLabel.plain(source.object.label)
        let number = try claim(label, on: source.endpoint)
        storeCounters(&changes)
        var key = ManagedKey(
            intent, number: number, keyStore: keyStore.name,
            minimumReplicas: source.minimumReplicas ?? keyStore.minimumReplicas,
            repairSources: keyStore.repairSources)
        key.adopted = source
        key.template = intent.template
        key.labelText = label
        key.importedCheckValue = keyCheckValue
        store(key, &changes)
        return .key(key)
    }

    /// The number that a label says, which nobody else gets from now on. The caller stores the counters.
    mutating func claim(_ label: String, on endpoint: EndpointName? = nil) throws(CatalogRefusal) -> UInt64 {
        let number: UInt64
        switch KeyLabel.read(label, counters.numbering) {
        case .copied(let read), .generated(let read): number = read
        case .ambiguous: throw .labelAmbiguous(cut(label + (endpoint.map { " on \($0)" } ?? "")))
        case .other: throw .outOfBounds("\(cut(label)) is not a master key label")
        }
        // Applications know a key by its number, and their own ones begin at `firstNumber`.
        let bound = endpoint == nil ? ApplicationObjectLimits.firstNumber - 1 : UInt64(Int64.max)
        guard number < bound else { throw .outOfBounds("the label's number is too large") }
        let isTaken = masterKeysInOrder.contains { key in
            guard key.number == number || key.label == label else { return false }
            return key.reservesLabel
        }
        guard !isTaken else { throw .labelTaken(cut(label)) }
        if number < KeyLabel.firstBeyondCopied {
            counters.nextCopiedNumber = max(counters.nextCopiedNumber ?? 0, number + 1)
        } else {
            counters.lastLabelNumber = max(counters.lastLabelNumber, number)
        }
        return number
    }

    // MARK: Keys that applications labelled as master keys before the cluster looked at their labels

    /// Applications' keys that bear a master key's label without being one, by number.
    package var mislabelledKeys: [ManagedKey] {
        keyIndex.masterLabels.compactMap { keys[$0] }.filter { key in
            guard let application = key.application, KeyLabel.names(application.template) else {
                return false
            }
            return key.isShown && key.partition == Partition.defaultSlot && application.kind?.isPair == false
        }.sorted { ($0.number, $0.operation) < ($1.number, $1.operation) }
    }

    /// The key that a master key was made of is hidden, since the two are one; others of the same label get another
    /// one.
    mutating func settleTakenOver(_ key: ManagedKey, _ changes: inout [RowChange]) {
        guard let identity = key.adopted.flatMap({ KeyIdentity(bytes: $0.object.identity) }),
            keys[identity.operation]?.application != nil
        else { return }
        for var other in mislabelledKeys where other.applicationLabel == key.label {
            if other.operation == identity.operation {
                other.giveUp(because: "taken over as \(key.label)")
            } else {
                let renamed = "\(key.label) (object \(other.number))"
                other.application?.template.set(ObjectAttribute(CKA.LABEL, Array(renamed.utf8)))
            }
            store(other, &changes)
        }
    }
}
