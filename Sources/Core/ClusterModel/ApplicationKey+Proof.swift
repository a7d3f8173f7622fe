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

    /// The same key with each computation that its uses and its CKA_ALLOWED_MECHANISMS permit as they are.
    package var permittedProofs: [ApplicationKey] {
        let allowed: [UInt8] = template.value(CKA.ALLOWED_MECHANISMS) ?? []
        func isAllowed(_ mechanism: UInt64) -> Bool {
            let bytes: [UInt8] = ObjectAttribute(0, number: mechanism).value
            return allowed.isEmpty
                || stride(from: 0, to: allowed.count, by: 8).contains { allowed[$0...].starts(with: bytes) }
        }
        var choices: [ApplicationKey] = []
        func add(_ use: UInt64, _ function: UInt64, _ mechanisms: [UInt64]) {
            for mechanism in mechanisms where template.flag(use) && isAllowed(mechanism) {
                var key: ApplicationKey = self
                (key.chosenProof, key.proofMechanism) = (nil, MechanismUse(mechanism, function))
                choices.append(key)
            }
        }
        switch kind {
        case .aes:
            add(CKA.ENCRYPT, CKF.ENCRYPT, [CKM.AES_ECB, CKM.AES_CBC, CKM.AES_CBC_PAD, CKM.AES_CTR])
            add(CKA.DECRYPT, CKF.DECRYPT, [CKM.AES_ECB, CKM.AES_CBC, CKM.AES_CTR])
            add(CKA.SIGN, CKF.SIGN, [CKM.AES_CMAC, CKM.AES_MAC])
            add(CKA.DERIVE, CKF.DERIVE, [CKM.AES_ECB_ENCRYPT_DATA])
            add(CKA.WRAP, CKF.WRAP, [CKM.AES_KEY_WRAP, CKM.AES_KEY_WRAP_KWP, CKM.AES_KEY_WRAP_PAD])
            // Last, because HSMs in FIPS mode choose the initialization vector themselves.
            add(CKA.ENCRYPT, CKF.ENCRYPT, [CKM.AES_GCM])
        case .tripleDES, .twoKeyTripleDES:
            add(CKA.DECRYPT, CKF.DECRYPT, [CKM.DES3_ECB, CKM.DES3_CBC])
            add(CKA.ENCRYPT, CKF.ENCRYPT, [CKM.DES3_ECB, CKM.DES3_CBC, CKM.DES3_CBC_PAD])
            add(CKA.SIGN, CKF.SIGN, [CKM.DES3_CMAC, CKM.DES3_MAC])
            add(CKA.DERIVE, CKF.DERIVE, [CKM.DES3_ECB_ENCRYPT_DATA])
        case .genericSecret:
            add(CKA.SIGN, CKF.SIGN, [CKM.SHA256_HMAC, CKM.SHA384_HMAC, CKM.SHA512_HMAC, CKM.SHA_1_HMAC])
        case .rsa, .ec, .edwards, .mlDSA, nil: break
        }
        return choices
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
