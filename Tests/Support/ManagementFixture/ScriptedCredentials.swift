// Credentials of the scripted cluster: a dictionary.

import ClusterModel
import ManagementModel

extension ScriptedCluster {
    /// The types defined so far.
    package func credentialTypes() async throws(ManagementError) -> [CredentialTypeInfo] {
        try await act()
        return cardTypes
    }

    /// Defines a type, once for each name.
    package func defineCredentialType(
        _ request: DefineCredentialType, requestID: RequestID
    ) async throws(ManagementError) -> CredentialTypeInfo {
        try await act()
        let info = CredentialTypeInfo(request, methods: [])
        if let known = cardTypes.first(where: { $0.name == request.name }) {
            guard known == info else {
                throw ManagementError(.credentialConflict, detail: "\(request.name) exists.")
            }
            return known
        }
        cardTypes.append(info)
        return info
    }

    /// Defines a type anew.
    package func replaceCredentialType(
        _ request: DefineCredentialType, requestID: RequestID
    ) async throws(ManagementError) -> CredentialTypeInfo {
        cardTypes.removeAll { $0.name == request.name }
        return try await defineCredentialType(request, requestID: requestID)
    }

    /// Removes cards, or records another key for them.
    private func revise(
        _ request: RegisterCredentials, _ revision: RegisterCredentials.Revision
    ) async throws(ManagementError) -> RegistrationResult {
        try await act()
        var result = RegistrationResult(added: 0, present: 0, differing: 0, differingSerials: [])
        result.revised = 0
        for item in request.credentials where !request.isCheck {
            let name = CredentialName(type: request.type, serial: item.serial)
            guard var card = cards[name] else { continue }
            card.masterKey = request.key == RegisterCredentials.factoryKey ? nil : request.key
            cards[name] = revision == .removal ? nil : card
            result.revised = (result.revised ?? 0) + 1
        }
        return result
    }

    /// Forgets a type, whatever cards it has.
    package func removeCredentialType(
        _ name: String, requestID: RequestID
    ) async throws(ManagementError) -> [CredentialTypeInfo] {
        try await act()
        cardTypes.removeAll { $0.name == name }
        return cardTypes
    }

    /// Records a method for a master key.
    package func setDiversification(
        type: String, _ request: SetDiversification, requestID: RequestID
    ) async throws(ManagementError) -> CredentialTypeInfo {
        try await act()
        guard let position = cardTypes.firstIndex(where: { $0.name == type }) else {
            throw ManagementError(.credentialUnknown, detail: "No type is called \(type).")
        }
        if let key = request.masterKey {
            cardTypes[position].methods.append(
                .init(masterKey: key, method: request.method.rawValue, credentials: 0))
        } else {
            cardTypes[position].method = request.method.rawValue
        }
        return cardTypes[position]
    }

    /// Gives the type another kind of key.
    package func changeCardKey(
        type: String, _ request: ChangeCardKey, requestID: RequestID
    ) async throws(ManagementError) -> CredentialTypeInfo {
        try await act()
        guard let position = cardTypes.firstIndex(where: { $0.name == type }) else {
            throw ManagementError(.credentialUnknown, detail: "No type is called \(type).")
        }
        cardTypes[position].key = request.key.rawValue
        return cardTypes[position]
    }

    /// Keeps cards by name.
    package func registerCredentials(
        _ request: RegisterCredentials, requestID: RequestID
    ) async throws(ManagementError) -> RegistrationResult {
        if let revision = request.revision { return try await revise(request, revision) }
        try await act()
        guard cardTypes.contains(where: { $0.name == request.type }) else {
            throw ManagementError(.credentialUnknown, detail: "No type is called \(request.type).")
        }
        var result = RegistrationResult(added: 0, present: 0, differing: 0, differingSerials: [])
        for item in request.credentials where !request.isCheck {
            let name = CredentialName(type: request.type, serial: item.serial)
            guard cards[name] == nil else {
                result.present += 1
                continue
            }
            result.added += 1
            cards[name] = CredentialInfo(
                name: name, holder: item.holder ?? "", status: request.status.words,
                masterKey: "CMS MK 4099", method: "sp800-108-cmac", updateNeeded: false, update: nil,
                openAnswers: 0, stuck: false, registeredAt: 0, changedAt: 0)
            cards[name]?.importID = request.importID
        }
        return result
    }

    /// The cards in order, a page at a time; `next` is the last serial number.
    package func credentials(_ query: ListCredentials) async throws(ManagementError) -> CredentialListPage {
        try await act()
        let all = cards.values.sorted { $0.serial < $1.serial }.filter { card in
            query.after.map { card.serial > $0 } ?? true
        }
        let page = Array(all.prefix(query.limit))
        return CredentialListPage(
            credentials: page, next: all.count > page.count ? page.last?.serial : nil, inUse: cards.count,
            updateNeeded: 0)
    }

    package func credential(_ name: CredentialName) async throws(ManagementError) -> CredentialInfo {
        try await act()
        guard let card = cards[name] else {
            throw ManagementError(.credentialUnknown, detail: "No credential \(name) is registered.")
        }
        return card
    }

    /// Nothing but its registration.
    package func cardHistory(_ name: CredentialName) async throws(ManagementError) -> [CardEvent] {
        let card = try await credential(name)
        return [
            CardEvent(
                at: 0, actor: "anna", action: "credential.register", subject: "\(card.type)/\(card.serial)",
                outcome: "done")
        ]
    }

    /// Changes a card.
    package func changeCredential(
        _ name: CredentialName, _ request: ChangeCredential, requestID: RequestID
    ) async throws(ManagementError) -> CredentialInfo {
        var card = try await credential(name)
        card.status += request.adding.words
        card.status.removeAll { request.removing.words.contains($0) }
        card.holder = request.holder ?? card.holder
        cards[name] = card
        return card
    }
}
