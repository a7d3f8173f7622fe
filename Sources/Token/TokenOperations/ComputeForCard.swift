// Answering cards' challenges. Microsoft's minidriver specification encrypts the challenge with triple DES in CBC with
// a zero vector; PIV's GENERAL AUTHENTICATE has single blocks, for which that is the same as ECB. So blocks are chained
// here over the token's ECB, which nearly every token has. Where the card's key is in this process's memory anyway, the
// computation happens here, as in the vault: HSMs in FIPS mode do not encrypt with triple DES, which most cards want.

import ClusterModel
import Diversification
import PKCS11
import SoftwareVault

extension TokenOperator {
    /// Encrypts or decrypts blocks with a card's key.
    func compute(_ computation: CardComputation, with key: CardKey) throws -> [UInt8] {
        switch key {
        case .factory(let factory, let kind):
            return try SoftwareVault.compute(computation, with: factory.bytes(kind), kind)
        case .kept(let identity, let kind):
            let key = try existingKey(identity: identity, algorithm: KeyAlgorithm(rawValue: kind.rawValue))
            return try compute(computation, with: key, kind)
        case .derived(let identity, let algorithm, let request, let kind):
            let plan: DiversificationPlan
            do {
                plan = try DiversificationPlan(request, master: algorithm)
            } catch {
                throw EndpointFailure(.invalidRequest, detail: "card computation: \(error)")
            }
            guard plan.kind == kind.cipher, plan.keyBytes == kind.keyBytes else {
                throw EndpointFailure(
                    .invalidRequest,
                    detail:
                        "card computation: the derivation does not produce a key of type \(kind.rawValue)")
            }
            return try withMaster(identity, algorithm) { try compute(computation, plan, from: $0, kind) }
        }
    }

    func compute(
        _ computation: CardComputation, with object: ObjectHandle, _ kind: CardKeyKind
    ) throws -> [UInt8] {
        let mechanism = kind == .tripleDES ? Mechanism.des3ECB : .aesECB
        var result: [UInt8] = []
        var vector = [UInt8](repeating: 0, count: kind.blockBytes)
        for start in stride(from: 0, to: computation.data.count, by: kind.blockBytes) {
            let block = Array(computation.data[start..<start + kind.blockBytes])
            switch computation {
            case .encrypt:
                vector = try session.encrypt(Self.sum(block, vector), with: object, using: mechanism)
                result += vector
            case .decrypt:
                result += Self.sum(
                    try session.decrypt(block, with: object, using: mechanism), vector)
                vector = block
            }
        }
        return result
    }

    private static func sum(_ left: [UInt8], _ right: [UInt8]) -> [UInt8] {
        zip(left, right).map { $0 ^ $1 }
    }
}
