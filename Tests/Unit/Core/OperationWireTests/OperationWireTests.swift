// Every value comes back as it was written; every cut and every flipped byte is an error value or another value, never
// a crash; bounds hold in both directions.

import ClusterModel
import OperationWire
import Testing

private let requestID = RequestID(high: 5, low: 6)
private let attributes = [ObjectAttribute(0x003, [0x61]), ObjectAttribute(0x161, number: 32)]
private let tokenObjects: [ObjectRequest] = [
    .generate(ApplicationKey(mechanism: 0x1080, template: attributes, publicTemplate: nil)),
    .generate(ApplicationKey(mechanism: 0, template: [], publicTemplate: attributes)),
    .create(attributes), .change(number: 1 << 32, attributes), .destroy(number: 1 << 32),
]
private let given = {
    var key = ApplicationKey(mechanism: 0x1080, template: attributes, publicTemplate: nil)
    key.isImported = true
    return key
}()
private let key = ObjectReference.clusterKey(objectClass: 4, identifier: Array(0..<26))
private let made = ObjectReference.hostObject(handle: 7, incarnation: .max)
private let template = [
    WireAttribute(0x161, bytes: [16, 0, 0, 0, 0, 0, 0, 0]),
    WireAttribute(0x4000_0211, .template([WireAttribute(0x10C, bytes: [1])])),
]

private let structures: [WireMechanism.Values] = [
    .init(.oaep, numbers: [0x250, 2], strings: [[1, 2]]),
    .init(.gcm, numbers: [8, 128], strings: [[1], [2, 3]]),
    .init(.ccm, numbers: [9, 8], strings: [[4], []]), .init(.stringData, strings: [[5, 6]]),
    .init(.cbcData, strings: [[7], [8, 9]]), .init(.ecdh, numbers: [1], strings: [[], [4, 4]]),
    .init(.object, keys: [made]), .init(.rsaAESKeyWrap, numbers: [256, 0x250, 2], strings: [[1, 2]]),
    .init(.counterKDF, numbers: [0x108A, 2, 1, 3], strings: [[0, 8], []]),
    .init(.general, numbers: [1, 2], strings: [[3]], keys: [made, key]),
]
private let parameters: [WireMechanism.Parameter] =
    [.none, .bytes(Array(0..<16))] + structures.map { .structure($0) }

private let cards = [
    DiversificationRequest(method: .an10922, input: [4, 0x78]),
    DiversificationRequest(method: .ecbEncryptData, input: Array(0..<32), bits: 192),
]

private let operations: [Operation] =
    DataFunction.allCases.map {
        .data($0, key: key, WireMechanism(0x108A), input: [1, 2, 3], signature: [4])
    } + parameters.map { .derive(base: key, WireMechanism(0x1104, $0), template: template) } + [
        .deriveValue(base: made, WireMechanism(0x1104, .structure(structures[3])), template: template),
        .data(.digest, key: nil, WireMechanism(0x250), input: [], signature: []),
        .streamBegin(3, .encrypt, key: key, WireMechanism(0x1082, .bytes([0]))), .streamUpdate(3, [1]),
        .streamUpdateKey(3, made), .streamEnd(3, signature: [9]), .streamAbandon(3),
        .wrap(wrappingKey: key, WireMechanism(0x2109), key: made),
        .unwrap(unwrappingKey: key, WireMechanism(0x2109), wrapped: [1, 2], template: template),
        .randomBytes(count: 32), .seedRandom([1]), .generateKey(WireMechanism(0x1080), template: template),
        .generateKeyPair(WireMechanism(0), publicTemplate: template, privateTemplate: []),
        .createObject(template: template), .copyObject(made, template: []), .destroyObject(made),
        .getAttributes(made, types: [0, 0x161]), .setAttributes(made, template: template), .objectSize(key),
        .logIn(user: Array("cms".utf8), password: Array("secret".utf8)), .logOut, .closeSession,
        .cancel(request: 17), .clients, .listPublicObjects(slot: 3, page: 2),
        .report(
            ProviderReport(
                version: "1.2.3",
                failures: [FailedCall(function: "C_Sign", returnValue: 0x30, reason: "why")],
                uncountedErrors: 2)),
        .keep(requestID, given, made),
        .diversify(identity: [1], algorithm: .aes128, Array(cards.prefix(1)), reveals: false),
        .diversify(identity: [1], algorithm: .aes128, cards, reveals: true),
    ] + tokenObjects.map { .objects(requestID, $0) }

private let secret = {
    var bytes: [UInt8] = [1, 2]
    return SecretValue(moving: &bytes)
}()

