// Every failure that a caller of the cluster can meet has a stable code, an HTTP status and a sentence that
// says what to do. On the wire it is a problem detail (RFC 9457) with the code as the last part of `type`.

import ClusterModel

/// Why the cluster did not do what was asked, and what to do about it. Carries no secrets.
package struct ManagementError: Error, Hashable, Sendable {
    /// A stable name for a kind of failure. Open: clients meet codes of newer nodes.
    package struct Code: RawRepresentable, Hashable, Sendable, Codable, CustomStringConvertible {
        /// The name as JSON shows it, such as `no-quorum`.
        package var rawValue: String
        /// Wraps a name.
        package init(rawValue: String) { self.rawValue = rawValue }
        package var description: String { rawValue }
    }

    /// What kind of failure it is.
    package var code: Code
    /// The kind in a few words, always the same for a code.
    package var title: String
    /// What happened this time, one sentence.
    package var detail: String
    /// What the caller should do, one or two sentences.
    package var whatToDo: String
    /// True when the same request, with the same request id, may succeed later or at another node.
    package var retryable: Bool
    package var httpStatus: Int
    /// The request it answers, when there is one to repeat.
    package var requestID: RequestID?
    /// What a second person has to agree to, for `approval-needed`.
    package var approval: RequestID?
    /// How long to wait before the next try, in seconds, where that is known.
    package var retryAfter: Int?

    /// A failure with the code's usual title, status and advice.
    ///
    /// - Parameters:
    ///   - code: What kind of failure it is.
    ///   - detail: What happened this time.
    ///   - whatToDo: Better advice than the code's usual one.
    ///   - requestID: The request that may be repeated.
    package init(_ code: Code, detail: String, whatToDo: String? = nil, requestID: RequestID? = nil) {
        let facts = code.facts
        self.code = code
        title = facts.title
        self.detail = detail
        self.whatToDo = whatToDo ?? facts.whatToDo
        retryable = facts.retryable
        httpStatus = facts.httpStatus
        self.requestID = requestID
    }

    /// A refused request: `reason` says what is wrong, `whatToDo` what to write instead.
    package static func invalid(_ reason: String, _ whatToDo: String) -> ManagementError {
        ManagementError(.invalidRequest, detail: "The request is not valid: \(reason).", whatToDo: whatToDo)
    }

    /// The prefix of `type` in problem details.
    package static let typePrefix = "urn:hsmcluster:problem:"
}

extension ManagementError: CustomStringConvertible {
    /// Title, detail and advice on one line.
    package var description: String { "\(title): \(detail) \(whatToDo)" }
}

