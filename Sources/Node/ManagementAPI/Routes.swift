// The resources of the API. Routes only translate: HTTP to a call of `ClusterService`, its answer to JSON.

import ClusterModel
import HTTPTypes
import Hummingbird
import ManagementModel

struct Routes: Sendable {
    let service: ClusterService
    let gate: CallGate
    /// A gate of its own: an operator has to see the status just when everything else hangs.
    let statusGate: CallGate
    let hub: EventHub
    /// The most operations with keys at once; they keep their own time.
    let keyGate: CallGate
    let requests: RequestCount
    let refusals: RefusalCount
    /// Nil when everybody may send as many requests as they like.
    let rates: RateLimit?
    let desk = OperationDesk()
    /// How long a request may take at most.
    let longest: Duration
    /// The names of the clients that may see derived keys.
    let revealers: Set<String>
    let mayImportMasterKeys: @Sendable (_ client: String?) -> Bool
    let callers: CallerFinder

    /// How long the present request may take: what its caller says, within the limit.
    var deadline: Duration { RequestTime.limit.map { min($0, longest) } ?? longest }

    typealias Handler = @Sendable (Request, ManagementContext) async throws -> Response

    /// Every resource with its methods, who may use them, and what answers.
    var resources: [(path: RouterPath, methods: [(HTTPRequest.Method, Permission, Handler)])] {
        generalResources + recoveryResources
    }

