import AsyncHTTPClient
import Foundation
import NIOCore
import NIOHTTP1
import NIOPosix
import NIOSSL

// Translates the errors of the HTTP client into what an operator can act on.

/// Why a call to one member failed. Another member may succeed.
struct MemberFailure {
    var reason: String
    var isTransient: Bool
    /// Separate from the reason, so that it is stated once for all members.
    var remedy: String?

    private static let httpPort =
        "If etcd runs with --listen-client-http-urls, its other client URLs serve only gRPC: "
        + "list the HTTP URLs in controlPlane.etcd.endpoints"
    private static let clientUsage =
        "The gateway presents the member's certificate (--cert-file) as a client certificate: "
        + "issue it from a CA in --trusted-ca-file, with the extended key usages serverAuth and clientAuth"
    /// A gRPC server may close the connection before it has sent anything.
    private static let closed = Self("connection closed", isTransient: true, remedy: httpPort)

    private init(_ reason: String, isTransient: Bool, remedy: String? = nil) {
        self.reason = reason
        self.isTransient = isTransient
        self.remedy = remedy
    }

    /// The request was sent, and this node, a proxy or etcd gave up waiting.
    static func isTimeout(_ error: any Error) -> Bool {
        if let rejection = error as? Rejection { return [408, 504].contains(rejection.status) }
        return error as? HTTPClientError == .deadlineExceeded
    }

    init(_ error: any Error) {
        switch error {
        case let rejection as Rejection where rejection.isGatewayDisconnected:
            // This also happens for a moment while a member stops.
            self.init(
                "the JSON gateway cannot connect to its own member", isTransient: true,
                remedy: Self.clientUsage)
        case let rejection as Rejection where rejection.status == 404:
            self.init(
                "no JSON gateway at /v3; use etcd 3.4 or later with enable-grpc-gateway", isTransient: false)
        case let rejection as Rejection:
            self.init(
                rejection.message,
                isTransient: rejection.status >= 500 || [401, 408, 429].contains(rejection.status))
        case is HTTPParserError:
            self.init("the port does not serve HTTP/1.1", isTransient: false, remedy: Self.httpPort)
        case is DecodingError: self.init("unexpected response", isTransient: true)
        case let error as NIOConnectionError:
            self =
                error.connectionErrors.first.map { Self($0.error) }
                ?? Self("the host name cannot be resolved", isTransient: false)
        case let error as IOError where [ECONNRESET, EPIPE].contains(error.errnoCode): self = .closed
        case let error as IOError:
            self.init(String(cString: strerror(error.errnoCode)).lowercased(), isTransient: false)
        case NIOSSLError.uncleanShutdown: self = .closed
        case is NIOSSLError, is NIOSSLExtraError, is BoringSSLError:
            let cause = "\(error)".firstMatch(of: /OPENSSL_internal:(\w+)|(failedToValidateHostname)/).flatMap
            { $0.1 ?? $0.2 }
            self.init("TLS failed (\(cause ?? "handshake")); check controlPlane.etcd.tls", isTransient: false)
        case let error as HTTPClientError where error == .remoteConnectionClosed:
            self = .closed
        default: self.init("no response", isTransient: true)
        }
    }
}
