// A key whose value an application has given, on its way to the other tokens. It stands as a session object on this
// one, is asked for the proof that every copy must repeat, and is wrapped for each endpoint. What is public of a
// private key is read from it; the point of an elliptic-curve key, which such an object does not have, follows from
// what it signs.

import ClusterModel
import Diversification
import PKCS11
import SoftwareVault

/// Checks on a key that an application offers to the cluster.
package enum OfferedObject {

    /// Whether a template holds a triple DES key that is equivalent to single DES, which a key ceremony also rejects.
    package static func isWeak(_ template: [ObjectAttribute]) -> Bool {
        let kind = template.number(CKA.KEY_TYPE).flatMap { ApplicationKey.Kind(keyType: $0) }
        guard kind == .tripleDES || kind == .twoKeyTripleDES, let value = template.value(CKA.VALUE),
            [16, 24].contains(value.count)
        else { return false }
        return TripleDES.isDegenerate(value)
    }
}

extension TokenOperator {
    /// The proof of a session object, what is public of it, and its value wrapped for each destination.
    func package(_ packaging: ObjectPackaging) throws -> PackagedObject {
        guard let object = SuppliedKey.offered(as: packaging.object)?.handle else {
            return try packageOffer(packaging)
        }
        if session.canUse(object) {
            do {
                return try packageOffer(packaging)
            } catch {
                // This may have been the call that has shown that the token hides session objects.
                if session.canUse(object) { throw error }
            }
        }
        guard var borrowed = session.borrowed(for: object) else { return try packageOffer(packaging) }
        swap(&session, &borrowed)
        defer { swap(&session, &borrowed) }
        do {
            return try session.turn.take { try packageOffer(packaging) }
        } catch  where session.wasClosed {
            throw EndpointFailure(.keyNotFound, detail: "the application's object no longer exists")
        }
    }

    private func packageOffer(_ packaging: ObjectPackaging) throws -> PackagedObject {
        guard let kind = packaging.key.kind else {
            throw EndpointFailure(.invalidRequest, detail: "keys of this mechanism cannot be copied")
        }
        guard let (object, value) = SuppliedKey.offered(as: packaging.object),
            try session.attribute(.keyType, of: object) == KeyType(rawValue: UInt(kind.keyType)),
            try session.attribute(.objectClass, of: object) == (kind.isPair ? .privateKey : .secretKey)
        else {
            throw EndpointFailure(
                .keyNotFound, detail: "the application's object no longer exists or is of another type")
        }
        guard let value else { return try package(object, kind, packaging) }
        // An HSM's own PKCS #8 encoding is preferred, because it may include the public key.
        if kind.isPair, let packaged = try unlessPolicyRefuses({ try package(object, kind, packaging) }) {
            return packaged
        }
        guard kind.isPair || value.count == packaging.key.secretBytes else {
            throw EndpointFailure(
                .keyMismatch, detail: "\(ObjectPackaging.lengthReason) the stated length")
        }
        var unwrapped = packaging
        unwrapped.destinations = []
        var packaged = try package(object, kind, unwrapped, value: value)
        packaged.packages = try packaging.destinations.map {
            try wrapInSoftware(value, isPair: kind.isPair, for: $0)
        }
        return packaged
    }

    /// - Parameter value: The key's value, if the application has supplied it.
    func package(
        _ object: ObjectHandle, _ kind: ApplicationKey.Kind, _ packaging: ObjectPackaging,
        value: SecretValue? = nil
    ) throws -> PackagedObject {
        let key = packaging.key
        if let algorithm = key.masterAlgorithm {
            return PackagedObject(
                proof: try masterProof(of: object, algorithm, value: value, challenge: packaging.challenge),
                attributes: [ObjectAttribute(CKA.VALUE_LEN, number: UInt64(algorithm.keyBytes))],
                packages: try packaging.destinations.map {
                    try checked(wrap(object, for: $0), bytes: algorithm.keyBytes)
                })
        }
        guard kind.isPair else {
            let bytes = key.secretBytes ?? 0
            return PackagedObject(
                proof: try secretProof(object, kind, key, packaging.challenge),
                attributes: [ObjectAttribute(CKA.VALUE_LEN, number: UInt64(bytes))],
                packages: try packaging.destinations.map {
                    try checked(export(object, key, for: $0.forReplicas), bytes: bytes)
                })
        }
        let attributes = try publicHalf(of: object, kind)
        return PackagedObject(
            proof: try pairProof(object, kind, key, attributes, packaging.challenge), attributes: attributes,
            packages: try packages(of: object, key, for: packaging.destinations))
    }

