// The console of one node goes on at the next one when its own is lost, without being loaded again: so browsers are
// told that pages of the cluster's nodes may read the answers (Fetch Standard §3.2, CORS), and no others. Since a
// browser sends a client certificate by itself, pages of other sites are also kept from changing anything:
// `ProblemMiddleware` refuses them, so that it stands in the log and the audit whose browser it was.

import HTTPTypes
import Hummingbird
import ManagementModel
import Synchronization

struct CrossOrigin: RouterMiddleware {
    typealias Context = ManagementContext

    let origins: KnownOrigins

    private static let methods = "GET, POST"
    private static let requestHeaders = [
        "Authorization", "Content-Type", "Idempotency-Key", "If-None-Match", "Prefer", "Request-Timeout",
        "Traceparent",
    ].joined(separator: ", ")
    private static let answerHeaders = [
        "ETag", "Idempotency-Key", "Link", "Location", "Retry-After", StaleHeader.asOf, StaleHeader.age,
        UnconfirmedHeader.name,
    ].joined(separator: ", ")

    func handle(
        _ request: Request, context: Context, next: (Request, Context) async throws -> Response
    ) async throws -> Response {
        guard let origin = request.headers[.origin] else { return try await next(request, context) }
        let isOwn = origin.lowercased() == "https://\(request.head.authority ?? "")".lowercased()
        let isKnown = isOwn ? true : await origins.contain(origin)
        let isQuestion = request.method == .options && request.headers[.accessControlRequestMethod] != nil
        if isQuestion, isKnown { return Self.permission(for: origin) }
        var context = context
        if !isKnown, request.method != .get, request.method != .head { context.refusedOrigin = origin }
        var response = try await next(request, context)
        response.headers[.vary] = "Origin"
        guard isKnown else { return response }
        response.headers[.accessControlAllowOrigin] = origin
        response.headers[.accessControlExposeHeaders] = Self.answerHeaders
        return response
    }

    /// The answer to a browser that asks before it sends a request. It asks without any credentials.
    private static func permission(for origin: String) -> Response {
        Response(
            status: .noContent,
            headers: [
                .accessControlAllowOrigin: origin, .accessControlAllowMethods: methods,
                .accessControlAllowHeaders: requestHeaders, .accessControlMaxAge: "600", .vary: "Origin",
                .cacheControl: "no-store",
            ])
    }
}

/// The origins of the cluster's own nodes: where their APIs are. Safe to use from any thread.
final class KnownOrigins: Sendable {
    /// How long the list is taken for true.
    private static let life = Duration.seconds(2)

    private let service: ClusterService
    private let gate: CallGate
    private let known = Mutex<(origins: Set<String>, since: ContinuousClock.Instant)?>(nil)

    init(service: ClusterService, gate: CallGate) {
        self.service = service
        self.gate = gate
    }

    func contain(_ origin: String) async -> Bool {
        let present = known.withLock { $0 }
        if let present, .now - present.since < Self.life {
            return present.origins.contains(Self.plain(origin))
        }
        let expired = ManagementError(.timeout, detail: "The list of nodes is unavailable.")
        // When the node does not answer, the list from before is still better than none.
        guard
            let nodes = try? await gate.run(
                deadline: Self.life, expired: expired,
                { [service] in try await service.call(API.listNodes) })
        else { return present?.origins.contains(Self.plain(origin)) ?? false }
        let origins = Set(nodes.compactMap(\.api).map(Self.plain))
        known.withLock { $0 = (origins, .now) }
        return origins.contains(Self.plain(origin))
    }

    /// Browsers leave out the usual port.
    private static func plain(_ origin: String) -> String {
        let lower = origin.lowercased()
        return lower.hasSuffix(":443") ? String(lower.dropLast(4)) : lower
    }
}
