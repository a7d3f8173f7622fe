import ClusterModel

// Keeps one card record from yielding the key of another. A key depends on the master key, the method and the bytes of
// the serial number, not on the card type, so a second record for these bytes would disclose the first card's key.
// Where such records exist, as in catalogs from earlier versions, only one of them gets a key from each master key.

extension Catalog {
    func serialRejection(of order: CredentialOrder) -> CredentialRefusal? {
        guard order.ticketHash.map({ ticketAllows(order, $0) }) ?? true else { return nil }
        switch order.command {
        case .register(let batch): return rejection(of: batch, isNew: true)
        case .revise(let batch, .key): return batch.key == .factory ? nil : rejection(of: batch, isNew: false)
        case .beginUpdate(let name):
            guard let plan = updatePlan(name), !plan.isUpToDate, let master = plan.active else { return nil }
            return rejection(of: [plan.serial], plan.type, plan.method, master, isNew: false)
        case .handOut(let name, _):
            guard let plan = updatePlan(name), let next = plan.next else { return nil }
            return rejection(of: [plan.serial], next.type, next.method, next.key, isNew: false)
        default: return nil
        }
    }

    /// The methods that derive the keys of a type, now or from future master keys.
    func methods(of type: CredentialType) -> Set<DiversificationMethod> {
        Set(credentials.bindings.filter { $0.type == type.number }.map(\.method) + [type.method])
    }

    private func rejection(of batch: CredentialBatch, isNew: Bool) -> CredentialRefusal? {
        guard var type = credentials.type(named: batch.type) else { return nil }
        type.keyKind = batch.keyKind ?? type.keyKind
        var master = activeMasterKey
        if case .master(let operation) = batch.key { master = keys[operation]?.master }
        let binding = master.flatMap { credentials.binding(type: type.number, masterKey: $0.operation) }
        let serials = (batch.items ?? []).compactMap { type.serial($0.serial) }
        return rejection(
            of: serials, type, binding?.method ?? type.method, master, isNew: isNew,
            hasFactoryKey: batch.key == .factory)
    }

    /// A new record conflicts with every card in use that has its serial number, because both would get keys from
    /// future master keys. The exception is the copy of an unused card in another type of its family. An existing
    /// record conflicts only with a card that has the very key.
    private func rejection(
        of serials: [String], _ type: CredentialType, _ method: DiversificationMethod, _ master: MasterKey?,
        isNew: Bool, hasFactoryKey: Bool = false
    ) -> CredentialRefusal? {
        // The command leaves the other cards of a batch alone. Looked up last, because conflicts are rare.
        func isAffected(_ serial: String) -> Bool {
            (credentials.directory.record(type: type.number, serial: serial) == nil) == isNew
        }
        for serial in serials {
            guard let problem = type.hazard(of: serial, method, master?.algorithm), isAffected(serial) else {
                continue
            }
            return .outOfBounds(problem)
        }
        for (serial, other, otherType) in aliases(of: serials, type, method) {
            let input = type.keyInput(of: serial, method)
            let isCopy =
                hasFactoryKey && otherType.family == type.family && other.binding == nil && other.next == nil
            let isTaken =
                isNew && !isCopy && !other.status.contains(.retired)
                || master.map { mayHaveKey(other, otherType, from: $0, input: isNew ? nil : input) } == true
            guard isTaken, isAffected(serial) else { continue }
            return .serialBound(
                CredentialName(type: type.name, serial: serial),
                to: CredentialName(type: otherType.name, serial: other.serial))
        }
        return nil
    }

    /// Whether a card may have a key from the master key; if `input` is given, one that is derived from it.
    private func mayHaveKey(
        _ record: CredentialRecord, _ type: CredentialType, from master: MasterKey, input: [UInt8]?
    ) -> Bool {
        var numbers = [record.binding, record.trial.flags.contains(.handedOut) ? record.next : nil]
        // A reset erases the binding. But the key was released, and a minidriver card may even still have it.
        if record.binding == nil, record.trial.flags.contains(.proven), master.createdAt <= record.changedAt {
            numbers.append(credentials.binding(type: type.number, masterKey: master.operation)?.number)
        }
        return numbers.compactMap { $0.flatMap { credentials.binding($0) } }.contains { binding in
            guard binding.masterKey == master.operation else { return false }
            let bound = type.asBound(by: binding.number, for: record)
            return input == nil || input == bound.keyInput(of: record.serial, binding.method)
        }
    }

