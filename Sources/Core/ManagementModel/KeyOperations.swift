// Signatures, checks of them and random bytes, with keys of the cluster. Data and signatures are hexadecimal, like all
// bytes of this API.

import ClusterModel

/// A way to sign. The names are those of PKCS#11 without CKM_.
package struct SignatureMechanism: Hashable, Sendable {
    package var name: String
    /// The CKM_ number.
    package var number: UInt64
    /// For RSA-PSS: the numbers of hash and mask generation, and the salt's length, which is that of the hash.
    package var pss: PSS?

    /// CK_RSA_PKCS_PSS_PARAMS (PKCS#11 v2.40 mechanisms, §2.1.10).
    package struct PSS: Hashable, Sendable {
        /// CKM_ number of the hash.
        package var hash: UInt64
        /// CKG_MGF1_ number.
        package var maskGeneration: UInt64
        /// The salt's length in bytes.
        package var saltBytes: UInt64
    }

    private static func plain(_ name: String, _ number: UInt64) -> Self { Self(name: name, number: number) }
    private static func pss(_ name: String, _ number: UInt64, _ hash: UInt64, _ mask: UInt64, _ salt: UInt64)
        -> Self
    {
        Self(name: name, number: number, pss: PSS(hash: hash, maskGeneration: mask, saltBytes: salt))
    }

    /// All that can be asked for.
    package static let all: [Self] = [
        plain("RSA_PKCS", CKM.RSA_PKCS), plain("SHA224_RSA_PKCS", CKM.SHA224_RSA_PKCS),
        plain("SHA256_RSA_PKCS", CKM.SHA256_RSA_PKCS),
        plain("SHA384_RSA_PKCS", CKM.SHA384_RSA_PKCS), plain("SHA512_RSA_PKCS", CKM.SHA512_RSA_PKCS),
        pss("SHA224_RSA_PKCS_PSS", CKM.SHA224_RSA_PKCS_PSS, CKM.SHA224, CKG.MGF1_SHA224, 28),
        pss("SHA256_RSA_PKCS_PSS", CKM.SHA256_RSA_PKCS_PSS, CKM.SHA256, CKG.MGF1_SHA256, 32),
        pss("SHA384_RSA_PKCS_PSS", CKM.SHA384_RSA_PKCS_PSS, CKM.SHA384, CKG.MGF1_SHA384, 48),
        pss("SHA512_RSA_PKCS_PSS", CKM.SHA512_RSA_PKCS_PSS, CKM.SHA512, CKG.MGF1_SHA512, 64),
        plain("ECDSA", CKM.ECDSA), plain("ECDSA_SHA224", CKM.ECDSA_SHA224),
        plain("ECDSA_SHA256", CKM.ECDSA_SHA256),
        plain("ECDSA_SHA384", CKM.ECDSA_SHA384), plain("ECDSA_SHA512", CKM.ECDSA_SHA512),
        plain("EDDSA", CKM.EDDSA),
        plain("AES_CMAC", CKM.AES_CMAC), plain("DES3_CMAC", CKM.DES3_CMAC),
        plain("SHA256_HMAC", CKM.SHA256_HMAC),
        plain("SHA384_HMAC", CKM.SHA384_HMAC), plain("SHA512_HMAC", CKM.SHA512_HMAC),
    ]

    /// The mechanism of this name, with or without CKM_; throws `invalid-request`.
    package init(named name: String) throws(ManagementError) {
        let plain = name.uppercased().hasPrefix("CKM_") ? String(name.dropFirst(4)) : name
        guard let known = Self.all.first(where: { $0.name == plain.uppercased() }) else {
            throw .invalid(
                "'\(name.quotable)' is not a signature mechanism",
                "Use one of \(Self.all.map(\.name).joined(separator: ", ")).")
        }
        self = known
    }

    /// Whether keys of this CKK_ type sign so.
    package func fits(keyType: UInt64) -> Bool {
        switch name {
        case _ where name.hasPrefix("ECDSA"): keyType == CKK.EC
        case "EDDSA": keyType == CKK.EC_EDWARDS
        case _ where name.contains("RSA"): keyType == CKK.RSA
        case "AES_CMAC": keyType == CKK.AES
        case "DES3_CMAC": keyType == CKK.DES2 || keyType == CKK.DES3
        // A secret of any type, as far as the token wants.
        default: ![CKK.RSA, CKK.EC, CKK.EC_EDWARDS].contains(keyType)
        }
    }

    private init(name: String, number: UInt64, pss: PSS? = nil) {
        self.name = name
        self.number = number
        self.pss = pss
    }
}

