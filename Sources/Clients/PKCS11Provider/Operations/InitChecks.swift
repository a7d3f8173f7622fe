internal import CCryptoki
internal import ClusterModel
internal import OperationWire
internal import Synchronization

// A token reports an unsuitable key or mechanism from C_SignInit and the like. The provider normally sends the
// initialization together with the data, to save a round trip. If the arguments look unsuitable, it initializes on an
// HSM at once instead. The HSM decides, because tokens differ: some accept an AES key for HMAC, or a short one.

/// What is known of an initialization without asking an HSM.
struct InitArguments: Equatable {
    var function: DataFunction
    var mechanism: UInt64
    /// Nil for a parameter structure.
    var parameterBytes: Int?
    var keyClass: UInt64?
    var keyType: UInt64?
    var keyBytes: UInt64?
    var isPermitted = true

    /// False if a token is likely to reject them (PKCS#11 v2.40 current mechanisms).
    var looksSuitable: Bool {
        guard isPermitted else { return false }
        guard let rule = MechanismRule(mechanism) else { return true }
        if let keyType, !rule.keyTypes.contains(keyType) { return false }
        if let keyBytes, keyBytes < rule.minimumKeyBytes { return false }
        if let wanted = rule.parameterBytes, parameterBytes != wanted { return false }
        return switch function {
        case .digest: rule.purpose == .digest
        case .encrypt: rule.encrypts && keyClass != UInt64(CKO_PRIVATE_KEY)
        case .decrypt: rule.encrypts && keyClass != UInt64(CKO_PUBLIC_KEY)
        case .sign: rule.signs && keyClass != UInt64(CKO_PUBLIC_KEY)
        case .verify: rule.signs && keyClass != UInt64(CKO_PRIVATE_KEY)
        case .signRecover, .verifyRecover: true
        }
    }
}

/// What a standard mechanism does and requires.
private struct MechanismRule {
    enum Purpose { case cipher, signature, cipherAndSignature, digest }

    let purpose: Purpose
    let keyTypes: ClosedRange<UInt64>
    var minimumKeyBytes: UInt64 = 0
    var parameterBytes: Int?

    var encrypts: Bool { purpose == .cipher || purpose == .cipherAndSignature }
    var signs: Bool { purpose == .signature || purpose == .cipherAndSignature }
}

extension MechanismRule {
    init?(_ mechanism: UInt64) {
        func only(_ type: CK_KEY_TYPE) -> ClosedRange<UInt64> { UInt64(type)...UInt64(type) }
        func hmac(_ bytes: UInt64) -> Self {
            Self(purpose: .signature, keyTypes: only(CKK_GENERIC_SECRET), minimumKeyBytes: bytes)
        }
        let tripleDES = UInt64(CKK_DES2)...UInt64(CKK_DES3)
        switch CK_MECHANISM_TYPE(clamping: mechanism) {
        case CKM_RSA_PKCS, CKM_RSA_X_509: self.init(purpose: .cipherAndSignature, keyTypes: only(CKK_RSA))
        case CKM_RSA_PKCS_OAEP: self.init(purpose: .cipher, keyTypes: only(CKK_RSA))
        case CKM_SHA1_RSA_PKCS, CKM_RSA_PKCS_PSS, CKM_SHA1_RSA_PKCS_PSS,
            CKM_SHA256_RSA_PKCS...CKM_SHA224_RSA_PKCS_PSS:
            self.init(purpose: .signature, keyTypes: only(CKK_RSA))
        case CKM_ECDSA...CKM_ECDSA_SHA512: self.init(purpose: .signature, keyTypes: only(CKK_EC))
        case CK_MECHANISM_TYPE(CKM.ML_DSA): self.init(purpose: .signature, keyTypes: CKK.ML_DSA...CKK.ML_DSA)
        case CKM_AES_ECB, CKM_AES_CTR, CKM_AES_GCM, CKM_AES_CCM:
            self.init(purpose: .cipher, keyTypes: only(CKK_AES))
        case CKM_AES_CBC, CKM_AES_CBC_PAD:
            self.init(purpose: .cipher, keyTypes: only(CKK_AES), parameterBytes: 16)
        case CKM_AES_MAC, CKM_AES_CMAC: self.init(purpose: .signature, keyTypes: only(CKK_AES))
        case CKM_DES3_ECB: self.init(purpose: .cipher, keyTypes: tripleDES)
        case CKM_DES3_CBC, CKM_DES3_CBC_PAD:
            self.init(purpose: .cipher, keyTypes: tripleDES, parameterBytes: 8)
        case CKM_DES3_MAC, CKM_DES3_CMAC: self.init(purpose: .signature, keyTypes: tripleDES)
        case CKM_DES_ECB: self.init(purpose: .cipher, keyTypes: only(CKK_DES))
        case CKM_DES_CBC, CKM_DES_CBC_PAD:
            self.init(purpose: .cipher, keyTypes: only(CKK_DES), parameterBytes: 8)
        case CKM_MD5_HMAC: self = hmac(16)
        case CKM_SHA_1_HMAC: self = hmac(20)
        case CKM_SHA224_HMAC: self = hmac(28)
        case CKM_SHA256_HMAC: self = hmac(32)
        case CKM_SHA384_HMAC: self = hmac(48)
        case CKM_SHA512_HMAC: self = hmac(64)
        case CKM_MD5, CKM_SHA_1, CKM_SHA224, CKM_SHA256, CKM_SHA384, CKM_SHA512:
            self.init(purpose: .digest, keyTypes: 0...UInt64.max)
        default: return nil
        }
    }
}

