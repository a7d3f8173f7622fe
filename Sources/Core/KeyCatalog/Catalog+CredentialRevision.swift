import ClusterModel

// What puts slips right: cards that were registered with a key that they do not have, or not meant at all; types that
// were defined wrongly; methods that give no key. Nothing here touches a card that has proved its key, since what is
// recorded of that one is true.

extension Catalog {
    // MARK: Cards

    mutating func revise(
        _ batch: CredentialBatch, _ revision: CredentialRevision, _ time: Int64, _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> CredentialOutcome {
        let type = try credentialType(batch.type)
        let bound = revision == .key ? try binding(for: batch, type, &changes) : nil
        var tally = RegistrationTally(revised: 0, proven: 0)
        var records: [CredentialRecord] = []
        for item in try items(of: batch) {
            guard let serial = type.serial(item.serial) else { throw .serialRefused(item.serial) }
            guard let old = credentials.directory.record(type: type.number, serial: serial) else { continue }
            // A card that was imported as retired can be removed with the rest of its import.
            let isUndo = revision == .removal && old.importID != 0 && batch.importID == old.importID
            guard !old.status.contains(.retired) || isUndo, !old.trial.flags.contains(.proven) else {
                tally.proven = (tally.proven ?? 0) + 1
                tally.name(serial)
                continue
            }
            switch revision {
            case .removal where batch.importID != nil && batch.importID != old.importID:
                tally.present += 1
                continue
            case .removal:
                dropTicket(old, &changes)
                records.append(old.remains)
            case .key where old.binding == bound && (bound != nil || batch.keyKind == nil):
                tally.present += 1
                continue
            case .key:
                var record = old
                record.binding = bound
                if bound == nil, let kind = batch.keyKind { record.factoryKind = kind }
                record.status.formUnion(.initiated)
                if bound == nil { record.status.subtract(.initiated) }
                if record.next == bound { (record.next, record.nextCheckValue) = (nil, []) }
                record.trial.forgetRefusals()
                record.changedAt = time
                records.append(record)
            }
            tally.revised = (tally.revised ?? 0) + 1
        }
        store(records, &changes)
        return .registered(tally)
    }

    // MARK: Types

    mutating func reviseType(
        _ name: String, _ definition: CredentialTypeDefinition?, _ time: Int64, _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> CredentialOutcome {
        guard var old = credentials.type(named: name) else {
            guard let definition else { return .done }
            return try define(definition, time, &changes)
        }
        guard let definition else {
            try demandNoCards(old)
            old.isRemoved = true
            store(old, &changes)
            return .done
        }
        guard definition.name == name else { throw .outOfBounds("a type cannot be renamed") }
        guard !old.isDefined(by: definition) || old.method != definition.method else { return .type(old) }
        try demandNoCards(old)
        guard credentials.types.count < Int(UInt16.max) else { throw .outOfBounds("too many types") }
        // Under another number, so that nothing that is recorded for the old one counts for it.
        old.isRemoved = true
        store(old, &changes)
        return try define(definition, time, &changes)
    }

    private func demandNoCards(_ type: CredentialType) throws(CredentialRefusal) {
        var filter = CredentialDirectory.Filter()
        filter.type = type.number
        filter.includesRetired = true
        guard credentials.directory.page(after: nil, limit: 1, filter).records.isEmpty else {
            throw .outOfBounds("the type \(type.name) has cards and cannot be replaced or removed")
        }
    }

    mutating func changeKeyKind(
        _ name: String, _ kind: CardKeyKind, _ method: DiversificationMethod, fromTripleDES: Bool = false,
        _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> CredentialOutcome {
        var type = try credentialType(name)
        guard type.keyKind != kind else { return .type(type) }
        // Only PIV cards can change their cipher.
        guard type.keyKind.cipher == .aes || fromTripleDES && type.family == .piv, kind.cipher == .aes else {
            throw .outOfBounds("this type cannot change its cipher; define a separate type")
        }
        // What it has derived would be keys of the former kind.
        if let running = runningCampaign { throw .campaignRunning(running.id) }
        type.formerKinds =
            (type.formerKinds ?? []) + [.init(kind: type.keyKind, end: UInt32(credentials.bindings.count))]
        type.keyKind = kind
        store(type, &changes)
        if let active = activeMasterKey,
            credentials.binding(type: type.number, masterKey: active.operation) != nil
        {
            _ = try newBinding(type.number, active.operation, method, &changes)
        }
        return .type(type)
    }

    mutating func setReaderSerials(
        _ name: String, _ form: SerialForm, _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> CredentialOutcome {
        var type = try credentialType(name)
        guard type.family == .piv, type.serialForm != .decimal, form != .text else {
            throw .outOfBounds(
                "only PIV types defined with hex or text serial numbers can be set to hex or decimal")
        }
        type.readerSerials = form
        store(type, &changes)
        return .type(type)
    }

    // MARK: Methods that give no key

    mutating func replaceMethod(
        _ name: String, _ masterKey: OperationID, _ old: DiversificationMethod, _ new: DiversificationMethod,
        _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> CredentialOutcome {
        let type = try credentialType(name)
        if let known = credentials.binding(type: type.number, masterKey: masterKey) {
            if known.method == new { return .type(type) }
            guard known.method == old else { throw .methodRecorded(known.method) }
        }
        _ = try newBinding(type.number, masterKey, new, &changes)
        return .type(type)
    }

    mutating func releaseUpdate(
        _ name: CredentialName, _ method: DiversificationMethod, _ time: Int64, _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> CredentialOutcome {
        let (type, old) = try presentCredential(name)
        guard let next = old.next, credentials.binding(next)?.method == method else {
            return .credential(view(old, type))
        }
        var record = old
        (record.next, record.nextCheckValue) = (nil, [])
        record.trial.takeBack()
        return .credential(store(record, type, time, &changes))
    }
}

extension CredentialType {
    /// Whether this is what is defined, but for the method, which may change.
    func isDefined(by definition: CredentialTypeDefinition) -> Bool {
        family == definition.family && keyKind == definition.keyKind && factoryKey == definition.factoryKey
            && serialForm == definition.serialForm && supplierKey == definition.supplierKey
    }
}
