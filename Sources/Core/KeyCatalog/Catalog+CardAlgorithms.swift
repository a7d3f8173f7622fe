import ClusterModel

// The key algorithm of individual cards. Cards of one type can differ: YubiKeys ship with a triple DES key before
// firmware 5.7 and with an AES-192 key since, and support AES only from 5.4. The algorithm of a factory key is stored
// in the card's record; that of a derived key follows from its binding.

extension Catalog {
    mutating func recordAlgorithm(
        _ name: CredentialName, _ kind: CardKeyKind, _ supportsAES: Bool?, _ time: Int64,
        _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> CredentialOutcome {
        let (type, old) = try anyCredential(name)
        var record = old
        let current = type.asBound(by: old.binding, for: old).keyKind
        let mismatch = CredentialRefusal.outOfBounds(
            "the card reports the algorithm \(kind.rawValue), but its recorded key is \(current.rawValue)")
        guard type.family == .piv else { throw .outOfBounds("only PIV cards report their algorithm") }
        if old.trial.flags.contains(.handedOut) {
            let next = type.asBound(by: old.trial.flags.contains(.isReset) ? nil : old.next, for: old).keyKind
            guard kind == current || kind == next else { throw mismatch }
            if current != next { record.trial.identify(kind == next ? .next : .current) }
            // A card without AES has rejected the released key, so it can be given another one.
            if supportsAES == false, kind == current, current != next { record.trial.takeBack() }
        } else if kind != current {
            if let number = old.binding {
                guard !old.trial.flags.contains(.proven) else { throw mismatch }
                record.binding = try binding(like: number, kind, &changes)
                if record.next == record.binding, !old.trial.flags.contains(.isReset) { record.next = nil }
            } else {
                guard type.supplierKey == nil else { throw mismatch }
                record.factoryKind = kind
            }
            (record.isTripleDESOnly, record.nextCheckValue) = (false, [])
            record.trial.forgetRefusals()
        }
        if let supportsAES, kind == .tripleDES, supportsAES == record.isTripleDESOnly,
            !record.trial.flags.contains(.handedOut)
        {
            // Without the flag, the binding must yield the triple DES key that the card has.
            if supportsAES, let number = record.binding {
                record.binding = try binding(like: number, kind, &changes)
            }
            (record.isTripleDESOnly, record.nextCheckValue) = (!supportsAES, [])
        }
        let updated = try credentialType(name.type)
        return .credential(record == old ? view(old, updated) : store(record, updated, time, &changes))
    }

    /// The algorithms of a card's current key and, if it may have been written already, of its next key.
    package func possibleAlgorithms(_ name: CredentialName) -> [CardKeyKind] {
        guard let (type, record) = try? anyCredential(name) else { return [] }
        let current = type.asBound(by: record.binding, for: record).keyKind
        guard record.trial.flags.contains(.handedOut), let next = nextKey(name) else { return [current] }
        return [current, next.keyKind]
    }

    /// The binding of the cards in a batch; nil for their factory key.
    mutating func binding(
        for batch: CredentialBatch, _ type: CredentialType, _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> UInt32? {
        guard let number = try binding(of: batch.key, type, &changes) else { return nil }
        guard let kind = batch.keyKind else { return number }
        return try binding(like: number, kind, &changes)
    }

    /// A binding with the same type and master key that yields keys of `kind`; created if there is none.
    private mutating func binding(
        like number: UInt32, _ kind: CardKeyKind, _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> UInt32 {
        guard let model = credentials.binding(number), var type = credentials.type(model.type),
            type.asBound(by: number).keyKind != kind
        else { return number }
        let existing = credentials.bindings.last {
            $0.type == model.type && $0.masterKey == model.masterKey
                && type.asBound(by: $0.number).keyKind == kind
        }
        if let existing { return existing.number }
        guard credentials.bindings.count < CredentialLimits.bindings else {
            throw .outOfBounds("too many pairs of type and master key")
        }
        type.secondaryBindings =
            (type.secondaryBindings ?? []) + [.init(number: UInt32(credentials.bindings.count), kind: kind)]
        store(type, &changes)
        return try newBinding(model.type, model.masterKey, model.method, &changes).number
    }
}
