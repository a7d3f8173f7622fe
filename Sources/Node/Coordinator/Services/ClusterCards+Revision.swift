import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// What puts slips with cards and their types right, as the API has it.

extension ClusterCards {
    package func replaceCredentialType(
        _ request: DefineCredentialType, requestID: RequestID
    ) async throws(ManagementError) -> CredentialTypeInfo {
        let definition = try await checkedDefinition(request, requestID)
        try await change(.reviseType(request.name, definition), requestID)
        return try await typeInfo(request.name)
    }

    package func removeCredentialType(
        _ name: String, requestID: RequestID
    ) async throws(ManagementError) -> [CredentialTypeInfo] {
        try await change(.reviseType(name, nil), requestID)
        return try await credentialTypes()
    }

    package func beginReset(
        _ name: CredentialName, requestID: RequestID
    ) async throws(ManagementError) -> CredentialInfo {
        try await changed(.beginReset(name), requestID)
    }

    package func cardHistory(_ name: CredentialName) async throws(ManagementError) -> [CardEvent] {
        let card = try await credential(name)
        let trail = await onLoop { $0.snapshot.catalog.audit }
        let known = CredentialName(type: card.type, serial: card.serial)
        var events = trail.records(of: known, limit: CardEvent.most).map {
            CardEvent(at: $0.at, actor: $0.actor, action: $0.action, subject: $0.object, outcome: $0.outcome)
        }
        // The audit record of a batch does not list its cards.
        let action = "credential.register"
        if events.count < CardEvent.most, !events.contains(where: { $0.action == action }) {
            let origin = card.importID.map { ", import \($0)" } ?? ""
            var event = CardEvent(
                at: 0, actor: "-", action: action, subject: "\(known)\(origin)", outcome: "done")
            event.at = card.registeredAt
            events.append(event)
        }
        return events
    }

    package func changeCardKey(
        type name: String, _ request: ChangeCardKey, requestID: RequestID
    ) async throws(ManagementError) -> CredentialTypeInfo {
        let (type, active, recorded) = await onLoop { loop in
            let catalog = loop.snapshot.catalog
            let (type, active) = (catalog.credentials.type(named: name), catalog.activeMasterKey)
            let binding = active.flatMap { key in
                type.flatMap { catalog.credentials.binding(type: $0.number, masterKey: key.operation) }
            }
            return (type, active, binding?.method)
        }
        // Where the method that is recorded gives no such key, the one for keys to come may.
        var method = recorded ?? type?.method ?? .sp800108CMAC
        if var longer = type {
            longer.keyKind = request.key
            if let active, longer.problem(with: method, from: active.algorithm) != nil {
                method = longer.method
            }
            try checkMethod(longer, method, active, requestID)
        }
        let known = try await typeInfo(name)
        var command = CredentialCommand.changeKeyKind(type: name, to: request.key, method: method)
        if CardKeyKind(rawValue: known.key)?.cipher != request.key.cipher {
            guard known.family == CardFamily.piv.rawValue, request.key.cipher == .aes else {
                throw .invalid(
                    "only PIV types can change their cipher, and only from triple DES to AES",
                    "Define a separate card type.")
            }
            command = .moveToAES(type: name, to: request.key, method: method)
        }
        try await change(command, requestID)
        return try await typeInfo(name)
    }

    /// What a new type is, once its method is known to give keys, and its supplier's key to fit.
    func checkedDefinition(
        _ request: DefineCredentialType, _ requestID: RequestID
    ) async throws(ManagementError) -> CredentialTypeDefinition {
        var definition = request.definition
        if let label = request.supplierKey {
            let key = try await usableKey(labelled: label)
            guard key.isFactoryKey == true else {
                throw .invalid(
                    "\(label.quotable) is a master key, not a factory key",
                    "Import the supplier's key with 'hsmcluster master-keys import --supplier NAME'.")
            }
            guard key.algorithm.rawValue == definition.keyKind.rawValue else {
                throw .invalid(
                    "\(label.quotable) uses \(key.algorithm.displayName), but the card type uses "
                        + definition.keyKind.rawValue, "Correct --card-key.")
            }
            definition.supplierKey = key.operation
        }
        let type = CredentialType(
            number: 0, name: definition.name, family: definition.family, keyKind: definition.keyKind,
            factoryKey: definition.factoryKey, serialForm: definition.serialForm, method: definition.method,
            createdAt: 0)
        try checkMethod(
            type, definition.method, await onLoop { $0.snapshot.catalog.activeMasterKey }, requestID)
        return definition
    }
}

extension DefineCredentialType {
    var definition: CredentialTypeDefinition {
        CredentialTypeDefinition(
            name: name, family: family, keyKind: key, factoryKey: factoryKey, serialForm: serials,
            method: method)
    }
}

extension RegisterCredentials {
    func batch(_ key: RegisteredKey) -> CredentialBatch {
        var batch = CredentialBatch(
            type: type, status: status, key: key,
            items: credentials.map { .init(serial: $0.serial, holder: $0.holder ?? "") })
        batch.keyKind = algorithm
        batch.importID = importID.flatMap { UInt64($0, radix: 16) }
        if credentials.contains(where: { $0.note != nil }) { batch.notes = credentials.map { $0.note ?? "" } }
        if status.contains(.retired) { batch.isRetired = true }
        return batch
    }
}

extension RegistrationResult {
    init(_ tally: RegistrationTally) {
        self.init(
            added: tally.added, present: tally.present, differing: tally.differing,
            differingSerials: tally.differingSerials)
        (otherKeys, revised, proven) = (tally.otherKeys, tally.revised, tally.proven)
    }
}