    private var generalResources: [(path: RouterPath, methods: [(HTTPRequest.Method, Permission, Handler)])] {
        [
            ("/healthz/live", [(.get, .everybody, { _, _ in try JSONResponse.make(["status": "alive"]) })]),
            ("/healthz/ready", [(.get, .everybody, ready)]),
            ("/healthz/leader", [(.get, .everybody, leader)]),
            ("/v1/status", [(.get, .everyRole, status)]),
            ("/v1/events", [(.get, .everyRole, watch)]),
            ("/metrics", [(.get, .everyRole, metrics)]),
            ("/v1/openapi.json", [(.get, .everybody, description)]),
            ("/v1/nodes", [(.get, .everyRole, nodes), (.post, .administrator, addNode)]),
            ("/v1/nodes/:id/promote", [(.post, .administrator, promoteNode)]),
            ("/v1/nodes/:id/remove", [(.post, .administrator, removeNode)]),
            ("/v1/nodes/transfer-leadership", [(.post, .administrator, transferLeadership)]),
            ("/v1/controlplane/migrate", [(.post, .administrator, migrateControlPlane)]),
            ("/v1/sites", [(.get, .everyRole, sites)]),
            ("/v1/sites/:name/down", [(.post, .administrator, declareSiteDown)]),
            ("/v1/sites/:name/up", [(.post, .administrator, declareSiteUp)]),
            ("/v1/backup", [(.get, .rolesOrNode([.administrator]), backup)]),
            ("/v1/endpoints", [(.get, .everyRole, endpoints), (.post, .administrator, addEndpoint)]),
            ("/v1/endpoints/check", [(.post, .administrator, tryEndpoint)]),
            ("/v1/endpoints/:name/check", [(.get, .reading(.administrator, .custodian), checkEndpoint)]),
            ("/v1/endpoints/:name/qualify", [(.post, .administrator, qualifyEndpoint)]),
            ("/v1/endpoints/:name/share", [(.post, .administrator, shareEndpoint)]),
            ("/v1/endpoints/:name/objects", [(.get, .reading(.custodian), tokenObjects)]),
            ("/v1/endpoints/:name/adopt", [(.post, .custodian, adoptObject)]),
            ("/v1/endpoints/:name/drain", [(.post, .administrator, drainEndpoint)]),
            ("/v1/endpoints/:name/enable", [(.post, .administrator, changeEndpoint(.enable))]),
            ("/v1/endpoints/:name/remove", [(.post, .administrator, removeEndpoint)]),
            ("/v1/endpoints/:name/retry-login", [(.post, .administrator, changeEndpoint(.retryLogin))]),
            ("/v1/key-stores", [(.get, .everyRole, keyStores), (.post, .custodian, createKeyStore)]),
            ("/v1/master-keys", [(.get, .everyRole, masterKeys), (.post, .custodian, generateMasterKey)]),
            ("/v1/key-stores/activate", [(.post, .custodian, activateKeyStore)]),
            ("/v1/key-stores/remove", [(.post, .custodian, removeKeyStore)]),
            ("/v1/key-stores/change-passphrase", [(.post, .custodian, changePassphrase)]),
            ("/v1/master-keys/activate", [(.post, .custodian, activateMasterKey)]),
            ("/v1/master-keys/comment", [(.post, .custodian, commentMasterKey)]),
            ("/v1/master-keys/import-wrapped", [(.post, .custodian, importWrappedKey)]),
            ("/v1/master-keys/discovered", [(.get, .reading(.custodian), discoverMasterKeys)]),
            ("/v1/master-keys/adopt", [(.post, .custodian, adoptMasterKey)]),
            ("/v1/master-keys/numbering", [(.post, .custodian, decideNumbering)]),
            ("/v1/master-keys/import", [(.post, .custodian, importMasterKey)]),
            ("/v1/diversifications", [(.post, .frontEnd, diversify)]),
            ("/v1/partitions", [(.get, .inventory, partitions), (.post, .administrator, createPartition)]),
            ("/v1/partitions/:name", [(.get, .inventory, partition)]),
            ("/v1/partitions/:name/change", [(.post, .administrator, changePartition)]),
            ("/v1/partitions/:name/remove", [(.post, .administrator, deletePartition)]),
            ("/v1/users", [(.get, .reading(.administrator), users), (.post, .administrator, addUser)]),
            ("/v1/users/import", [(.post, .administrator, importUsers)]),
            ("/v1/users/:name/password", [(.post, .administrator, setUserPassword)]),
            ("/v1/users/:name/change", [(.post, .administrator, changeUser)]),
            ("/v1/users/:name/disable", [(.post, .administrator, disableUser)]),
            ("/v1/users/:name/enable", [(.post, .administrator, enableUser)]),
            ("/v1/users/:name/remove", [(.post, .administrator, removeUser)]),
            ("/v1/keys", [(.get, .inventory, inventory), (.post, .custodian, generateKey)]),
            ("/v1/keys/move", [(.post, .administrator, moveKeys)]),
            ("/v1/keys/:id", [(.get, .inventory, inventoryItem)]),
            ("/v1/keys/:id/destroy", [(.post, .custodian, destroyKey)]),
            ("/v1/keys/sign", [(.post, .frontEnd, sign)]),
            ("/v1/keys/verify", [(.post, .frontEnd, verify)]),
            ("/v1/keys/recover", [(.post, .custodian, recoverKeys)]),
            ("/v1/random", [(.post, .frontEnd, random)]),
            (
                "/v1/credential-types",
                [(.get, .cardReading, credentialTypes), (.post, .frontEnd, defineCredentialType)]
            ),
            ("/v1/credential-types/:type/method", [(.post, .frontEnd, setDiversification)]),
            ("/v1/credential-types/:type/key", [(.post, .frontEnd, changeCardKey)]),
            ("/v1/credential-types/:type/serials", [(.post, .frontEnd, setReaderSerials)]),
            ("/v1/credential-types/:type/remove", [(.post, .frontEnd, removeCredentialType)]),
            (
                "/v1/credentials",
                [(.get, .cardReading, credentials), (.post, .frontEnd, registerCredentials)]
            ),
            ("/v1/credentials/:type/:serial", [(.get, .cardReading, credential)]),
            ("/v1/credentials/:type/:serial/history", [(.get, .cardReading, cardHistory)]),
            ("/v1/credentials/:type/:serial/change", [(.post, .frontEnd, changeCredential)]),
            ("/v1/credentials/:type/:serial/update", [(.post, .rolesOrTicket([.frontEnd]), beginUpdate)]),
            (
                "/v1/credentials/:type/:serial/algorithm",
                [(.post, .rolesOrTicket([.frontEnd]), recordAlgorithm)]
            ),
            ("/v1/credentials/:type/:serial/abandon", [(.post, .frontEnd, abandonUpdate)]),
            ("/v1/credentials/:type/:serial/reset", [(.post, .frontEnd, beginReset)]),
            ("/v1/credentials/:type/:serial/challenges", [(.post, .cardAuthentication, answerCard)]),
            ("/v1/credentials/:type/:serial/outcomes", [(.post, .cardAuthentication, reportCard)]),
            ("/v1/credentials/:type/:serial/keys", [(.post, .rolesOrTicket([.frontEnd]), newKey)]),
            ("/v1/credentials/:type/:serial/try-again", [(.post, .helpDesk, tryAgain)]),
            ("/v1/credentials/:type/:serial/tickets", [(.post, .helpDesk, issueTicket)]),
            ("/v1/update-ticket", [(.get, .cardAuthentication, ticketCard)]),
            ("/v1/credential-lists/preview", [(.post, .frontEnd, previewList)]),
            ("/v1/credential-lists/export", [(.get, .cardReading, exportList)]),
            (
                "/v1/credential-campaigns",
                [(.get, .reading(.frontEnd), campaigns), (.post, .frontEnd, startCampaign)]
            ),
            ("/v1/credential-campaigns/:id/cancel", [(.post, .frontEnd, cancelCampaign)]),
            ("/v1/me", [(.get, .everyCaller, me)]),
            ("/v1/me/token", [(.post, .everyCaller, renewToken)]),
            (
                "/v1/accounts",
                [(.get, .reading(.administrator), accounts), (.post, .administrator, createAccount)]
            ),
            ("/v1/accounts/:name/change", [(.post, .administrator, changeAccount)]),
            ("/v1/accounts/:name/remove", [(.post, .administrator, removeAccount)]),
            ("/v1/accounts/:name/tokens", [(.post, .administrator, issueToken)]),
            ("/v1/accounts/:name/tokens/:id/revoke", [(.post, .administrator, revokeToken)]),
            ("/v1/enrolments", [(.post, .everybody, enrol)]),
            ("/v1/approvals", [(.get, .reading(.administrator, .custodian), approvals)]),
            ("/v1/approvals/:id/approve", [(.post, .roles([.administrator, .custodian]), approve)]),
            ("/v1/approvals/:id/refuse", [(.post, .roles([.administrator, .custodian]), refuse)]),
            ("/v1/policy", [(.get, .everyRole, policy), (.post, .administrator, setPolicy)]),
            ("/v1/audit", [(.get, .reading(), audit)]),
            ("/v1/audit/exported", [(.post, .reading(), confirmExport)]),
            ("/v1/accounts/:name/suspend", [(.post, .administrator, suspension(true))]),
            ("/v1/accounts/:name/resume", [(.post, .administrator, suspension(false))]),
            (
                "/v1/revocations",
                [(.get, .reading(.administrator), revocations), (.post, .administrator, revokeCertificate)]
            ),
            ("/v1/security", [(.get, .rolesOrNode([.administrator, .auditor]), securityReview)]),
            (
                "/v1/ceremonies",
                [(.get, .reading(.custodian), ceremonies), (.post, .custodian, startCeremony)]
            ),
            ("/v1/ceremonies/:id/components", [(.post, .custodian, enterComponent)]),
            ("/v1/ceremonies/:id/cancel", [(.post, .custodian, cancelCeremony)]),
            ("/v1/operations/:id", [(.get, .everyRole, operation)]),
            ("/v1/connections/templates", [(.get, .reading(.administrator), connectionTemplates)]),
            ("/v1/connections/scan", [(.post, .administrator, scanModule)]),
            ("/", [(.get, .everybody, consoleRedirection)]),
            ("/console", [(.get, .everybody, consoleFile)]),
            ("/console/nodes", [(.get, .everybody, consoleNodes)]),
            ("/console/:file", [(.get, .everybody, consoleFile)]),
        ]
    }

