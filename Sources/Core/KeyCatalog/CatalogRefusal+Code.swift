// Names of refusals, as they stand in the audit. They are part of its chain, so none is ever changed: nodes of two
// versions would write different records.

extension CatalogRefusal {
    var code: String {
        switch self {
        case .endpointUnknown: "endpoint-unknown"
        case .loginClaimed: "login-claimed"
        case .pinRejected: "pin-rejected"
        case .keyStoreExists: "key-store-exists"
        case .keyStoreUnknown: "key-store-unknown"
        case .keyStoreIncomplete: "key-store-incomplete"
        case .keyStoreActive: "key-store-active"
        case .keyStoreNeeded: "key-store-needed"
        case .keyStoreUnfit: "key-store-unfit"
        case .labelTaken: "label-taken"
        case .numberingDecided: "numbering-decided"
        case .requestConflict: "request-id-conflict"
        case .labelAmbiguous: "label-ambiguous"
        case .operationUnknown: "operation-unknown"
        case .keyNotPending: "key-not-pending"
        case .anotherAttemptWon: "another-attempt-won"
        case .notEnoughReplicas: "not-enough-replicas"
        case .proofDiffers: "proof-differs"
        case .notAnOrphan: "not-an-orphan"
        case .notADuplicate: "not-a-duplicate"
        case .outOfBounds: "out-of-bounds"
        case .endpointWithdrawn: "endpoint-withdrawn"
        case .keysNeedEndpoint: "endpoint-needed"
        case .endpointExists: "endpoint-exists"
        case .tokenTaken: "endpoint-token-taken"
        case .objectUnknown: "object-unknown"
        case .objectRefused: "object-refused"
        case .tooManyObjects: "too-many-objects"
        case .recovery(let refusal): refusal.kind.rawValue
        case .sealOutdated: "seal-outdated"
        case .credential(let refusal): refusal.code
        case .access(let refusal): refusal.code
        case .partition(let refusal): refusal.code
        }
    }
}

extension CredentialRefusal {
    fileprivate var code: String {
        switch self {
        case .typeUnknown: "credential-type-unknown"
        case .typeExists: "credential-type-exists"
        case .credentialUnknown: "credential-unknown"
        case .retired: "credential-retired"
        case .serialRefused: "serial-refused"
        case .serialBound: "serial-bound"
        case .noActiveKey: "no-active-key"
        case .keyState: "key-state"
        case .masterKeyUnusable: "master-key-unusable"
        case .methodRecorded: "method-recorded"
        case .upToDate: "credential-up-to-date"
        case .noUpdate: "no-update"
        case .trial: "card-at-risk"
        case .ticketRefused: "ticket-refused"
        case .campaignRunning: "campaign-running"
        case .campaignUnknown: "campaign-unknown"
        case .outOfBounds: "out-of-bounds"
        }
    }
}

extension AccessRefusal {
    fileprivate var code: String {
        switch self {
        case .accountUnknown: "account-unknown"
        case .accountExists: "account-exists"
        case .tokenUnknown: "token-unknown"
        case .enrolmentRefused: "enrolment-refused"
        case .lastAdministrator: "last-administrator"
        case .approvalNeeded: "approval-needed"
        case .approvalRefused: "approval-refused"
        case .approvalUnknown: "approval-unknown"
        case .approvalOwn: "approval-own"
        case .roleNeeded: "not-allowed"
        case .nobodyToApprove: "nobody-to-approve"
        case .secretShown: "secret-shown"
        case .tokenSpent: "token-spent"
        case .invalid: "invalid-request"
        }
    }
}
