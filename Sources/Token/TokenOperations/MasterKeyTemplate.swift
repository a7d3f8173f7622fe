// What a master key object is like on the token. Every permission is written down, also those it lacks: defaults
// differ between modules (SoftHSM permits encryption unless told otherwise).

import ClusterModel
import PKCS11

extension KeyAlgorithm {
    /// CKA_KEY_TYPE.
    var keyType: KeyType {
        switch self {
        case .aes128, .aes192, .aes256: .aes
        case .desEDE2: .des2
        case .desEDE3: .des3
        }
    }

    /// What generates such a key.
    var generation: Mechanism {
        switch self {
        case .aes128, .aes192, .aes256: .aesKeyGeneration
        case .desEDE2: .des2KeyGeneration
        case .desEDE3: .des3KeyGeneration
        }
    }

    /// The cipher on single blocks.
    var codebook: Mechanism { isTripleDES ? .des3ECB : .aesECB }

    /// CMAC with the cipher.
    var cmac: Mechanism { isTripleDES ? .des3CMAC : .aesCMAC }

    /// Derivation of a key from the encryption of `data`.
    func derivation(data: [UInt8]) -> Mechanism {
        isTripleDES ? .des3ECBEncryptData(data) : .aesECBEncryptData(data)
    }
}

extension KeyUsage {
    /// Every CKA_ permission with whether it is given.
    var permissions: [(AttributeKey<Bool>, isGiven: Bool)] {
        Self.attributes.flatMap { use, types in
            types.map { (AttributeKey(AttributeType(rawValue: UInt($0))), contains(use)) }
        }
    }
}

extension KeySpecification {
    /// The object to be made. `isTokenObject` false makes the same key for this session only.
    func template(isTokenObject: Bool = true) -> Template {
        Template {
            $0[.objectClass] = .secretKey
            $0[.keyType] = algorithm.keyType
            $0[.token] = isTokenObject
            $0[.private] = true
            $0[.label] = label
            $0[.id] = identity
            $0[.sensitive] = true
            $0[.extractable] = isExtractable
            for (permission, isGiven) in usage.permissions { $0[permission] = isGiven }
            if isSealed == true { $0.seal() }
            // CKA_EXTRACTABLE can be taken back later only on an object that may be modified at all. This comes last:
            // SoftHSM, unwrapping, refuses whatever follows a false CKA_MODIFIABLE.
            $0[.modifiable] = isExtractable || isRenamable == true || !isTokenObject
        }
    }
}
