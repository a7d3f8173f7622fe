// The provider uses this table to read a CK_MECHANISM. The token host uses it to reject a parameter of any other form,
// because the module would interpret bytes chosen by the client as object handles or pointers.

/// The memory layout of a mechanism parameter.
package enum ParameterLayout {
    case plain, numbers, counter, oaep, gcm, ccm, stringData, cbcData(ivBytes: Int), ecdh, object,
        rsaAESKeyWrap,
        counterKDF
    /// CK_EDDSA_PARAMS, passed as the prehash flag followed by the context.
    case edDSA

    package init?(_ type: UInt64) {
        switch type {
        case 0x0009: self = .oaep
        case 0x1087: self = .gcm
        case 0x1088: self = .ccm
        case 0x1100, 0x1102, 0x1104, 0x362, 0x363, 0x364: self = .stringData
        case 0x1101, 0x1103: self = .cbcData(ivBytes: 8)
        case 0x1105: self = .cbcData(ivBytes: 16)
        case 0x1050, 0x1051: self = .ecdh
        case 0x360: self = .object
        case 0x1054: self = .rsaAESKeyWrap
        case 0x1057: self = .edDSA
        case 0x3AC: self = .counterKDF
        case 0x1086: self = .counter
        // PSS; HMACs and MACs of a given length; key extraction.
        case 0x000D, 0x000E, 0x0043...0x0045, 0x0047, 0x004A, 0x004E, 0x0052, 0x0063, 0x0064, 0x0067, 0x0124,
            0x0135,
            0x0137, 0x0202, 0x0212, 0x0222, 0x0232, 0x0242, 0x0252, 0x0257, 0x0262, 0x0272, 0x02B2, 0x02B7,
            0x02C2,
            0x02D2, 0x0365, 0x0554, 0x0564, 0x0654, 0x1084, 0x108B:
            self = .numbers
        // The other side's public value; DES, AES and others with a vector.
        case 0x0021, 0x0046, 0x0122...0x0125, 0x0132...0x0139, 0x0150...0x0153, 0x552...0x555, 0x562...0x565,
            0x652...0x655, 0x1071, 0x1081...0x1085, 0x1089...0x108A, 0x108E, 0x1090, 0x2104...0x210C:
            self = .plain
        default: return nil
        }
    }
}

extension WireMechanism {
    /// Whether the parameter is absent or has the layout that the mechanism defines.
    package var hasExpectedLayout: Bool {
        switch (parameter, ParameterLayout(type)) {
        case (.none, _), (.bytes, .plain?), (.bytes, .numbers?), (.bytes, .counter?), (.oaep, .oaep?),
            (.gcm, .gcm?), (.ccm, .ccm?), (.stringData, .stringData?), (.ecdh1, .ecdh?), (.object, .object?),
            (.rsaAESKeyWrap, .rsaAESKeyWrap?):
            true
        case (.bytes(let bytes), .edDSA?): (1...256).contains(bytes.count)
        case (.cbcEncryptData(let iv, _), .cbcData(let ivBytes)?): iv.count == ivBytes
        // The data types of PKCS#11 v3.0. Later and vendor-defined types can contain key handles.
        case (.counterKDF(_, let parts), .counterKDF?): parts.allSatisfy { (1...4).contains($0.type) }
        default: false
        }
    }
}
