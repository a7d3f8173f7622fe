// What keeps small facts for all nodes and agrees on them, as it is asked while its leader is killed: our catalog, and
// etcd as what people use today. Calls have deadlines here and may be given up. How fast they are, ControlClients.swift
// finds out.

import AsyncHTTPClient
import ClusterModel
import Foundation
import ManagementClient
import ManagementModel
import NIOCore
import NIOSSL

/// A control plane under load. Usable from any number of tasks.
protocol ControlTarget: Sendable {
    /// Stores a new fact and waits until a majority has it.
    func write(_ number: Int) async throws
    func shutdown() async
}

/// Where a cluster is reached, and the files of a client.
struct ControlAccess: Sendable {
    var nodes: [String]
    var authority: String
    var certificate: String
    var key: String
}

/// Our catalog: a fact is a registered card.
struct CatalogTarget: ControlTarget {
    static let type = "bench-control"
    private let client: ManagementClient

    init(_ access: ControlAccess) throws {
        client = try ManagementClient(
            ManagementClientConfiguration(
                nodes: access.nodes, authorityFile: access.authority, certificateFile: access.certificate,
                keyFile: access.key))
    }

    static func fresh() -> RequestID {
        var generator = SystemRandomNumberGenerator()
        return .version4(using: &generator)
    }

    func prepare() async throws {
        _ = try await client.call(
            API.defineCredentialType, body: DefineCredentialType(name: Self.type, family: .minidriver),
            requestID: Self.fresh())
    }

    private func serial(_ number: Int) -> String { String(format: "%012X", number) }

    func write(_ number: Int) async throws {
        _ = try await client.call(
            API.registerCredentials,
            body: RegisterCredentials(
                type: Self.type, status: [.assigned], key: RegisterCredentials.factoryKey,
                credentials: [.init(serial: serial(number), holder: "Holder \(number)")]),
            requestID: Self.fresh())
    }

    func shutdown() async { await client.shutdown() }
}

/// etcd, version 3 (api/etcdserverpb/rpc.proto): a fact is a key with its value.
struct EtcdTarget: ControlTarget {
    private let node: String
    private let http: HTTPClient

    init(_ access: ControlAccess) throws {
        node = access.nodes[0]
        var tls = TLSConfiguration.makeClientConfiguration()
        tls.trustRoots = .file(access.authority)
        tls.certificateChain = try NIOSSLCertificate.fromPEMFile(access.certificate).map { .certificate($0) }
        tls.privateKey = .privateKey(try NIOSSLPrivateKey(file: access.key, format: .pem))
        http = HTTPClient(
            eventLoopGroupProvider: .singleton, configuration: HTTPClient.Configuration(tlsConfiguration: tls)
        )
    }

    /// One call of gRPC: a byte 0, four bytes of length, and the message. A refusal has no message.
    private func call(_ method: String, _ message: [UInt8], deadline: Int64 = 10_000) async throws -> [UInt8]
    {
        var request = HTTPClientRequest(url: "\(node)/etcdserverpb.\(method)")
        request.method = .POST
        request.headers.add(name: "content-type", value: "application/grpc")
        request.headers.add(name: "te", value: "trailers")
        let length = withUnsafeBytes(of: UInt32(message.count).bigEndian) { Array($0) }
        request.body = .bytes([0] + length + message)
        let response = try await http.execute(request, deadline: .now() + .milliseconds(deadline))
        let body = try await response.body.collect(upTo: 1 << 20)
        guard response.status == .ok, body.readableBytes > 5 else {
            throw BenchError(
                description:
                    "etcd rejected the request: \(response.headers.first(name: "grpc-message") ?? "\(response.status)")"
            )
        }
        return Array(body.readableBytesView.dropFirst(5))
    }

    private func key(_ number: Int) -> [UInt8] { Array(String(format: "bench/%012X", number).utf8) }
    private func value(_ number: Int) -> [UInt8] { Array("Holder \(number)".utf8) }

    func write(_ number: Int) async throws {
        _ = try await call(
            "KV/Put", ProtobufField.bytes(1, key(number)) + ProtobufField.bytes(2, value(number)))
    }

    /// This member's number, and that of the leader as it knows it.
    func status() async throws -> (member: UInt64, leader: UInt64) {
        let answer = try await call("Maintenance/Status", [], deadline: 1_000)
        let fields = ProtobufField.read(answer)
        let header = fields.first { $0.number == 1 }.map { ProtobufField.read($0.bytes) } ?? []
        return (
            header.first { $0.number == 2 }?.value ?? 0, fields.first { $0.number == 4 }?.value ?? 0
        )
    }

    func shutdown() async { try? await http.shutdown() }
}

/// As much of Protocol Buffers' encoding as these calls need.
struct ProtobufField {
    var number: UInt64
    var value: UInt64 = 0
    var bytes: [UInt8] = []

    /// A field of bytes that are fewer than 128.
    static func bytes(_ number: UInt8, _ bytes: [UInt8]) -> [UInt8] {
        [number << 3 | 2, UInt8(bytes.count)] + bytes
    }

    /// The fields of a message, up to one that cannot be read.
    static func read(_ message: [UInt8]) -> [ProtobufField] {
        var rest = message[...]
        func varint() -> UInt64? {
            var (value, shift) = (UInt64(0), UInt64(0))
            while let byte = rest.popFirst(), shift < 64 {
                value |= UInt64(byte & 0x7F) << shift
                if byte & 0x80 == 0 { return value }
                shift += 7
            }
            return nil
        }
        var fields: [ProtobufField] = []
        while let tag = varint() {
            var field = ProtobufField(number: tag >> 3)
            switch tag & 7 {
            case 0:
                guard let value = varint() else { return fields }
                field.value = value
            case 2:
                guard let length = varint(), length <= UInt64(rest.count) else { return fields }
                field.bytes = Array(rest.prefix(Int(length)))
                rest = rest.dropFirst(Int(length))
            default: return fields
            }
            fields.append(field)
        }
        return fields
    }
}
