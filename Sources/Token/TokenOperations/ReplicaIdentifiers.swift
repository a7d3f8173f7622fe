// A replica's CKA_ID is normally the key's identity. Some HSMs keep the CKA_ID of a deleted key reserved, and some
// allow no second object with it, as a promotion needs. The replica then gets an alternative CKA_ID: the identity with
// a numbered suffix. Only the token host sees these; requests, scans and the catalog always name the identity.

import ClusterModel
import PKCS11

enum ReplicaIdentifier {
    /// Keeps other applications' CKA_IDs from being read as alternatives.
    private static let marker = Array("HSMC".utf8)
    /// A replica that is missing costs one search for each.
    private static let numbers: ClosedRange<UInt8> = 1...7

    /// In the order in which they are used. Empty unless the cluster has assigned the CKA_ID.
    static func alternatives(to identity: [UInt8]) -> [[UInt8]] {
        KeyIdentity(bytes: identity) == nil ? [] : numbers.map { identity + marker + [$0] }
    }

    /// The identity that a CKA_ID stands for.
    static func identity(of identifier: [UInt8]) -> [UInt8] {
        let identity = Array(identifier.prefix(KeyIdentity.byteCount))
        return identifier != identity && alternatives(to: identity).contains(identifier)
            ? identity : identifier
    }
}

extension Session {
    /// One token object of a key, under any of its CKA_IDs.
    /// - Parameter original: Follows the key's `OriginalReference`, which takes fewer searches than the alternatives.
    package mutating func findReplica(
        of identity: [UInt8], _ objectClass: ObjectClass, original: () throws -> ObjectHandle?
    ) throws -> ObjectHandle? {
        // The class of a private key does not tell which mechanisms suit it. Reading its type here costs no request.
        var read: [SizedAttribute] = Self.keyIdentity
        if objectClass == .privateKey {
            read.append((AttributeKey<KeyType>.keyType.type, MemoryLayout<UInt>.size))
        }
        for identifier in [identity] + ReplicaIdentifier.alternatives(to: identity) {
            let template = Template {
                $0[.objectClass] = objectClass
                $0[.id] = identifier
            }
            let found: [ObjectHandle] = try findTokenObjects(matching: template, limit: 1) {
                session, object throws(PKCS11Error) in try session.attributes(of: object, sized: read)
            }
            if let first = try found.first ?? (identifier == identity ? original() : nil) { return first }
        }
        return nil
    }
}

extension TokenOperator {
    /// The token objects of a key, under any of its CKA_IDs.
    /// - Parameters:
    ///   - isExpected: If false, only alternatives that this token host has seen are searched for.
    ///   - orOriginal: Also follows an `OriginalReference`. The caller must not change or destroy the result.
    func replicas(
        of identity: [UInt8], _ classes: [ObjectClass] = [.secretKey], isExpected: Bool = true,
        needsLabel: Bool = true, orOriginal: Bool = false
    )
        throws -> [ObjectHandle]
    {
        let known = cache.alternativeIdentifiers.withLock { $0[identity] } ?? []
        let alternatives = known.isEmpty && !isExpected ? [] : ReplicaIdentifier.alternatives(to: identity)
        var found = try classes.flatMap { try keys($0, identity: identity, needsLabel: needsLabel) }
        for identifier in alternatives where known.contains(identifier) {
            found += try objects(withAlternative: identifier, classes)
        }
        if found.isEmpty, orOriginal {
            found = try classes.compactMap { try referencedOriginal(of: identity, $0) }
        }
        for identifier in alternatives where isExpected && found.isEmpty && !known.contains(identifier) {
            found = try objects(withAlternative: identifier, classes)
        }
        return found
    }

    /// Creates a replica under the first of the key's CKA_IDs that the token accepts.
    func createReplica(of identity: [UInt8], _ create: (_ identifier: [UInt8]) throws -> ObjectHandle) throws
        -> ObjectHandle
    {
        var remaining = ReplicaIdentifier.alternatives(to: identity)[...]
        var identifier = identity
        while true {
            // Also one that is rejected: another token host may have stored the key under it.
            note(identifier, isInUse: true)
            do {
                return try create(identifier)
            } catch let error as PKCS11Error where error.mayMeanIdentifierIsTaken {
                guard let next = remaining.popFirst() else { throw error }
                identifier = next
            }
        }
    }

    /// Remembers or forgets an alternative CKA_ID. Any other is ignored.
    func note(_ identifier: [UInt8], isInUse: Bool) {
        let identity = ReplicaIdentifier.identity(of: identifier)
        guard identity != identifier else { return }
        cache.alternativeIdentifiers.withLock { all in
            if all.count >= ObjectLimits.scanned { all = [:] }
            var known = all[identity] ?? []
            if isInUse { known.insert(identifier) } else { known.remove(identifier) }
            all[identity] = known.isEmpty ? nil : known
        }
    }

    private func objects(withAlternative identifier: [UInt8], _ classes: [ObjectClass]) throws
        -> [ObjectHandle]
    {
        let found = try session.findTokenObjects(
            matching: Template { $0[.id] = identifier }, limit: ObjectLimits.duplicates)
        note(identifier, isInUse: !found.isEmpty)
        return found.filter { $0.identity[.objectClass].map(classes.contains) == true }
    }
}

extension PKCS11Error {
    var isPrimusDuplicate: Bool { UInt64(returnValue.rawValue) & 0xFFFF_FFFF == CKR.Primus.duplicateKey }

    /// PKCS#11 has no return value of its own for this.
    fileprivate var mayMeanIdentifierIsTaken: Bool {
        isPrimusDuplicate || returnValue == .attributeValueInvalid
    }
}
