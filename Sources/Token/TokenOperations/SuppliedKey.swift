// A session key that an application may offer to the cluster. If the application supplied its value, the token host
// keeps that value for the life of the object and wraps it in software, so the HSM does not have to export it.

import ClusterModel
import PKCS11
import SoftwareVault
import Synchronization

/// Owned by the record of a session object. An offer expires with it, because modules reuse handles.
package final class SuppliedKey: Sendable {
    private struct Offer {
        weak var key: SuppliedKey?
        var handle: ObjectHandle
    }

    private static let offers = Mutex<[UInt64: Offer]>([:])

    /// A secret key's bytes or a private key in PKCS #8.
    let value: SecretValue?

    /// Keeps the value of a C_CreateObject template only if the key is extractable.
    package init(createdWith template: [ObjectAttribute] = []) {
        value = template.flag(CKA.EXTRACTABLE) ? Self.value(in: template) : nil
    }

    /// Returns the number by which the node can have the object wrapped.
    package func offer(_ handle: ObjectHandle) -> UInt64 {
        let number = UInt64.random(in: 1 ... .max)
        Self.offers.withLock { offers in
            offers = offers.filter { $0.value.key != nil && $0.value.key !== self }
            offers[number] = Offer(key: self, handle: handle)
        }
        return number
    }

    static func offered(as number: UInt64) -> (handle: ObjectHandle, value: SecretValue?)? {
        offers.withLock { offers in
            offers[number].flatMap { offer in offer.key.map { (offer.handle, $0.value) } }
        }
    }

    fileprivate static func value(in template: [ObjectAttribute]) -> SecretValue? {
        let found: [UInt8]? =
            switch template.number(CKA.CLASS) {
            case CKO.SECRET_KEY: template.value(CKA.VALUE)
            case CKO.PRIVATE_KEY: SoftwareVault.privateKeyInfo(template)
            default: nil
            }
        guard var bytes = found, (1...EndpointLimits.blobBytes).contains(bytes.count) else { return nil }
        return SecretValue(moving: &bytes)
    }
}

extension TokenOperator {
    /// The attributes that hold a key's value, which C_UnwrapKey does not accept.
    private static let components =
        ApplicationKey.Kind.secretComponents.union(
            ApplicationKey.Kind.allCases.flatMap { $0.pair?.sharedAttributes ?? [] })

    func wrapInSoftware(_ value: SecretValue, isPair: Bool, for destination: TransportPublicKey) throws
        -> WrappedKey
    {
        var bytes = value.bytes()
        defer { bytes.zero() }
        let fallback: KeyWrap = !isPair && bytes.count <= Self.directWrapBytes ? .direct : .cbc
        return try SoftwareVault.wrap(
            bytes, in: Self.wraps(secretBytes: isPair ? nil : bytes.count) + [fallback], for: destination)
    }

    /// Creates a session key in `owner` by unwrapping its value, for HSMs that accept no key in plaintext.
    /// Nil if the template has no complete key, or if the HSM does accept plaintext keys.
    package func createByUnwrapping(
        _ template: Template, _ attributes: [ObjectAttribute], in owner: inout Session
    ) throws -> ObjectHandle? {
        guard let value = SuppliedKey.value(in: attributes) else { return nil }
        let isPair = template[.objectClass] == .privateKey
        // An HSM need not check the length of what it unwraps.
        let lengths = KeyAlgorithm.allCases.filter { $0.keyType == template[.keyType] }.map(\.keyBytes)
        guard lengths.isEmpty || lengths.contains(value.count) else { return nil }
        var bare = template
        for type in Self.components { bare[AttributeKey<[UInt8]>(AttributeType(rawValue: UInt(type)))] = nil }
        func create(for destination: TransportPublicKey) throws -> ObjectHandle? {
            try unlessRejected {
                try unwrapSessionKey(
                    wrapInSoftware(value, isPair: isPair, for: destination), template: bare,
                    secretBytes: isPair ? nil : value.count, publicHalf: [], in: &owner)
            }
        }
        if let known = cache.importDestination.withLock({ $0 }), let key = try create(for: known) {
            return key
        }
        guard try unlessPolicyRefuses(createPlaintextKey) == nil, var destination = try publicHalves().first
        else { return nil }
        destination.wraps = try wrapsOpened()
        for hash in OAEPHash.allCases {
            destination.hashes = [hash]
            guard let key = try create(for: destination) else { continue }
            cache.importDestination.withLock { $0 = destination }
            return key
        }
        return nil
    }

    /// A new AES key that encrypts, wrapped for each destination, with the proof that its replicas must give.
    func packageRandomKey(_ packaging: ObjectPackaging) throws -> PackagedObject {
        var bytes = try session.randomBytes(KeyAlgorithm.aes256.keyBytes)
        defer { bytes.zero() }
        let proof = Self.proof(
            SHA256.hash(try SoftwareVault.encrypt(packaging.challenge, under: bytes, .aes256)))
        let value = SecretValue(moving: &bytes)
        return PackagedObject(
            proof: proof, attributes: [],
            packages: try packaging.destinations.map { try wrapInSoftware(value, isPair: false, for: $0) })
    }
}