    /// Adds every resource to `router`, which has to answer HEAD where it answers GET; other methods of the same paths
    /// are refused with 405.
    /// - Returns: All of them, such as `GET /v1/status`.
    func add(to router: Router<ManagementContext>) -> [String] {
        var names: [String] = []
        for resource in resources {
            for (method, permission, handler) in resource.methods {
                names.append("\(method.rawValue) \(resource.path)")
                router.on(resource.path, method: method) { request, context in
                    let (caller, hasTicket) = (context.caller, request.headers.contains(.updateTicket))
                    try permission.demand(of: caller, hasTicket: hasTicket)
                    let nobody = hasTicket ? RequestOrigin.ticket : AuditEvent.unknownActor
                    var origin = RequestOrigin(
                        actor: caller?.actor ?? nobody, roles: caller?.roles.sorted() ?? [])
                    origin.source = context.source
                    return try await CallContext.$trace.withValue(context.trace) {
                        try await CallContext.$origin.withValue(origin) {
                            try await handler(request, context)
                        }
                    }
                }
            }
            let allowed = resource.methods.flatMap { $0.0 == .get ? [.get, .head] : [$0.0] }
            for method in KnownMethods.all where !allowed.contains(method) {
                router.on(resource.path, method: method) { _, _ in Self.refusal(allowed) }
            }
        }
        return names
    }

    private static func refusal(_ allowed: [HTTPRequest.Method]) -> Response {
        let names = allowed.map(\.rawValue).joined(separator: ", ")
        var response = JSONResponse.problem(
            ManagementError(.methodNotAllowed, detail: "This resource supports \(names)."))
        response.headers[.allow] = names
        return response
    }

    private func status(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let status = try await read(through: statusGate) { () async throws(ManagementError) in
            await service.nodes.status()
        }
        return try JSONResponse.make(status, unchanged: status.settled)
    }

    private func keyStores(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await read(request, stale: \.keyStores) { () async throws(ManagementError) in
            try await service.keys.keyStores()
        }
    }

    private func masterKeys(_ request: Request, _ context: ManagementContext) async throws -> Response {
        let page = try ListPage(request)
        return try await read(request, page, by: \.label, stale: \.masterKeys) {
            () async throws(ManagementError) in
            try await service.keys.masterKeys()
        }
    }