extension ManagementError.Code {
    /// Fewer than a majority of the voters answer.
    package static let noQuorum = Self(rawValue: "no-quorum")
    /// No leader just now; usually an election of about a second.
    package static let noLeader = Self(rawValue: "no-leader")
    /// Too few endpoints are in service for the minimum number of replicas.
    package static let notEnoughEndpoints = Self(rawValue: "not-enough-endpoints")
    /// The algorithm is none that a master key can have.
    package static let unknownAlgorithm = Self(rawValue: "unknown-algorithm")
    /// A value in the request is missing, malformed or out of bounds.
    package static let invalidRequest = Self(rawValue: "invalid-request")
    /// A key store of this name exists.
    package static let keyStoreExists = Self(rawValue: "key-store-exists")
    /// There is no key store yet.
    package static let noKeyStore = Self(rawValue: "no-key-store")
    /// The generation was given up; nothing of it is usable.
    package static let generationFailed = Self(rawValue: "generation-failed")
    /// The generation still goes on.
    package static let generationPending = Self(rawValue: "generation-pending")
    /// Tokens hold labels whose numbering cannot be told.
    package static let labelAmbiguous = Self(rawValue: "label-ambiguous")
    /// The request id was used before with other parameters.
    package static let requestIDConflict = Self(rawValue: "request-id-conflict")
    /// A component of a key ceremony, its check value, or the key that they give is not what it should be.
    package static let componentRefused = Self(rawValue: "component-refused")
    /// No usable master key has this label.
    package static let masterKeyUnknown = Self(rawValue: "master-key-unknown")
    /// The caller may not see derived keys.
    package static let revealNotAllowed = Self(rawValue: "reveal-not-allowed")
    /// No endpoint that this node reaches derives the key.
    package static let derivationFailed = Self(rawValue: "derivation-failed")
    /// No endpoint has this name.
    package static let endpointUnknown = Self(rawValue: "endpoint-unknown")
    /// An endpoint of this name takes part already.
    package static let endpointExists = Self(rawValue: "endpoint-exists")
    /// Another endpoint opens the same token.
    package static let endpointTokenTaken = Self(rawValue: "endpoint-token-taken")
    /// Usable keys need the endpoint.
    package static let endpointNeeded = Self(rawValue: "endpoint-needed")
    /// An operator drained or removed the endpoint.
    package static let endpointWithdrawn = Self(rawValue: "endpoint-withdrawn")
    /// No request with this id is known.
    package static let operationUnknown = Self(rawValue: "operation-unknown")
    /// A node cannot write its log.
    package static let storageReadOnly = Self(rawValue: "storage-read-only")
    /// Too few nodes have space left on their disks to take a write.
    package static let diskFull = Self(rawValue: "disk-full")
    /// A node runs an older version that cannot carry it out.
    package static let upgradePending = Self(rawValue: "upgrade-pending")
    /// A node is not ready for a migration of the control plane.
    package static let migrationBlocked = Self(rawValue: "migration-blocked")
    /// No answer within the deadline.
    package static let timeout = Self(rawValue: "timeout")
    /// No node of the cluster has this number.
    package static let nodeUnknown = Self(rawValue: "node-unknown")
    /// Leadership could not be handed over.
    package static let transferFailed = Self(rawValue: "transfer-failed")
    /// The members of the cluster cannot be changed like this now.
    package static let membershipConflict = Self(rawValue: "membership-conflict")
    /// The node that was asked is no member any more.
    package static let nodeRemoved = Self(rawValue: "node-removed")
    /// Too many calls at once.
    package static let busy = Self(rawValue: "busy")
    /// Nobody of this cluster asks: neither the certificate nor the token is one of its own.
    package static let unauthorized = Self(rawValue: "unauthorized")
    /// No such path.
    package static let notFound = Self(rawValue: "not-found")
    /// The path exists, but not for this method.
    package static let methodNotAllowed = Self(rawValue: "method-not-allowed")
    /// The body is larger than `ManagementLimits.bodyBytes`.
    package static let bodyTooLarge = Self(rawValue: "body-too-large")
    /// The body is not declared as JSON.
    package static let unsupportedMediaType = Self(rawValue: "unsupported-media-type")
    /// No such card, or no such type of cards.
    package static let credentialUnknown = Self(rawValue: "credential-unknown")
    /// Another type, method or campaign stands in the way.
    package static let credentialConflict = Self(rawValue: "credential-conflict")
    /// What is asked does not fit the card's state.
    package static let credentialState = Self(rawValue: "credential-state")
    /// No answer is given to a card, so that it does not block itself.
    package static let cardAtRisk = Self(rawValue: "card-at-risk")
    /// The update ticket is not for this card, has ended, or was used.
    package static let ticketRefused = Self(rawValue: "ticket-refused")
    /// A defect in this software.
    package static let internalError = Self(rawValue: "internal")

    /// Every code that this version uses.
    package static let all: [Self] =
        [
            .noQuorum, .noLeader, .notEnoughEndpoints, .unknownAlgorithm, .invalidRequest, .keyStoreExists,
            .noKeyStore, .generationFailed, .generationPending, .labelAmbiguous, .requestIDConflict,
            .endpointUnknown, .operationUnknown, .storageReadOnly, .timeout, .busy, .unauthorized, .notFound,
            .methodNotAllowed, .bodyTooLarge, .unsupportedMediaType, .internalError, .nodeUnknown,
            .transferFailed,
            .membershipConflict, .endpointExists, .endpointTokenTaken, .endpointNeeded, .endpointWithdrawn,
            .nodeRemoved, .diskFull, .componentRefused, .masterKeyUnknown, .revealNotAllowed,
            .derivationFailed,
            .upgradePending, .migrationBlocked, .credentialUnknown, .credentialConflict, .credentialState,
            .cardAtRisk,
            .ticketRefused,
        ] + keyStoreCodes + partitionCodes + recoveryCodes + accessCodes + interfaceCodes

    struct Facts {
        var httpStatus: Int
        var retryable: Bool
        var title: String
        var whatToDo: String
    }

