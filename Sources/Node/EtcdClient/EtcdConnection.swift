import AsyncHTTPClient
import ClusterConfiguration
import ClusterModel
import EtcdLog
import Foundation
import HTTPSSecurity
import NIOCore
import NIOHTTP1
import NIOPosix
import NIOSSL
import TransportSecurity

// HTTP connections to etcd with one set of credentials. The client replaces the object when the files change.

final class EtcdConnection: Sendable {
    /// The contents of the files that the configuration names.
    struct Credentials: Equatable {
        var authority: [UInt8]?
        var certificate: [UInt8]?
        var key: [UInt8]?
        var password: String?

        init(_ configuration: EtcdConfiguration) throws(EtcdFailure) {
            if let tls = configuration.tls {
                authority = try Self.read(tls.authority)
                if !tls.key.isEmpty {
                    (certificate, key) = (try Self.read(tls.certificate), try Self.read(tls.key))
                }
            }
            let path: String
            switch configuration.user?.password {
            case nil: return
            case .environment(let name):
                password = try Self.variable(name)
                return
            case .file(let file):
                var facts = stat()
                guard stat(file, &facts) != 0 || facts.st_mode & 0o007 == 0 else {
                    throw EtcdFailure(
                        "\(file) is accessible to every user of this machine. Run 'chmod 600' on it",
                        isTransient: false)
                }
                path = file
            case .credential(let name):
                // The packaged unit loads /etc/hsmcluster/credentials/NAME as hsmcluster_NAME.
                let directory = try Self.variable("CREDENTIALS_DIRECTORY")
                let paths = [name, "hsmcluster_" + name].map { "\(directory)/\($0)" }
                path = paths.first { access($0, F_OK) == 0 } ?? paths[0]
            }
            let text = String(decoding: try Self.read(path), as: UTF8.self)
            password = String(text.trimmingPrefix("\u{FEFF}").prefix { !$0.isNewline })
            while password?.last?.isWhitespace == true { password?.removeLast() }
        }

        private static func read(_ path: String) throws(EtcdFailure) -> [UInt8] {
            guard
                let data = try? FileHandle(forReadingFrom: URL(fileURLWithPath: path)).read(
                    upToCount: 1 << 20)
            else {
                throw EtcdFailure(
                    "\(path), named in controlPlane.etcd, is missing, empty or not readable",
                    isTransient: false)
            }
            return [UInt8](data)
        }

        private static func variable(_ name: String) throws(EtcdFailure) -> String {
            guard let value = ProcessInfo.processInfo.environment[name] else {
                throw EtcdFailure("the etcd password cannot be read: \(name) is not set", isTransient: false)
            }
            return value
        }
    }

    /// A full read of the log, in base64.
    static let largestResponse = 2 * EtcdLimits.batchesPerRead * EtcdLimits.valueBytes

    let credentials: Credentials
    let http: HTTPClient
    let certificates: EtcdCertificates
    /// `http` reads these when it connects.
    private let anchors: TrustAnchors?

    init(_ credentials: Credentials, on loop: any EventLoop) throws(EtcdFailure) {
        var tls: TLSConfiguration
        do {
            let authorities = try credentials.authority.map { try NIOSSLCertificate.fromPEMBytes($0) }
            anchors = try authorities.map {
                try TrustAnchors(der: $0.map { try $0.toDERBytes() }, from: "controlPlane.etcd.tls")
            }
            tls = try .client(trusting: anchors, minimumVersion: TLSPolicy.legacyVersion)
            let chain = try credentials.certificate.map { try NIOSSLCertificate.fromPEMBytes($0) } ?? []
            tls.certificateChain = chain.map { .certificate($0) }
            tls.privateKey = try credentials.key.map {
                .privateKey(try NIOSSLPrivateKey(bytes: $0, format: .pem))
            }
            // Creating the context fails while only one of the certificate and the key has been renewed.
            certificates = try EtcdCertificates(
                context: NIOSSLContext(configuration: tls), client: chain, authorities: authorities ?? [])
        } catch {
            throw EtcdFailure(
                "controlPlane.etcd.tls must name PEM certificates and a matching, unencrypted key",
                isTransient: false)
        }
        var settings = HTTPClient.Configuration(tlsConfiguration: tls, redirectConfiguration: .disallow)
        settings.timeout.connect = .seconds(2)
        settings.connectionPool.retryConnectionEstablishment = false
        settings.connectionPool.concurrentHTTP1ConnectionsPerHostSoftLimit = 16
        settings.httpVersion = .http1Only
        self.credentials = credentials
        http = HTTPClient(eventLoopGroup: loop, configuration: settings)
    }

