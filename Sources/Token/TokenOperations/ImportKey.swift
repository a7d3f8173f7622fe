// The destination's side of a replication: the transport key unwraps the one-time key, and that one the key, both
// inside the token. When an object already bears the identity, an earlier import succeeded without its answer arriving,
// or something else stands there: the wrapped key is then unwrapped for this session only, and the two must prove to be
// the same key before the old one is adopted.

import ClusterModel
import PKCS11

extension TokenOperator {
    /// Brings the key in; true when it stood there already.
    func importKey(_ specification: KeySpecification, _ wrapped: WrappedKey) throws -> Bool {
        // Told from the blob where that shows it (RFC 3394 adds 8 bytes and proves them), since a token need not tell
        // the length of an unwrapped key.
        let bytes = specification.algorithm.keyBytes
        guard wrapped.mayHold(bytes: bytes) else {
            throw EndpointFailure(
                .invalidRequest,
                detail: "import: the wrapped key is not \(specification.algorithm.displayName)")
        }
        func create() throws -> ObjectHandle { try unwrapReplica(.master(specification), wrapped) }
        let exists: Bool = try finishReplica(
            .master(specification), restricts: !specification.isExtractable, create: create)
        guard exists, let existing = try adopt(specification)
        else { return try yield(create(), specification) }
        var probe = specification
        probe.isExtractable = false
        // Some HSMs allow each CKA_ID only once.
        probe.identity = try session.randomBytes(16)
        let incoming = try unwrap(
            wrapped, template: try template(of: probe, isTokenObject: false), secretBytes: bytes)
        try withTemporary(incoming) { try demandSameKey(existing, $0, specification) }
        try align(existing, with: specification, replacement: create)
        return true
    }

    /// Looking and unwrapping are two calls, and another node's import may come in between, most likely when this
    /// process was frozen there. So it looks again, and gives its own object up for the other one; true when it did.
    /// Two that do so at the same moment leave none: whoever sees that is told to repeat it, and what was already
    /// recorded is missed by the reconciler and copied again.
    private func yield(_ key: ObjectHandle, _ specification: KeySpecification) throws -> Bool {
        guard try replicas(of: specification.identity, isExpected: false).count > 1 else { return false }
        try session.destroyObject(key)
        guard try adopt(specification) != nil else {
            throw EndpointFailure(
                .keyNotFound, detail: "import: conflict with a concurrent import of the same key; retry")
        }
        return true
    }

    func demandSameKey(
        _ existing: ObjectHandle, _ incoming: ObjectHandle, _ specification: KeySpecification
    ) throws {
        let challenge = try session.randomBytes(Self.adoptionChallengeBytes)
        let algorithm = specification.algorithm
        guard
            try proof(of: existing, algorithm, challenge: challenge).probe
                == proof(of: incoming, algorithm, challenge: challenge).probe
        else {
            let identity = Hex.encode(specification.identity)
            throw EndpointFailure(.keyMismatch, detail: "another key already has the CKA_ID \(identity)")
        }
    }

    static var adoptionChallengeBytes: Int { 32 }

    /// Creates a token object of the key.
    func unwrapReplica(_ replica: ReplicaSpecification, _ wrapped: WrappedKey) throws -> ObjectHandle {
        switch replica {
        case .master(var key):
            var template = try template(of: key)
            template[.label] = try replicaLabel(key)
            return try createReplica(of: replica.identity) { identifier in
                (key.identity, template[.id]) = (identifier, identifier)
                let object = try unwrap(wrapped, template: template, secretBytes: key.algorithm.keyBytes)
                try confirm(object, key)
                return object
            }
        case .application(var specification):
            return try createReplica(of: replica.identity) { identifier in
                specification.identity = identifier
                let (object, read): (ObjectHandle, Template?) = try unwrap(
                    wrapped, template: try template(of: specification),
                    secretBytes: specification.key.secretBytes,
                    publicHalf: specification.key.publicAttributes, reading: ObjectLimits.described,
                    sharedBy: sharesWrappingKeys ? specification.key : nil)
                try confirmObject(object, specification, read: read)
                return object
            }
        }
    }

