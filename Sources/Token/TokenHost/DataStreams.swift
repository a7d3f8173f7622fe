import ClusterModel
import OperationWire
import PKCS11

// Operations in pieces. Each has a session of the module of its own, for a session carries one of each function only,
// and dies with the application's session, its end, an error, or the client. A piece is never repeated here: whether
// the module took it before it failed nobody knows, so the provider begins anew with what it has kept.

/// One operation under way.
final class DataStream {
    let session: DataSession
    let function: MultiPartFunction
    /// What the module is told in the end, where it takes everything in one part.
    let key: ObjectHandle?
    let mechanism: Mechanism
    /// What its beginning was authorized for, and each key that it has digested.
    var authorizations: [Authorization] = []
    /// The input so far, where the module takes everything in one part.
    var collected: [UInt8]?
    var hasBegun = false
    /// Each step runs in its session; see DataWorker+Borrowing.swift.
    var isBorrowing = false
    /// Output of the end that has not been fetched.
    var rest: [UInt8] = []
    /// Set if the caller compares the output with that of another HSM.
    var transcript: Transcript?
    /// The key whose replica is checked if needed. Nil if that would reveal invalid padding.
    var lineage: Lineage?
    var usesStoredKey = false
    /// It uses a master key, and its caller does not compare the output.
    var isUnchecked = false
    /// An unchecked result has been computed.
    var hasResult = false
    /// Set for a signature that is verified.
    var verifier: StreamVerifier?

    /// Everything that went in and came out, for receipts. HSMs differ in how much output they hold back.
    struct Transcript {
        var lineage: Lineage
        var input = SHA256.Hasher()
        var output = SHA256.Hasher()

        var content: ResultReceipts.Content {
            let call = lineage.digest.map { SHA256.hash($0 + input.digest.hash) }
            return lineage.content(of: output.digest, call: call)
        }
    }

    init(session: DataSession, function: MultiPartFunction, key: ObjectHandle?, mechanism: Mechanism) {
        self.session = session
        self.function = function
        self.key = key
        self.mechanism = mechanism
    }

    var untrustedInput: UntrustedInput? {
        UntrustedInput(of: DataFunction(function), UInt64(mechanism.type.rawValue))
    }

    /// The most input that is collected for one operation.
    static let collectedBytes = 256 << 20

    func begin() throws {
        // Nothing of an authenticated message is given out before all of it is there: CKM_AES_GCM and CKM_AES_CCM.
        let isHeldBack = mechanism.type.rawValue == CKM.AES_GCM || mechanism.type.rawValue == CKM.AES_CCM
        if function == .decrypt, isHeldBack { collected = [] }
        try session.session.begin(function, with: key, using: mechanism)
    }

    func take(_ piece: [UInt8]) throws -> [UInt8] {
        if verifier?.take(piece) == false { verifier = nil }
        guard collected == nil else {
            guard (collected?.count ?? 0) + piece.count <= Self.collectedBytes else {
                throw DataRefusal(.dataLengthRange)
            }
            collected?.append(contentsOf: piece)
            return []
        }
        let isFirst = !hasBegun
        hasBegun = true
        do throws(PKCS11Error) {
            return try session.session.update(function, piece)
        } catch {
            guard isFirst, Self.meansOnePart.contains(error.returnValue) else { throw error }
            collected = piece
            return []
        }
    }

    /// What modules say to a piece where the mechanism has no multi-part form.
    private static let meansOnePart: Set<ReturnValue> = [
        .operationNotInitialized, .functionNotSupported, .mechanismInvalid,
    ]

    func end(_ signature: [UInt8], _ whole: ([UInt8]) throws -> [UInt8]?) throws -> [UInt8] {
        guard let input = collected else { return try session.session.finish(function, signature: signature) }
        session.session.cancelOperations()
        return try whole(input) ?? []
    }
}

/// An error in a step of a stream whose input may be the cause.
struct StreamFailure: Error {
    var value: ReturnValue
    var input: UntrustedInput
    var lineage: Lineage?
    var isCompared: Bool
}

