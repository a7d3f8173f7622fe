import ClusterModel

// The request to generate a key for applications, and the PKCS#11 templates that it stands for.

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
    package func key(_ requestID: RequestID, within limits: DefaultUseLimits = DefaultUseLimits())
        -> ApplicationKey
    {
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
            mechanism: kind.generation, template: kind.isPair ? template : template + [type.variant.size],
            publicTemplate: kind.isPair ? names + [type.variant.size] : nil
        ).completed(within: limits)
    }
}
