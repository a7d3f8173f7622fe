import ClusterModel

// The names of key types and uses in the API, and the PKCS#11 templates that they stand for.

package enum ApplicationKeyType: String, Sendable, Codable, CaseIterable {
    case aes128, aes192, aes256, generic256, generic512, rsa2048, rsa3072, rsa4096, p256, p384, p521, ed25519,
        ed448

    package var kind: ApplicationKey.Kind {
        switch self {
        case .aes128, .aes192, .aes256: .aes
        case .generic256, .generic512: .genericSecret
        case .rsa2048, .rsa3072, .rsa4096: .rsa
        case .p256, .p384, .p521: .ec
        case .ed25519, .ed448: .edwards
        }
    }

    /// The DER encoding of the curve's object identifier (RFC 5480, RFC 8410).
    package var curve: [UInt8]? {
        switch self {
        case .p256: [6, 8, 0x2A, 0x86, 0x48, 0xCE, 0x3D, 3, 1, 7]
        case .p384: [6, 5, 0x2B, 0x81, 4, 0, 0x22]
        case .p521: [6, 5, 0x2B, 0x81, 4, 0, 0x23]
        case .ed25519: [6, 3, 0x2B, 0x65, 0x70]
        case .ed448: [6, 3, 0x2B, 0x65, 0x71]
        default: nil
        }
    }

    /// Reads CKA_EC_PARAMS, which can also hold the name of an Edwards curve.
    package init?(curve: [UInt8]) {
        let named: [String: Self] = ["edwards25519": .ed25519, "edwards448": .ed448]
        guard
            let type = Self.allCases.first(where: { $0.curve == curve })
                ?? named[String(decoding: curve.dropFirst(2), as: UTF8.self)]
        else { return nil }
        self = type
    }

    fileprivate var size: ObjectAttribute {
        if let curve { return ObjectAttribute(CKA.EC_PARAMS, curve) }
        let bits = UInt64(rawValue.drop { !$0.isNumber }) ?? 0
        return kind == .rsa
            ? ObjectAttribute(CKA.MODULUS_BITS, number: bits)
            : ObjectAttribute(CKA.VALUE_LEN, number: bits / 8)
    }

    fileprivate var uses: [ApplicationKeyUse] {
        switch kind {
        case .rsa: [.sign, .verify, .encrypt, .decrypt, .wrap, .unwrap]
        case .ec, .genericSecret: [.sign, .verify, .derive]
        case .edwards: [.sign, .verify]
        default: ApplicationKeyUse.allCases
        }
    }
}

package enum ApplicationKeyUse: String, Sendable, Codable, CaseIterable {
    case sign, verify, encrypt, decrypt, wrap, unwrap, derive

    package var attribute: UInt64 {
        switch self {
        case .sign: CKA.SIGN
        case .verify: CKA.VERIFY
        case .encrypt: CKA.ENCRYPT
        case .decrypt: CKA.DECRYPT
        case .wrap: CKA.WRAP
        case .unwrap: CKA.UNWRAP
        case .derive: CKA.DERIVE
        }
    }
}

/// The body of POST /v1/keys.
package struct GenerateApplicationKey: CheckedBody {
    package var label: String
    package var type: ApplicationKeyType
    package var partition: String?
    package var uses: [ApplicationKeyUse]?
    /// CKA_ID in hexadecimal. The default is the request ID.
    package var ckaID: String?
    package var exportable: Bool?

    package enum CodingKeys: String, CodingKey, CaseIterable {
        case label, type, partition, uses, ckaID, exportable
    }

    package init(
        label: String, type: ApplicationKeyType, partition: String? = nil, uses: [ApplicationKeyUse]? = nil,
        ckaID: String? = nil, exportable: Bool? = nil
    ) {
        self.label = label
        self.type = type
        self.partition = partition
        self.uses = uses
        self.ckaID = ckaID
        self.exportable = exportable
    }

    package func validate() throws(ManagementError) {
        let limit = ApplicationObjectLimits.nameBytes
        guard (1...limit).contains(label.utf8.count), !label.unicodeScalars.contains(where: \.isControl)
        else {
            throw .invalid("the label is not valid", "Use 1 to \(limit) bytes without control characters.")
        }
        if let ckaID, !(1...limit).contains(Hex.decode(ckaID)?.count ?? 0) {
            throw .invalid("the CKA_ID is not valid", "Use 1 to \(limit) bytes in hexadecimal.")
        }
        if let uses,
            !uses.allSatisfy(type.uses.contains)
                || !uses.contains(where: { type.kind.uses.contains($0.attribute) })
        {
            let names = type.uses.filter { type.kind.uses.contains($0.attribute) }.map(\.rawValue)
            throw .invalid(
                "the uses do not fit the type \(type.rawValue)",
                "Choose from \(names.joined(separator: ", ")).")
        }
    }
}

extension GenerateApplicationKey {
    package func key(_ requestID: RequestID) -> ApplicationKey {
        let kind = type.kind
        let names = [
            ObjectAttribute(CKA.LABEL, Array(label.utf8)),
            ObjectAttribute(CKA.ID, ckaID.flatMap { Hex.decode($0) } ?? requestID.bytes),
        ]
        var template = names + [ObjectAttribute(CKA.EXTRACTABLE, exportable == true)]
        for use in uses ?? [] where kind.uses.contains(use.attribute) {
            template.set(ObjectAttribute(use.attribute, true))
        }
        return ApplicationKey(
            mechanism: kind.generation, template: kind.isPair ? template : template + [type.size],
            publicTemplate: kind.isPair ? names + [type.size] : nil
        ).completed()
    }
}
