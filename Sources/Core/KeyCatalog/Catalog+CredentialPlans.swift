import ClusterModel

// What a step of an update would do, for whoever has to try the derivation before the step is logged. The catalog knows
// no cipher.

/// The keys that an update of a card is about.
package struct CredentialUpdatePlan: Sendable {
    package var type: CredentialType
    package var serial: String
    /// The master key in use, how keys are derived from it, and whether that is recorded.
    package var active: MasterKey?
    package var method: DiversificationMethod
    package var isRecorded: Bool
    /// Whether the card has a key of it.
    package var isUpToDate: Bool
    /// What the key that the card is being given now is derived from, and how; the type as that key's.
    package var next: (type: CredentialType, key: MasterKey, method: DiversificationMethod)?
}

extension Catalog {
    /// Nil when there is no such card.
    package func updatePlan(_ name: CredentialName) -> CredentialUpdatePlan? {
        guard let (type, record) = try? anyCredential(name) else { return nil }
        let active = activeMasterKey
        let recorded = active.flatMap { credentials.binding(type: type.number, masterKey: $0.operation) }
        let next =
            record.trial.flags.contains(.isReset) ? nil : record.next.flatMap { credentials.binding($0) }
        var target = type
        if record.isTripleDESOnly { target.keyKind = .tripleDES }
        return CredentialUpdatePlan(
            type: target, serial: record.serial, active: active, method: recorded?.method ?? type.method,
            isRecorded: recorded != nil, isUpToDate: recorded.map { $0.number == record.binding } ?? false,
            next: next.flatMap { next in
                keys[next.masterKey]?.master.map {
                    (type.asBound(by: next.number, for: record), $0, next.method)
                }
            })
    }

    /// What the next answer to a card would be computed with.
    package func nextTrial(_ name: CredentialName, triesLeft: Int?) -> CredentialTrial? {
        guard let (type, record) = try? updatableCredential(name) else { return nil }
        var trial = record.trial
        trial.learn(triesLeft: triesLeft)
        guard let choice = try? trial.choice(hasNext: record.next != nil, triesLeft: triesLeft) else {
            return nil
        }
        return try? self.trial(record, type, choice, [])
    }

    /// What the new key of a card is derived with.
    package func nextKey(_ name: CredentialName) -> CredentialTrial? {
        guard let (type, record) = try? updatableCredential(name), record.next != nil else { return nil }
        return try? trial(record, type, .next, [])
    }
}