private let replies: [OperationReply] = [
    .init(number: 1, returnValue: 0), .init(number: 2, returnValue: 0x32, origin: .tokenHost),
    .init(number: 3, returnValue: 0, body: .bytes([1, 2])),
    .init(number: 4, returnValue: 0, body: .handles([5, 6], incarnation: 7)),
    .init(
        number: 5, returnValue: 0x11,
        body: .attributes([
            .init(type: 0, value: [4], isSensitive: false), .init(type: 0x11, value: nil, isSensitive: true),
            .init(type: 0x120, value: nil, isSensitive: false),
        ])),
    .init(number: 6, returnValue: 0, body: .number(120)),
    .init(
        number: 7, returnValue: 0,
        body: .derived([
            DerivedKey(
                value: secret, bits: 16, keyCheckValue: nil, globalPlatformCheckValue: nil),
            DerivedKey(
                value: nil, bits: 128, keyCheckValue: "AB4B36", globalPlatformCheckValue: "7D8361"),
        ])),
]

private let directory = Directory(
    epoch: 12, clusterName: "cms", tokenLabel: "cms", tokenSerialNumber: "0123456789abcdef",
    endpoints: [
        .init(name: "hsm-a", service: .inService, socketPath: "/run/hsm-a.data"),
        .init(
            name: "hsm-b", service: .standby, weight: 2, priority: 1, concurrencyLimit: 8, socketPath: "",
            failureVendor: "primus", failureOverrides: "0x80000018 = capacity\n"),
        .init(name: "hsm-c", service: .out, socketPath: ""),
    ],
    mechanisms: [.init(type: 0x108A, minimumKeySize: 16, maximumKeySize: 32, flags: 0x800)],
    keys: [
        .init(
            number: 1, objectClass: 4, keyType: 0x1F, label: "CMS MK 4099", identifier: [1, 2], length: 32,
            flags: [.derive, .sensitive], attributes: [.init(type: 0x102, value: [3])],
            replicas: [.init(endpoint: 0, identifier: [1]), .init(endpoint: 2, identifier: [2])])
    ])

@Suite struct OperationWireTests {
    @Test func everyRequestComesBackAsItWasWritten() throws {
        for (number, operation) in operations.enumerated() {
            let request = OperationRequest(
                number: UInt64(number), session: .max, deadlineMilliseconds: 2_000, operation: operation)
            #expect(try OperationRequest(decoding: request.encode()) == request)
        }
    }

