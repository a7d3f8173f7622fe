// The bytes of a request: format version, number, session, deadline, output limit, a tag, and what the tag says.
// A tag is never given another meaning; a new operation gets a new one.

import ClusterModel

extension OperationRequest {
    /// The first byte of every request and reply.
    package static let version: UInt8 = 1
    /// The check role and `takesPublicKey` are in the highest bits of the output limit, where older token hosts ignore
    /// them.
    private static let roleShift: UInt32 = 30
    private static let publicKeyBit: UInt32 = 1 << 29
    private static let limitMask: UInt32 = publicKeyBit - 1

    /// The request as bytes, in one buffer that is set aside at once: the caller wipes it after use.
    /// - Throws: `WireError.tooLarge` when something is beyond its bound.
    package func encode() throws(WireError) -> [UInt8] {
        var writer = ByteWriter(capacity: operation.sizeEstimate)
        writer.write(Self.version)
        writer.write(number)
        writer.write(session)
        writer.write(deadlineMilliseconds)
        let flags: UInt32 =
            (check?.rawValue ?? 0) << Self.roleShift | (takesPublicKey ? Self.publicKeyBit : 0)
        writer.write(min(outputLimit, Self.limitMask) | flags)
        try operation.encode(into: &writer)
        guard writer.bytes.count <= OperationLimits.messageBytes else { throw .tooLarge }
        return writer.bytes
    }

    /// Reads a request.
    /// - Parameter bytes: Memory that nobody else can change.
    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        guard bytes.count <= OperationLimits.messageBytes else { throw .tooLarge }
        var reader = ByteReader(bytes)
        guard try reader.byte() == Self.version else { throw .wrongFormat }
        number = try reader.uint64()
        session = try reader.uint64()
        deadlineMilliseconds = try reader.uint32()
        let limitAndRole = try reader.uint32()
        outputLimit = limitAndRole & Self.limitMask
        check = CheckRole(rawValue: limitAndRole >> Self.roleShift)
        takesPublicKey = limitAndRole & Self.publicKeyBit != 0
        guard check != nil || limitAndRole >> Self.roleShift == 0 else { throw .tooLarge }
        operation = try Operation(from: &reader)
        try reader.end()
    }

    /// Whether an encoded request continues a stream that needs further requests. Decodes nothing else.
    package static func continuesStream(_ encoded: [UInt8]) -> Bool {
        switch tag(of: encoded) {
        case .streamUpdate?, .streamUpdateKey?, .streamRest?: true
        default: false
        }
    }

    /// Whether an encoded request is a login or a logout.
    package static func changesLogin(_ encoded: [UInt8]) -> Bool {
        let tag = tag(of: encoded)
        return tag == .logIn || tag == .logOut
    }

    /// The tag follows the version, the number, the session, the deadline and the output limit.
    private static func tag(of encoded: [UInt8]) -> Tag? {
        encoded.dropFirst(1 + 8 + 8 + 4 + 4).first.flatMap { Tag(rawValue: $0) }
    }

    /// Reads a request from an array.
    package init(decoding bytes: [UInt8]) throws(WireError) {
        self = try decodeBytes(bytes) { raw throws(WireError) in try OperationRequest(decoding: raw) }
    }
}

/// Lends the bytes of an array; typed throws do not pass through `withUnsafeBytes` with a rethrown generic error
/// unless it is spelled out once.
func decodeBytes<Value>(
    _ bytes: [UInt8], _ body: (UnsafeRawBufferPointer) throws(WireError) -> Value
) throws(WireError) -> Value {
    let result: Result<Value, WireError> = bytes.withUnsafeBytes { raw in
        do throws(WireError) { return .success(try body(raw)) } catch { return .failure(error) }
    }
    return try result.get()
}

private enum Tag: UInt8 {
    case data = 1
    case streamBegin, streamUpdate, streamUpdateKey, streamEnd, streamAbandon
    case derive, wrap, unwrap, random, seedRandom
    case generateKey, generateKeyPair, createObject, copyObject, destroyObject
    case getAttributes, setAttributes, objectSize
    case logIn, logOut, closeSession, cancel
    case objects
    case clients
    case diversifyOne
    case deriveValue
    case keep
    case streamRest
    case diversify
    case generatePackaged, restore, sealData, openData
    case listObjects
    case fingerprint, reportResult
    case listPublicObjects
    case report
    case alternativeFingerprint
}

