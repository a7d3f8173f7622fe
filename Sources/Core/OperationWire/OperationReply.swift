// What a token host answers. The return value is the module's own, or one that the token host gives in its place
// (no such replica: CKR_KEY_HANDLE_INVALID; stale session object: CKR_OBJECT_HANDLE_INVALID; not logged in:
// CKR_USER_NOT_LOGGED_IN; queue full: CKR_SESSION_COUNT); `origin` tells which, since only the module's own say
// anything about the endpoint.

import ClusterModel

/// The answer to one request.
package struct OperationReply: Hashable, Sendable {
    /// Who gave the return value.
    package enum Origin: UInt8, Hashable, Sendable {
        /// The endpoint's module.
        case module = 1
        /// The token host: the request did not reach the module, and nothing happened there.
        case tokenHost

        /// Whether the endpoint is well with this return value, but cannot do it, while another one may: it lacks the
        /// mechanism, or has failed although its token works. Of that token hosts say what modules say of a broken
        /// device: CKR_GENERAL_ERROR, CKR_FUNCTION_FAILED, CKR_DEVICE_ERROR.
        package func isUnsuitable(_ returnValue: UInt64) -> Bool {
            returnValue == CKR.MECHANISM_INVALID
                || self == .tokenHost
                    && [CKR.GENERAL_ERROR, CKR.FUNCTION_FAILED, CKR.DEVICE_ERROR].contains(returnValue)
        }
    }

    /// One attribute as C_GetAttributeValue reports it.
    package struct AttributeResult: Hashable, Sendable {
        /// The CKA_ number.
        package var type: UInt64
        /// The value; nil when it is sensitive, or the object has no such attribute.
        package var value: [UInt8]?
        /// With a nil value: true when the value is sensitive or unextractable (CKR_ATTRIBUTE_SENSITIVE), false
        /// when the object has no such attribute (CKR_ATTRIBUTE_TYPE_INVALID).
        package var isSensitive: Bool

        package init(type: UInt64, value: [UInt8]?, isSensitive: Bool) {
            self.type = type
            self.value = value
            self.isSensitive = isSensitive
        }
    }

    /// What an operation gives besides its return value.
    package enum Body: Hashable, Sendable {
        /// Nothing.
        case none
        /// Output.
        case bytes([UInt8])
        /// Output, and the new content of each output field of the parameter, which is empty if it has not changed.
        case bytesWithOutputs([UInt8], [[UInt8]])
        /// Handles of new objects and the incarnation of the token host that they belong to.
        case handles([UInt64], incarnation: UInt64)
        /// Attributes, in the order of the request.
        case attributes([AttributeResult])
        /// A number (C_GetObjectSize).
        case number(UInt64)
        /// Cards' keys.
        case derived([DerivedKey])
        /// Like `handles`, with one package for each object.
        case packaged([UInt64], incarnation: UInt64, packages: [[UInt8]])

        /// The session objects that the request has created.
        package var objects: [ObjectReference] {
            switch self {
            case .handles(let handles, let incarnation), .packaged(let handles, let incarnation, _):
                handles.map { .hostObject(handle: $0, incarnation: incarnation) }
            default: []
            }
        }
    }

    /// The request's number.
    package var number: UInt64
    /// The CKR_ value.
    package var returnValue: UInt64
    /// Who gave the return value.
    package var origin: Origin
    /// What else there is.
    package var body: Body
    /// Lets the token host vouch for the result later. Only in a reply to a request with a check role.
    package var receipt: [UInt8] = []
    /// The components of a generated public key, which an application usually reads next. Only with a `packaged` body,
    /// and in a reply to a request with `takesPublicKey`.
    package var publicKey: [ObjectAttribute] = []

    package init(number: UInt64, returnValue: UInt64, origin: Origin = .module, body: Body = .none) {
        self.number = number
        self.returnValue = returnValue
        self.origin = origin
        self.body = body
    }

    /// Whether a working HSM cannot serve the request. A vendor's value counts like CKR_GENERAL_ERROR, unless its
    /// meaning is known.
    package func isUnsuitable(isKnownValue: Bool) -> Bool {
        origin.isUnsuitable(
            returnValue >= CKR.VENDOR_DEFINED && !isKnownValue ? CKR.GENERAL_ERROR : returnValue)
    }

    /// The last reply of a token host that crashes while serving the request. Older clients read it as a lost device
    /// (CKR_DEVICE_REMOVED).
    package static let crashNotice = OperationReply(number: .max, returnValue: CKR.DEVICE_REMOVED)

    package var isCrashNotice: Bool { number == .max && self == Self.crashNotice }

    /// The reply to a request that has waited too long behind others. Older callers take it for a busy HSM.
    package static func overloadNotice(number: UInt64) -> OperationReply {
        OperationReply(number: number, returnValue: CKR.TOKEN_RESOURCE_EXCEEDED, origin: .tokenHost)
    }

    package var isOverloadNotice: Bool { returnValue == CKR.TOKEN_RESOURCE_EXCEEDED && origin == .tokenHost }

    /// Begins the reason of a device error. Callers recognize it by this text, so it must not change.
    package static let noRoomForStorageKey: String = "there is no room for the key that encrypts private data"

    /// The reason if a session key can never be restored on an HSM. It must not change either.
    package static let unsupportedKey: String = "the HSM cannot import this session key"

    /// The reasons of an HSM that hides session keys from other sessions. They must not change either.
    package static let sessionInUse: String =
        "the HSM runs one operation at a time with the keys of a session"
    package static let withheldUse: String =
        "the HSM has refused to give this session key one of its default uses"
    package static let separateSessions: String = "the HSM cannot combine the keys of different sessions"

    /// Replaces an unchecked result whose master key is still being proved. Older callers take it for a device error.
    package static func pendingProof(number: UInt64) -> OperationReply {
        var reply = OperationReply(number: number, returnValue: CKR.DEVICE_ERROR, origin: .tokenHost)
        // Callers recognize the reply by this text, so it must not change.
        reply.reason = "the only available HSM could not check the master key in time; repeat the call"
        return reply
    }

    package var isPendingProof: Bool {
        returnValue == CKR.DEVICE_ERROR && self == .pendingProof(number: number)
    }

    /// For how many deadlines a caller waits for a proof. The first one on a distant HSM needs many round trips.
    package static let proofDeadlines: Int = 3

    /// The return value blames the input, but the module reported a device error, which is in the body. Older
    /// providers ignore the body of an error.
    package var isInferred: Bool {
        if case .number = body { returnValue != CKR.OK } else { false }
    }

    /// A rejection of the input by an HSM that had no capacity for its test with valid input. Older callers take it for
    /// any other rejection.
    package static func untestedRejection(number: UInt64, returnValue: UInt64) -> OperationReply {
        OperationReply(number: number, returnValue: returnValue, body: .bytes([]))
    }

    package var isUntestedRejection: Bool {
        CKR.blamesInput(returnValue) && origin == .module && body == .bytes([])
    }

    /// Why the token host rejected the request. It is the body of an error, which older providers ignore.
    package var reason: String? {
        get {
            guard returnValue != CKR.OK, origin == .tokenHost, case .bytes(let text) = body else {
                return nil
            }
            return String(decoding: text, as: UTF8.self)
        }
        set { body = newValue.map { .bytes(Array($0.logText(limit: FailedCall.reasonBytes).utf8)) } ?? .none }
    }

    /// The reply as bytes.
    /// - Throws: `WireError.tooLarge` when something is beyond its bound.
    package func encode() throws(WireError) -> [UInt8] {
        var writer = ByteWriter(capacity: sizeEstimate + receipt.count)
        writer.write(OperationRequest.version)
        writer.write(number)
        writer.write(returnValue)
        writer.write(origin.rawValue)
        switch body {
        case .none: writer.write(UInt8(0))
        case .bytes(let bytes):
            guard bytes.count <= OperationLimits.dataBytes else { throw .tooLarge }
            writer.write(UInt8(1))
            writer.write(bytes)
        case .bytesWithOutputs(let bytes, let outputs):
            guard bytes.count <= OperationLimits.dataBytes, outputs.count <= OperationLimits.parameterValues
            else {
                throw .tooLarge
            }
            writer.write(UInt8(8))
            writer.write(bytes)
            writer.write(UInt32(outputs.count))
            for output in outputs { try writer.write(parameterString: output) }
        case .handles(let handles, let incarnation):
            guard handles.count <= OperationLimits.handles else { throw .tooLarge }
            writer.write(UInt8(2))
            writer.write(incarnation)
            writer.write(UInt32(handles.count))
            for handle in handles { writer.write(handle) }
        case .attributes(let results):
            guard results.count <= OperationLimits.attributes else { throw .tooLarge }
            writer.write(UInt8(3))
            writer.write(UInt32(results.count))
            for result in results { try result.encode(into: &writer) }
        case .number(let number):
            writer.write(UInt8(4))
            writer.write(number)
        case .derived(let keys):
            guard keys.count <= OperationLimits.derivations else { throw .tooLarge }
            // Nodes of earlier versions read this form of one.
            writer.write(UInt8(keys.count == 1 ? 5 : 6))
            if keys.count != 1 { writer.write(UInt32(keys.count)) }
            for key in keys { try key.encode(into: &writer) }
        case .packaged(let handles, let incarnation, let packages):
            guard handles.count <= OperationLimits.handles, packages.count == handles.count,
                packages.allSatisfy({ $0.count <= OperationLimits.packageBytes })
            else { throw .tooLarge }
            writer.write(UInt8(publicKey.isEmpty ? 7 : 9))
            writer.write(incarnation)
            writer.write(UInt32(handles.count))
            for (handle, sealed) in zip(handles, packages) {
                writer.write(handle)
                writer.write(sealed)
            }
            if !publicKey.isEmpty { try publicKey.encode(into: &writer) }
        }
        guard receipt.count <= OperationLimits.receiptBytes else { throw .tooLarge }
        if !receipt.isEmpty { writer.write(receipt) }
        guard writer.bytes.count <= OperationLimits.messageBytes else { throw .tooLarge }
        return writer.bytes
    }

    /// Reads a reply.
    /// - Parameter bytes: Memory that nobody else can change.
    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        guard bytes.count <= OperationLimits.messageBytes else { throw .tooLarge }
        var reader = ByteReader(bytes)
        guard try reader.byte() == OperationRequest.version else { throw .wrongFormat }
        number = try reader.uint64()
        returnValue = try reader.uint64()
        let origin = try reader.byte()
        guard let known = Origin(rawValue: origin) else { throw .unknownTag(UInt64(origin)) }
        self.origin = known
        let tag: UInt8 = try reader.byte()
        switch tag {
        case 0: body = .none
        case 1: body = .bytes(try reader.bytes(limit: OperationLimits.dataBytes))
        case 2:
            let incarnation = try reader.uint64()
            let count = try reader.count(limit: OperationLimits.handles, elementBytes: 8)
            var handles: [UInt64] = []
            for _ in 0..<count { handles.append(try reader.uint64()) }
            body = .handles(handles, incarnation: incarnation)
        case 3:
            let count = try reader.count(limit: OperationLimits.attributes, elementBytes: 9)
            var results: [AttributeResult] = []
            for _ in 0..<count { results.append(try AttributeResult(from: &reader)) }
            body = .attributes(results)
        case 4: body = .number(try reader.uint64())
        case 5: body = .derived([try DerivedKey(from: &reader)])
        case 6:
            var keys: [DerivedKey] = []
            for _ in 0..<(try reader.count(limit: OperationLimits.derivations)) {
                keys.append(try DerivedKey(from: &reader))
            }
            body = .derived(keys)
        case 7, 9:
            let incarnation = try reader.uint64()
            var (handles, packages): ([UInt64], [[UInt8]]) = ([], [])
            for _ in 0..<(try reader.count(limit: OperationLimits.handles)) {
                handles.append(try reader.uint64())
                packages.append(try reader.bytes(limit: OperationLimits.packageBytes))
            }
            body = .packaged(handles, incarnation: incarnation, packages: packages)
            if tag == 9 { publicKey = try [ObjectAttribute](from: &reader) }
            guard publicKey.isEmpty == (tag == 7) else { throw .wrongFormat }
        case 8:
            let bytes = try reader.bytes(limit: OperationLimits.dataBytes)
            var outputs: [[UInt8]] = []
            for _ in 0..<(try reader.count(limit: OperationLimits.parameterValues)) {
                outputs.append(try reader.parameterString())
            }
            body = .bytesWithOutputs(bytes, outputs)
        default: throw .unknownTag(UInt64(tag))
        }
        if reader.remaining > 4 {
            receipt = try reader.bytes(limit: OperationLimits.receiptBytes)
        }
        try reader.end()
    }

    /// Reads a reply from an array.
    package init(decoding bytes: [UInt8]) throws(WireError) {
        self = try decodeBytes(bytes) { raw throws(WireError) in try OperationReply(decoding: raw) }
    }

    private var sizeEstimate: Int {
        switch body {
        case .none, .number: 256
        case .derived(let keys): keys.reduce(64) { $0 + 64 + ($1.value?.count ?? 0) }
        case .bytes(let bytes), .bytesWithOutputs(let bytes, _): 64 + bytes.count
        case .handles(let handles, _): 64 + 8 * handles.count
        case .packaged(_, _, let packages): packages.reduce(64) { $0 + 12 + $1.count }
        case .attributes(let results): results.reduce(64) { $0 + 16 + ($1.value?.count ?? 0) }
        }
    }
}

extension OperationReply.AttributeResult {
    fileprivate func encode(into writer: inout ByteWriter) throws(WireError) {
        writer.write(type)
        guard let value else { return writer.write(UInt8(isSensitive ? 2 : 1)) }
        guard value.count <= OperationLimits.attributeBytes else { throw .tooLarge }
        writer.write(UInt8(0))
        writer.write(value)
    }

    fileprivate init(from reader: inout ByteReader) throws(WireError) {
        type = try reader.uint64()
        switch try reader.byte() {
        case 0:
            value = try reader.bytes(limit: OperationLimits.attributeBytes)
            isSensitive = false
        case 1:
            value = nil
            isSensitive = false
        case 2:
            value = nil
            isSensitive = true
        case let tag: throw .unknownTag(UInt64(tag))
        }
    }
}