extension DataWorker {
    /// Serves the operations on streams.
    func stream(
        _ request: OperationRequest, _ authorization: Authorization, _ client: DataClient
    ) throws -> OperationReply.Body {
        switch request.operation {
        case .streamBegin(let number, let function, let reference, let wire):
            guard let function = MultiPartFunction(function) else { throw DataRefusal(.functionNotSupported) }
            let mechanism = try mechanism(wire, client)
            let key = try reference.map { try find($0, client) }
            guard key != nil || function == .digest else { throw DataRefusal.keyHandle }
            if let key { try checkType(of: key, mechanism) }
            let token = try service.custodian.dataToken()
            // Safe: the worker lets go of a borrowed session before the client can send the next step.
            nonisolated(unsafe) let begun: DataStream = DataStream(
                session: try streamSession(), function: function, key: key, mechanism: mechanism)
            begun.isBorrowing = borrowed != nil
            try begun.begin()
            let stream = Monitor(begun)
            let compared = request.check != nil && wire.isComparable(in: DataFunction(function))
            let lineage = lineage(of: request.operation, client, needsDigest: compared)
            let isUnchecked = uncheckedKey(of: request, client) != nil
            stream.look {
                ($0.authorizations, $0.isUnchecked) = ([authorization], isUnchecked)
                if case .clusterKey? = reference { $0.usesStoredKey = true }
                if compared { $0.transcript = lineage.map { DataStream.Transcript(lineage: $0) } }
                if wire.family != .rsaPKCS { $0.lineage = lineage }
            }
            if function == .sign, case .clusterKey(CKO.PRIVATE_KEY, let identifier)? = reference, let key,
                let verifier = try streamVerifier(on: token, for: key, identifier, using: mechanism, client)
            {
                stream.look { $0.verifier = verifier }
            }
            guard client.add(stream, number, of: request.session) else {
                throw DataRefusal(.deviceMemory, "the application has too many multi-part operations")
            }
            return .none
        case .streamUpdate(let number, let piece):
            return .bytes(try advance(number, client) { record(piece, try $0.take(piece), in: $0) })
        case .streamUpdateKey(let number, let reference):
            let key = try find(reference, client)
            return .bytes(
                try advance(number, client) { stream in
                    guard stream.function == .digest else { throw DataRefusal(.operationNotInitialized) }
                    guard stream.authorizations.count < DataLimits.digestedKeys else {
                        throw DataRefusal(.dataLengthRange)
                    }
                    stream.authorizations.append(authorization)
                    guard stream.session.session.canUse(key) else {
                        throw DataRefusal(.operationNotInitialized)
                    }
                    try stream.session.session.updateDigest(withKey: key)
                    return []
                })
        case .streamEnd(let number, let signature):
            let rest = try advance(number, client, isLast: true) { stream in
                let rest = try stream.end(signature) { input in
                    try data(
                        DataFunction(stream.function), stream.key, stream.mechanism, input, signature)
                }
                noteAcceptance(of: stream.untrustedInput)
                if let verifier = stream.verifier.take() { try verify(rest, by: verifier, client) }
                _ = record(signature, rest, in: stream)
                guard rest.count > OperationLimits.endBytes else { return rest }
                stream.rest = rest
                return []
            }
            guard client.stream(number)?.look({ $0.rest.isEmpty }) != false else {
                throw DataRefusal(.bufferTooSmall)
            }
            client.removeStream(number)
            return .bytes(rest)
        case .streamRest(let number):
            let part = try advance(number, client) { stream in
                let part = Array(stream.rest.prefix(OperationLimits.dataBytes))
                stream.rest.removeFirst(part.count)
                _ = record([], [], in: stream)
                return part
            }
            if part.count < OperationLimits.dataBytes { client.removeStream(number) }
            return .bytes(part)
        case .streamAbandon(let number):
            client.removeStream(number)
            return .none
        default: throw DataRefusal(.functionNotSupported)
        }
    }

    /// Prepares the receipt of a step, and returns its output.
    private func record(_ input: [UInt8], _ output: [UInt8], in stream: DataStream) -> [UInt8] {
        stream.transcript?.input.add(input)
        stream.transcript?.output.add(output)
        streamReceipt = stream.transcript.map { service.receipts.issue($0.content) } ?? []
        return output
    }

    /// One step; an error ends the stream.
    private func advance(
        _ number: StreamNumber, _ client: DataClient, isLast: Bool = false,
        _ step: (DataStream) throws -> [UInt8]
    ) throws -> [UInt8] {
        guard let stream = client.stream(number) else { throw DataRefusal(.operationNotInitialized) }
        do {
            for authorization in stream.look(\.authorizations) { try reauthorize(authorization, client) }
            // New calls avoid a faulty HSM, but a stream stays where it began.
            guard service.policy?.current.faultyEndpoints.contains(service.endpoint) != true else {
                throw DataRefusal(.deviceError, "the HSM has been found faulty")
            }
            return try stream.look { stream in
                Result { try withProof(of: stream, number, isLast: isLast, client) { try step(stream) } }
            }
            .get()
        } catch {
            client.removeStream(number)
            guard let input = stream.look(\.untrustedInput),
                let failure = error as? PKCS11Error, failure.function != .getAttributeValue,
                CKR.blamesInput(UInt64(failure.returnValue.rawValue), like: input.returnValue)
                    || input.kind == .ciphertext
                        && service.custodian.meaning.isDeviceTrouble(failure.returnValue)
            else { throw error }
            throw StreamFailure(
                value: failure.returnValue, input: input, lineage: stream.look(\.lineage),
                isCompared: stream.look { $0.transcript != nil && !mayBeUnchecked($0) })
        }
    }
}

extension MultiPartFunction {
    /// Nil for what has no multi-part form.
    init?(_ function: DataFunction) {
        switch function {
        case .sign: self = .sign
        case .verify: self = .verify
        case .encrypt: self = .encrypt
        case .decrypt: self = .decrypt
        case .digest: self = .digest
        case .signRecover, .verifyRecover: return nil
        }
    }
}

extension DataFunction {
    /// The same function in one part.
    init(_ function: MultiPartFunction) {
        switch function {
        case .sign: self = .sign
        case .verify: self = .verify
        case .encrypt: self = .encrypt
        case .decrypt: self = .decrypt
        case .digest: self = .digest
        }
    }
}

extension OperationWire.Operation {
    /// A step that ends its stream if it fails, and so cannot be repeated.
    var advancesStream: Bool {
        switch self {
        case .streamUpdate, .streamEnd, .streamRest: true
        default: false
        }
    }
}