extension Operation {
    /// Enough room for the encoding in nearly all cases, so that secrets are not copied while a buffer grows.
    fileprivate var sizeEstimate: Int {
        switch self {
        case .data(_, _, _, let input, let signature): 2_048 + input.count + signature.count
        case .streamUpdate(_, let piece): 64 + piece.count
        case .unwrap(_, _, let wrapped, _): 4_096 + wrapped.count
        case .seedRandom(let bytes), .restore(let bytes), .sealData(let bytes), .openData(let bytes):
            64 + bytes.count
        case .logIn(let user, let password): 64 + user.count + password.count
        case .diversify(_, _, let requests, _): requests.reduce(1_024) { $0 + 64 + $1.input.count }
        case .createObject(let template): 128 + template.reduce(0) { $0 + $1.sizeEstimate }
        default: 1_024
        }
    }

    fileprivate func encode(into writer: inout ByteWriter) throws(WireError) {
        func tag(_ tag: Tag) { writer.write(tag.rawValue) }
        func data(_ bytes: [UInt8], limit: Int? = nil) throws(WireError) {
            guard bytes.count <= limit ?? OperationLimits.dataBytes else { throw .tooLarge }
            writer.write(bytes)
        }
        func key(_ key: ObjectReference?) throws(WireError) {
            writer.write(key != nil)
            try key?.encode(into: &writer)
        }
        switch self {
        case .data(let function, let reference, let mechanism, let input, let signature):
            tag(.data)
            writer.write(function.rawValue)
            try key(reference)
            try mechanism.encode(into: &writer)
            try data(input)
            try data(signature)
        case .streamBegin(let stream, let function, let reference, let mechanism):
            tag(.streamBegin)
            writer.write(stream)
            writer.write(function.rawValue)
            try key(reference)
            try mechanism.encode(into: &writer)
        case .streamUpdate(let stream, let piece):
            tag(.streamUpdate)
            writer.write(stream)
            try data(piece)
        case .streamUpdateKey(let stream, let reference):
            tag(.streamUpdateKey)
            writer.write(stream)
            try reference.encode(into: &writer)
        case .streamEnd(let stream, let signature):
            tag(.streamEnd)
            writer.write(stream)
            try data(signature)
        case .streamAbandon(let stream):
            tag(.streamAbandon)
            writer.write(stream)
        case .streamRest(let stream):
            tag(.streamRest)
            writer.write(stream)
        case .derive(let base, let mechanism, let template),
            .deriveValue(let base, let mechanism, let template):
            if case .derive = self { tag(.derive) } else { tag(.deriveValue) }
            try base.encode(into: &writer)
            try mechanism.encode(into: &writer)
            try WireAttribute.encode(template, into: &writer)
        case .wrap(let wrappingKey, let mechanism, let wrapped):
            tag(.wrap)
            try wrappingKey.encode(into: &writer)
            try mechanism.encode(into: &writer)
            try wrapped.encode(into: &writer)
        case .unwrap(let unwrappingKey, let mechanism, let wrapped, let template):
            tag(.unwrap)
            try unwrappingKey.encode(into: &writer)
            try mechanism.encode(into: &writer)
            try data(wrapped)
            try WireAttribute.encode(template, into: &writer)
        case .randomBytes(let count):
            guard count <= OperationLimits.randomBytes else { throw .tooLarge }
            tag(.random)
            writer.write(count)
        case .seedRandom(let seed):
            tag(.seedRandom)
            try data(seed, limit: OperationLimits.randomBytes)
        case .generateKey(let mechanism, let template):
            tag(.generateKey)
            try mechanism.encode(into: &writer)
            try WireAttribute.encode(template, into: &writer)
        case .generateKeyPair(let mechanism, let publicTemplate, let privateTemplate):
            tag(.generateKeyPair)
            try mechanism.encode(into: &writer)
            try WireAttribute.encode(publicTemplate, into: &writer)
            try WireAttribute.encode(privateTemplate, into: &writer)
        case .createObject(let template):
            tag(.createObject)
            try WireAttribute.encode(template, into: &writer)
        case .copyObject(let reference, let template):
            tag(.copyObject)
            try reference.encode(into: &writer)
            try WireAttribute.encode(template, into: &writer)
        case .destroyObject(let reference):
            tag(.destroyObject)
            try reference.encode(into: &writer)
        case .getAttributes(let reference, let types):
            guard types.count <= OperationLimits.attributes else { throw .tooLarge }
            tag(.getAttributes)
            try reference.encode(into: &writer)
            writer.write(UInt32(types.count))
            for type in types { writer.write(type) }
        case .setAttributes(let reference, let template):
            tag(.setAttributes)
            try reference.encode(into: &writer)
            try WireAttribute.encode(template, into: &writer)
        case .objectSize(let reference):
            tag(.objectSize)
            try reference.encode(into: &writer)
        case .logIn(let user, let password):
            tag(.logIn)
            try data(user, limit: OperationLimits.userNameBytes)
            try data(password, limit: OperationLimits.passwordBytes)
        case .logOut: tag(.logOut)
        case .closeSession: tag(.closeSession)
        case .cancel(let request):
            tag(.cancel)
            writer.write(request)
        case .objects(let id, let request):
            tag(.objects)
            writer.write(id.bytes)
            try request.encode(into: &writer)
        case .keep(let id, let key, let reference):
            tag(.keep)
            writer.write(id.bytes)
            try key.encode(into: &writer)
            try reference.encode(into: &writer)
        case .generatePackaged(let generation, let mayDefer):
            tag(.generatePackaged)
            try generation.encode(into: &writer)
            writer.write(mayDefer)
        case .restore(let sealed):
            tag(.restore)
            try data(sealed, limit: OperationLimits.packageBytes)
        case .sealData(let value):
            tag(.sealData)
            try data(value, limit: OperationLimits.attributeBytes)
        case .openData(let sealed):
            tag(.openData)
            try data(sealed, limit: OperationLimits.attributeBytes)
        case .listObjects(let page):
            tag(.listObjects)
            writer.write(page)
        case .listPublicObjects(let slot, let page):
            tag(.listPublicObjects)
            writer.write(slot)
            writer.write(page)
        case .clients: tag(.clients)
        case .fingerprint(let reference, let isAlternative):
            tag(isAlternative ? .alternativeFingerprint : .fingerprint)
            try reference.encode(into: &writer)
        case .report(let report):
            tag(.report)
            report.encode(into: &writer)
        case .reportResult(let receipt, let isDisputed):
            tag(.reportResult)
            try data(receipt, limit: OperationLimits.receiptBytes)
            writer.write(isDisputed)
        case .diversify(let identity, let algorithm, let requests, let reveals):
            guard requests.count <= OperationLimits.derivations else { throw .tooLarge }
            // Token hosts outlive an upgrade of their node, and earlier ones know only this form.
            let isOne = requests.count == 1
            tag(isOne ? .diversifyOne : .diversify)
            try data(identity, limit: OperationLimits.identifierBytes)
            writer.write(algorithm.rawValue)
            if !isOne { writer.write(UInt32(requests.count)) }
            for request in requests { try request.encode(into: &writer) }
            writer.write(reveals)
        }
    }