    /// The long work that a request id started.
    private func operation(_ request: Request, _ context: ManagementContext) async throws -> Response {
        guard let id = context.parameters.get("id").flatMap({ ClusterModel.RequestID($0) }) else {
            throw ManagementError.invalid("the id is not a UUID", "Use the request's Idempotency-Key.")
        }
        if let known = desk.find(id), known.state != .running { return try JSONResponse.make(known) }
        let keys = try await read { () async throws(ManagementError) in try await service.keys.masterKeys() }
        if let key = keys.first(where: { $0.requestID == id }) {
            let stores = try await read { () async throws(ManagementError) in
                try await service.keys.keyStores()
            }
            let minimum = stores.first { $0.name == key.keyStore }?.minimumReplicas ?? 1
            if let operation = OperationStatus(key, minimum: minimum) {
                return try JSONResponse.make(operation)
            }
        }
        let campaigns = try await read { () async throws(ManagementError) in
            try await service.cards.campaigns()
        }
        if let campaign = campaigns.first(where: { $0.id == id }) {
            return try JSONResponse.make(OperationStatus(campaign))
        }
        if let known = desk.find(id) { return try JSONResponse.make(known) }
        throw ManagementError(.operationUnknown, detail: "No operation has the id \(id).")
    }

    private func createKeyStore(_ request: Request, _ context: ManagementContext) async throws -> Response {
        try await change(
            request, context, body: CreateKeyStore.self, status: .created, expired: .generationPending
        ) {
            body, id async throws(ManagementError) in
            try await service.keys.createKeyStore(body, requestID: id)
        }
    }

    private func generateMasterKey(_ request: Request, _ context: ManagementContext) async throws -> Response
    {
        try await change(
            request, context, body: GenerateMasterKey.self, status: .created, expired: .generationPending
        ) {
            body, id async throws(ManagementError) in
            try await service.keys.generateMasterKey(body, requestID: id)
        }
    }

    func read<Value: Sendable>(
        through gate: CallGate? = nil,
        _ call: @escaping @Sendable () async throws(ManagementError) -> Value
    ) async throws -> Value {
        let expired = ManagementError(
            .timeout, detail: "The cluster did not respond within \(deadline).", whatToDo: "Try again.")
        return try await (gate ?? self.gate).run(deadline: deadline, expired: expired, call)
    }

    /// Runs a call that changes something; every answer, errors included, names the request.
    func change<Value: Codable & Sendable>(
        _ request: Request, status: HTTPResponse.Status, expired: ManagementError.Code = .timeout,
        _ prepare: (ClusterModel.RequestID) async throws ->
            @Sendable () async throws(ManagementError) -> Value
    ) async throws -> Response {
        let id = try RequestReading.requestID(of: request)
        do {
            let path = request.uri.path
            let (isGuarded, isNamed) = (
                !Self.unguarded.contains(where: path.hasPrefix), request.headers.contains(.idempotencyKey)
            )
            let body = isGuarded || isNamed ? KeptBody() : nil
            let call = try await CallContext.$body.withValue(body) { try await prepare(id) }
            var origin = CallContext.origin
            origin?.requestID = id
            if isGuarded { origin?.asked = body?.bytes.flatMap { AskedRequest(path: path, body: $0) } }
            if isNamed { origin?.digest = body?.bytes.map { RequestReading.digest(of: path, $0) } }
            if expired == .generationPending, Self.prefersNotToWait(request) {
                return try CallContext.$origin.withValue(origin) { try goOn(with: call, id) }
            }
            let expired = ManagementError(
                expired, detail: "The cluster did not finish within \(deadline).", requestID: id)
            let value = try await CallContext.$origin.withValue(origin) {
                try await gate.run(deadline: deadline, expired: expired, call)
            }
            return try JSONResponse.make(value, status: status, requestID: id)
        } catch var error as ManagementError {
            error.requestID = error.requestID ?? id
            throw error
        }
    }

    /// Frequent requests that never need approval, so that their bodies need not be kept.
    private static let unguarded = ["/v1/credential"]

    private static func prefersNotToWait(_ request: Request) -> Bool {
        request.headers[values: .prefer].contains { $0.lowercased().contains("respond-async") }
    }

    /// Goes on with long work, and answers at once where its state is.
    private func goOn<Value: Codable & Sendable>(
        with call: @escaping @Sendable () async throws(ManagementError) -> Value, _ id: ClusterModel.RequestID
    ) throws -> Response {
        let desk = desk
        if try desk.begin(id) {
            Task {
                do throws(ManagementError) {
                    desk.end(id, .success(try await call()))
                } catch {
                    desk.end(id, .failure(error))
                }
            }
        }
        var response = try JSONResponse.make(
            OperationStatus(id: id, state: .running), status: .accepted, requestID: id)
        response.headers[.location] = "/v1/operations/\(id)"
        response.headers[.preferenceApplied] = "respond-async"
        return response
    }
}
