// Applies template defaults to one template.

extension TemplateDefaults {
    /// The attributes of a template on which its additions depend.
    package static let relevantTypes: [UInt64] = [CKA.CLASS, CKA.KEY_TYPE] + types

    /// The use that a key does without on an HSM that refuses keys which wrap and decrypt.
    /// - Parameter wraps: The application has asked for CKA_WRAP.
    package static func expendableUse(wraps: Bool) -> UInt64 { wraps ? CKA.DECRYPT : CKA.WRAP }

    /// The defaults of the attributes that a template omits.
    /// - Parameter mechanism: The one that generates or derives the key.
    package func additions(to template: [ObjectAttribute], _ origin: Origin, by mechanism: UInt64?)
        -> [ObjectAttribute]
    {
        var keyType: UInt64? = template.number(CKA.KEY_TYPE)
        if origin == .generated, case .only(let type)? = mechanism.flatMap({ MechanismTable.row($0) })?.keys {
            keyType = type
        }
        // NSS tries every use of a new pair, and fails if the algorithm does not have it.
        var possible: [UInt64] =
            keyType.flatMap { ApplicationKey.Kind(keyType: $0) }?.supportedUses ?? [
                CKA.SIGN, CKA.VERIFY, CKA.DERIVE,
            ]
        possible += Self.protection + (keyType == CKK.RSA ? [CKA.SIGN_RECOVER, CKA.VERIFY_RECOVER] : [])
        let inherits: Bool = mechanism.map { MechanismTable.inheritingDerivations.contains($0) } == true
        let objectClass: UInt64 = template.number(CKA.CLASS) ?? CKO.SECRET_KEY
        var usual: [ObjectAttribute] = attributes(origin, objectClass, isRSA: keyType == CKK.RSA)
        if separatesUses, objectClass == CKO.SECRET_KEY, template.flag(CKA.WRAP) || template.flag(CKA.DECRYPT)
        {
            usual.set(ObjectAttribute(Self.expendableUse(wraps: template.flag(CKA.WRAP)), false))
        }
        return usual.filter {
            template.value($0.type) == nil && !(inherits && $0.removesProtection)
                && (objectClass == CKO.SECRET_KEY || $0.value == [0] || possible.contains($0.type))
        }
    }

    /// What a template has to name so that a key which was created under these defaults keeps its protection and its
    /// uses under `later` ones. Whatever an HSM might refuse is left to the later defaults.
    package func additions(
        to template: [ObjectAttribute], _ origin: Origin, by mechanism: UInt64?,
        despite later: TemplateDefaults
    ) -> [ObjectAttribute] {
        let (own, unneeded): ([ObjectAttribute], [ObjectAttribute]) = (
            additions(to: template, origin, by: mechanism),
            later.additions(to: template, origin, by: mechanism)
        )
        let hasBoth: Bool = (template + own).flag(CKA.WRAP) && (template + own).flag(CKA.DECRYPT)
        let expendable: UInt64? = hasBoth ? Self.expendableUse(wraps: template.flag(CKA.WRAP)) : nil
        return own.filter { !unneeded.contains($0) && !$0.removesProtection && $0.type != expendable }
    }
}

extension ObjectAttribute {
    package var removesProtection: Bool {
        self == ObjectAttribute(CKA.SENSITIVE, false) || self == ObjectAttribute(CKA.EXTRACTABLE, true)
    }
}
