import ClusterModel
import Foundation
import OperationWire
import RingLink
import Synchronization
import Testing
import TokenHostLink

// An application as the tests of the data path play it.

enum Number {
    static let aesKeyGeneration: UInt64 = 0x1080
    static let aesCMAC: UInt64 = 0x108A
    static let aesECBEncryptData: UInt64 = 0x1104
    static let aesGCM: UInt64 = 0x1087
    static let aesKeyWrap: UInt64 = 0x2109
    static let ecKeyPairGeneration: UInt64 = 0x1040
    static let ecdsa: UInt64 = 0x1041
    static let sha256: UInt64 = 0x250
    static let secretKey: UInt64 = 4
    static let ok: UInt64 = 0
    static let signatureInvalid: UInt64 = 0xC0
    static let objectHandleInvalid: UInt64 = 0x82
    static let keyHandleInvalid: UInt64 = 0x60
    static let attributeValueInvalid: UInt64 = 0x13
    static let userNotLoggedIn: UInt64 = 0x101
    static let functionNotPermitted: UInt64 = 0x68
    static let pinIncorrect: UInt64 = 0xA0
    static let actionProhibited: UInt64 = 0x1B
    static let attributeReadOnly: UInt64 = 0x10
    static let keyUnextractable: UInt64 = 0x6A
    static let operationNotInitialized: UInt64 = 0x91
    static let aesCBCPad: UInt64 = 0x1085
    static let concatenateBaseAndData: UInt64 = 0x362
}

func attribute(_ type: UInt64, _ bytes: [UInt8]) -> WireAttribute {
    WireAttribute(type, bytes: bytes)
}
func number(_ value: UInt64) -> [UInt8] { withUnsafeBytes(of: value) { Array($0) } }
let yes: [UInt8] = [1]

/// A template for a secret key with all uses of these tests.
let secretKeyTemplate = [
    attribute(0x00, number(4)), attribute(0x100, number(0x1F)), attribute(0x161, number(32)),
    attribute(0x104, yes), attribute(0x105, yes), attribute(0x106, yes), attribute(0x107, yes),
    attribute(0x108, yes), attribute(0x10A, yes), attribute(0x10C, yes), attribute(0x162, yes),
    attribute(0x103, [0]),
]

/// A connection that speaks `OperationWire`.
struct Application {
    let client: RingClient

    init(_ path: String) throws { client = try RingClient(path: path, deadline: Self.soon) }

    static var soon: Int64 { RingClock.now() + 30_000_000_000 }

    func call(
        _ operation: OperationWire.Operation, session: UInt64 = 1, slot: SlotNumber? = nil, number: UInt64 = 7
    ) throws
        -> OperationReply
    {
        let request = OperationRequest(
            number: number, session: session, deadlineMilliseconds: 30_000,
            outputLimit: slot ?? UInt32(OperationLimits.dataBytes), operation: operation)
        guard case .streamRest = operation else {
            return try OperationReply(decoding: try client.call(try request.encode(), deadline: Self.soon))
        }
        let call = try client.begin(
            try request.encode(), replyBytes: RingLimits.messageBytes, deadline: Self.soon)
        #expect(RingCall.wait(for: call, until: Self.soon))
        return try OperationReply(decoding: try call.take())
    }

    func bytes(_ operation: OperationWire.Operation) throws -> [UInt8] {
        let reply = try call(operation)
        guard reply.returnValue == Number.ok, case .bytes(let bytes) = reply.body else {
            throw Missing(description: "\(reply)")
        }
        return bytes
    }

    func objects(_ operation: OperationWire.Operation, session: UInt64 = 1) throws -> [ObjectReference] {
        let reply = try call(operation, session: session)
        guard reply.returnValue == Number.ok, case .handles(let handles, let incarnation) = reply.body else {
            throw Missing(description: "\(reply)")
        }
        return handles.map { .hostObject(handle: $0, incarnation: incarnation) }
    }

    func makeKey(session: UInt64 = 1) throws -> ObjectReference {
        let made = try objects(
            .generateKey(WireMechanism(Number.aesKeyGeneration), template: secretKeyTemplate),
            session: session)
        return try #require(made.first)
    }

    func mac(_ key: ObjectReference) throws -> OperationReply {
        try call(.data(.sign, key: key, WireMechanism(Number.aesCMAC), input: [1, 2, 3], signature: []))
    }
}

/// Runs `body` against a token host that is logged in.
func serve(
    users: [ApplicationUser]? = nil, _ body: (Supervised, String) async throws -> Void
) async throws {
    let endpoint = try TestEndpoint()
    var configuration = try endpoint.configuration()
    configuration.users = users
    try await endpoint.supervise(configuration) { host in
        try await host.serving()
        #expect(await host.call(.logIn) == .success(.done))
        try await body(host, configuration.dataSocketPath)
    }
}

/// yescrypt of "correct horse", as mkpasswd makes it.
let passwordHash = "$y$j9T$abcdefghijklmnop$0Hi8KsZH/hAMRN9Bam6ce3nmi5QAIz3R/KeaXG/c7p9"

func login(_ name: String, _ password: String) -> OperationWire.Operation {
    .logIn(user: Array(name.utf8), password: Array(password.utf8))
}
