// Several tokens generate Ed25519 and Ed448 keys but cannot wrap them, so replication needs a trial first.

import ClusterModel
import PKCS11

extension TokenOperator {
    private static let edDSA = Mechanism(MechanismType(rawValue: UInt(CKM.EDDSA)))
    private static let ed25519: [UInt8] = [6, 3, 0x2B, 0x65, 0x70]

    /// EdDSA is deterministic, so replicas are compared by a signature, without the public key.
    func edwardsFingerprint(of key: ObjectHandle, _ challenge: [UInt8]) throws -> [UInt8] {
        let signature: [UInt8]
        do {
            signature = try session.sign(challenge, with: key, using: Self.edDSA)
        } catch  where error.returnValue == .mechanismParameterInvalid {
            // The standard requires CK_EDDSA_PARAMS for Ed448, but not every token does.
            let pure = Mechanism(Self.edDSA.type, structure: [.number(0), .number(0), .pointer([])])
            signature = try session.sign(challenge, with: key, using: pure)
        }
        return try session.digest(signature, using: .digest(.sha256))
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