    @Test func everyReplyComesBackAsItWasWritten() throws {
        for reply in replies { #expect(try OperationReply(decoding: reply.encode()) == reply) }
    }

    @Test func aDirectoryComesBackAsItWasWritten() throws {
        #expect(try Directory(decoding: directory.encode()) == directory)
    }

    @Test func publicObjectsOfPartitionsAreKeptApartFromSlot1() throws {
        var certificate = Directory.Key(
            number: 900, objectClass: CKO.CERTIFICATE, keyType: 0, label: "web", identifier: [1], length: 0,
            flags: [],
            attributes: [.init(type: CKA.VALUE, value: Array(repeating: 7, count: 32_768))], replicas: [])
        certificate.partition = 3
        var shared = directory
        shared.slots = [2, 3].map {
            .init(number: $0, tokenLabel: "", serialNumber: "", digest: 1, listsPublicObjects: $0 == 3)
        }
        shared.partitionObjects = [certificate]
        #expect(try Directory(decoding: shared.encode()) == shared)
        // Older providers skip such an entry.
        let entry = try Directory.Key(carrying: certificate, endpointCount: 3)
        #expect(entry.objectClass == CKO.SECRET_KEY && entry.replicas.isEmpty && entry.label.isEmpty)
    }

    /// More of them than one attribute holds, each with all endpoints.
    @Test func whoHasWhichMechanismTravelsWithTheKeys() throws {
        var unlike = directory
        unlike.offers = (0..<UInt64(300)).map { number in
            let mechanism = MechanismDescription(
                type: number, minimumKeySize: 1, maximumKeySize: number, flags: 0x800)
            return .init(mechanism: mechanism, endpoints: number % 2 == 0 ? [0, 1, 2] : [2])
        }
        #expect(try Directory(decoding: unlike.encode()) == unlike)
    }

    /// Every prefix is refused: nothing is read beyond the end, and nothing is made of half a message.
    @Test func cutBytesAreRefused() throws {
        for operation in operations {
            let bytes = try OperationRequest(
                number: 1, session: 2, deadlineMilliseconds: 3, operation: operation
            ).encode()
            for length in bytes.indices {
                #expect(throws: WireError.self) { try OperationRequest(decoding: Array(bytes[..<length])) }
            }
            #expect(throws: WireError.trailingBytes) { try OperationRequest(decoding: bytes + [0]) }
        }
        for reply in replies {
            let bytes = try reply.encode()
            for length in bytes.indices {
                #expect(throws: WireError.self) { try OperationReply(decoding: Array(bytes[..<length])) }
            }
        }
    }

    /// A flipped bit makes another valid message or an error; what is valid can be written again.
    @Test func flippedBitsNeverCrash() throws {
        for operation in operations {
            let bytes = try OperationRequest(
                number: 1, session: 2, deadlineMilliseconds: 3, operation: operation
            ).encode()
            for bit in 0..<bytes.count * 8 {
                var flipped = bytes
                flipped[bit / 8] ^= 1 << (bit % 8)
                guard let read = try? OperationRequest(decoding: flipped) else { continue }
                #expect(try OperationRequest(decoding: read.encode()) == read)
            }
        }
    }

    @Test func aDamagedDirectoryIsRefused() throws {
        let bytes = try directory.encode()
        for index in bytes.indices {
            var damaged = bytes
            damaged[index] ^= 0x10
            #expect(throws: WireError.self) { try Directory(decoding: damaged) }
        }
        for length in bytes.indices {
            #expect(throws: WireError.self) { try Directory(decoding: Array(bytes[..<length])) }
        }
    }

    @Test func boundsHoldWhenWriting() {
        func refuses(_ operation: Operation) {
            let request = OperationRequest(
                number: 1, session: 1, deadlineMilliseconds: 1, operation: operation)
            #expect(throws: WireError.tooLarge) { try request.encode() }
        }
        let tooMuch = [UInt8](repeating: 0, count: OperationLimits.dataBytes + 1)
        refuses(.streamUpdate(1, tooMuch))
        refuses(.data(.sign, key: key, WireMechanism(1), input: tooMuch, signature: []))
        refuses(.randomBytes(count: UInt32(OperationLimits.randomBytes) + 1))
        refuses(.createObject(template: [WireAttribute](repeating: .init(0, bytes: []), count: 129)))
        refuses(.logIn(user: [], password: [UInt8](repeating: 0, count: OperationLimits.passwordBytes + 1)))
        let deep = [WireAttribute(1, .template([WireAttribute(2, .template([]))]))]
        refuses(.createObject(template: deep))
    }

    /// A count that claims more than the bytes can hold costs no memory.
    @Test func anAbsurdCountIsRefused() {
        var writer = ByteWriter()
        writer.write(UInt32.max)
        writer.bytes.withUnsafeBytes { raw in
            var reader = ByteReader(raw)
            #expect(throws: WireError.tooLarge) { try reader.bytes(limit: 1_000) }
            reader = ByteReader(raw)
            #expect(throws: WireError.truncated) { try reader.bytes(limit: .max) }
        }
    }

    @Test func wipingOverwritesInPlace() {
        var secret: [UInt8] = Array("secret".utf8)
        secret.wipe()
        #expect(secret == [0, 0, 0, 0, 0, 0])
        var request = OperationRequest(
            number: 1, session: 1, deadlineMilliseconds: 1, operation: .logIn(user: [1], password: [2, 3]))
        request.wipe()
        #expect(request.operation == .logIn(user: [1], password: []))
    }
}

@Suite struct ClientReportTests {
    @Test func reportsComeBackAndDamageIsAnError() throws {
        let reports = [
            ClientReport(
                process: 1, user: 0, name: Array("app".utf8), requests: 9, sessions: 1, objects: 2, streams: 3
            ),
            ClientReport(
                process: 2, user: 7, name: [], requests: 0, sessions: 0, objects: 0, streams: 0, failovers: 4,
                origin: "client payments, process 9, 10.0.0.7:4000"),
        ]
        let bytes = ClientReport.encode(reports)
        #expect(try ClientReport.decode(bytes) == reports)
        for count in bytes.indices {
            #expect(throws: WireError.self) { try ClientReport.decode(Array(bytes.prefix(count))) }
        }
    }

    @Test func reportsOfTheFirstVersionAreRead() throws {
        var writer = ByteWriter(capacity: 64)
        for word in [1, 11, 0] as [UInt32] { writer.write(word) }
        writer.write(Array("app".utf8))
        writer.write(UInt64(9))
        for word in [1, 2, 3] as [UInt32] { writer.write(word) }
        #expect(
            try ClientReport.decode(writer.bytes) == [
                ClientReport(
                    process: 11, user: 0, name: Array("app".utf8), requests: 9, sessions: 1, objects: 2,
                    streams: 3)
            ])
    }

    @Test func objectsBeyondTheBoundsAreNotWritten() {
        let tooMuch = [ObjectAttribute(0x011, [UInt8](repeating: 0, count: 40_000))]
        let request = OperationRequest(
            number: 1, session: 0, deadlineMilliseconds: 1,
            operation: .objects(requestID, .create(tooMuch)))
        #expect(throws: WireError.tooLarge) { try request.encode() }
    }
}