    deinit { http.shutdown { [anchors] _ in withExtendedLifetime(anchors) {} } }

    static func request(_ url: String, _ body: String, token: String?) throws -> HTTPClient.Request {
        // With this metadata, a member without a leader fails at once and closes its watches.
        var headers: HTTPHeaders = ["Content-Type": "application/json", "Grpc-Metadata-Hasleader": "true"]
        if let token { headers.add(name: "Authorization", value: token) }
        return try HTTPClient.Request(url: url, method: .POST, headers: headers, body: .string(body))
    }

    func post<Value: Decodable & Sendable>(_ url: String, _ body: String, token: String?, timeout: Duration)
        -> EventLoopFuture<Value>
    {
        http.eventLoopGroup.any().makeCompletedFuture { try Self.request(url, body, token: token) }.flatMap {
            request in
            let delegate = ResponseAccumulator(request: request, maxBodySize: Self.largestResponse)
            return self.http.execute(
                request: request, delegate: delegate, deadline: .now() + TimeAmount(timeout)
            ).futureResult
        }.flatMapThrowing { response in
            let data = response.body?.withUnsafeReadableBytes { Data($0) } ?? Data()
            guard response.status == .ok else { throw Rejection(status: response.status.code, body: data) }
            return try JSONDecoder().decode(Value.self, from: data)
        }
    }
}

/// An error response.
struct Rejection: Error {
    var status: UInt
    var message: String
    /// The gateway wrote the response, and not a proxy in front of it.
    private var isFromGateway: Bool

    init(status: UInt, body: Data) {
        self.status = status
        let text = (try? JSONDecoder().decode(GatewayJSON.Status.self, from: body))?.message
        isFromGateway = text != nil
        message = String(
            decoding: (text.map { Data($0.utf8) } ?? body).prefix(200).filter { (0x20..<0x7F).contains($0) },
            as: UTF8.self)
    }

    var needsNewToken: Bool {
        status == 401 || message.contains("revision of auth store is old")
            || message.contains("revision in header is old") || message.contains("user name is empty")
    }

    /// The gateway is a gRPC client of its own member. gRPC's messages vary; etcd's own have a prefix.
    var isGatewayDisconnected: Bool { status == 503 && isFromGateway && !message.hasPrefix("etcdserver:") }

    /// Set for errors that every member would return.
    var remedy: String? {
        Self.remedies.first { message.contains($0.key) }?.value
    }

    private static let remedies: KeyValuePairs = [
        "database space exceeded": "Compact and defragment etcd, then run 'etcdctl alarm disarm'",
        "permission denied": "Set controlPlane.etcd.user to a user with readwrite permission on the prefix",
        "authentication failed": "Correct controlPlane.etcd.user",
        "user name is empty": "Set controlPlane.etcd.user",
        "authentication is not enabled": "Enable authentication in etcd, or remove controlPlane.etcd.user",
        "CommonName": "Use a client certificate without a common name, and set controlPlane.etcd.user",
        "request is too large": "Set etcd's --max-request-bytes to at least 1 MiB",
        "too many operations": "Set etcd's --max-txn-ops to at least 16",
    ]
}
