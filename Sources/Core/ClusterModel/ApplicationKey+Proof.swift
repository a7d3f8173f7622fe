// All replicas of a secret key must compute the same proof, so the computation is chosen when the key is created.

extension ApplicationKey {
    /// The command version from which nodes and token hosts know `chosenProof`.
    package static let proofVersion: UInt64 = 20
    /// The command version from which a pending key can change to a proof by CMAC although it may not sign.
    package static let addedMACVersion: UInt64 = 21

    /// The command version from which a pending master key of a partition can change to a proof by derivation.
    package static let masterProofVersion: UInt64 = 22

    /// The use with which a secret key computes its proof.
    package var provingAttribute: UInt64? {
        chosenProof ?? kind?.descriptor.proof.uses.first(where: forReplicas.template.flag)
    }

    /// The same key, verified with this use.
    package func proved(by use: UInt64?) -> ApplicationKey {
        var key: ApplicationKey = self
        key.chosenProof = nil
        if use != key.provingAttribute { key.chosenProof = use }
        return key
    }

    /// The same key with each proof that it can have, the preferred one first. A master key's results are encryptions,
    /// so its only other proof is the derivation that HSMs in FIPS mode still allow with triple DES.
    package var proofChoices: [ApplicationKey] {
        guard let proof = kind?.descriptor.proof, case .blockCipher(let cipher) = proof else { return [self] }
        guard masterAlgorithm == nil else {
            let derives: Bool =
                cipher.isTripleDES && template.flag(CKA.DERIVE) && provingAttribute != CKA.DERIVE
            return derives ? [self, proved(by: CKA.DERIVE)] : [self]
        }
        var uses: [UInt64] = proof.uses.filter(template.flag)
        // A use is added only for a key that is useful without any of its own proofs.
        if uses.isEmpty || template.flag(CKA.WRAP) || template.flag(CKA.UNWRAP) {
            var added: [UInt64] = [CKA.ENCRYPT]
            if cipher.isTripleDES, template.flag(CKA.UNWRAP) || uses.isEmpty && template.flag(CKA.VERIFY) {
                // Some HSMs refuse a key that wraps and decrypts.
                added =
                    template.flag(CKA.WRAP)
                    ? [CKA.ENCRYPT, CKA.DECRYPT, CKA.SIGN] : [CKA.DECRYPT, CKA.ENCRYPT]
            }
            uses += added.filter { !uses.contains($0) }
        }
        // HSMs in FIPS mode decrypt with triple DES, but no longer encrypt.
        if cipher.isTripleDES, template.flag(CKA.DECRYPT) {
            uses = [CKA.DECRYPT] + uses.filter { $0 != CKA.DECRYPT }
        }
        return uses.map(proved)
    }
}

extension MechanismUse {
    /// The computation that proves a key of this cipher with the use of this CKA_ number; nil if that use has none.
    package static func proof(of cipher: KeyAlgorithm, by use: UInt64) -> MechanismUse? {
        let isDES: Bool = cipher.isTripleDES
        return switch use {
        case CKA.ENCRYPT: MechanismUse(isDES ? CKM.DES3_ECB : CKM.AES_ECB, CKF.ENCRYPT)
        case CKA.DECRYPT: MechanismUse(isDES ? CKM.DES3_ECB : CKM.AES_ECB, CKF.DECRYPT)
        case CKA.SIGN: MechanismUse(isDES ? CKM.DES3_CMAC : CKM.AES_CMAC, CKF.SIGN)
        case CKA.DERIVE:
            MechanismUse(isDES ? CKM.DES3_ECB_ENCRYPT_DATA : CKM.AES_ECB_ENCRYPT_DATA, CKF.DERIVE)
        default: nil
        }
    }
}