    /// Unwraps a key of any kind that was wrapped for this token.
    /// - Parameter publicHalf: what is public of a private key.
    func unwrap(
        _ wrapped: WrappedKey, template: Template, secretBytes: Int?, publicHalf: [ObjectAttribute] = []
    ) throws -> ObjectHandle {
        try unwrap(
            wrapped, template: template, secretBytes: secretBytes, publicHalf: publicHalf,
            reading: Self.guarding, sharedBy: nil
        ).key
    }

    /// Also returns the attributes of these types, which include `guarding`, unless the key had to be changed.
    /// - Parameter replicated: The key, if its wrapping key may be one of the `SharedWrappingKeys`.
    private func unwrap(
        _ wrapped: WrappedKey, template: Template, secretBytes: Int?, publicHalf: [ObjectAttribute],
        reading types: [AttributeType], sharedBy replicated: ApplicationKey?
    ) throws -> (key: ObjectHandle, attributes: Template?) {
        func create(_ templates: [Template]) throws -> ObjectHandle {
            let forms: UnwrapForms = UnwrapForms(
                templates[0], secretBytes: secretBytes, publicHalf: publicHalf)
            return try open(wrapped, forms, sharedBy: replicated)
        }
        let key = try TemplateForms.create(template, keepsLock: template[.token] != true) { try create($0) }
        let found = try session.attributes(of: key, types)
        let isReadable = template[.sensitive] == true && found[.sensitive] != true
        guard isReadable || (template[.extractable] == false && found[.extractable] != false) else {
            return (key, found)
        }
        // opencryptoki takes every key in as readable and extractable, and can be told better afterwards, as long as
        // the object may be modified.
        try session.destroyObject(key)
        var changeable = template
        changeable[.modifiable] = nil
        let again = try TemplateForms.create(changeable) { try create($0) }
        do {
            try session.setAttributes(
                Template {
                    $0[.sensitive] = true
                    if template[.extractable] == false { $0[.extractable] = false }
                }, of: again)
            // The cluster enforces the lock of a token key. That of a session key can now be set only in a copy.
            guard template[.modifiable] == false, template[.token] != true else { return (again, nil) }
            let locked: ObjectHandle = try session.copyObject(
                again, changing: Template { $0[.modifiable] = false })
            try? session.destroyObject(again)
            return (locked, nil)
        } catch {
            try? session.destroyObject(again)
            throw error
        }
    }

    private static var guarding: [AttributeType] {
        [AttributeKey<Bool>.sensitive.type, AttributeKey<Bool>.extractable.type]
    }

