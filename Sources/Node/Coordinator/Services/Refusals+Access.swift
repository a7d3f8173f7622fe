import ClusterModel
import KeyCatalog
import ManagementModel

// Refusals that are about people and about cards.

extension ManagementError {
    init(_ refusal: AccessRefusal, requestID: RequestID?) {
        func make(_ code: Code, _ detail: String) -> ManagementError {
            ManagementError(code, detail: detail, requestID: requestID)
        }
        switch refusal {
        case .accountUnknown(let name): self = make(.accountUnknown, "Account '\(name)' does not exist.")
        case .accountExists(let name):
            self = make(.accountExists, "'\(name)' already exists with different roles.")
        case .tokenUnknown(let id):
            self = make(.accountUnknown, "The account has no token \(id), or has too many tokens.")
        case .enrolmentRefused:
            self = make(.enrolmentRefused, "The token is invalid, expired or already used.")
        case .lastAdministrator(let name):
            self = make(.lastAdministrator, "'\(name)' is the only administrator.")
        case .tokenSpent:
            self = make(.unauthorized, "The token is not valid: it has expired or was already used.")
        case .invalid(let reason): self = make(.invalidRequest, "The request was rejected: \(reason).")
        case .approvalNeeded(let id, let action):
            self.init(
                .approvalNeeded,
                detail:
                    "The rule '\(action.rawValue)' requires approval of request \(id) by another \(action.approvers.rawValue).",
                whatToDo:
                    "Ask the approvers to run 'hsmcluster approvals approve \(id)', then repeat the command"
                    // These requests are recognized by their content, and an import has many IDs.
                    + (action == .cards ? "." : " with --request-id \(id)."), requestID: requestID)
            approval = id
        case .approvalRefused(let id): self = make(.approvalRefused, "Request \(id) was denied.")
        case .approvalUnknown(let id): self = make(.approvalUnknown, "Request \(id) is not pending.")
        case .approvalOwn(let id): self = make(.notAllowed, "You cannot approve your own request \(id).")
        case .roleNeeded(let role):
            self = make(
                .notAllowed,
                "An account with the role \(role.rawValue) is required. Bootstrap identities cannot approve.")
        case .secretShown(let id):
            self = make(
                .secretShown, "Request \(id) has completed, and its response is not stored.")
        case .nobodyToApprove(let action):
            self = make(
                .approvalRefused,
                "Too few other accounts have the role \(action.approvers.rawValue) to approve requests under the rule '\(action.rawValue)'."
            )
            whatToDo =
                "Add accounts with 'hsmcluster accounts add NAME --role \(action.approvers.rawValue)' first."
        }
    }
}

extension ManagementError {
    init(_ refusal: CredentialRefusal, requestID: RequestID?) {
        func make(_ code: Code, _ detail: String, _ whatToDo: String? = nil) -> ManagementError {
            ManagementError(code, detail: detail, whatToDo: whatToDo, requestID: requestID)
        }
        self =
            switch refusal {
            case .typeUnknown(let name):
                make(.credentialUnknown, "There is no card type '\(name.quotable)'.")
            case .typeExists(let name):
                make(.credentialConflict, "The type \(name) already exists with a different definition.")
            case .credentialUnknown(let name):
                make(
                    .credentialUnknown,
                    "No card \(name.serial.quotable) of type \(name.type) is registered.")
            case .retired(let name):
                make(.credentialState, "The card \(name) is retired.")
            case .serialRefused(let serial):
                make(
                    .invalidRequest, "'\(serial.quotable)' is not a valid serial number for this type.",
                    "See the type's format in 'hsmcluster credentials types list'.")
            case .serialBound(let card, let other):
                make(
                    .credentialConflict, "\(card) would have the key of the card \(other).",
                    "If that record is a mistake, remove it. If its card is out of use, retire it and rotate the master key."
                )
            case .noActiveKey:
                make(
                    .credentialState, "There is no active master key.",
                    "Generate one with 'hsmcluster master-keys generate'.")
            case .keyState(let label, let state): .keyState(label, state, requestID: requestID)
            case .masterKeyUnusable: make(.masterKeyUnknown, "That master key cannot be used.")
            case .methodRecorded(let method):
                make(
                    .credentialConflict,
                    "\(method.rawValue) is recorded for this type and master key, and cards rely on it.")
            case .upToDate(let name):
                make(.credentialState, "The card \(name) is already up to date.", "It needs no ticket.")
            case .noUpdate(let name):
                make(
                    .credentialState, "The card \(name) has no update in progress.",
                    "Start one with 'hsmcluster credentials update'.")
            case .ticketRefused:
                make(.ticketRefused, "The ticket is invalid, expired, already used, or for another card.")
            case .campaignRunning(let id):
                make(
                    .credentialConflict, "The campaign \(id) is running.",
                    "Wait for it, or cancel it with 'hsmcluster credentials campaigns cancel'.")
            case .campaignUnknown(let id): make(.credentialUnknown, "No campaign has the id \(id).")
            case .outOfBounds(let reason): make(.invalidRequest, "The request was rejected: \(reason).")
            case .trial(let trial): ManagementError(trial, requestID: requestID)
            }
    }

    private init(_ refusal: TrialRefusal, requestID: RequestID?) {
        switch refusal {
        case .allRefused:
            self.init(
                .cardAtRisk, detail: "The card has rejected the responses for its recorded keys.",
                requestID: requestID)
        case .unproven(let answers):
            self.init(
                .cardAtRisk,
                detail:
                    "The card has \(answers) unconfirmed authentication attempts.", requestID: requestID)
        case .fewTriesLeft(let tries):
            self.init(
                .cardAtRisk, detail: "The card has too few tries left (\(tries)).",
                whatToDo: "Reset the retry counter with the vendor's tool, or retire the card.",
                requestID: requestID)
        case .notAccepted:
            self.init(
                .credentialState, detail: "The card must first authenticate with its current key.",
                whatToDo: "Start again with a new challenge.", requestID: requestID)
        case .handedOut:
            self.init(
                .credentialState, detail: "The card may already have its new key.",
                whatToDo: "Resume the update.", requestID: requestID)
        case .anotherTrial(let number):
            self.init(
                .credentialState,
                detail: "This attempt is unknown, outdated or already reported. The latest is \(number).",
                whatToDo: "Start again with a new challenge.", requestID: requestID)
        }
    }
}
