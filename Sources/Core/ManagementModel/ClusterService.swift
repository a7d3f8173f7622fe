// The boundary between the HTTP server and the coordinator. The coordinator registers one handler for each operation.
// The server knows nothing of consensus or PKCS#11, so that tests can put other handlers behind it.

import ClusterModel

/// The input of an operation's handler.
package struct OperationCall<Parameters: Sendable, Body: Sendable>: Sendable {
    package var parameters: Parameters
    package var body: Body
    /// The same ID returns the same outcome; with other parameters it fails with `request-id-conflict`. Zero for reads.
    package var id: RequestID
    /// The caller's update ticket, for an operation that accepts one. The handler must check it.
    package var ticket: TicketValue?
    /// The time that a cryptographic operation may wait for an HSM.
    package var timeLimit: Duration

    package init(
        _ parameters: Parameters, _ body: Body, id: RequestID = RequestID(high: 0, low: 0),
        ticket: TicketValue? = nil,
        timeLimit: Duration = API.hsmTimeLimit
    ) {
        self.parameters = parameters
        self.body = body
        self.id = id
        self.ticket = ticket
        self.timeLimit = timeLimit
    }

    package func requiredTicket() throws(ManagementError) -> TicketValue {
        if let ticket { return ticket }
        throw .invalid("the Update-Ticket header is missing", "Send the ticket in that header.")
    }
}

/// What a node offers. Every node accepts every call, and forwards to the leader what needs it.
///
/// Calls arrive concurrently, from any task. When the calling task is cancelled because its deadline has passed, a
/// handler may return early with `timeout` or `generation-pending`. Work that has been logged continues.
package struct ClusterService: Sendable {
    package typealias Handler<Parameters, Body, Response> =
        @Sendable (OperationCall<Parameters, Body>) async throws
        -> Response where Parameters: Sendable, Body: Sendable

    private struct Registration<Parameters: Sendable, Body: Sendable, Response>: Sendable {
        let handler: Handler<Parameters, Body, Response>
    }

    package let node: any LocalNode
    package let access: any AccessControl
    /// Nil for a service that is not part of a cluster.
    package var enforcement: (any AccessEnforcement)?
    private var registrations: [String: any Sendable] = [:]

    package init(node: any LocalNode, access: any AccessControl) {
        self.node = node
        self.access = access
    }

    /// Sets or replaces the handler of an operation. It should throw only `ManagementError`.
    package mutating func handle<Parameters, Body, Response>(
        _ operation: ManagementOperation<Parameters, Body, Response>,
        _ handler: @escaping Handler<Parameters, Body, Response>
    ) {
        registrations[operation.info.id] = Registration(handler: handler)
    }

    package func handles(_ operation: OperationInfo) -> Bool { registrations[operation.id] != nil }

    package func call<Parameters, Body, Response>(
        _ operation: ManagementOperation<Parameters, Body, Response>, _ call: OperationCall<Parameters, Body>
    ) async throws(ManagementError) -> Response {
        guard let found = registrations[operation.info.id] as? Registration<Parameters, Body, Response> else {
            throw ManagementError(
                .internalError, detail: "The operation \(operation.info.id) has no handler.")
        }
        do {
            return try await found.handler(call)
        } catch {
            throw ManagementError(wrapping: error)
        }
    }

    /// Calls an operation that takes no input.
    package func call<Response>(_ operation: ManagementOperation<Void, NoBody, Response>)
        async throws(ManagementError) -> Response
    {
        try await call(operation, OperationCall((), NoBody()))
    }
}

extension ManagementError {
    /// The error itself, or an internal error. Another error's text is omitted, because it could quote a secret.
    package init(wrapping error: any Error) {
        self =
            error as? ManagementError
            ?? Self(.internalError, detail: "The node failed with \(type(of: error)).")
    }
}

/// This node's own view, for health checks, metrics, events and stale reads. It is cheap and needs no quorum.
package protocol LocalNode: Sendable {
    /// - Parameter showsInventory: The caller may read the labels of keys in every partition.
    func status(showsInventory: Bool) async -> ClusterStatus

    func load() async -> LoadReport

    /// Whether it is a witness, which handles no keys.
    var isWitness: Bool { get }

    /// Whether it can sign and derive, and whether it leads.
    func fitness() async -> NodeFitness

    /// What it has measured since its start.
    func measures() async -> NodeMeasures

    /// The campaigns that it has heard of, oldest first.
    func knownCampaigns() async -> [CampaignInfo]

    /// Its catalog as a file. Throws `not-ready` before it has a catalog.
    /// A provisional backup counts as complete only after `API.completeBackup`.
    func backup(isProvisional: Bool) async throws(ManagementError) -> Backup
}

extension LocalNode {
    /// The status that every role may read.
    package func status() async -> ClusterStatus { await status(showsInventory: false) }
}

/// What the server needs to authenticate and audit requests.
package protocol AccessControl: Sendable {
    /// The rights of a credential; nil if it is unknown. The leader is asked only if the local catalog lacks the
    /// credential, which may have been added just now. Throws if this node has no catalog yet.
    func rights(of proof: CallerProof) async throws(ManagementError) -> CallerRights?

    /// Throws `unauthorized` if the certificate is revoked or its account is suspended. Needs no quorum.
    /// `isNew` is true for the first request of a connection.
    func admit(_ certificate: CertificateID, expiresAt: Int64, from host: String, isNew: Bool)
        async throws(ManagementError)

    /// Replaces the token with this hash, which expires at once. Throws `unauthorized` if there is none.
    func renewToken(hash: [UInt8], _ request: IssueToken, requestID: RequestID) async throws(ManagementError)
        -> IssuedToken

    /// Adds an event to the audit log. The node stores it until the cluster has a quorum.
    func record(_ event: AuditEvent) async
}