    var facts: Facts {
        switch self {
        case .noQuorum:
            Facts(
                httpStatus: 503, retryable: true, title: "The cluster has no quorum",
                whatToDo: "Restore a majority of the nodes, then retry.")
        case .noLeader:
            Facts(
                httpStatus: 503, retryable: true, title: "The cluster has no leader",
                whatToDo: "Wait for the election to finish, then retry.")
        case .notEnoughEndpoints:
            Facts(
                httpStatus: 503, retryable: true, title: "Too few endpoints are in service",
                whatToDo: "See 'hsmcluster endpoints list', return endpoints to service, then retry.")
        case .unknownAlgorithm:
            Facts(
                httpStatus: 400, retryable: false, title: "Unknown algorithm",
                whatToDo: "Use aes256, aes128 or des-ede3.")
        case .invalidRequest:
            Facts(
                httpStatus: 400, retryable: false, title: "Invalid request",
                whatToDo: "Correct the request.")
        case .keyStoreExists:
            Facts(
                httpStatus: 409, retryable: false, title: "The key store already exists",
                whatToDo: "Choose another name, or use the existing one.")
        case .noKeyStore:
            Facts(
                httpStatus: 409, retryable: false, title: "There is no key store",
                whatToDo: "See 'hsmcluster keystore list', or create one with 'hsmcluster keystore add NAME'."
            )
        case .generationFailed:
            Facts(
                httpStatus: 502, retryable: false, title: "The key was not generated",
                whatToDo: "No usable key was created. Check the endpoints, then retry with a new request id."
            )
        case .generationPending:
            Facts(
                httpStatus: 504, retryable: true, title: "The key is still being generated",
                whatToDo: "Retry with the same request id.")
        case .componentRefused:
            Facts(
                httpStatus: 422, retryable: false, title: "A component or check value was rejected",
                whatToDo:
                    "Nothing was imported. Ask the custodians to check their components, then retry."
            )
        case .masterKeyUnknown:
            Facts(
                httpStatus: 404, retryable: false, title: "No such master key",
                whatToDo: "See 'hsmcluster masterkey list' for the labels. Derivation requires a usable key.")
        case .revealNotAllowed:
            Facts(
                httpStatus: 403, retryable: false, title: "Revealing derived keys is not permitted",
                whatToDo:
                    "Omit --reveal, or add this client to 'revealDerivedKeys' in node.yaml."
            )
        case .derivationFailed:
            Facts(
                httpStatus: 503, retryable: true, title: "No endpoint derived the key",
                whatToDo: "See 'hsmcluster endpoints list'.")
        default: credentialFacts ?? otherFacts
        }
    }

    private var credentialFacts: Facts? {
        switch self {
        case .credentialUnknown:
            Facts(
                httpStatus: 404, retryable: false, title: "No such credential",
                whatToDo: "See 'hsmcluster credentials list' and 'hsmcluster credentials types list'.")
        case .credentialConflict:
            Facts(
                httpStatus: 409, retryable: false, title: "Conflict with an existing record",
                whatToDo: "See 'hsmcluster credentials types list'.")
        case .credentialState:
            Facts(
                httpStatus: 409, retryable: false, title: "Not allowed in the card's current state",
                whatToDo: "See 'hsmcluster credentials show TYPE SERIAL'.")
        case .cardAtRisk:
            Facts(
                httpStatus: 409, retryable: false, title: "Another attempt could block the card",
                whatToDo:
                    "Check the card and its record, then allow another attempt with 'hsmcluster "
                    + "credentials try-again TYPE SERIAL --tries-left N'.")
        case .ticketRefused:
            Facts(
                httpStatus: 403, retryable: false, title: "The update ticket is not valid",
                whatToDo: "Request a new ticket.")
        default: nil
        }
    }

