import ClusterModel

// What a mechanism's family and parameter imply for comparing its results between HSMs. A vendor's mechanism has no
// family, so its output is not compared.

extension WireMechanism {
    package var family: MechanismFamily? { MechanismTable.row(type)?.family }
    package var properties: MechanismFamily.Properties { (family ?? .unsupported).properties }

    package var generatesDomainParameters: Bool {
        MechanismTable.row(type)?.generatesDomainParameters == true
    }

    package var searchesForPrimes: Bool { MechanismTable.row(type)?.searchesForPrimes == true }

    /// Whether two HSMs can be expected to return the same result. Wrapping counts as encryption.
    package func isComparable(in function: DataFunction) -> Bool {
        let properties = properties
        switch properties.functions {
        case .mac, .encryption, .wrapping: break
        // Signatures are verified with the public key instead.
        case .encryptionAndSignature: guard function == .encrypt || function == .decrypt else { return false }
        case .signature, .noFunction, .generation, .derivation, .digest: return false
        }
        return switch properties.determinism {
        case .deterministic, .tokenDependent:
            properties.iv != .nonce || function == .decrypt || function == .verify || !letsHSMChooseNonce
        // Some tokens hide invalid PKCS #1 v1.5 padding by returning arbitrary data, which a comparison would reveal.
        case .randomized:
            function == .decrypt && properties.functions.encrypts && properties.padding != .pkcs1
        case .exceptTruncation: false
        }
    }

    /// Whether an HSM could use an IV of its own although the parameter does not ask for that.
    package func mayBeRandomized(in function: DataFunction) -> Bool {
        guard function == .encrypt || function == .sign else { return false }
        return switch properties.iv {
        case .nonce, .predefined: true
        case .required: function == .encrypt && layout?.ignoresOthers == false
        case .noIV, .nonstandard: false
        }
    }

    /// Whether a correct HSM can call input of the right length invalid.
    package func validatesInput(in function: DataFunction) -> Bool {
        guard function == .decrypt else { return function.valueForBadInput != nil }
        return family != .cipher && family != .ambiguousCipher && family != .rawRSA
    }

    /// Whether decryption removes padding. Some tokens return arbitrary data for invalid padding.
    var isPadded: Bool {
        let properties = properties
        return properties.functions.encrypts && properties.padding != .unpadded
    }

    /// Whether correct tokens may read the mechanism or this parameter differently. Their results are still compared,
    /// but an application must not be able to have one make of HSM outvoted by another.
    var isAmbiguous: Bool {
        let properties = properties
        guard properties.determinism != .tokenDependent else { return true }
        return switch properties.iv {
        case .nonstandard: parameter != .none && layout?.ignoresOthers == true
        case .predefined: parameter != .none
        // Tokens have different defaults for a missing IV.
        case .required: parameter == .none && layout?.ignoresOthers == false
        // Tokens differ in which of the two lengths they use.
        case .nonce: gcmIV.map { $0.statedBits != $0.bits } ?? false
        case .noIV: false
        }
    }

    /// The mechanism of `Operation.fingerprint`. Token hosts of all releases must choose the same one.
    package static func fingerprint(ofKeyType type: UInt64?) -> WireMechanism {
        switch type {
        case CKK.AES: WireMechanism(CKM.AES_ECB)
        case CKK.DES2, CKK.DES3: WireMechanism(CKM.DES3_ECB)
        default: WireMechanism(CKM.SHA256_HMAC)
        }
    }

    private var layout: ParameterLayout? { MechanismTable.row(type)?.layout }

    /// The length of the IV in CK_GCM_PARAMS, and the value of ulIvBits.
    private var gcmIV: (bits: UInt64, statedBits: UInt64)? {
        guard let values, values.encoding == .gcm, let iv = values.strings.first,
            let stated = values.numbers.first
        else { return nil }
        return (UInt64(iv.count) * 8, stated)
    }

    /// An HSM either writes its nonce to the parameter or appends it to the output. Luna does the latter if the IV is
    /// empty, and from firmware 7.9.3 replaces the last ulIvBits bits of an IV that is longer than that.
    private var letsHSMChooseNonce: Bool {
        if returnsOutputs, layout?.hasOutputs == true { return true }
        if values?.strings.first?.isEmpty == true { return true }
        guard let (bits, stated) = gcmIV else { return false }
        // Many applications leave ulIvBits zero or uninitialized, or set it to the length in bytes.
        return stated > 0 && stated < bits && stated != bits / 8
    }
}
