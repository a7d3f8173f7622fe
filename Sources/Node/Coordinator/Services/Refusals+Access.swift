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
        case .accountUnknown(let name): self = make(.accountUnknown, "No account is called '\(name)'.")
        case .accountExists(let name): self = make(.accountExists, "'\(name)' has other roles.")
        case .tokenUnknown(let id):
            self = make(.accountUnknown, "The account has no token \(id), or has too many tokens.")
        case .enrolmentRefused:
            self = make(.enrolmentRefused, "It is another one, has ended or was used.")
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
                    "Ask the approvers to run 'hsmcluster approvals approve \(id)', then repeat the command with "
                    + "--request-id \(id).", requestID: requestID)
            approval = id
        case .approvalRefused(let id): self = make(.approvalRefused, "\(id) was refused.")
        case .approvalUnknown(let id): self = make(.approvalUnknown, "\(id) does not wait.")
        case .approvalOwn(let id): self = make(.notAllowed, "\(id) was asked for by the same person.")
        case .roleNeeded(let role): self = make(.notAllowed, "It takes the role \(role.rawValue).")
        case .secretShown(let id):
            self = make(
                .secretShown, "Request \(id) has been carried out, and its answer is kept nowhere.")
        case .nobodyToApprove(let action):
            self = make(
                .approvalRefused,
                "Too few other accounts have the role \(action.approvers.rawValue) to approve requests under the rule '\(action.rawValue)'."
            )
            whatToDo =
                "Add accounts with 'hsmcluster access add NAME --role \(action.approvers.rawValue)' first."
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
                make(.credentialUnknown, "No type of credentials is called '\(name.quotable)'.")
            case .typeExists(let name):
                make(.credentialConflict, "The type \(name) exists and is defined otherwise.")
            case .credentialUnknown(let name):
                make(
                    .credentialUnknown,
                    "No credential \(name.serial.quotable) of type \(name.type) is registered.")
            case .retired(let name):
                make(.credentialState, "The credential \(name) is retired.")
            case .serialRefused(let serial):
                make(
                    .invalidRequest, "'\(serial.quotable)' is no serial number of this type.",
                    "Correct it; 'hsmcluster credentials types list' shows how they are written.")
            case .noActiveKey:
                make(
                    .credentialState, "No master key is in use yet.",
                    "Make one with 'hsmcluster masterkey generate'.")
            case .keyState(let label, let state): .keyState(label, state, requestID: requestID)
            case .masterKeyUnusable: make(.masterKeyUnknown, "That master key cannot be used.")
            case .methodRecorded(let method):
                make(
                    .credentialConflict,
                    "\(method.rawValue) is recorded for this type and master key, and cards rely on it.")
            case .upToDate(let name):
                make(.credentialState, "The credential \(name) has a key of the master key in use.")
            case .noUpdate(let name):
                make(
                    .credentialState, "The credential \(name) is not being given a new key.",
                    "Begin with 'hsmcluster credentials update'.")
            case .ticketRefused: make(.ticketRefused, "The ticket does not allow this.")
            case .campaignRunning(let id):
                make(
                    .credentialConflict, "The campaign \(id) is running.",
                    "Wait for it, or cancel it: 'hsmcluster credentials campaign show'.")
            case .campaignUnknown(let id): make(.credentialUnknown, "No campaign has the id \(id).")
            case .outOfBounds(let reason): make(.invalidRequest, "The cluster refused it: \(reason).")
            case .trial(let trial): ManagementError(trial, requestID: requestID)
            }
    }

    private init(_ refusal: TrialRefusal, requestID: RequestID?) {
        switch refusal {
        case .allRefused:
            self.init(
                .cardAtRisk, detail: "The card has refused every key that it could have.",
                requestID: requestID)
        case .unproven(let answers):
            self.init(
                .cardAtRisk,
                detail:
                    "The card was given \(answers) answers of which nothing is known, and never proved that "
                    + "it has its key.", requestID: requestID)
        case .fewTriesLeft(let tries):
            self.init(
                .cardAtRisk, detail: "The card has only \(tries) tries left.",
                whatToDo: "Unblock the card's counter by its maker's means, or retire it.",
                requestID: requestID)
        case .notAccepted:
            self.init(
                .credentialState, detail: "The card has not just accepted its present key.",
                whatToDo: "Have the card give a challenge, and begin again.", requestID: requestID)
        case .handedOut:
            self.init(
                .credentialState, detail: "The card may have its new key already.",
                whatToDo: "Go on with the update.", requestID: requestID)
        case .anotherTrial(let number):
            self.init(
                .credentialState, detail: "Answer \(number) is the latest one, or its end is known already.",
                whatToDo: "Have the card give a new challenge.", requestID: requestID)
        }
    }
}
