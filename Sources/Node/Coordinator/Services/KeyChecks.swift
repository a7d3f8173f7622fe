import ClusterModel
import Diversification
import KeyCatalog
import ManagementModel
import NodeCore
import OperationWire

// Translates a `KeyDenial` into an API error and an audit record. A reply on the control socket cannot carry the typed
// reason, so services look it up before they send such a request.

extension KeyCaller {
    /// - Parameter card: The registered card that the cluster updates; nil if a client has chosen the key and input.
    init(updating card: CredentialName?) { self = card == nil ? .api() : .cluster }

    /// The API reaches only the default partition.
    static func api(mayUseMasterKeys: Bool = true) -> KeyCaller {
        .client(partition: Partition.defaultSlot, mayUseMasterKeys: mayUseMasterKeys)
    }
}

extension ServicePart {
    /// Records that the caller was denied a use of a key, and returns the error.
    func deny(_ use: String, of key: OperationID?, _ error: ManagementError) -> ManagementError {
        guard let key else { return error }
        let origin = CallContext.origin
        handle.activity.keys.record(
            key, deniedUse: use, actor: origin?.actor ?? AuditEvent.unknownActor,
            source: origin?.source)
        return error
    }

    /// Throws unless the API may unwrap with the HSM object that has this label. Returns its name for the audit log.
    func checkWrappingKey(
        _ label: String, _ wrapping: ForeignWrapping, in catalog: Catalog, _ requestID: RequestID
    )
        throws(ManagementError) -> String
    {
        let keys = catalog.keys(storedAs: label)
        func rejection(_ reason: String) -> ManagementError {
            ManagementError(
                .keyUnknown, detail: "'\(label.quotable)' cannot be used as a wrapping key: it \(reason).",
                whatToDo:
                    "Use an active key of the default partition that may unwrap, or another program's key.",
                requestID: requestID)
        }
        for (record, rules) in keys {
            guard let denial = rules.denial(of: .masterKeyImport(wrapping), by: .api()) else { continue }
            let error: ManagementError =
                switch denial {
                case .state(let state): .keyState(label, state, requestID: requestID)
                case .otherPartition: rejection("belongs to another partition")
                case .notActivated: rejection("has not been activated")
                case .missingUse: rejection("lacks CKA_UNWRAP")
                case .mechanismNotAllowed: rejection("lacks \(wrapping.rawValue) in CKA_ALLOWED_MECHANISMS")
                case .alwaysAuthenticate: rejection("has CKA_ALWAYS_AUTHENTICATE")
                case .unwrapTemplate: rejection("has CKA_UNWRAP_TEMPLATE")
                default: rejection("is reserved")
                }
            throw deny("unwrap", of: record?.operation, error)
        }
        let name = keys.first?.record.map { "key " + catalog.auditName(of: $0) }
        return "\(label.quoted) (\(name ?? "not a cluster key"))"
    }

    /// Throws unless the caller may derive this card key.
    func checkDerivation(_ request: DiversificationRequest, from key: MasterKey, by caller: KeyCaller)
        throws(ManagementError)
    {
        let (record, method) = (key.record, request.method.rawValue)
        let denial = record.rules.denial(of: .diversification(request.method, key.algorithm), by: caller)
        if denial == .reserved {
            let detail =
                "'\(record.label.quotable)' is a supplier's factory key, which only card updates may use."
            throw deny("derive", of: record.operation, ManagementError(.masterKeyUnknown, detail: detail))
        }
        if case .state(let state) = denial {
            throw deny("derive", of: record.operation, .keyState(record.label, state))
        }
        // A client learns that its request is malformed before it learns that the method is not allowed.
        do {
            if caller != .cluster { _ = try DiversificationPlan(request, master: key.algorithm) }
        } catch {
            throw .invalid("\(error)", "See 'hsmcluster diversify --help'.")
        }
        guard let denial else { return }
        let error: ManagementError =
            denial == .mechanismNotAllowed
            ? .invalid(
                "CKA_ALLOWED_MECHANISMS of \(record.label) does not permit the method \(method)",
                "Use another method or another master key.")
            : .invalid(
                "the uses of \(record.label) do not permit the method \(method)",
                "Use a master key with CKA_DERIVE or CKA_ENCRYPT.")
        throw deny("derive", of: record.operation, error)
    }

    /// Throws if the node or the token hosts have denied a signature or its verification.
    func reportDenial(
        in outcome: EndpointCalls.Outcome<OperationReply>, of use: String, with key: Directory.Key
    ) throws(ManagementError) {
        guard case .failure(let failure) = outcome else { return }
        func rejection(_ reason: String) -> ManagementError {
            .invalid(
                "the key '\(key.label.quotable)' may not \(use): \(reason)", "Use another key or mechanism.")
        }
        let error: ManagementError
        switch failure.denial {
        case nil:
            guard let reply = failure.cause.reply, reply.origin == .tokenHost,
                reply.returnValue == CKR.KEY_FUNCTION_NOT_PERMITTED, let reason = reply.reason
            else { return }
            error = rejection(reason)
        case .state(let state): error = .keyState(key.label, state)
        case .mechanismNotAllowed: error = rejection("the mechanism is not in its CKA_ALLOWED_MECHANISMS")
        // The server records this like any other missing permission.
        case .masterKeyRestricted:
            throw ManagementError(
                .revealNotAllowed,
                detail:
                    "A MAC computed with a master key is a derived key, and the caller may not see derived keys.",
                whatToDo:
                    "Sign with another key, or add the client's name to 'revealDerivedKeys' in node.yaml.")
        default: error = rejection("its attributes do not permit that")
        }
        throw deny(
            use, of: key.identity?.operation ?? handle.keyBoard.inactiveRecord(of: key)?.operation, error)
    }
}