    private typealias Alias = (serial: String, other: CredentialRecord, type: CredentialType)

    /// The other records whose serial numbers give the same derivation input as one of these.
    private func aliases(of serials: [String], _ type: CredentialType, _ method: DiversificationMethod)
        -> [Alias]
    {
        var found: [Alias] = []
        let types = credentials.presentTypes
        for other in types where other.number != type.number {
            for serial in serials {
                guard let spelling = other.serial(identifier: type.identifier(serial)),
                    let record = credentials.directory.record(type: other.number, serial: spelling)
                else { continue }
                found.append((serial, record, other))
            }
        }
        // VISA2 and EMV use only six of ten bytes, so their aliases cannot be looked up by serial number.
        let keySets: Set<DiversificationMethod> = [.visa2, .emv]
        guard keySets.contains(method) else { return found }
        let inputs = Dictionary(grouping: serials) { type.keyInput(of: $0, method) }
        for other in types {
            let used = methods(of: other).intersection(keySets).sorted { $0.rawValue < $1.rawValue }
            guard !used.isEmpty else { continue }
            for spelling in credentials.directory.serials(ofType: other.number) {
                for serial in used.flatMap({ inputs[other.keyInput(of: spelling, $0)] ?? [] })
                where other.number != type.number || serial != spelling {
                    guard let record = credentials.directory.record(type: other.number, serial: spelling)
                    else {
                        continue
                    }
                    found.append((serial, record, other))
                }
            }
        }
        return found
    }
}

extension CredentialType {
    /// How this type writes the serial number with these bytes; nil if it cannot.
    fileprivate func serial(identifier: [UInt8]) -> String? {
        let text = serialForm == .hex ? Hex.encode(identifier) : String(validating: identifier, as: UTF8.self)
        return text.flatMap { serial($0) }.flatMap { self.identifier($0) == identifier ? $0 : nil }
    }

    /// Equal for two cards if one master key gives them the same key, or keys that begin alike.
    fileprivate func keyInput(of serial: String, _ method: DiversificationMethod) -> [UInt8] {
        let bytes = identifier(serial)
        switch method {
        case .visa2 where bytes.count == 10: return Array(bytes[0..<2]) + Array(bytes[4..<8])
        case .emv where bytes.count == 10: return Array(bytes[4..<10])
        case .sp800108CMAC: return Array(method.rawValue.utf8) + bytes + [UInt8(keyKind.keyBytes)]
        case .visa2, .emv, .an10922, .kdf3, .ecbEncryptData: return Array(method.rawValue.utf8) + bytes
        }
    }

    /// Why the key for a serial number could disclose the keys of cards with other serial numbers.
    fileprivate func hazard(of serial: String, _ method: DiversificationMethod, _ master: KeyAlgorithm?)
        -> String?
    {
        if method == .an10922, identifier(serial).starts(with: Self.derivationLabel) {
            return "the serial number \(serial) is the sp800-108-cmac input of another card"
        }
        guard rejectsBlockSerials == true, method.encryptsLongInputs, let master else { return nil }
        let length = identifier(serial).count
        guard method == .ecbEncryptData ? length.isMultiple(of: master.blockBytes) : length == 16 else {
            return nil
        }
        return
            "\(method.rawValue) encrypts the serial number \(serial) unchanged, which can disclose the keys of "
            + "other cards; an account that is also a custodian must set this method for the type \(name)"
    }
}

extension DiversificationMethod {
    /// Whether a serial number of whole cipher blocks is encrypted as it is. Whoever can choose such serial numbers can
    /// compute every method block by block.
    var encryptsLongInputs: Bool { [.ecbEncryptData, .visa2, .emv].contains(self) }
}

extension CatalogCommand {
    /// The method that the command selects for a card type.
    var selectedMethod: (type: String, method: DiversificationMethod)? {
        guard case .credentials(let order) = self else { return nil }
        switch order.command {
        case .defineType(let definition), .reviseType(_, let definition?):
            return (definition.name, definition.method)
        case .setMethod(let type, let method, _), .replaceMethod(let type, _, _, let method),
            .changeKeyKind(let type, _, let method), .moveToAES(let type, _, let method):
            return (type, method)
        default: return nil
        }
    }
}