    private func open(_ wrapped: WrappedKey, _ forms: UnwrapForms, sharedBy replicated: ApplicationKey?)
        throws -> ObjectHandle
    {
        if let label = wrapped.foreignKeyLabel, let wrapping = wrapped.foreignWrapping {
            return try unwrapForeign(wrapped.encryptedKey, withKey: label, wrapping, forms)
        }
        let hash: HashFunction = wrapped.usesSHA256 ? .sha256 : .sha1
        guard wrapped.way != .direct else {
            return try unwrapForToken(wrapped.encryptedKey, "key", using: .rsaOAEP(hash: hash), forms)
        }
        guard let mechanism = try unwrappingMechanism(for: wrapped.way) else {
            throw EndpointFailure(
                .mechanismMissing, detail: "import: the token does not unwrap \(wrapped.way.rawValue)")
        }
        guard mechanism.type != .rsaAESKeyWrap else {
            return try unwrapForToken(
                wrapped.encryptedWrappingKey + wrapped.encryptedKey, "key", using: .rsaAESKeyWrap(hash: hash),
                forms)
        }
        func unwrap(with wrappingKey: ObjectHandle) throws -> ObjectHandle {
            do throws(PKCS11Error) {
                return try forms.unwrap { template throws(PKCS11Error) in
                    try session.unwrapKey(
                        wrapped.encryptedKey, with: wrappingKey, using: mechanism, template: template)
                }
            } catch {
                throw try refusal(of: "key", error, isForThisToken: true)
            }
        }
        let shared: SharedWrappingKeys = cache.sharedWrappingKeys
        if replicated != nil, let kept = shared.incoming(wrapped.encryptedWrappingKey) {
            // AES key wrap has an integrity check of 64 bits, which only the right wrapping key passes.
            let wrappingKey: ObjectHandle = wrapped.way == .cbc ? kept : kept.deferringVerification
            if let key = try shared.using(kept, { try unwrap(with: wrappingKey) }) { return key }
        }
        let wrappingKey = try unwrapForToken(
            wrapped.encryptedWrappingKey, "one-time key", using: .rsaOAEP(hash: hash),
            UnwrapForms(WrappingKeyTemplate.destination, secretBytes: KeyAlgorithm.aes256.keyBytes))
        func isKept(_: ObjectHandle) -> Bool {
            guard let replicated else { return false }
            // The first replicas of an imported key arrive under wrapping keys of their own.
            return shared.keep(
                wrappingKey, received: wrapped.encryptedWrappingKey,
                isExpectedAgain: replicated.isImported != true)
        }
        return try withTemporary(wrappingKey, unless: isKept, unwrap(with:))
    }

    /// Unwraps what stands under this token's transport key.
    private func unwrapForToken(
        _ blob: [UInt8], _ what: String, using mechanism: Mechanism, _ forms: UnwrapForms
    ) throws -> ObjectHandle {
        var refused: PKCS11Error?
        // A sealed key that is imported from outside arrives under the ordinary transport key.
        let sealed = forms.isSealed ? try privateTransportKeys(labelled: SealedTemplates.transportLabel) : []
        // OAEP detects a wrong key, so at most one of them succeeds.
        for transportKey in try sealed + privateTransportKeys() {
            do throws(PKCS11Error) {
                return try forms.unwrap { template throws(PKCS11Error) in
                    try session.unwrapKey(blob, with: transportKey, using: mechanism, template: template)
                }
            } catch {
                // The wrong key must not hide what the right one reported.
                if refused.map({ Self.mayMeanBadBlob.contains($0.returnValue) }) != false { refused = error }
            }
        }
        guard let refused else {
            throw EndpointFailure(
                .keyNotFound,
                detail: "import: the token has no transport key; see 'hsmcluster endpoints check'")
        }
        throw try refusal(of: what, refused)
    }

    /// Why a blob did not unwrap. Tokens answer a damaged blob, or one for another key, with anything up to
    /// CKR_GENERAL_ERROR, which otherwise means a broken device. One that still works is not broken, so it
    /// was the blob or the key in it; then the return value goes into the text only.
    private func refusal(of blob: String, _ error: PKCS11Error, isForThisToken: Bool = false) throws
        -> any Error
    {
        guard Self.mayMeanBadBlob.contains(error.returnValue), !error.isTransient else { return error }
        _ = try session.randomBytes(1)
        _ = try session.info()
        // Tokens return the same errors for a key that they do not support.
        let unsupported: String =
            blob == "key" ? "the token does not support the key's type, size or curve, or " : ""
        return EndpointFailure(
            .invalidRequest, function: error.function.rawValue,
            detail: "import: \(error): \(unsupported)the wrapped \(blob) is damaged"
                + (isForThisToken ? "" : " or was wrapped for another token"))
    }

    static let mayMeanBadBlob: Set<ReturnValue> = [
        .generalError, .functionFailed, .argumentsBad, .dataInvalid, .dataLengthRange, .wrappedKeyInvalid,
        .wrappedKeyLengthRange, .encryptedDataInvalid,
        .encryptedDataLengthRange,
    ]
}
