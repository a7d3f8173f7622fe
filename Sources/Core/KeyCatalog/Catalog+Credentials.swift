import ClusterModel

// What the log does to credentials: types, recorded methods, registration, status. Registering a card again changes
// nothing, so a bulk registration that broke off is simply repeated.

extension Catalog {
    mutating func apply(
        _ order: CredentialOrder, _ changes: inout [RowChange]
    ) throws(CatalogRefusal) -> CatalogOutcome {
        do throws(CredentialRefusal) {
            guard CredentialLimits.times.contains(order.at) else {
                throw .outOfBounds("the time is out of range")
            }
            try checkTicket(order)
            return .credentials(try applied(order.command, order.at, &changes))
        } catch {
            throw .credential(error)
        }
    }

    private mutating func applied(
        _ command: CredentialCommand, _ time: Int64, _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> CredentialOutcome {
        switch command {
        case .defineType(let definition): try define(definition, time, &changes)
        case .setMethod(let type, let method, let key): try setMethod(type, method, key, &changes)
        case .register(let batch): try register(batch, time, &changes)
        case .change(let name, let adding, let removing, let holder, let note):
            try change(name, adding, removing, holder, note, time, &changes)
        case .beginUpdate(let name): try beginUpdate(name, time, &changes)
        case .beginTrial(let name, let challenge, let triesLeft, let question):
            try beginTrial(name, challenge, triesLeft, question ?? [], time, &changes)
        case .reportTrial(let name, let number, let isAccepted):
            try reportTrial(name, number, isAccepted, time, &changes)
        case .handOut(let name, let number): try handOut(name, number, time, &changes)
        case .abandonUpdate(let name): try abandonUpdate(name, time, &changes)
        case .allowAgain(let name, let triesLeft): try allowAgain(name, triesLeft, time, &changes)
        case .issueTicket(let name, let hash, let end): try issueTicket(name, hash, end, time, &changes)
        case .startCampaign(let id, let type): try startCampaign(id, type, time, &changes)
        case .advanceCampaign(let step): try advanceCampaign(step, time, &changes)
        case .cancelCampaign(let id): try cancelCampaign(id, time, &changes)
        case .revise(let batch, let revision): try revise(batch, revision, time, &changes)
        case .reviseType(let name, let definition): try reviseType(name, definition, time, &changes)
        case .replaceMethod(let type, let key, let old, let new):
            try replaceMethod(type, key, old, new, &changes)
        case .releaseUpdate(let name, let method): try releaseUpdate(name, method, time, &changes)
        case .beginReset(let name): try beginReset(name, time, &changes)
        case .noteKey(let name, let number, let isTaken):
            try noteKey(name, number, isTaken, time, &changes)
        case .changeKeyKind(let type, let kind, let method): try changeKeyKind(type, kind, method, &changes)
        case .moveToAES(let type, let kind, let method):
            try changeKeyKind(type, kind, method, fromTripleDES: true, &changes)
        case .setReaderSerials(let type, let form): try setReaderSerials(type, form, &changes)
        case .recordAlgorithm(let name, let kind, let supportsAES):
            try recordAlgorithm(name, kind, supportsAES, time, &changes)
        case .beginManualTrial(let name, let triesLeft, let question):
            try beginTrial(name, [], triesLeft, question, isManual: true, time, &changes)
        }
    }

    /// The master key that new credentials get keys of.
    package var activeMasterKey: MasterKey? {
        activeKeyStore?.activeKey.flatMap { keys[$0]?.master }
    }

    // MARK: Types and methods

    mutating func define(
        _ definition: CredentialTypeDefinition, _ time: Int64, _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> CredentialOutcome {
        if let known = credentials.type(named: definition.name) {
            guard known.isDefined(by: definition) else { throw .typeExists(definition.name) }
            return .type(known)
        }
        let isNamed = definition.name.utf8.allSatisfy(NameAlphabet.contains)
        guard isNamed, (1...CredentialLimits.typeNameBytes).contains(definition.name.utf8.count) else {
            throw .outOfBounds(
                "a type name must have 1 to \(CredentialLimits.typeNameBytes) letters, digits, '.', '_' or '-'"
            )
        }
        guard credentials.presentTypes.count < CredentialLimits.types else {
            throw .outOfBounds("too many types")
        }
        var type = CredentialType(
            number: UInt16(credentials.types.count), name: definition.name, family: definition.family,
            keyKind: definition.keyKind, factoryKey: definition.factoryKey,
            serialForm: definition.serialForm, method: definition.method, createdAt: time)
        type.supplierKey = try definition.supplierKey.map { (key) throws(CredentialRefusal) in
            try usableMasterKey(key).operation
        }
        store(type, &changes)
        return .type(type)
    }

    private mutating func setMethod(
        _ name: String, _ method: DiversificationMethod, _ masterKey: OperationID?,
        _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> CredentialOutcome {
        var type = try credentialType(name)
        guard let masterKey else {
            type.method = method
            store(type, &changes)
            return .type(type)
        }
        let key = try usableMasterKey(masterKey)
        if let binding = credentials.binding(type: type.number, masterKey: key.operation) {
            guard binding.method == method else { throw .methodRecorded(binding.method) }
            return .type(type)
        }
        _ = try newBinding(type.number, key.operation, method, &changes)
        return .type(type)
    }

    func credentialType(_ name: String) throws(CredentialRefusal) -> CredentialType {
        guard let type = credentials.type(named: name) else { throw .typeUnknown(name) }
        return type
    }

    private func usableMasterKey(_ operation: OperationID) throws(CredentialRefusal) -> MasterKey {
        guard let key = keys[operation]?.master, key.state == .usable, !key.isDeleted else {
            throw .masterKeyUnusable
        }
        return key
    }

    /// The recorded way from a master key to keys of this type; recorded now if it is new.
    mutating func binding(
        _ type: CredentialType, _ masterKey: OperationID, _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> KeyBinding {
        if let known = credentials.binding(type: type.number, masterKey: masterKey) { return known }
        return try newBinding(type.number, masterKey, type.method, &changes)
    }

    mutating func newBinding(
        _ type: UInt16, _ masterKey: OperationID, _ method: DiversificationMethod,
        _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> KeyBinding {
        guard credentials.bindings.count < CredentialLimits.bindings else {
            throw .outOfBounds("too many pairs of type and master key")
        }
        let binding = KeyBinding(
            number: UInt32(credentials.bindings.count), type: type, masterKey: masterKey, method: method)
        credentials.put(binding)
        changes.append(Table.keyBindings.row(binding))
        return binding
    }

    mutating func store(_ type: CredentialType, _ changes: inout [RowChange]) {
        credentials.put(type)
        changes.append(Table.credentialTypes.row(type))
    }

    // MARK: Registration

    private mutating func register(
        _ batch: CredentialBatch, _ time: Int64, _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> CredentialOutcome {
        let type = try credentialType(batch.type)
        let items = try items(of: batch)
        var status = batch.status.intersection(.known).subtracting([.initiated, .retired])
        if batch.isRetired == true { status.insert(.retired) }
        let notes = batch.notes ?? Array(repeating: "", count: items.count)
        guard notes.count == items.count,
            notes.allSatisfy({ Self.isLine($0, CredentialLimits.noteCharacters) })
        else {
            throw .outOfBounds("a note is too long or contains control characters")
        }
        let places = credentials.directory.count + credentials.directory.removed
        guard places + items.count <= CredentialLimits.credentials else {
            throw .outOfBounds("the limit of \(CredentialLimits.credentials) cards would be exceeded")
        }
        let bound = try binding(for: batch, type, &changes)
        var records: [String: CredentialRecord] = [:]
        var order: [String] = []
        var tally = RegistrationTally()
        for (item, note) in zip(items, notes) {
            guard let serial = type.serial(item.serial) else { throw .serialRefused(item.serial) }
            guard Self.isLine(item.holder, CredentialLimits.holderCharacters) else {
                throw .outOfBounds("a holder's name is too long or has control characters")
            }
            let known = records[serial] ?? credentials.directory.record(type: type.number, serial: serial)
            if let known {
                let hasOtherKey = differs(known, from: batch.key, bound)
                if known.holder == item.holder, note.isEmpty || known.note == note,
                    known.status.contains(.retired) == status.contains(.retired), !hasOtherKey
                {
                    tally.present += 1
                } else {
                    tally.differing += 1
                    if hasOtherKey { tally.otherKeys = (tally.otherKeys ?? 0) + 1 }
                    tally.name(serial)
                }
                continue
            }
            tally.added += 1
            order.append(serial)
            var record = CredentialRecord(
                type: type.number, serial: serial,
                status: bound == nil ? status : status.union(.initiated), binding: bound,
                registeredAt: time, holder: item.holder)
            (record.note, record.importID) = (note, batch.importID ?? 0)
            if bound == nil { record.factoryKind = batch.keyKind }
            records[serial] = record
        }
        store(order.compactMap { records[$0] }, &changes)
        return .registered(tally)
    }

    func items(of batch: CredentialBatch) throws(CredentialRefusal) -> [CredentialBatch.Item] {
        guard let items = batch.items, !items.isEmpty else {
            throw .outOfBounds("a batch must have 1 to \(CredentialLimits.batch) credentials")
        }
        return items
    }

    /// The number of the binding that a card with this key has; nil for its factory key.
    mutating func binding(
        of key: RegisteredKey, _ type: CredentialType, _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> UInt32? {
        switch key {
        case .factory: return nil
        case .active:
            guard let key = activeMasterKey else { throw .noActiveKey }
            return try binding(type, key.operation, &changes).number
        case .master(let operation):
            return try binding(type, usableMasterKey(operation).operation, &changes).number
        }
    }

    /// Whether a card is recorded with another key than the one that it is said to have. One that has proved its key is
    /// right, and 'the active one' was said of whichever master key was in use at the time.
    private func differs(_ known: CredentialRecord, from key: RegisteredKey, _ bound: UInt32?) -> Bool {
        guard !known.trial.flags.contains(.proven) else { return false }
        return key == .active ? known.binding == nil : known.binding != bound
    }

    // MARK: One card

    /// The card as it stands; refused when it is retired.
    func presentCredential(
        _ name: CredentialName
    ) throws(CredentialRefusal) -> (type: CredentialType, record: CredentialRecord) {
        let (type, record) = try anyCredential(name)
        guard !record.status.contains(.retired) else { throw .retired(name) }
        return (type, record)
    }

    /// The same for the steps of an update, which a retired card takes while it is given its factory key.
    func updatableCredential(
        _ name: CredentialName
    ) throws(CredentialRefusal) -> (type: CredentialType, record: CredentialRecord) {
        let (type, record) = try anyCredential(name)
        guard !record.status.contains(.retired) || record.trial.flags.contains(.isReset) else {
            throw .retired(name)
        }
        return (type, record)
    }

    func anyCredential(
        _ name: CredentialName
    ) throws(CredentialRefusal) -> (type: CredentialType, record: CredentialRecord) {
        let type = try credentialType(name.type)
        guard let serial = type.serial(name.serial) else { throw .serialRefused(name.serial) }
        guard let record = credentials.directory.record(type: type.number, serial: serial) else {
            throw .credentialUnknown(name)
        }
        return (type, record)
    }

    /// A card as it is shown.
    /// - Throws: when there is none.
    package func credentialView(_ name: CredentialName) throws(CredentialRefusal) -> CredentialView {
        let (type, record) = try anyCredential(name)
        return view(record, type)
    }

    private mutating func change(
        _ name: CredentialName, _ adding: CredentialStatus, _ removing: CredentialStatus, _ holder: String?,
        _ note: String?, _ time: Int64, _ changes: inout [RowChange]
    ) throws(CredentialRefusal) -> CredentialOutcome {
        let (type, old) = try anyCredential(name)
        var record = old
        let settable = CredentialStatus.known.subtracting([.initiated])
        record.status.formUnion(adding.intersection(settable))
        // Retired is for good: the serial number stays known.
        record.status.subtract(removing.intersection(settable.subtracting(.retired)))
        if let holder {
            guard Self.isLine(holder, CredentialLimits.holderCharacters) else {
                throw .outOfBounds(
                    "a holder can have at most \(CredentialLimits.holderCharacters) printable characters")
            }
            record.holder = holder
        }
        if let note {
            guard Self.isLine(note, CredentialLimits.noteCharacters) else {
                throw .outOfBounds(
                    "a note can have at most \(CredentialLimits.noteCharacters) printable characters")
            }
            record.note = note
        }
        guard record != old else { return .credential(view(old, type)) }
        // Undoing the import would discard this edit.
        record.importID = 0
        if record.status.contains(.retired) {
            guard !old.status.contains(.retired) else { throw .retired(name) }
            dropTicket(record, &changes)
        }
        return .credential(store(record, type, time, &changes))
    }

    private static func isLine(_ text: String, _ longest: Int) -> Bool {
        text.unicodeScalars.count <= longest
            && text.unicodeScalars.allSatisfy { $0.value >= 0x20 && $0.value != 0x7F }
    }

    /// Stores one card and says how it is shown.
    mutating func store(
        _ record: CredentialRecord, _ type: CredentialType, _ time: Int64, _ changes: inout [RowChange]
    ) -> CredentialView {
        var record = record
        record.changedAt = time
        store([record], &changes)
        return view(record, type)
    }

    mutating func store(_ records: [CredentialRecord], _ changes: inout [RowChange]) {
        for leaf in credentials.directory.store(records) {
            changes.append(Table.credentials.row("\(leaf.number)", bytes: leaf.bytes))
        }
    }

    /// How a card is shown.
    func view(_ record: CredentialRecord, _ type: CredentialType) -> CredentialView {
        let binding = record.binding.flatMap { credentials.binding($0) }
        let next = record.next.flatMap { credentials.binding($0) }
        let isRetired = record.status.contains(.retired)
        let isStuck: Bool =
            if isRetired {
                false
            } else {
                (try? record.trial.choice(hasNext: next != nil, triesLeft: nil)) == nil
            }
        return CredentialView(
            name: CredentialName(type: type.name, serial: record.serial), holder: record.holder,
            note: record.note.isEmpty ? nil : record.note, status: record.status,
            masterKey: binding.flatMap { keys[$0.masterKey]?.label },
            method: binding?.method, keyKind: type.asBound(by: record.binding, for: record).keyKind,
            isUpdateNeeded: !isRetired
                && binding.map { isOutdated($0, by: activeMasterKey?.operation) } ?? false,
            nextMasterKey: record.trial.flags.contains(.isReset)
                ? CredentialView.factoryKey : next.flatMap { keys[$0.masterKey]?.label },
            nextMethod: next?.method,
            isHandedOut: record.trial.flags.contains(.handedOut),
            openAnswers: Int(record.trial.currentAnswers) + Int(record.trial.nextAnswers),
            isStuck: isStuck, registeredAt: record.registeredAt, changedAt: record.changedAt,
            importID: record.importID == 0 ? nil : record.importID,
            isConfirmed: record.trial.flags.contains(.proven))
    }
}
