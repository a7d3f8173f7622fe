// The terms on which a request is made, beside what it asks for: how long its caller waits (`Request-Timeout`, in
// seconds), and which version of the answer the caller has already (`If-None-Match`, RFC 9110 §13.1.2).

import HTTPTypes
import Hummingbird
import ManagementModel

/// How long the caller of the present request waits.
enum RequestTime {
    /// Nil when the caller does not say.
    @TaskLocal static var limit: Duration?
}

extension HTTPField.Name {
    /// `Request-Timeout`. Built from constant text that is a valid name, as are those below.
    static let requestTimeout = HTTPField.Name(parsed: "request-timeout") ?? .date
    /// `Traceparent` (W3C Trace Context).
    static let traceparent = HTTPField.Name(parsed: "traceparent") ?? .date
    /// `Prefer` (RFC 7240).
    static let prefer = HTTPField.Name(parsed: "prefer") ?? .date
    /// `Preference-Applied` (RFC 7240).
    static let preferenceApplied = HTTPField.Name(parsed: "preference-applied") ?? .date
    /// `Link` (RFC 8288).
    static let link = HTTPField.Name(parsed: "link") ?? .date
}

struct RequestTerms: RouterMiddleware {
    typealias Context = ManagementContext

    /// The longest time that a caller can ask for; the node's own limit may be shorter.
    private static let longest = 600.0

    func handle(
        _ request: Request, context: Context, next: (Request, Context) async throws -> Response
    ) async throws -> Response {
        let limit = try Self.limit(of: request)
        let response =
            if let limit {
                try await RequestTime.$limit.withValue(limit) { try await next(request, context) }
            } else {
                try await next(request, context)
            }
        return Self.unlessKnown(response, to: request)
    }

    private static func limit(of request: Request) throws(ManagementError) -> Duration? {
        guard let text = request.headers[.requestTimeout] else { return nil }
        guard let seconds = Double(text), seconds > 0, seconds <= longest else {
            throw .invalid(
                "the Request-Timeout header is not a number of seconds",
                "Use a value such as 2.5, up to 600.")
        }
        return .seconds(seconds)
    }

    /// The answer, or only the news that it is still the one that the caller has.
    private static func unlessKnown(_ response: Response, to request: Request) -> Response {
        guard request.method == .get || request.method == .head, response.status == .ok,
            let tag = response.headers[.eTag], let known = request.headers[.ifNoneMatch]
        else { return response }
        // Weak comparison: W/ makes no difference.
        func plain(_ tag: Substring) -> Substring {
            let tag = tag.drop { $0 == " " }
            return tag.hasPrefix("W/") ? tag.dropFirst(2) : tag
        }
        let isKnown = known == "*" || known.split(separator: ",").contains { plain($0) == plain(tag[...]) }
        guard isKnown else { return response }
        var headers = response.headers
        headers[.contentType] = nil
        headers[.contentLength] = nil
        return Response(status: .notModified, headers: headers)
    }
}
