// Cryptoki's enumerations are open sets of numbers: whatever a vendor adds must survive on its way through us.
// Each is a struct over its number; this file holds the shared way to print one, and the two short sets.

internal import CP11Kit
internal import ClusterModel

let vendorDefined = hsmcluster_return_value_vendor_defined

/// `NAME (0x…)`, or `CKx_VENDOR_DEFINED|0x…`, or the bare number.
func describe(_ rawValue: UInt, name: String?, vendor: String) -> String {
    let digits = "0x" + String(rawValue, radix: 16, uppercase: true)
    if let name { return "\(name) (\(digits))" }
    guard rawValue & vendorDefined != 0, rawValue <= 0xFFFF_FFFF else { return digits }
    return "\(vendor)|0x" + String(rawValue & ~vendorDefined, radix: 16, uppercase: true)
}

/// A CKM_ value (PKCS#11 v2.40 appendix B).
package struct MechanismType: RawRepresentable, Hashable, Comparable, Sendable, CustomStringConvertible {
    package var rawValue: UInt
    /// Wraps a number, known or not.
    package init(rawValue: UInt) { self.rawValue = rawValue }
    /// Wraps a number, known or not.
    package init(_ rawValue: UInt) { self.rawValue = rawValue }
    /// The name and number, such as `CKM_AES_ECB (0x1081)`.
    package var description: String { describe(rawValue, name: name, vendor: "CKM_VENDOR_DEFINED") }
    /// The name, such as `CKM_AES_ECB`; nil for a number without one.
    package var name: String? { CKM.name(of: UInt64(rawValue)) }
    /// Orders mechanisms by number.
    package static func < (left: MechanismType, right: MechanismType) -> Bool {
        left.rawValue < right.rawValue
    }
}

// swift-format-ignore: AllPublicDeclarationsHaveDocumentation
extension MechanismType {
    package static let rsaKeyPairGeneration = MechanismType(UInt(CKM.RSA_PKCS_KEY_PAIR_GEN))
    package static let rsaPKCS = MechanismType(UInt(CKM.RSA_PKCS))
    package static let rsaPKCSOAEP = MechanismType(UInt(CKM.RSA_PKCS_OAEP))
    package static let rsaPKCSPSS = MechanismType(UInt(CKM.RSA_PKCS_PSS))
    package static let sha256RSAPKCS = MechanismType(UInt(CKM.SHA256_RSA_PKCS))
    package static let sha384RSAPKCS = MechanismType(UInt(CKM.SHA384_RSA_PKCS))
    package static let sha512RSAPKCS = MechanismType(UInt(CKM.SHA512_RSA_PKCS))
    package static let des2KeyGeneration = MechanismType(UInt(CKM.DES2_KEY_GEN))
    package static let des3KeyGeneration = MechanismType(UInt(CKM.DES3_KEY_GEN))
    package static let des3ECB = MechanismType(UInt(CKM.DES3_ECB))
    package static let des3CBC = MechanismType(UInt(CKM.DES3_CBC))
    package static let des3CMAC = MechanismType(UInt(CKM.DES3_CMAC))
    package static let sha1 = MechanismType(UInt(CKM.SHA_1))
    package static let sha256 = MechanismType(UInt(CKM.SHA256))
    package static let sha384 = MechanismType(UInt(CKM.SHA384))
    package static let sha512 = MechanismType(UInt(CKM.SHA512))
    package static let genericSecretKeyGeneration = MechanismType(UInt(CKM.GENERIC_SECRET_KEY_GEN))
    package static let sp800108CounterKDF = MechanismType(UInt(CKM.SP800_108_COUNTER_KDF))
    package static let ecKeyPairGeneration = MechanismType(UInt(CKM.EC_KEY_PAIR_GEN))
    package static let xorBaseAndData = MechanismType(UInt(CKM.XOR_BASE_AND_DATA))
    package static let ecdsa = MechanismType(UInt(CKM.ECDSA))
    package static let rsaAESKeyWrap = MechanismType(UInt(CKM.RSA_AES_KEY_WRAP))
    package static let aesKeyGeneration = MechanismType(UInt(CKM.AES_KEY_GEN))
    package static let aesECB = MechanismType(UInt(CKM.AES_ECB))
    package static let aesCBC = MechanismType(UInt(CKM.AES_CBC))
    package static let aesCBCPad = MechanismType(UInt(CKM.AES_CBC_PAD))
    package static let aesCMAC = MechanismType(UInt(CKM.AES_CMAC))
    package static let des3ECBEncryptData = MechanismType(UInt(CKM.DES3_ECB_ENCRYPT_DATA))
    package static let aesECBEncryptData = MechanismType(UInt(CKM.AES_ECB_ENCRYPT_DATA))
    package static let aesKeyWrap = MechanismType(UInt(CKM.AES_KEY_WRAP))
}

