import ClusterModel
import PKCS11

// Trials never use an application's parameter, which may be invalid or secret. These values are valid by the standard.

extension Mechanism {
    /// A mechanism for secret keys with a typical parameter. Nil if no such value is known.
    /// - Parameters:
    ///   - data: 32 bytes.
    ///   - key: The key of the call, which also serves as the second key of a parameter.
    init?(sampleOf number: UInt64, data: [UInt8], key: ObjectHandle, keyType: UInt64) {
        let type: MechanismType = MechanismType(UInt(number))
        guard let row = MechanismTable.row(number) else {
            self.init(type)
            return
        }
        guard let layout = row.layout else { return nil }
        if layout.fields.isEmpty {
            let needsVector: Bool = row.family.properties.iv == .required && !layout.ignoresOthers
            self.init(type, parameter: Array(data.prefix(needsVector ? layout.plain?.lowerBound ?? 0 : 0)))
            return
        }
        guard let fields = Self.sample(of: layout, data, key, keyType) else { return nil }
        self.init(type, structure: fields)
    }

    private static func sample(
        of layout: ParameterLayout, _ data: [UInt8], _ key: ObjectHandle, _ keyType: UInt64
    ) -> [ParameterField]? {
        func string(_ count: Int) -> [ParameterField] {
            [.pointer(Array(data.prefix(count))), .number(UInt(count))]
        }
        func bytes(_ values: UInt8...) -> ParameterField {
            .inline(values + [UInt8](repeating: 0, count: 8 - values.count))
        }
        // The parts are the iteration variable and a label.
        func kdf(hasCounter: Bool) -> [ParameterField] {
            let prf: UInt64 =
                keyType == CKK.AES
                ? CKM.AES_CMAC : keyType == CKK.GENERIC_SECRET ? CKM.SHA256_HMAC : CKM.DES3_CMAC
            let iteration: [ParameterField] =
                hasCounter ? [.structure([bytes(0), .number(32)]), .number(16)] : string(0)
            return [
                .number(UInt(prf)), .number(2),
                .structure([.number(1)] + iteration + [.number(4)] + string(16)),
            ]
        }
        let noFurtherKeys: [ParameterField] = [.number(0), .pointer([])]
        switch layout {
        // The length of a MAC, or the position of a bit.
        case .numbers(1): return [.number(8)]
        case .counter: return [.number(32), .inline(Array(data.prefix(12)) + [0, 0, 0, 1])]
        case .gcm, .gmac: return string(12) + [.number(96)] + string(0) + [.number(128)]
        case .ccm: return [.number(UInt(data.count))] + string(12) + string(0) + [.number(16)]
        case .key: return [.object(key)]
        case .stringData: return string(data.count)
        case .cbcData(ivBytes: 8): return [.inline(Array(data.prefix(8)))] + string(data.count)
        case .cbcData(ivBytes: 16): return [.inline(Array(data.prefix(16)))] + string(data.count)
        case .counterKDF: return kdf(hasCounter: true) + noFurtherKeys
        case .doublePipelineKDF: return kdf(hasCounter: false) + noFurtherKeys
        case .feedbackKDF: return kdf(hasCounter: false) + string(16).reversed() + noFurtherKeys
        // Extracts and expands without a salt.
        case .hkdf:
            return [bytes(1, 1), .number(MechanismType.sha256.rawValue), .number(1)] + string(0) + [
                .number(0)
            ] + string(16)
        default: return nil
        }
    }
}
