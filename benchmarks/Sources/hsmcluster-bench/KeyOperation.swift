// What an application asks of an HSM, as benchmarks name it: a mechanism, the key that it needs, and one call (or what
// an application has to call for one result).

import ArgumentParser
import PKCS11

/// One kind of operation that can be measured on any PKCS#11 module.
enum KeyOperation: String, ExpressibleByArgument, CaseIterable, Codable {
    case rsa2048 = "rsa-2048"
    case rsa3072 = "rsa-3072"
    case rsa4096 = "rsa-4096"
    case p256 = "ecdsa-p256"
    case p384 = "ecdsa-p384"
    case ed25519
    case hmac = "hmac-sha256"
    case cmac = "aes-cmac"
    case cbc = "aes-cbc"
    case ecb = "aes-ecb"
    case derive
    /// Opens a session, derives a card's key, encrypts a challenge with it, destroys it and closes the session.
    case card
    case generateAES = "generate-aes"
    case generateEC = "generate-p256"
    case random

    /// What the operation needs: how a key for it is made. Nil for none.
    enum KeyKind: Hashable {
        case rsa(bits: UInt)
        case curve(parameters: [UInt8], isEdwards: Bool)
        case aes
        case generic
    }

    var keyKind: KeyKind? {
        switch self {
        case .rsa2048: .rsa(bits: 2_048)
        case .rsa3072: .rsa(bits: 3_072)
        case .rsa4096: .rsa(bits: 4_096)
        case .p256: .curve(parameters: Self.curveP256, isEdwards: false)
        case .p384: .curve(parameters: Self.curveP384, isEdwards: false)
        case .ed25519: .curve(parameters: Self.curveEd25519, isEdwards: true)
        case .hmac: .generic
        case .cmac, .cbc, .ecb, .derive, .card: .aes
        case .generateAES, .generateEC, .random: nil
        }
    }

    /// CKA_LABEL of the key, unless the user names another one.
    var keyLabel: String {
        switch keyKind {
        case .aes: "bench-aes"
        default: "bench-\(rawValue)"
        }
    }

    /// The class of the object that does the work.
    var keyClass: ObjectClass {
        switch keyKind {
        case .rsa, .curve: .privateKey
        default: .secretKey
        }
    }

    /// CKA_KEY_TYPE.
    var keyType: UInt64 {
        switch keyKind {
        case .rsa: 0x00
        case .curve(_, let isEdwards): isEdwards ? 0x40 : 0x03
        case .generic: 0x10
        case .aes, nil: 0x1F
        }
    }

    /// All CKM_ numbers that occur here, in ascending order.
    static let mechanisms: [UInt64] = [
        0x0001, 0x0251, 0x1040, 0x1041, 0x1055, 0x1057, 0x1080, 0x1081, 0x1082, 0x108A, 0x1104,
    ]

    /// Whether the same input gives the same output, so that every result can be compared with the first one.
    var isDeterministic: Bool {
        switch self {
        case .p256, .p384, .generateAES, .generateEC, .random: false
        default: true
        }
    }

    /// DER of the named curves (RFC 5480 §2.1.1.1), and of Ed25519 as PrintableString (PKCS#11 v3.0 §2.3.5).
    private static let curveP256: [UInt8] = [
        0x06, 0x08, 0x2A, 0x86, 0x48, 0xCE, 0x3D, 0x03, 0x01, 0x07,
    ]
    private static let curveP384: [UInt8] = [0x06, 0x05, 0x2B, 0x81, 0x04, 0x00, 0x22]
    private static let curveEd25519: [UInt8] = [0x13, 0x0C] + Array("edwards25519".utf8)

    /// One block, and DigestInfo (RFC 8017 §9.2) of a digest that is all ones.
    /// The fault module recognizes the block (InstantSignatures.h).
    static let block = [UInt8](repeating: 0x5A, count: 16)
    private static let digest = [UInt8](repeating: 0xA5, count: 32)
    private static let digestInfo: [UInt8] =
        [
            0x30, 0x31, 0x30, 0x0D, 0x06, 0x09, 0x60, 0x86, 0x48, 0x01, 0x65, 0x03, 0x04, 0x02, 0x01, 0x05,
            0x00, 0x04, 0x20,
        ] + digest