    private var otherFacts: Facts {
        switch self {
        case .labelAmbiguous:
            Facts(
                httpStatus: 409, retryable: false, title: "The tokens' key labels are ambiguous",
                whatToDo: "Set the numbering of the existing keys with 'hsmcluster masterkey numbering'.")
        case .requestIDConflict:
            Facts(
                httpStatus: 409, retryable: false, title: "The request id was used for another request",
                whatToDo: "Repeat the original parameters, or use a new request id.")
        case .endpointUnknown:
            Facts(
                httpStatus: 404, retryable: false, title: "No such endpoint",
                whatToDo: "See 'hsmcluster endpoints list' for the names.")
        case .endpointExists:
            Facts(
                httpStatus: 409, retryable: false, title: "The endpoint already exists",
                whatToDo: "Choose another name. To redefine an endpoint, remove it first.")
        case .endpointTokenTaken:
            Facts(
                httpStatus: 409, retryable: false, title: "The token belongs to another endpoint",
                whatToDo: "Specify another token, or remove the other endpoint first.")
        case .endpointNeeded:
            Facts(
                httpStatus: 409, retryable: false, title: "Master keys depend on the endpoint",
                whatToDo:
                    "Bring back or remove any failed HSM, or add another and wait until it has the keys.")
        case .endpointWithdrawn:
            Facts(
                httpStatus: 409, retryable: false, title: "The endpoint was drained or removed",
                whatToDo: "Run 'hsmcluster endpoints enable NAME' first.")
        case .operationUnknown:
            Facts(
                httpStatus: 404, retryable: false, title: "No such request",
                whatToDo: "Check the request id. A request that never arrived may be sent again.")
        case .nodeUnknown:
            Facts(
                httpStatus: 404, retryable: false, title: "No such node",
                whatToDo: "See 'hsmcluster nodes list' for the numbers.")
        case .membershipConflict:
            Facts(
                httpStatus: 409, retryable: false, title: "The membership cannot be changed now",
                whatToDo: "See 'hsmcluster nodes list'.")
        case .nodeRemoved:
            Facts(
                httpStatus: 503, retryable: true, title: "This node was removed from the cluster",
                whatToDo: "Use another node. Stop this node and remove it from the client configuration.")
        case .transferFailed:
            Facts(
                httpStatus: 409, retryable: false, title: "Leadership transfer failed",
                whatToDo: "See 'hsmcluster nodes list', and specify a voter that is alive and up to date.")
        case .storageReadOnly:
            Facts(
                httpStatus: 503, retryable: true, title: "A node cannot write its log",
                whatToDo: "Check free space and permissions of the node's state directory.")
        case .diskFull:
            Facts(
                httpStatus: 503, retryable: true, title: "The disk is full",
                whatToDo:
                    "Free space on the file system of the nodes' state directories, then retry. "
                    + "Reads are not affected.")
        case .migrationBlocked:
            Facts(
                httpStatus: 409, retryable: false, title: "The control plane cannot be migrated",
                whatToDo: "Nothing was changed. Correct the cause and repeat the command.")
        case .upgradePending:
            Facts(
                httpStatus: 409, retryable: false, title: "Not all nodes are upgraded yet",
                whatToDo: "Upgrade or remove the listed nodes, then retry.")
        case .timeout:
            Facts(
                httpStatus: 504, retryable: true, title: "Request timed out",
                whatToDo: "Retry with the same request id.")
        case .busy:
            Facts(
                httpStatus: 503, retryable: true, title: "The node is busy",
                whatToDo: "Retry shortly.")
        case .unauthorized:
            Facts(
                httpStatus: 401, retryable: false, title: "Not authorised",
                whatToDo:
                    "Use a client certificate for this cluster, or ask an administrator for a new token.")
        case .notFound:
            Facts(
                httpStatus: 404, retryable: false, title: "No such resource",
                whatToDo: "Check the path; the resources are under /v1/.")
        case .methodNotAllowed:
            Facts(
                httpStatus: 405, retryable: false, title: "Method not allowed",
                whatToDo: "Use a method listed in the Allow header.")
        case .bodyTooLarge:
            Facts(
                httpStatus: 413, retryable: false, title: "The request body is too large",
                whatToDo: "Send at most \(ManagementLimits.bodyBytes) bytes.")
        case .unsupportedMediaType:
            Facts(
                httpStatus: 415, retryable: false, title: "Unsupported media type",
                whatToDo: "Send the header 'Content-Type: application/json'.")
        default:
            keyStoreFacts ?? partitionFacts ?? recoveryFacts ?? accessFacts ?? interfaceFacts ?? internalFacts
        }
    }

    private var internalFacts: Facts {
        Facts(
            httpStatus: 500, retryable: false, title: "Internal error",
            whatToDo: "See the node's log, and report the bug.")
    }
}

extension ManagementError: Codable {
    private enum Keys: String, CodingKey {
        case type, title, status, detail, code, whatToDo, retryable, requestID, approval, retryAfter
    }

    /// Reads a problem detail (RFC 9457). Members that are absent take the code's usual values.
    package init(from decoder: any Decoder) throws {
        let members = try decoder.container(keyedBy: Keys.self)
        let code = try members.decode(Code.self, forKey: .code)
        self.init(code, detail: try members.decodeIfPresent(String.self, forKey: .detail) ?? "")
        title = try members.decodeIfPresent(String.self, forKey: .title) ?? title
        whatToDo = try members.decodeIfPresent(String.self, forKey: .whatToDo) ?? whatToDo
        retryable = try members.decodeIfPresent(Bool.self, forKey: .retryable) ?? retryable
        httpStatus = try members.decodeIfPresent(Int.self, forKey: .status) ?? httpStatus
        requestID = try members.decodeIfPresent(RequestID.self, forKey: .requestID)
        approval = try members.decodeIfPresent(RequestID.self, forKey: .approval)
        retryAfter = try members.decodeIfPresent(Int.self, forKey: .retryAfter)
    }

    /// Writes a problem detail (RFC 9457).
    package func encode(to encoder: any Encoder) throws {
        var members = encoder.container(keyedBy: Keys.self)
        try members.encode(Self.typePrefix + code.rawValue, forKey: .type)
        try members.encode(title, forKey: .title)
        try members.encode(httpStatus, forKey: .status)
        try members.encode(detail, forKey: .detail)
        try members.encode(code, forKey: .code)
        try members.encode(whatToDo, forKey: .whatToDo)
        try members.encode(retryable, forKey: .retryable)
        try members.encodeIfPresent(requestID, forKey: .requestID)
        try members.encodeIfPresent(approval, forKey: .approval)
        try members.encodeIfPresent(retryAfter, forKey: .retryAfter)
    }
}
