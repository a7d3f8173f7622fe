// Signatures, checks of them and random bytes, with keys of the cluster. Data and signatures are hexadecimal, like all
// bytes of this API.

import ClusterModel

extension SignatureMechanism {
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
}

/// The body of POST /v1/keys/sign.
package struct SignData: CheckedBody {
    /// The key's label.
    package var key: String
    @JSONMember<SignatureMechanism> package var mechanism: SignatureMechanism
    /// What is signed.
    @JSONMember<Bytes> package var data: [UInt8]
    @JSONMember<Context?> package var context: [UInt8]?
    /// Whether `revealDerivedKeys` names the caller. Set by the server; not part of the request body.
    package var mayRevealDerivedKeys = false

    package enum CodingKeys: String, CodingKey, CaseIterable { case key, mechanism, data, context }

    package init(key: String, mechanism: SignatureMechanism, data: [UInt8], context: [UInt8]? = nil) {
        self.key = key
        self.mechanism = mechanism
        self.data = data
        self.context = context
    }

    package func validate() throws(ManagementError) {
        guard (1...ManagementLimits.keyLabelBytes).contains(key.utf8.count) else {
            throw ManagementError(.keyUnknown, detail: "No key has a label of that length.")
        }
        guard context == nil || mechanism.takesContext else {
            throw .invalid("\(mechanism.name) takes no context", "Omit the context.")
        }
    }

    package enum Context: HexFormat {
        package static let byteCounts = 0...SignatureMechanism.contextBytes
        package static let malformed = ManagementError.invalid(
            "the context is not valid", "Use at most \(SignatureMechanism.contextBytes) bytes in hexadecimal."
        )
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
    @JSONMember<SignData.Context?> private var context: [UInt8]?
    @JSONMember<Bytes> package var signature: [UInt8]

    package enum CodingKeys: String, CodingKey, CaseIterable { case key, mechanism, data, context, signature }

    package init(_ signed: SignData, signature: [UInt8]) {
        key = signed.key
        mechanism = signed.mechanism
        data = signed.data
        context = signed.context
        self.signature = signature
    }

    package func validate() throws(ManagementError) {
        try signed.validate()
    }

    /// What was signed, and how.
    package var signed: SignData { SignData(key: key, mechanism: mechanism, data: data, context: context) }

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
