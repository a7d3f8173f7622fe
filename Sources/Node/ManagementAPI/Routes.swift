// The server's routes. Each operation of `API` gets one, which translates between HTTP and the operation's handler in
// `ClusterService`. Only operations that need more of HTTP have a route of their own.

import ClusterModel
import HTTPTypes
import Hummingbird
import ManagementModel

struct Routes: Sendable {
    let service: ClusterService
    let gate: CallGate
    /// A gate of its own: an operator has to see the status just when everything else hangs.
    let statusGate: CallGate
    let hubs: EventHubs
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

    private struct Route: Sendable {
        var method: HTTPRequest.Method
        var path: String
        var permission: Permission
        var handler: Handler
    }

    /// The operations that the server implements or extends, by ID.
    private var customRoutes: [String: Handler] {
        let routes: [(OperationInfo, Handler)] =
            observationRoutes + staleRoutes + accessRoutes + keyRoutes + [
                (API.getDescription.info, description), (API.getMetrics.info, metrics),
                (API.getOperation.info, operation),
                (API.diversify.info, diversify),
                (API.previewCardList.info, previewList), (API.exportCardList.info, exportList),
            ]
        return Dictionary(uniqueKeysWithValues: routes.map { ($0.id, $1) })
    }

    private var all: [Route] {
        let custom = customRoutes
        let operations = API.served.flatMap(\.operations).map { operation in
            let info = operation.info
            let handler = custom[info.id] ?? defaultHandler(of: operation)
            return Route(
                method: info.method == .get ? .get : .post, path: info.path, permission: info.permission,
                handler: excludingWitness(whileServing(handler, of: info), of: info))
        }
        let console: [(String, Handler)] = [
            ("/", consoleRedirection), ("/console", consoleFile), ("/console/nodes", consoleNodes),
            ("/console/{file}", consoleFile),
        ]
        return operations + console.map { Route(method: .get, path: $0, permission: .everybody, handler: $1) }
    }

    private func whileServing(_ handler: @escaping Handler, of operation: OperationInfo) -> Handler {
        { [service] request, context in
            try service.enforcement?.admit(operation)
            return try await handler(request, context)
        }
    }

    private func defaultHandler(of operation: some AnyOperation) -> Handler {
        let operation = operation.typed
        precondition(service.handles(operation.info), "No handler is registered for \(operation.info.id).")
        return { [service] request, context in
            try await respond(to: operation, request, context) { try await service.call(operation, $0) }
        }
    }

    /// Adds every route to `router`, which has to answer HEAD where it answers GET. Other methods of the same paths
    /// are rejected with 405.
    /// - Returns: The routes, such as `GET /v1/status`.
    func add(to router: Router<ManagementContext>) -> [String] {
        let routes = all
        for route in routes {
            router.on(RouterPath(route.path), method: route.method) { request, context in
                let (caller, hasTicket) = (context.caller, request.headers.contains(.updateTicket))
                try route.permission.demand(of: caller, hasTicket: hasTicket)
                let nobody = hasTicket ? RequestOrigin.ticket : AuditEvent.unknownActor
                var origin = RequestOrigin(
                    actor: caller?.actor ?? nobody, roles: caller?.roles.sorted() ?? [])
                origin.source = context.source
                origin.credential = caller?.credential
                return try await CallContext.$trace.withValue(context.trace) {
                    try await CallContext.$origin.withValue(origin) {
                        try await route.handler(request, context)
                    }
                }
            }
        }
        for (path, routes) in Dictionary(grouping: routes, by: \.path).sorted(by: { $0.key < $1.key }) {
            let methods = routes.map(\.method)
            let allowed: [HTTPRequest.Method] =
                (methods.contains(.get) ? [.get, .head] : []) + methods.filter { $0 != .get }
            for method in KnownMethods.all where !allowed.contains(method) {
                router.on(RouterPath(path), method: method) { _, _ in Self.refusal(allowed) }
            }
        }
        return routes.map { "\($0.method.rawValue) \($0.path)" }
    }

    private static func refusal(_ allowed: [HTTPRequest.Method]) -> Response {
        let names = allowed.map(\.rawValue).joined(separator: ", ")
        var response = JSONResponse.problem(
            ManagementError(.methodNotAllowed, detail: "This resource supports \(names)."))
        response.headers[.allow] = names
        return response
    }
}
