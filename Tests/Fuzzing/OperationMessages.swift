import ClusterModel
import OperationWire

// What applications and token hosts say to each other over shared memory, which the other side may fill with anything,
// and the directory of keys and endpoints, which applications read from a file.

enum OperationMessagesTarget: FuzzTarget {
    static let longestInput = 4096

    static func check(_ input: [UInt8]) {
        let bytes = Array(input.dropFirst())
        if let template = try? [ObjectAttribute](packed: bytes) {
            check(template, bytes, { try $0.packed() }, { try [ObjectAttribute](packed: $0) })
        }
        if let layout = try? ParameterLayout(text: String(decoding: bytes, as: UTF8.self)) {
            hold(layout.fields.offsets(in: .lp64).size % 8 == 0, "a structure does not end on a word")
        }
        if let changes = try? ObjectListChanges(decoding: bytes) {
            check(changes, bytes, { $0.encoded }, { try ObjectListChanges(decoding: $0) })
            let checksum = ObjectListChanges.checksum(of: directory)
            if let result = changes.applied(to: directory, checksum: checksum) {
                hold((try? result.list.encode()) != nil, "a changed list cannot be written")
            }
        }
        var (changed, policy) = (directory, KeyPolicy())
        if (try? changed.apply(changes: bytes)) != nil {
            hold((try? changed.encode()) != nil, "a changed directory cannot be written")
        }
        if (try? policy.apply(changes: bytes)) != nil {
            hold((try? policy.encode()) != nil, "a changed policy cannot be written")
        }
        switch (input.first ?? 0) % 3 {
        case 0:
            guard let request = try? OperationRequest(decoding: bytes) else { return }
            check(request, bytes, { try $0.encode() }, { try OperationRequest(decoding: $0) })
            if let mechanism = request.operation.mechanism { check(mechanism) }
        case 1:
            guard let reply = try? OperationReply(decoding: bytes) else { return }
            check(reply, bytes, { try $0.encode() }, { try OperationReply(decoding: $0) })
        default:
            guard let directory = try? Directory(decoding: bytes) else { return }
            check(directory, bytes, { try $0.encode() }, { try Directory(decoding: $0) })
        }
    }

    private static func check(_ mechanism: WireMechanism) {
        let layout = MechanismTable.row(mechanism.type)?.layout
        guard case .structure(let members)? = ParameterImage(mechanism.parameter, layout) else { return }
        let size = members.reduce(0) { if case .inline(let bytes) = $1 { $0 + bytes.count } else { $0 + 8 } }
        hold(size == layout?.fields.offsets(in: .lp64).size, "a parameter has another size than its layout")
    }

    private static func check<Value: Equatable>(
        _ value: Value, _ bytes: [UInt8], _ encode: (Value) throws -> [UInt8],
        _ decode: ([UInt8]) throws -> Value
    ) {
        guard let written = try? encode(value) else {
            return hold(false, "\(Value.self) can be read but not written")
        }
        guard let again = try? decode(written) else {
            return hold(false, "\(Value.self) is refused when it is read again")
        }
        hold(again == value, "\(Value.self) reads as another value")
        hold((try? encode(again)) == written, "\(Value.self) is written in two ways")
    }

    private static let key = ObjectReference.clusterKey(objectClass: 4, identifier: Array(0..<26))
    private static let made = ObjectReference.hostObject(handle: 7, incarnation: .max)
    private static let template = [
        WireAttribute(0x161, bytes: [16, 0, 0, 0, 0, 0, 0, 0]),
        WireAttribute(0x4000_0211, .template([WireAttribute(0x10C, bytes: [1])])),
    ]

    private static let operations: [(String, Operation)] = [
        ("sign", .data(.sign, key: key, WireMechanism(0x108A), input: [1, 2, 3], signature: [])),
        (
            "derive",
            .derive(
                base: key, WireMechanism(0x1104, .structure(.init(.cbcData, strings: [[7], [8, 9]]))),
                template: template)
        ),
        ("derive-value", .deriveValue(base: key, WireMechanism(0x1104), template: template)),
        ("stream", .streamBegin(3, .encrypt, key: key, WireMechanism(0x1082, .bytes([0])))),
        ("unwrap", .unwrap(unwrappingKey: key, WireMechanism(0x2109), wrapped: [1, 2], template: template)),
        ("create", .createObject(template: template)),
        ("attributes", .getAttributes(made, types: [0, 0x161])),
        ("random", .randomBytes(count: 32)), ("log-in", .logIn(user: [99], password: [1])),
        ("cancel", .cancel(request: 17)),
    ]

    private static let replies: [(String, OperationReply)] = [
        ("bytes", .init(number: 3, returnValue: 0, body: .bytes([1, 2]))),
        ("handles", .init(number: 4, returnValue: 0, body: .handles([5, 6], incarnation: 7))),
        (
            "values",
            .init(
                number: 5, returnValue: 0x11,
                body: .attributes([
                    .init(type: 0, value: [4], isSensitive: false),
                    .init(type: 0x11, value: nil, isSensitive: true),
                ]))
        ),
    ]

    private static let directory = Directory(
        epoch: 12, clusterName: "cms", tokenLabel: "cms", tokenSerialNumber: "0123456789abcdef",
        endpoints: [
            .init(name: "hsm-a", service: .inService, socketPath: "/run/hsm-a.data"),
            .init(name: "hsm-b", service: .out, socketPath: ""),
        ],
        mechanisms: [.init(type: 0x108A, minimumKeySize: 16, maximumKeySize: 32, flags: 0x800)],
        keys: [
            .init(
                number: 1, objectClass: 4, keyType: 0x1F, label: "CMS MK 4099", identifier: [1, 2],
                length: 32, flags: [.derive, .sensitive], attributes: [.init(type: 0x102, value: [3])],
                replicas: [.init(endpoint: 0, identifier: [1])])
        ])

    static func seeds() throws -> [Seed] {
        let requests = try operations.map { name, operation in
            let request = OperationRequest(
                number: 1, session: 2, deadlineMilliseconds: 2_000, operation: operation)
            return Seed(name: "request-\(name)", bytes: [0] + (try request.encode()))
        }
        let answers = try replies.map { name, reply in
            Seed(name: "reply-\(name)", bytes: [1] + (try reply.encode()))
        }
        let layout = Seed(name: "layout", bytes: [2] + VendorMechanism.builtIn[0].layout.utf8)
        var changes = ObjectListChanges()
        let names = directory.endpoints.map(\.name)
        changes.complete(ObjectListHeader(digest: 1, applied: 1), endpoints: names)
        var key = Array(directory.keys)[0]
        let entry = try key.encoded(endpointCount: names.count)
        changes.record(1, from: nil, to: .init(entry, isPrivate: true))
        changes.complete(ObjectListHeader(digest: 2, applied: 2), endpoints: names)
        var (later, policy) = (directory, KeyPolicy())
        (later.epoch, later.loginRequired, key.number) = (13, false, 2)
        later.keys = [key]
        policy.keys[[1, 2]] = [ObjectAttribute(CKA.SIGN, true)]
        return requests + answers + [
            Seed(name: "directory-changes", bytes: [2] + (later.changes(since: directory) ?? [])),
            Seed(name: "policy-changes", bytes: [2] + (policy.changes(since: KeyPolicy()) ?? [])),
            layout, Seed(name: "directory", bytes: [2] + (try directory.encode())),
            Seed(name: "object-changes", bytes: [2] + changes.encoded),
        ]
    }
}
