import ClusterModel

// Token hosts check these attributes of cluster keys, and the provider reads them in the templates of session keys.

extension DataFunction {
    /// The attribute that a key needs for it; nil if it uses no key.
    package var permission: UInt64? {
        switch self {
        case .sign: CKA.SIGN
        case .verify: CKA.VERIFY
        case .signRecover: CKA.SIGN_RECOVER
        case .verifyRecover: CKA.VERIFY_RECOVER
        case .encrypt: CKA.ENCRYPT
        case .decrypt: CKA.DECRYPT
        case .digest: nil
        }
    }
}
