// Several tokens generate Ed25519 and Ed448 keys but cannot wrap them, so only a trial shows whether they can be replicated.

import ClusterModel
import PKCS11

extension TokenOperator {
    private static let edDSA = Mechanism(MechanismType(rawValue: 0x1057))
    private static let ed25519: [UInt8] = [6, 3, 0x2B, 0x65, 0x70]

    /// EdDSA is deterministic, so replicas are compared by a signature, without the public key.
    func edwardsFingerprint(of key: ObjectHandle, _ challenge: [UInt8]) throws -> [UInt8] {
        try session.digest(try session.sign(challenge, with: key, using: Self.edDSA), using: .digest(.sha256))
    }

    func wrapsEdwardsKeys(for destination: TransportPublicKey) throws -> Bool {
        let generation = MechanismType(rawValue: UInt(ApplicationKey.Kind.edwards.generation))
        guard try token.mechanisms().contains(generation) else { return false }
        return try rejection {
            let pair = try generateKeyPair(
                Mechanism(generation),
                publicTemplate: Template {
                    $0[.token] = false
                    $0[.verify] = true
                    $0[.ecParameters] = Self.ed25519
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