extension Library {
    /// Throws the HSM's error for an initialization that looks unsuitable and is.
    func checkInit(
        _ operation: ActiveOperation, _ state: inout SessionState, _ session: Session, in view: DirectoryView
    ) throws(Refusal) {
        // These have no multi-part form, so a token host cannot initialize them without data.
        guard operation.function != .signRecover, operation.function != .verifyRecover else { return }
        // The token host would need the context-specific login, which follows the initialization.
        guard !operation.lacksLogin else { return }
        let arguments = initArguments(of: operation, in: view)
        guard !arguments.looksSuitable, arguments != state.acceptedInit else { return }
        try tryInitialization(of: operation, &state, session)
        if arguments.keyBytes != 0 { state.acceptedInit = arguments }
    }

    func initArguments(of operation: ActiveOperation, in view: DirectoryView) -> InitArguments {
        let mechanism = operation.mechanism.mechanism
        var arguments = InitArguments(function: operation.function, mechanism: mechanism.type)
        if case .bytes(let bytes) = mechanism.parameter { arguments.parameterBytes = bytes.count }
        var allowed: [UInt8]?
        switch operation.key {
        case nil: break
        case .token(let number):
            guard let key = view.key(number: number) else { break }
            (arguments.keyClass, arguments.keyType) = (key.objectClass, key.keyType)
            allowed = key.attributes.first { $0.type == UInt64(CKA_ALLOWED_MECHANISMS) }?.value
            if key.objectClass == UInt64(CKO_SECRET_KEY), key.length > 0 { arguments.keyBytes = key.length }
        case .session(let object):
            arguments.keyClass = object.requested { $0.number(CKA_CLASS) }
            arguments.keyType = object.requested { $0.number(CKA_KEY_TYPE) }
            allowed = object.requested { $0.bytes(CKA_ALLOWED_MECHANISMS) }
            // The length of an unwrapped key is unknown, so it counts as too short.
            arguments.keyBytes =
                object.requested { $0.number(CKA_VALUE_LEN) ?? $0.bytes(CKA_VALUE).map { UInt64($0.count) } }
                ?? 0
            if let use = operation.function.keyAttribute {
                arguments.isPermitted = object.requested { $0.bool(use) } ?? true
            }
        }
        if let allowed, !allowed.isEmpty {
            let wanted = ulongBytes(mechanism.type)
            let starts = stride(from: 0, to: allowed.count, by: wanted.count)
            if !starts.contains(where: { allowed[$0...].starts(with: wanted) }) {
                arguments.isPermitted = false
            }
        }
        return arguments
    }
}

extension SessionObject {
    /// Reads from the template of this object, or of the object that it is a copy of.
    func requested<Value>(_ read: ([WireAttribute]) -> Value?) -> Value? {
        let recipe = recipe.withLock { $0 }
        if let value = read(recipe.template) { return value }
        guard case .copy(.session(let original), _) = recipe else { return nil }
        return original.requested(read)
    }
}

extension DataFunction {
    fileprivate var keyAttribute: CK_ATTRIBUTE_TYPE? {
        switch self {
        case .sign: CKA_SIGN
        case .verify: CKA_VERIFY
        case .encrypt: CKA_ENCRYPT
        case .decrypt: CKA_DECRYPT
        case .digest, .signRecover, .verifyRecover: nil
        }
    }
}
