import ClusterModel

// What the cluster must know about a command besides its effect. Each command type has one `description`, whose switch
// has no `default`, so a command without a description does not compile.

/// Texts are computed on demand, so reading a version is cheap. A description holds no reference to a catalog.
struct CommandDescription {
    /// A command needs a rule if it sends keys somewhere new, grants access to them or destroys them.
    enum ApprovalRule {
        case automatic
        case exempt(String)
        /// Approvers see these words, followed by the audit subject.
        case rule(ApprovalAction, String)
        case computed((Catalog) -> DualControl)
    }

    /// What happens when a request is repeated.
    enum Idempotency: Equatable {
        /// The code that applies the command recognizes a repetition, or a repetition is harmless.
        case byState
        /// Like `byState`, and the result is the key that this request has created.
        case byKey(RequestID)
        /// Like `byState`, and the result is this key store.
        case byKeyStore(String)
        /// A node then acts outside the catalog, so a used approval must not lead to success again.
        case external
        /// `PartitionRegistry` records the request.
        case byPartitions(RequestID)
        /// `RequestNotes` records the request, and a repetition succeeds without an effect.
        case recorded
        /// Like `recorded`, but a repetition is applied again to obtain its result.
        case reapplied
        /// Like `recorded`, but a repetition fails, because the result is a secret that is shown once.
        case secret
    }

    /// When the leader adds an audit note.
    enum Auditing {
        case onRequest
        case always
        /// On request, and always if this key is a master key.
        case forMasterKey(OperationID)
        /// The command writes its own records.
        case never
    }

    var action: String
    /// The first command version that can apply it. The lowest version is 6.
    var version: UInt64
    var idempotency: Idempotency
    var approval: ApprovalRule
    var auditing: Auditing
    var subject: (Catalog) -> String

    init(
        _ action: String, version: UInt64, _ idempotency: Idempotency, _ approval: ApprovalRule,
        audit auditing: Auditing = .onRequest, subject: @escaping (Catalog) -> String
    ) {
        self.action = action
        self.version = version
        self.idempotency = idempotency
        self.approval = approval
        self.auditing = auditing
        self.subject = subject
    }

    /// A step that the cluster takes by itself and that has no audit text.
    static func internalStep(version: UInt64) -> Self {
        Self("other", version: version, .byState, .automatic) { _ in "" }
    }

    func requiring(_ version: UInt64?) -> Self {
        var result = self
        result.version = max(self.version, version ?? 0)
        return result
    }

    func dualControl(in catalog: Catalog) -> DualControl {
        switch approval {
        case .automatic: .automatic
        case .exempt(let reason): .exempt(reason)
        case .rule(let rule, let words): .approval(rule, words + subject(catalog))
        case .computed(let classify): classify(catalog)
        }
    }
}

/// How dual control treats a command.
package enum DualControl: Hashable, Sendable {
    /// Only the cluster proposes it, as maintenance or as a later step of an accepted request.
    case automatic
    /// One person may do it, for the given reason.
    case exempt(String)
    /// The policy can require approval. Approvers see the text, and the approval is bound to it, so it must state every
    /// parameter and be equal when the request is repeated. `context` is only shown, and may depend on the catalog.
    case approval(ApprovalAction, String, context: String = "")
}
