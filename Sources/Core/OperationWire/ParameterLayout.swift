// The provider uses this table to read a CK_MECHANISM. The token host uses it to reject a parameter of any other form,
// because the module would interpret bytes chosen by the client as object handles or pointers, or read beyond their
// end. The entries follow the mechanism chapters of PKCS#11 v2.40 and v3.1.

/// The memory layout of a mechanism parameter.
package enum ParameterLayout: Hashable, Sendable {
    /// Bytes without a structure, of one of these lengths.
    case plain(ClosedRange<Int>)
    /// This many CK_ULONG values.
    case numbers(Int)
    /// CK_AES_CTR_PARAMS.
    case counter
    case pss, oaep, gcm, ccm, stringData, cbcData(ivBytes: Int), ecdh, object, rsaAESKeyWrap, counterKDF
    /// A 12-byte IV (v2.40) or CK_GCM_PARAMS (v3.0 and later). The module receives the form that the application chose.
    case gmac
    /// CK_EDDSA_PARAMS, passed as the prehash flag followed by the context.
    case edDSA

    package static let gmacIVBytes = 12

    package init?(_ type: UInt64) {
        switch type {
        case 0x0009: self = .oaep
        case 0x1087: self = .gcm
        case 0x1088: self = .ccm
        case 0x108E: self = .gmac
        case 0x1100, 0x1102, 0x1104, 0x362, 0x363, 0x364: self = .stringData
        case 0x1101, 0x1103: self = .cbcData(ivBytes: 8)
        case 0x1105: self = .cbcData(ivBytes: 16)
        case 0x1050, 0x1051: self = .ecdh
        case 0x360: self = .object
        case 0x1054: self = .rsaAESKeyWrap
        case 0x1057: self = .edDSA
        case 0x3AC: self = .counterKDF
        case 0x1086: self = .counter
        case 0x000D, 0x000E, 0x0043...0x0045, 0x0047, 0x0063...0x0065, 0x0067: self = .pss
        // CK_MAC_GENERAL_PARAMS and CK_EXTRACT_PARAMS.
        case 0x004A, 0x004E, 0x0052, 0x0124, 0x0135, 0x0137, 0x0202, 0x0212, 0x0222, 0x0232, 0x0242, 0x0252,
            0x0257, 0x0262, 0x0272, 0x02B2, 0x02B7, 0x02C2, 0x02D2, 0x0365, 0x0554, 0x0564, 0x0654, 0x1084,
            0x108B:
            self = .numbers(1)
        // The same for CDMF, CAST and IDEA, and CK_RC2_PARAMS.
        case 0x0144, 0x0304, 0x0314, 0x0324, 0x0344, 0x0101, 0x0103: self = .numbers(1)
        // CK_RC2_MAC_GENERAL_PARAMS, CK_RC5_PARAMS and CK_RC5_MAC_GENERAL_PARAMS.
        case 0x0104, 0x0331, 0x0333: self = .numbers(2)
        case 0x0334: self = .numbers(3)
        // The other party's Diffie-Hellman value: up to 16,384 bits and a leading zero.
        case 0x0021: self = .plain(1...2_049)
        // The IV of DES and triple DES, and the initial value of AES key wrap.
        case 0x0122, 0x0125, 0x0133, 0x0136, 0x0150...0x0153, 0x2109, 0x210C: self = .plain(8...8)
        // The IV of Camellia, ARIA, SEED and AES, and the tweak of XTS.
        case 0x0552, 0x0555, 0x0562, 0x0565, 0x0652, 0x0655, 0x1071, 0x1082, 0x1085, 0x1089, 0x2104...0x2108:
            self = .plain(16...16)
        // CKM_AES_KEY_WRAP_PAD means RFC 5649 to some tokens and RFC 3394 with padding to others.
        case 0x210A: self = .plain(4...8)
        case 0x210B: self = .plain(4...4)
        // These take no parameter, but applications pass an IV, which some tokens ignore and others use for a MAC.
        case 0x0046, 0x0123, 0x0132, 0x0134, 0x0138, 0x0553, 0x0563, 0x0653, 0x1081, 0x1083, 0x108A, 0x1090:
            self = .plain(1...16)
        default: return nil
        }
    }
}

extension WireMechanism {
    /// Whether the parameter has the layout that the mechanism defines.
    package var hasExpectedLayout: Bool {
        switch (parameter, ParameterLayout(type)) {
        // Some tokens have defaults for these. For the others, NSS would follow the null pointer.
        case (.none, nil), (.none, .plain?), (.none, .pss?), (.none, .edDSA?): true
        case (.oaep, .oaep?), (.gcm, .gcm?), (.gcm, .gmac?), (.ccm, .ccm?),
            (.stringData, .stringData?),
            (.ecdh1, .ecdh?), (.object, .object?), (.rsaAESKeyWrap, .rsaAESKeyWrap?):
            true
        case (.bytes(let bytes), .plain(let lengths)?): lengths.contains(bytes.count)
        case (.bytes(let bytes), .numbers(let count)?): bytes.count == 8 * count
        case (.bytes(let bytes), .pss?): bytes.count == 3 * 8
        case (.bytes(let bytes), .counter?): bytes.count == 8 + 16
        case (.bytes(let bytes), .gmac?): bytes.count == ParameterLayout.gmacIVBytes
        case (.bytes(let bytes), .edDSA?): (1...256).contains(bytes.count)
        case (.cbcEncryptData(let iv, _), .cbcData(let ivBytes)?): iv.count == ivBytes
        case (.counterKDF(_, let parts), .counterKDF?): parts.allSatisfy(\.hasExpectedLayout)
        default: false
        }
    }
}

extension WireMechanism.DerivationPart {
    /// The data types of PKCS#11 v3.0. Later and vendor-defined types can contain key handles.
    fileprivate var hasExpectedLayout: Bool {
        switch type {
        // CK_SP800_108_COUNTER_FORMAT, CK_SP800_108_DKM_LENGTH_FORMAT and a byte array.
        case 1, 2: value.count == 16
        case 3: value.count == 24
        case 4: true
        default: false
        }
    }
}
