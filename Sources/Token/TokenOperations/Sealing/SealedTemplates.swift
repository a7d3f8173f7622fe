import ClusterModel
import PKCS11

// The attributes of sealed replication. All of them are in PKCS#11 v2.40, so HSMs of different vendors can exchange
// sealed keys.

enum SealedTemplates {
    /// What a sealed key may be used with. Each mechanism runs the cipher with the whole key. Those that extract,
    /// concatenate or combine its bytes are left out, and so are those that could take it for a shorter key.
    /// The list is part of every transport key's unwrap template, so changing it would need new transport keys.
    static let mechanisms = MechanismSet([
        CKM.AES_ECB, CKM.AES_CBC, CKM.AES_CBC_PAD, CKM.AES_CTR, CKM.AES_GCM, CKM.AES_CCM, CKM.AES_MAC,
        CKM.AES_MAC_GENERAL, CKM.AES_CMAC, CKM.AES_CMAC_GENERAL, CKM.AES_GMAC, CKM.AES_KEY_WRAP,
        CKM.AES_KEY_WRAP_PAD, CKM.AES_KEY_WRAP_KWP, CKM.AES_ECB_ENCRYPT_DATA, CKM.AES_CBC_ENCRYPT_DATA,
        CKM.DES3_ECB, CKM.DES3_CBC, CKM.DES3_CBC_PAD, CKM.DES3_MAC, CKM.DES3_MAC_GENERAL, CKM.DES3_CMAC,
        CKM.DES3_CMAC_GENERAL, CKM.DES3_ECB_ENCRYPT_DATA, CKM.DES3_CBC_ENCRYPT_DATA,
        CKM.SP800_108_COUNTER_KDF, CKM.SP800_108_FEEDBACK_KDF, CKM.SP800_108_DOUBLE_PIPELINE_KDF,
    ])

    /// With PKCS #1 v1.5, the errors of C_UnwrapKey would reveal a wrapped key.
    static let transportMechanisms = MechanismSet([CKM.RSA_PKCS_OAEP])

    static let transportLabel = "HSMCluster sealed transport"
    static let trustedLabel = "HSMCluster trusted key"

    /// What is read to tell whether a key is sealed.
    static let attributes = [
        AttributeKey<Bool>.sensitive.type, AttributeKey<Bool>.wrapWithTrusted.type,
        AttributeKey<MechanismSet>.allowedMechanisms.type,
    ]

    static func privateTransportKey(isTokenObject: Bool) -> Template {
        var template = TransportTemplate.privateHalf(isTokenObject: isTokenObject)
        template[.copyable] = false
        template[.allowedMechanisms] = transportMechanisms
        template.unwrapTemplate = Template {
            $0[.objectClass] = .secretKey
            $0[.private] = true
            $0.seal()
        }
        return template
    }

    /// Another HSM's transport key or a recovery key. It is public, because an officer cannot create private objects.
    static func trustedKey(_ key: TransportPublicKey) -> Template {
        var template = WrappingKeyTemplate.publicKey(key)
        template[.token] = true
        template[.private] = false
        template[.label] = trustedLabel
        template[.id] = Hex.decode(key.fingerprint)
        template[.trusted] = true
        template[.allowedMechanisms] = transportMechanisms
        template[.copyable] = false
        template[.modifiable] = false
        return template
    }
}

extension Template {
    /// Adds the attributes of a sealed key.
    mutating func seal() {
        // SoftHSM, unwrapping, refuses whatever follows a false CKA_MODIFIABLE.
        let isModifiable = self[.modifiable]
        self[.modifiable] = nil
        self[.sensitive] = true
        self[.wrapWithTrusted] = true
        self[.allowedMechanisms] = SealedTemplates.mechanisms
        self[.modifiable] = isModifiable
    }

    var isSealed: Bool {
        // An empty list allows every mechanism.
        let allowed = self[.allowedMechanisms]?.numbers ?? []
        return self[.sensitive] == true && self[.wrapWithTrusted] == true && !allowed.isEmpty
            && allowed.isSubset(of: SealedTemplates.mechanisms.numbers)
    }
}