    /// The template of a derived key whose value is read, as a personalization system does for a card.
    private static let cardKey = Template {
        $0[.objectClass] = .secretKey
        $0[.keyType] = .aes
        $0[.valueLength] = 16
        $0[.sensitive] = false
        $0[.extractable] = true
    }
    private static let challengeKey: Template = Template {
        $0[.objectClass] = .secretKey
        $0[.keyType] = .aes
        $0[.valueLength] = 16
        $0[.token] = false
        $0[.sensitive] = true
        $0[.encrypt] = true
    }
    private static let sessionKey = Template {
        $0[.objectClass] = .secretKey
        $0[.keyType] = .aes
        $0[.valueLength] = 32
        $0[.token] = false
        $0[.encrypt] = true
    }

    /// Carries it out once.
    /// - Returns: The result, to be compared; empty where there is none.
    func perform(_ session: inout Session, _ key: ObjectHandle?) throws(PKCS11Error) -> [UInt8] {
        switch self {
        case .generateAES:
            let made = try session.generateKey(.aesKeyGeneration, template: Self.sessionKey)
            try session.destroyObject(made)
            return []
        case .generateEC:
            let pair = try session.generateKeyPair(
                .ecKeyPairGeneration,
                publicTemplate: Template {
                    $0[.ecParameters] = Self.curveP256
                    $0[.token] = false
                },
                privateTemplate: Template {
                    $0[.sign] = true
                    $0[.token] = false
                })
            try session.destroyObject(pair.publicKey)
            try session.destroyObject(pair.privateKey)
            return []
        case .random: return try session.randomBytes(32)
        default: break
        }
        guard let key else { throw PKCS11Error(.findObjects, .keyHandleInvalid) }
        switch self {
        case .rsa2048, .rsa3072, .rsa4096:
            return try session.sign(Self.digestInfo, with: key, using: .rsaPKCS)
        case .p256, .p384: return try session.sign(Self.digest, with: key, using: .ecdsa)
        case .ed25519:
            return try session.sign(Self.digest, with: key, using: Mechanism(MechanismType(0x1057)))
        case .hmac: return try session.sign(Self.block, with: key, using: Mechanism(MechanismType(0x251)))
        case .cmac: return try session.sign(Self.block, with: key, using: .aesCMAC)
        case .cbc:
            return try session.encrypt(
                Self.block, with: key, using: .aesCBC(initializationVector: Self.digest.dropLast(16)))
        case .ecb: return try session.encrypt(Self.block, with: key, using: .aesECB)
        case .card:
            var own: Session = try session.token.openSession(readWrite: false)
            let made: ObjectHandle = try own.deriveKey(
                from: key, using: .aesECBEncryptData(Self.block), template: Self.challengeKey)
            let response: [UInt8] = try own.encrypt(Self.block, with: made, using: .aesECB)
            try own.destroyObject(made)
            return response
        default:
            let made = try session.deriveKey(
                from: key, using: .aesECBEncryptData(Self.block), template: Self.cardKey)
            let value = try session.attributes(of: made, [AttributeKey<[UInt8]>.value.type])
            try session.destroyObject(made)
            return value[.value] ?? []
        }
    }
}

/// What threads do in turn: operations with how often each comes.
struct OperationMix: ExpressibleByArgument, CustomStringConvertible {
    var steps: [KeyOperation]
    let description: String

    /// A day in which cards are issued: for each card its key is derived, four messages to it get a MAC, and its
    /// certificate is signed.
    static let issuing = "issuing"

    init?(argument: String) {
        let text = argument == Self.issuing ? "derive:1,aes-cmac:4,rsa-2048:1" : argument
        steps = []
        for part in text.split(separator: ",") {
            let pair = part.split(separator: ":", maxSplits: 1)
            guard let name = pair.first, let operation = KeyOperation(rawValue: String(name)),
                let count = pair.count == 2 ? Int(pair[1]) : 1, (1...100).contains(count)
            else { return nil }
            steps += Array(repeating: operation, count: count)
        }
        guard !steps.isEmpty else { return nil }
        description = argument
    }

    /// Each operation once.
    var kinds: [KeyOperation] { KeyOperation.allCases.filter(steps.contains) }
}
