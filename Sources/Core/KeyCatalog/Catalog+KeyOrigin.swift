import ClusterModel

// How approvers and auditors see the key that a new key is copied from or unwrapped with.

extension Catalog {
    func description(of origin: KeyOrigin?) -> String? {
        switch origin {
        case nil: nil
        case .tokenKey(let operation)?: "copy of key \(keys[operation].map(auditName) ?? "\(operation)")"
        case .sessionKey?: "copy of a session key"
        case .unwrapped(let wrappingKey, _)?: "unwrapped with \(wrappingKey)"
        }
    }

    /// The origin as the end of an audit subject.
    func suffix(for origin: KeyOrigin?) -> String { description(of: origin).map { ", " + $0 } ?? "" }

    /// The text of `RecoveryCommand.authorizeUnwrap`.
    /// - Parameter key: The algorithm and check value, and any other parameter of the import.
    package static func unwrapRequest(
        with wrappingKey: String, supplier: String?, _ key: [String], _ parameters: MasterKeyParameters
    ) -> String {
        let kind = supplier.map { "a supplier's factory key \($0.quoted)" } ?? "a master key"
        let details: [String?] = [parameters.usage?.text ?? "default uses"] + parameters.details
        return ([kind] + key + details.compactMap(\.self) + ["unwrapped with \(wrappingKey)"])
            .joined(separator: ", ")
    }

    func dualControl(ofImport intent: KeyIntent, checkValue: String) -> DualControl {
        guard case .unwrapped(_, let request)? = intent.origin else {
            return .approval(
                .import,
                "Import \(intent.summary), \(KeyProof.text(ofCheckValue: checkValue))"
                    + suffix(for: intent.origin))
        }
        // The approval was needed before the wrapping key was used, and covers this second step.
        let text = "Import \(request)"
        let approval = access.approvals[intent.requestID]
        return approval?.usedAt != nil && approval?.subject == text ? .automatic : .approval(.import, text)
    }

    /// The approval that removing uses from a secret or private key needs. Any one of them can be the only use that
    /// matters, and no application can add it again.
    func dualControl(ofChanging number: UInt64, _ attributes: [ObjectAttribute]) -> DualControl {
        guard let (key, isPublicHalf) = shownKey(number), !isPublicHalf,
            let template = key.application?.effectiveTemplate
        else { return .exempt("holds no secret key") }
        let removed = (CKA.ENCRYPT...CKA.DERIVE).filter { use in
            template.flag(use) && attributes.contains(ObjectAttribute(use, false))
        }
        guard !removed.isEmpty else { return .exempt("leaves the key as usable as it is") }
        return .approval(
            .destruction, "Remove \(Self.names(ofUses: removed)) from key \(number)",
            context: objectName(number))
    }

    static func names(ofUses uses: [UInt64]) -> String {
        uses.sorted().compactMap { CKA.name(of: $0) }.joined(separator: ", ")
    }
}
