// Finding and describing secret keys on the token. A label can repeat, a handle means nothing elsewhere, CKA_UNIQUE_ID
// differs from token to token: the one name that the cluster gives a key is its CKA_ID.

import ClusterModel
import PKCS11

extension TokenOperator {
    /// The token objects of a class with exactly this CKA_ID, at most `ObjectLimits.duplicates`.
    func keys(_ objectClass: ObjectClass = .secretKey, identity: [UInt8], needsLabel: Bool = true) throws
        -> [ObjectHandle]
    {
        let template = Template {
            $0[.objectClass] = objectClass
            $0[.id] = identity
        }
        return try session.findTokenObjects(
            matching: template, limit: ObjectLimits.duplicates, readsOwnObjects: needsLabel)
    }

    /// The secret key with this identity, which must be of `algorithm`. Nil when there is none.
    ///
    /// An import that was repeated while the token did not yet show the first object leaves two of them. They
    /// count as one when they prove to be the same key; of those, one that may be wrapped is preferred.
    func secretKey(identity: [UInt8], algorithm: KeyAlgorithm?, isExpected: Bool) throws -> ObjectHandle? {
        let keys = try replicas(of: identity, isExpected: isExpected, orOriginal: isExpected)
        guard let key = keys.first else { return nil }
        if let algorithm { try demand(key, is: algorithm, identity: identity) }
        guard keys.count > 1 else { return key }
        // Only the cipher matters to a proof, and all AES lengths share it.
        let type = try session.attribute(.keyType, of: key)
        let isTripleDES = type == .des3 || type == .des2
        let challenge = try session.randomBytes(Self.comparisonBytes)
        let proofs = try keys.map {
            try proof(of: $0, isTripleDES ? .desEDE3 : .aes256, challenge: challenge)
        }
        guard proofs.allSatisfy({ $0.probe == proofs[0].probe }) else {
            throw EndpointFailure(
                .keyMismatch, detail: "different keys have the CKA_ID \(Hex.encode(identity))")
        }
        return try keys.first { try session.attribute(.extractable, of: $0) == true } ?? key
    }

    private static var comparisonBytes: Int { 32 }

    /// The same, where its absence is a failure.
    func existingKey(identity: [UInt8], algorithm: KeyAlgorithm? = nil) throws -> ObjectHandle {
        guard let key = try secretKey(identity: identity, algorithm: algorithm, isExpected: true) else {
            throw EndpointFailure(
                .keyNotFound, detail: "no key on the token has the CKA_ID \(Hex.encode(identity))")
        }
        return key
    }

    /// Throws `keyMismatch` when `key` is not of `algorithm`.
    func demand(_ key: ObjectHandle, is algorithm: KeyAlgorithm, identity: [UInt8]) throws {
        let attributes = try session.attributes(of: key, ObjectLimits.described)
        guard attributes.fits(algorithm) else {
            throw EndpointFailure(
                .keyMismatch,
                detail: "the key with the CKA_ID \(Hex.encode(identity)) is not \(algorithm.displayName)")
        }
    }

    /// Runs `body` with a session object and destroys the object afterwards, whatever happens.
    /// - Parameter isKept: True if something else has taken the object over after this result.
    func withTemporary<Result>(
        _ object: ObjectHandle, unless isKept: (Result) -> Bool, _ body: (ObjectHandle) throws -> Result
    ) throws -> Result {
        let result: Result
        do {
            result = try body(object)
        } catch {
            // The first failure is the one to report; the object dies with the session at the latest.
            try? session.destroyObject(object)
            throw error
        }
        if !isKept(result) { try session.destroyObject(object) }
        return result
    }

    func withTemporary<Result>(_ object: ObjectHandle, _ body: (ObjectHandle) throws -> Result) throws
        -> Result
    {
        try withTemporary(object, unless: { _ in false }, body)
    }

    /// The template of an AES key that only stores its CKA_ID and label. Some HSMs store nothing but keys.
    static func unusableKey(identifier: [UInt8]) -> Template {
        Template {
            $0[.token] = true
            $0[.private] = true
            $0[.sensitive] = true
            $0[.extractable] = false
            $0[.id] = identifier
            $0[.valueLength] = UInt(KeyAlgorithm.aes256.keyBytes)
            for (permission, _) in KeyUsage().permissions { $0[permission] = false }
        }
    }

    /// Whether a wrapping key may outlast its replication.
    var sharesWrappingKeys: Bool { !session.registry.hidesSessionObjects && !session.registry.isFull }
}

/// Bounds on looking for objects.
enum ObjectLimits {
    /// The most objects on a token that a scan goes through.
    static let scanned = EndpointLimits.scanObjects
    /// The most objects with one CKA_ID that are looked at.
    static let duplicates = 16
    /// What is read of every key.
    static let described: [AttributeType] = [
        AttributeKey<String>.label.type, AttributeKey<[UInt8]>.id.type, AttributeKey<KeyType>.keyType.type,
        AttributeKey<UInt>.valueLength.type, AttributeKey<Bool>.sensitive.type,
        AttributeKey<Bool>.extractable.type,
    ]
}

extension Template {
    /// The master key algorithm that the key type and length amount to; nil for none, and for an AES key
    /// whose length the token doesn't tell (SoftHSM reports 0 for every unwrapped one).
    var algorithm: KeyAlgorithm? { KeyAlgorithm.allCases.first { knownLength != nil && fits($0) } }

    /// True unless key type or length say that the key is of another algorithm.
    func fits(_ algorithm: KeyAlgorithm) -> Bool {
        guard self[.keyType] == algorithm.keyType else { return false }
        return knownLength.map { $0 == algorithm.keyBytes } ?? true
    }

    // The length of a triple DES key is fixed, and many tokens report none.
    private var knownLength: Int? {
        if self[.keyType] == .des3 { return KeyAlgorithm.desEDE3.keyBytes }
        if self[.keyType] == .des2 { return KeyAlgorithm.desEDE2.keyBytes }
        guard let length = self[.valueLength], length > 0 else { return nil }
        return Int(clamping: length)
    }
}
