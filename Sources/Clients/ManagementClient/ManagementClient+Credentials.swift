// Calls about credentials.

import ClusterModel
import Foundation
import ManagementModel

extension ManagementClientError {
    /// The error that the cluster returned, if it responded.
    package var clusterError: ManagementError? {
        if case .problem(let problem) = kind { problem } else { nil }
    }

    /// Whether a node of an earlier version rejected this member of the request body.
    package func isUnknownMember(_ name: String) -> Bool {
        clusterError?.detail.contains("the member '\(name)' is not known") == true
    }
}

extension ManagementClient {
    /// The types of cards.
    package func credentialTypes() async throws(ManagementClientError) -> [CredentialTypeInfo] {
        try await ask("/v1/credential-types")
    }

    /// Defines a type of cards.
    package func defineCredentialType(
        _ request: DefineCredentialType, requestID: RequestID
    ) async throws(ManagementClientError) -> CredentialTypeInfo {
        try await change("/v1/credential-types", body: request, requestID)
    }

    /// Forgets a type without cards.
    package func removeCredentialType(
        _ name: String, requestID: RequestID
    ) async throws(ManagementClientError) -> [CredentialTypeInfo] {
        try await change("/v1/credential-types/\(Self.escaped(name))/remove", body: String?.none, requestID)
    }

    /// Records how keys of a type are derived.
    package func setDiversification(
        type: String, _ request: SetDiversification, requestID: RequestID
    ) async throws(ManagementClientError) -> CredentialTypeInfo {
        try await change("/v1/credential-types/\(Self.escaped(type))/method", body: request, requestID)
    }

    /// Gives cards of a type keys of another length from their next update on.
    package func changeCardKey(
        type: String, _ request: ChangeCardKey, requestID: RequestID
    ) async throws(ManagementClientError) -> CredentialTypeInfo {
        try await change("/v1/credential-types/\(Self.escaped(type))/key", body: request, requestID)
    }

    /// Registers cards.
    package func registerCredentials(
        _ request: RegisterCredentials, requestID: RequestID
    ) async throws(ManagementClientError) -> RegistrationResult {
        do {
            return try await change("/v1/credentials", body: request, requestID)
        } catch {
            guard request.revision == nil, error.isUnknownMember("importID") else { throw error }
            var plain = request
            plain.importID = nil
            return try await change("/v1/credentials", body: plain, requestID)
        }
    }

    /// Declares whether the records of a PIV type hold card numbers in hexadecimal or in decimal.
    package func setReaderSerials(
        type: String, _ request: SetReaderSerials, requestID: RequestID
    ) async throws(ManagementClientError) -> CredentialTypeInfo {
        try await change("/v1/credential-types/\(Self.escaped(type))/serials", body: request, requestID)
    }

    /// A page of a list.
    package func credentials(
        _ query: ListCredentials
    ) async throws(ManagementClientError) -> CredentialListPage {
        var items = ["limit=\(query.limit)"]
        for (name, value) in [
            ("type", query.type), ("masterKey", query.masterKey), ("holder", query.holder),
            ("serial", query.serial), ("after", query.after),
            ("includeRetired", query.includesRetired?.description),
        ] {
            if let value { items.append("\(name)=\(Self.escaped(value))") }
        }
        for state in query.states { items.append("state=\(Self.escaped(state))") }
        return try await ask("/v1/credentials?\(items.joined(separator: "&"))")
    }

    package func credential(_ name: CredentialName) async throws(ManagementClientError) -> CredentialInfo {
        try await ask(Self.path(name))
    }

    /// What was done to a card, newest first.
    package func cardHistory(_ name: CredentialName) async throws(ManagementClientError) -> [CardEvent] {
        try await ask(Self.path(name) + "/history")
    }

    /// Changes what is known of a card.
    package func changeCredential(
        _ name: CredentialName, _ request: ChangeCredential, requestID: RequestID
    ) async throws(ManagementClientError) -> CredentialInfo {
        try await change(Self.path(name) + "/change", body: request, requestID)
    }

    static func path(_ name: CredentialName) -> String {
        "/v1/credentials/\(escaped(name.type))/\(escaped(name.serial))"
    }

    private static func escaped(_ text: String) -> String {
        let allowed = CharacterSet(
            charactersIn: "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._")
        return text.addingPercentEncoding(withAllowedCharacters: allowed) ?? ""
    }
}
