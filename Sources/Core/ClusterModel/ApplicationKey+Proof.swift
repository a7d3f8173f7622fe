// All replicas of a secret key must compute the same proof, so the computation is chosen when the key is created.

extension ApplicationKey {
    /// The command version from which nodes and token hosts know `isProvedByDecryption`.
    package static let proofVersion: UInt64 = 20

    /// The use with which a secret key computes its proof.
    package var provingAttribute: UInt64? {
        isProvedByDecryption == true
            ? CKA.DECRYPT : kind?.descriptor.proof.uses.first(where: forReplicas.template.flag)
    }

    /// The same key with a proof that HSMs in FIPS mode can compute. They decrypt with triple DES, but no longer
    /// encrypt. A master key is left as it is, because its results are encryptions.
    package var withApprovedProof: ApplicationKey {
        guard case .blockCipher(let cipher)? = kind?.descriptor.proof, cipher.isTripleDES,
            masterAlgorithm == nil
        else { return self }
        // The replicas of a key that cannot be verified get a further use in any case.
        let decrypts: Bool =
            isVerifiable
            ? template.flag(CKA.ENCRYPT) && template.flag(CKA.DECRYPT)
            : template.flag(CKA.UNWRAP) || template.flag(CKA.VERIFY)
        guard decrypts else { return self }
        var key: ApplicationKey = self
        key.isProvedByDecryption = true
        return key
    }
}