    fileprivate init(from reader: inout ByteReader) throws(WireError) {
        let raw = try reader.byte()
        guard let tag = Tag(rawValue: raw) else { throw .unknownTag(UInt64(raw)) }
        switch tag {
        case .data:
            let function = try Self.function(from: &reader)
            let key = try Self.key(from: &reader)
            let mechanism = try WireMechanism(from: &reader)
            let input = try reader.bytes(limit: OperationLimits.dataBytes)
            self = .data(
                function, key: key, mechanism, input: input,
                signature: try reader.bytes(limit: OperationLimits.dataBytes))
        case .streamBegin:
            let stream = try reader.uint64()
            let function = try Self.function(from: &reader)
            let key = try Self.key(from: &reader)
            self = .streamBegin(stream, function, key: key, try WireMechanism(from: &reader))
        case .streamUpdate:
            let stream = try reader.uint64()
            self = .streamUpdate(stream, try reader.bytes(limit: OperationLimits.dataBytes))
        case .streamUpdateKey:
            let stream = try reader.uint64()
            self = .streamUpdateKey(stream, try ObjectReference(from: &reader))
        case .streamEnd:
            let stream = try reader.uint64()
            self = .streamEnd(stream, signature: try reader.bytes(limit: OperationLimits.dataBytes))
        case .streamAbandon: self = .streamAbandon(try reader.uint64())
        case .streamRest: self = .streamRest(try reader.uint64())
        case .derive, .deriveValue:
            let base = try ObjectReference(from: &reader)
            let mechanism = try WireMechanism(from: &reader)
            let template = try WireAttribute.template(from: &reader)
            self =
                tag == .derive
                ? .derive(base: base, mechanism, template: template)
                : .deriveValue(base: base, mechanism, template: template)
        case .wrap:
            let wrappingKey = try ObjectReference(from: &reader)
            let mechanism = try WireMechanism(from: &reader)
            self = .wrap(
                wrappingKey: wrappingKey, mechanism, key: try ObjectReference(from: &reader))
        case .unwrap:
            let unwrappingKey = try ObjectReference(from: &reader)
            let mechanism = try WireMechanism(from: &reader)
            let wrapped = try reader.bytes(limit: OperationLimits.dataBytes)
            self = .unwrap(
                unwrappingKey: unwrappingKey, mechanism, wrapped: wrapped,
                template: try WireAttribute.template(from: &reader))
        case .random:
            let count = try reader.uint32()
            guard count <= OperationLimits.randomBytes else { throw .tooLarge }
            self = .randomBytes(count: count)
        case .seedRandom:
            self = .seedRandom(try reader.bytes(limit: OperationLimits.randomBytes))
        case .generateKey:
            let mechanism = try WireMechanism(from: &reader)
            self = .generateKey(mechanism, template: try WireAttribute.template(from: &reader))
        case .generateKeyPair:
            let mechanism = try WireMechanism(from: &reader)
            let publicTemplate = try WireAttribute.template(from: &reader)
            self = .generateKeyPair(
                mechanism, publicTemplate: publicTemplate,
                privateTemplate: try WireAttribute.template(from: &reader))
        case .createObject: self = .createObject(template: try WireAttribute.template(from: &reader))
        case .copyObject:
            let reference = try ObjectReference(from: &reader)
            self = .copyObject(reference, template: try WireAttribute.template(from: &reader))
        case .destroyObject: self = .destroyObject(try ObjectReference(from: &reader))
        case .getAttributes:
            let reference = try ObjectReference(from: &reader)
            let count = try reader.count(limit: OperationLimits.attributes, elementBytes: 8)
            var types: [UInt64] = []
            for _ in 0..<count { types.append(try reader.uint64()) }
            self = .getAttributes(reference, types: types)
        case .setAttributes:
            let reference = try ObjectReference(from: &reader)
            self = .setAttributes(reference, template: try WireAttribute.template(from: &reader))
        case .objectSize: self = .objectSize(try ObjectReference(from: &reader))
        case .logIn:
            let user = try reader.bytes(limit: OperationLimits.userNameBytes)
            self = .logIn(
                user: user, password: try reader.bytes(limit: OperationLimits.passwordBytes))
        case .logOut: self = .logOut
        case .closeSession: self = .closeSession
        case .cancel: self = .cancel(request: try reader.uint64())
        case .objects:
            guard let id = RequestID(bytes: try reader.bytes(limit: 16)) else { throw .truncated }
            self = .objects(id, try ObjectRequest(from: &reader))
        case .keep:
            guard let id = RequestID(bytes: try reader.bytes(limit: 16)) else { throw .truncated }
            var key = try ApplicationKey(from: &reader)
            key.isImported = true
            self = .keep(id, key, try ObjectReference(from: &reader))
        case .generatePackaged:
            self = .generatePackaged(try KeyGeneration(from: &reader), mayDefer: try reader.bool())
        case .restore: self = .restore(try reader.bytes(limit: OperationLimits.packageBytes))
        case .sealData: self = .sealData(try reader.bytes(limit: OperationLimits.attributeBytes))
        case .openData: self = .openData(try reader.bytes(limit: OperationLimits.attributeBytes))
        case .listObjects: self = .listObjects(page: try reader.uint32())
        case .listPublicObjects:
            self = .listPublicObjects(slot: try reader.uint32(), page: try reader.uint32())
        case .clients: self = .clients
        case .fingerprint: self = .fingerprint(try ObjectReference(from: &reader))
        case .alternativeFingerprint:
            self = .fingerprint(try ObjectReference(from: &reader), isAlternative: true)
        case .report: self = .report(try ProviderReport(from: &reader))
        case .reportResult:
            let receipt = try reader.bytes(limit: OperationLimits.receiptBytes)
            self = .reportResult(receipt: receipt, isDisputed: try reader.bool())
        case .diversifyOne, .diversify:
            let identity = try reader.bytes(limit: OperationLimits.identifierBytes)
            guard let algorithm = KeyAlgorithm(rawValue: try reader.text(limit: 64)) else {
                throw .unknownTag(0)
            }
            let count = tag == .diversifyOne ? 1 : try reader.count(limit: OperationLimits.derivations)
            var requests: [DiversificationRequest] = []
            for _ in 0..<count { requests.append(try DiversificationRequest(from: &reader)) }
            self = .diversify(
                identity: identity, algorithm: algorithm, requests, reveals: try reader.bool())
        }
    }

    private static func function(from reader: inout ByteReader) throws(WireError) -> DataFunction {
        let raw = try reader.byte()
        guard let function = DataFunction(rawValue: raw) else { throw .unknownTag(UInt64(raw)) }
        return function
    }

    private static func key(from reader: inout ByteReader) throws(WireError) -> ObjectReference? {
        try reader.bool() ? try ObjectReference(from: &reader) : nil
    }
}