    /// An HSM that neither encrypts with a master key nor reveals derived keys may be unable to tell its check value.
    private func masterProof(
        of object: ObjectHandle, _ algorithm: KeyAlgorithm, value: SecretValue?, challenge: [UInt8]
    ) throws -> KeyProof {
        var proof: KeyProof = try proof(of: object, algorithm, challenge: challenge)
        guard proof.keyCheckValue.isEmpty else { return proof }
        guard var bytes = value?.bytes() else {
            // With a fixed challenge, the cluster recognizes the key if it is imported again.
            let probe: [UInt8] = try probeByDerivation(object, algorithm, challenge.map { _ in 0 })
            proof.keyCheckValue = KeyProof.substituteCheckValue(probe: Hex.encode(probe))
            return proof
        }
        defer { bytes.wipe() }
        proof.keyCheckValue = try SoftwareVault.checkValue(of: bytes, algorithm)
        return proof
    }

    /// A private key for each destination. One that has no key wrap in common with this token gets it from another one
    /// later.
    private func packages(
        of object: ObjectHandle, _ key: ApplicationKey, for destinations: [TransportPublicKey]
    ) throws -> [WrappedKey] {
        var missing: EndpointFailure?
        let packages = try destinations.map { destination in
            do {
                return try export(object, key, for: destination)
            } catch let failure as EndpointFailure where failure.kind == .mechanismMissing {
                missing = failure
                return .undeliverable
            }
        }
        if let missing, packages.allSatisfy(\.isUndeliverable) { throw missing }
        return packages
    }

    /// Where the package shows its length, it shows whether the key is what it was said to be.
    private func checked(_ wrapped: WrappedKey, bytes: Int) throws -> WrappedKey {
        guard wrapped.mayHold(bytes: bytes) else {
            throw EndpointFailure(.keyMismatch, detail: "\(ObjectPackaging.lengthReason) \(bytes) bytes")
        }
        return wrapped
    }

    // MARK: Public halves

    /// As much of the public key as the private key reveals.
    func publicHalf(of key: ObjectHandle, _ kind: ApplicationKey.Kind) throws -> [ObjectAttribute] {
        guard let pair = kind.pair else { return [] }
        guard pair.encoding != .rsa else { return try rsaPublicHalf(key) }
        let size = AttributeKey<[UInt8]>(AttributeType(UInt(pair.sizeAttribute)))
        guard let parameters = try session.attribute(size, of: key) else {
            throw EndpointFailure(
                .keyMismatch, detail: "the token does not report the curve or parameter set of a key")
        }
        // Only ECDSA signatures reveal the public value.
        guard pair.encoding == .ecPoint else { return [ObjectAttribute(pair.sizeAttribute, parameters)] }
        return try ecPublicHalf(key, parameters)
    }

    private func rsaPublicHalf(_ key: ObjectHandle) throws -> [ObjectAttribute] {
        guard let modulus = try session.attribute(.modulus, of: key), !modulus.isEmpty else {
            throw EndpointFailure(.keyMismatch, detail: "the token does not report the modulus of an RSA key")
        }
        // Applications need not give the exponent, which then is nearly always this one; the proof shows it.
        let exponent = try session.attribute(.publicExponent, of: key) ?? []
        return [
            ObjectAttribute(CKA.MODULUS, modulus),
            ObjectAttribute(CKA.PUBLIC_EXPONENT, exponent.isEmpty ? [1, 0, 1] : exponent),
        ]
    }

    private func ecPublicHalf(_ key: ObjectHandle, _ parameters: [UInt8]) throws -> [ObjectAttribute] {
        var possible: Set<[UInt8]>?
        for _ in 0..<Self.signaturesForPoint {
            let message: [UInt8] = Self.trialValue()
            let signature: [UInt8] = try signWithECDSA(message, key: key)
            let points = try EllipticCurve(parameters: parameters).signers(
                of: SHA256.hash(message), signature)
            possible = possible?.intersection(points) ?? points
        }
        guard let point = possible?.first, possible?.count == 1 else {
            throw EndpointFailure(
                .keyMismatch, detail: "no public key matches the signatures of the private key")
        }
        return [
            ObjectAttribute(CKA.EC_PARAMS, parameters),
            ObjectAttribute(CKA.EC_POINT, DER.octetString(point)),
        ]
    }

    /// One signature leaves up to four public keys, a second one all but surely one of them.
    private static var signaturesForPoint: Int { 2 }
}
