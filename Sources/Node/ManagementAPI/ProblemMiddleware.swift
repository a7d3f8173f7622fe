// Stands round every route: finds out who calls, turns every error into a problem detail (RFC 9457), logs what people
// look for, and adds the headers that all answers have. What the caller may do, the table of routes says.

import HTTPTypes
import Hummingbird
import Logging
import ManagementModel
import NIOCore

struct ProblemMiddleware: RouterMiddleware {
    typealias Context = ManagementContext

    /// How long a refused upload may go on before its connection is closed.
    static let lingering = TimeAmount.seconds(2)

    /// Refusals before the body was read.
    private static let leavingBody: Set<ManagementError.Code> = [
        .bodyTooLarge, .unsupportedMediaType, .unauthorized, .notAllowed, .lockedOut, .originRefused,
        .rateLimited,
    ]

    let callers: CallerFinder
    /// Nil when everybody may send as many requests as they like.
    let rates: RateLimit?
    let refusals: RefusalCount
    let logger: Logger

    func handle(
        _ request: Request, context: Context, next: (Request, Context) async throws -> Response
    ) async throws -> Response {
        var context = context
        var response: Response
        do {
            try await identify(request, &context)
            if let origin = context.refusedOrigin {
                throw ManagementError(
                    .originRefused,
                    detail: "Requests from origin '\(origin.quotable)' are not allowed to make changes.")
            }
            try demandPatience(of: context)
            response = try await next(request, context)
        } catch {
            let problem = Self.problem(error)
            if problem.code == .internalError {
                logger.error("request failed with an internal error", metadata: ["error": "\(error)"])
            }
            response = JSONResponse.problem(problem)
            refusals.count(problem.code)
            // Whoever opens the console has shown nothing yet, and tried nothing.
            let isFirstLook =
                problem.code == .unauthorized && context.endpointPath == "/v1/me"
                && request.headers[.authorization] == nil
            // Denied requests do not reach the log, so they are added to the audit log here.
            if problem.code.definition.deniesAccess, !isFirstLook {
                // The route, not the path: that may name a card.
                var event = context.event(
                    context.caller == nil ? .anonymous : .rejection,
                    "\(request.method.rawValue.quotable) \(context.endpointPath ?? "-")",
                    outcome: problem.code.rawValue)
                // A suspended account, or a revoked or expired certificate.
                if problem.code == .unauthorized,
                    let name = context.caller?.actor ?? context.certificate?.holder
                {
                    event.kind = .failedLogin
                    event.actor = name.hasPrefix("client ") ? String(name.dropFirst("client ".count)) : name
                    event.subject = problem.detail
                }
                await callers.service.access.record(event)
            }
            if problem.code == .unauthorized { response.headers[.wwwAuthenticate] = "Bearer" }
            if Self.leavingBody.contains(problem.code) {
                // The rest of the body is not wanted; reading it to its end could take forever.
                response.headers[.connection] = "close"
                let channel = context.channel
                channel.eventLoop.scheduleTask(in: Self.lingering) { channel.close(promise: nil) }
            }
        }
        if response.headers[.cacheControl] == nil { response.headers[.cacheControl] = "no-store" }
        response.headers[.xContentTypeOptions] = "nosniff"
        log(request, context, response)
        return response
    }

    private func identify(_ request: Request, _ context: inout Context) async throws {
        defer {
            if request.headers[.authorization] == nil {
                context.certificate = callers.knownCertificate(of: context.channel)
            }
        }
        context.caller = try await callers.caller(of: request, on: context.channel)
        if let caller = context.caller, caller.isSuspended { throw ManagementError.suspended(caller.actor) }
        if context.caller?.isSignInLink == true, request.uri.path != "/v1/me/token" {
            throw ManagementError(
                .unauthorized,
                detail: "The token belongs to a sign-in link, which can only start one session.",
                whatToDo: "Open the link in a browser, or exchange the token with POST /v1/me/token.")
        }
    }

    /// Throws `rate-limited` for a client that sends more than it may. Nodes and load balancers' checks are never in
    /// the way.
    private func demandPatience(of context: Context) throws(ManagementError) {
        guard let rates, let caller = context.caller, case .client(let name) = caller.identity,
            context.endpointPath?.hasPrefix("/healthz/") != true, let wait = rates.refuses(name)
        else { return }
        var error = ManagementError(
            .rateLimited, detail: "\(caller.identity) exceeded the request rate limit.")
        error.retryAfter = wait
        throw error
    }

    private static func problem(_ error: any Error) -> ManagementError {
        switch error {
        case let problem as ManagementError:
            problem
        case let error as any HTTPResponseError where error.status == .notFound:
            ManagementError(.notFound, detail: "No resource exists at this path.")
        case let error as any HTTPResponseError where error.status.code < 500:
            .invalid("the HTTP request is malformed", "Correct it.")
        default:
            ManagementError(.internalError, detail: "The request failed with an internal error.")
        }
    }

    /// What front ends ask for by the thousand; the audit has what of it counts.
    private static let frequent = ["/v1/credentials", "/v1/diversifications", "/v1/keys/", "/v1/random"]

    /// Changes of the cluster and refusals are for everybody's eyes, the rest is for whoever looks for a fault.
    private func log(_ request: Request, _ context: Context, _ response: Response) {
        let path = request.uri.path
        let isRead = request.method == .get || request.method == .head
        let isChange = !isRead && !Self.frequent.contains(where: path.hasPrefix)
        // Load balancers ask every second, and of most nodes whether they lead.
        let isOdd = response.status.code >= 400 && !path.hasPrefix("/healthz/")
        var caller: String { context.caller?.identity.description ?? "nobody" }
        logger.log(
            level: isChange || isOdd ? .info : .debug,
            "\(request.method.rawValue.quotable) \(path.quotable) by \(caller): \(response.status.code)",
            metadata: [
                "request-id": "\(response.headers[.idempotencyKey] ?? "-")", "trace-id": "\(context.trace)",
            ])
    }
}
