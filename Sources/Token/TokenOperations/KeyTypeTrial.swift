// Tokens can generate keys of some types without being able to wrap them, so replication needs a trial first.

import ClusterModel
import PKCS11

extension TokenOperator {
    /// Whether the token generates and wraps a temporary pair of the kind's first variant.
    func wrapsPairs(of kind: ApplicationKey.Kind, for destination: TransportPublicKey) throws -> Bool {
        let generation = MechanismType(UInt(kind.generation))
        guard let size = kind.descriptor.variants.first?.size, try token.mechanisms().contains(generation)
        else { return false }
        return try rejection {
            let pair = try generateKeyPair(
                Mechanism(generation),
                publicTemplate: Template {
                    $0[.token] = false
                    $0[.verify] = true
                    $0[AttributeKey<[UInt8]>(AttributeType(UInt(size.type)))] = size.value
                },
                privateTemplate: Template {
                    $0[.token] = false
                    $0[.private] = true
                    $0[.sensitive] = true
                    $0[.extractable] = true
                    $0[.sign] = true
                })
            defer { for half in [pair.publicKey, pair.privateKey] { try? session.destroyObject(half) } }
            _ = try export(pair.privateKey, secretBytes: nil, for: destination)
        } == nil
    }
}