/// The body of POST /v1/keys/sign.
package struct SignData: CheckedBody {
    /// The key's label.
    package var key: String
    @JSONMember<SignatureMechanism> package var mechanism: SignatureMechanism
    /// What is signed.
    @JSONMember<Bytes> package var data: [UInt8]
    /// Whether `revealDerivedKeys` names the caller. Set by the server; not part of the request body.
    package var mayRevealDerivedKeys = false

    package enum CodingKeys: String, CodingKey, CaseIterable { case key, mechanism, data }

    package init(key: String, mechanism: SignatureMechanism, data: [UInt8]) {
        self.key = key
        self.mechanism = mechanism
        self.data = data
    }

    package func validate() throws(ManagementError) {
        guard (1...ManagementLimits.keyLabelBytes).contains(key.utf8.count) else {
            throw ManagementError(.keyUnknown, detail: "No key has a label of that length.")
        }
    }

    package enum Bytes: HexFormat {
        package static let malformed = ManagementError.invalid(
            "data is not hexadecimal", "Use two digits for each byte.")
    }
}

/// The answer to POST /v1/keys/sign.
package struct MadeSignature: Hashable, Sendable, Codable {
    /// The key's label.
    package var key: String
    package var mechanism: String
    /// The signature, in lower-case hexadecimal.
    package var signature: String

    package init(key: String, mechanism: String, signature: [UInt8]) {
        self.key = key
        self.mechanism = mechanism
        self.signature = Hex.encode(signature)
    }
}

/// The body of POST /v1/keys/verify.
package struct VerifySignature: CheckedBody {
    private var key: String
    @JSONMember<SignatureMechanism> private var mechanism: SignatureMechanism
    @JSONMember<SignData.Bytes> private var data: [UInt8]
    @JSONMember<Bytes> package var signature: [UInt8]

    package enum CodingKeys: String, CodingKey, CaseIterable { case key, mechanism, data, signature }

    package init(_ signed: SignData, signature: [UInt8]) {
        key = signed.key
        mechanism = signed.mechanism
        data = signed.data
        self.signature = signature
    }

    package func validate() throws(ManagementError) {
        try signed.validate()
    }

    /// What was signed, and how.
    package var signed: SignData { SignData(key: key, mechanism: mechanism, data: data) }

    package enum Bytes: HexFormat {
        package static let malformed = ManagementError.invalid(
            "the signature is not hexadecimal", "Use two digits for each byte.")
    }
}

/// The answer to POST /v1/keys/verify.
package struct CheckedSignature: Hashable, Sendable, Codable {
    /// Whether the signature is right.
    package var valid: Bool
    package init(valid: Bool) { self.valid = valid }
}

/// The body of POST /v1/random.
package struct RandomBytes: CheckedBody {
    /// How many, 1 to `most`.
    package var bytes: Int
    /// The most bytes of one request.
    package static let most = 16_384

    package enum CodingKeys: String, CodingKey, CaseIterable { case bytes }

    package init(bytes: Int) { self.bytes = bytes }

    package func validate() throws(ManagementError) {
        guard (1...Self.most).contains(bytes) else {
            throw .invalid("bytes is out of range", "Request 1 to \(Self.most) bytes at a time.")
        }
    }
}

/// The answer to POST /v1/random.
package struct MadeRandom: Hashable, Sendable, Codable {
    /// The bytes, in lower-case hexadecimal.
    package var random: String
    package init(_ bytes: [UInt8]) { random = Hex.encode(bytes) }
}
