internal import CCryptoki
internal import ClusterModel
internal import Failover
internal import OperationWire
internal import Synchronization

// The replicas of a cluster key are not alike: only sources are extractable, keys derived from them may inherit that,
// and each HSM has a policy of its own. What one HSM refuses therefore goes to the others. The restrictions of a
// cluster key's owner still hold, because every token host checks them before it calls the HSM. With several makes, it
// also checks the uses and the protection of a session key. A refusal that such a key's template may have caused is
// final, because it would only be repeated, or overruled by an HSM that checks less.

/// What a request does with its keys.
struct KeyUse {
    /// How HSMs reject the attributes of a new key.
    private static let templateCodes: Set<UInt64> = [
        CKR.ATTRIBUTE_VALUE_INVALID, CKR.ATTRIBUTE_TYPE_INVALID, CKR.ATTRIBUTE_READ_ONLY,
        CKR.TEMPLATE_INCONSISTENT,
        CKR.TEMPLATE_INCOMPLETE,
    ]
    /// Restrictions that only the HSM may check, and whose effect the provider cannot predict.
    private static let complexRestrictions: Set<UInt64> = [
        CKA.WRAP_TEMPLATE, CKA.UNWRAP_TEMPLATE, CKA.DERIVE_TEMPLATE,
    ]

    /// The attribute that the first key needs, such as CKA_SIGN. Nil if the request only creates a key.
    private let permission: UInt64?
    private var derivesReadableKey = false
    /// The derived key could carry the value of its base out of the HSM.
    private var derivesExtractableKey = false
    /// The protection of its keys can be the reason for rejecting the template of the new key.
    private var inheritsProtection: Bool = false

    /// Nil if the operation neither computes with a key, nor creates one, nor lets one wrap or decrypt.
    init?(_ operation: Operation) {
        switch operation {
        case .derive(_, let mechanism, let template), .deriveValue(_, let mechanism, let template):
            permission = CKA.DERIVE
            inheritsProtection =
                MechanismTable.inheritingDerivations.contains(mechanism.type)
                || VendorMechanism.numbers.contains(mechanism.type)
            derivesReadableKey = SessionObject.maybeRead(template)
            derivesExtractableKey = template.bool(CKA_EXTRACTABLE) != false
        case .wrap: permission = CKA.WRAP
        case .unwrap: permission = CKA.UNWRAP
        case .data(let function, _, _, _, _), .streamBegin(_, let function, _, _):
            guard let needed = function.permission else { return nil }
            permission = needed
        case .createObject, .generateKey, .generateKeyPair, .generatePackaged, .restore: permission = nil
        case .copyObject(_, let changes), .setAttributes(_, let changes):
            // Some HSMs refuse a key that wraps and decrypts. The refusal to weaken a key's protection stays final.
            guard changes.bool(CKA_WRAP) == true || changes.bool(CKA_DECRYPT) == true,
                changes.bool(CKA_SENSITIVE) != false, changes.bool(CKA_EXTRACTABLE) != true
            else { return nil }
            permission = nil
        default: return nil
        }
    }

    /// Nil unless another HSM may carry out the request that has caused this reply.
    func localRejection(in reply: OperationReply, with keys: [KeySource]) -> LocalRejection? {
        guard reply.origin == .module, !reply.isInferred else { return nil }
        // A mechanism is listed with the functions of all HSMs, and not each has C_SignRecover, for example.
        if reply.returnValue == CKR.FUNCTION_NOT_SUPPORTED { return .policy }
        let isAboutTemplate = Self.templateCodes.contains(reply.returnValue)
        if isAboutTemplate, derivesReadableKey { return .policy }
        if isAboutTemplate, permission == CKA.DERIVE || permission == CKA.UNWRAP, !inheritsProtection {
            let isFinal: Bool =
                keys.first.map { isRestricted($0, isFirst: true, passesOnValue: false) } == true
            return isFinal ? nil : .policy
        }
        guard isAboutTemplate || Classification.policyValues.contains(reply.returnValue),
            !keys.enumerated().contains(where: {
                isRestricted($1, isFirst: $0 == 0, passesOnValue: $0 > 0 || derivesExtractableKey)
            })
        else { return nil }
        return permission == CKA.DERIVE && !isAboutTemplate && !keys[0].isSessionKey ? .replica : .policy
    }

    /// Whether the template of a session key may forbid this use.
    private func isRestricted(_ key: KeySource, isFirst: Bool, passesOnValue: Bool) -> Bool {
        guard case .session(let object) = key else { return false }
        func value(_ type: UInt64) -> Bool? { object.requested { $0.bool(CK_ATTRIBUTE_TYPE(type)) } }
        if object.requested({ $0.first { Self.complexRestrictions.contains($0.type) } }) != nil {
            return true
        }
        if isFirst, let permission, value(permission) == false { return true }
        return passesOnValue && (value(CKA.EXTRACTABLE) == false || value(CKA.WRAP_WITH_TRUSTED) == true)
    }
}

extension SessionObject {
    /// Nil unless another HSM may create the object after this reply.
    func localRejection(in reply: OperationReply) -> LocalRejection? {
        let recipe = recipe.withLock { $0 }
        return recipe.operation(ObjectReference.placeholders(2)).flatMap(KeyUse.init)?
            .localRejection(in: reply, with: recipe.sources)
    }
}
