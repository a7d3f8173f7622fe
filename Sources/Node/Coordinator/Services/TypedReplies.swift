import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// Replies travel between nodes as enums. A caller names the payload that its request implies, and receives that value.

extension ServicePart {
    func ask<Value>(
        _ request: ClientRequest, requestID: RequestID?, for payload: (ClientReply) -> Value?
    ) async throws(ManagementError) -> Value {
        guard let value = payload(try await ask(request, requestID: requestID)) else {
            throw unexpected(requestID)
        }
        return value
    }

    func askCredentials<Value>(
        _ query: CredentialQuery, for payload: (CredentialAnswer) -> Value?
    ) async throws(ManagementError) -> Value {
        let answer = try await ask(.readCredentials(query), requestID: nil, for: \.credentialAnswer)
        if case .refused(let refusal) = answer {
            throw ManagementError(CatalogRefusal.credential(refusal), requestID: nil)
        }
        guard let value = payload(answer) else { throw unexpected(nil) }
        return value
    }

    func unexpected(_ requestID: RequestID?) -> ManagementError {
        ManagementError(
            .internalError, detail: "The leader returned an unexpected response.", requestID: requestID)
    }
}

extension ClientReply {
    var keyStore: KeyStore? { if case .keyStore(let value) = self { value } else { nil } }
    var key: ManagedKey? { if case .key(let value) = self { value } else { nil } }
    var committed: LogIndex? { if case .committed(let value) = self { value } else { nil } }
    var catalog: CatalogView? { if case .catalog(let value) = self { value } else { nil } }
    var credentials: CredentialOutcome? { if case .credentials(let value) = self { value } else { nil } }
    var access: AccessView? { if case .access(let value) = self { value } else { nil } }
    var audit: AuditPage? { if case .audit(let value) = self { value } else { nil } }
    var credentialAnswer: CredentialAnswer? {
        if case .credentialAnswer(let value) = self { value } else { nil }
    }
}

extension CredentialAnswer {
    var page: CredentialPage? { if case .page(let value) = self { value } else { nil } }
    var credential: CredentialView? { if case .credential(let value) = self { value } else { nil } }
    var types: [CredentialTypeView]? { if case .types(let value) = self { value } else { nil } }
    var campaigns: [Campaign]? { if case .campaigns(let value) = self { value } else { nil } }
    var trial: CredentialTrial?? { if case .trial(let value) = self { .some(value) } else { .none } }
}

extension CredentialOutcome {
    var tally: RegistrationTally? { if case .registered(let value) = self { value } else { nil } }
    var credential: CredentialView? { if case .credential(let value) = self { value } else { nil } }
    var trial: CredentialTrial? { if case .trial(let value) = self { value } else { nil } }
    var campaign: Campaign? { if case .campaign(let value) = self { value } else { nil } }
}

extension EndpointReply {
    var derived: DerivedKey? { if case .derived(let value) = self { value } else { nil } }
    var computed: [UInt8]? { if case .computed(let value) = self { value } else { nil } }
}