extension MechanismType {
    /// The mechanism of this name, with or without `CKM_`, in either case, with `-` for `_` if one likes; nil for an
    /// unknown name.
    package init?(name: String) {
        let plain = name.uppercased().replacing("-", with: "_")
        let short = plain.hasPrefix("CKM_") ? String(plain.dropFirst(4)) : plain
        guard let number = CKM.names.first(where: { $0.value == short })?.key else { return nil }
        self.init(UInt(number))
    }
}

/// A CKA_ value (PKCS#11 v2.40 appendix B).
package struct AttributeType: RawRepresentable, Hashable, Sendable, CustomStringConvertible {
    package var rawValue: UInt
    /// Wraps a number, known or not.
    package init(rawValue: UInt) { self.rawValue = rawValue }
    /// Wraps a number, known or not.
    package init(_ rawValue: UInt) { self.rawValue = rawValue }
    /// The name and number, such as `CKA_LABEL (0x3)`.
    package var description: String {
        describe(rawValue, name: CKA.name(of: UInt64(rawValue)), vendor: "CKA_VENDOR_DEFINED")
    }
}

/// A CKO_ value (PKCS#11 v2.40 §4.2).
package struct ObjectClass: RawRepresentable, Hashable, Sendable, CustomStringConvertible {
    package var rawValue: UInt
    /// Wraps a number, known or not.
    package init(rawValue: UInt) { self.rawValue = rawValue }
    package static let data = ObjectClass(rawValue: UInt(CKO.DATA))
    package static let certificate = ObjectClass(rawValue: UInt(CKO.CERTIFICATE))
    package static let publicKey = ObjectClass(rawValue: UInt(CKO.PUBLIC_KEY))
    package static let privateKey = ObjectClass(rawValue: UInt(CKO.PRIVATE_KEY))
    package static let secretKey = ObjectClass(rawValue: UInt(CKO.SECRET_KEY))
    /// The name and number, such as `CKO_SECRET_KEY (0x4)`.
    package var description: String {
        describe(rawValue, name: CKO.name(of: UInt64(rawValue)), vendor: "CKO_VENDOR_DEFINED")
    }
}

/// A CKK_ value (PKCS#11 v2.40 appendix B).
package struct KeyType: RawRepresentable, Hashable, Sendable, CustomStringConvertible {
    package var rawValue: UInt
    /// Wraps a number, known or not.
    package init(rawValue: UInt) { self.rawValue = rawValue }
    package static let rsa = KeyType(rawValue: UInt(CKK.RSA))
    package static let ec = KeyType(rawValue: UInt(CKK.EC))
    package static let genericSecret = KeyType(rawValue: UInt(CKK.GENERIC_SECRET))
    /// CKK_DES2: two-key triple DES.
    package static let des2 = KeyType(rawValue: UInt(CKK.DES2))
    /// CKK_DES3: three-key triple DES.
    package static let des3 = KeyType(rawValue: UInt(CKK.DES3))
    package static let aes = KeyType(rawValue: UInt(CKK.AES))
    /// The name and number, such as `CKK_AES (0x1F)`.
    package var description: String {
        describe(rawValue, name: CKK.name(of: UInt64(rawValue)), vendor: "CKK_VENDOR_DEFINED")
    }
}
