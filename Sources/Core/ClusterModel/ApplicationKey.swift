// Token objects that applications make through the PKCS#11 provider (PKCS#11 v2.40 §4). A key is described by the
// templates that it was asked for with, so that every endpoint can be told the same; nothing here holds the value of a
// secret or private key. Numbers and truth values are as in the C structures of a 64-bit little-endian machine.

/// One attribute of an object: a CKA_ number and its value.
package struct ObjectAttribute: Hashable, Sendable, Codable {
    /// The CKA_ number.
    package var type: UInt64
    package var value: [UInt8]
    package init(_ type: UInt64, _ value: [UInt8]) {
        self.type = type
        self.value = value
    }

    /// An attribute that is a number (CK_ULONG).
    package init(_ type: UInt64, number: UInt64) {
        self.init(type, ByteOrder.bigEndian(number).reversed())
    }

    /// An attribute that is a truth value (CK_BBOOL).
    package init(_ type: UInt64, _ flag: Bool) { self.init(type, [flag ? 1 : 0]) }
}

extension [ObjectAttribute] {
    /// The value of an attribute; nil when it is not there.
    package func value(_ type: UInt64) -> [UInt8]? { first { $0.type == type }?.value }

    /// A CK_BBOOL; false when it is not there.
    package func flag(_ type: UInt64) -> Bool { value(type).map { $0.contains { $0 != 0 } } ?? false }

    /// A CK_ULONG; nil when it is not there or has another length.
    package func number(_ type: UInt64) -> UInt64? {
        guard let value = value(type), value.count == 8 else { return nil }
        return value.reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }

    /// Sets an attribute, in its place or at the end.
    package mutating func set(_ attribute: ObjectAttribute) {
        guard let index = firstIndex(where: { $0.type == attribute.type }) else { return append(attribute) }
        self[index] = attribute
    }
}

/// How the tokens' objects of applications' keys are called.
package enum ObjectLabel {
    /// What every such label starts with.
    package static let prefix = "HSMCluster key "
}

/// A key, or a pair, that an application has asked for.
package struct ApplicationKey: Hashable, Sendable, Codable {
    /// What generates it, a CKM_ number.
    package var mechanism: UInt64
    /// The template of the secret key, or of the private half.
    package var template: [ObjectAttribute]
    /// The template of the public half; nil when there is none, or none any more.
    package var publicTemplate: [ObjectAttribute]?
    /// What the generation gave: the kind's `publicAttributes`, such as CKA_MODULUS. Empty until then; of a key whose
    /// value the application gave, known from the start.
    package var publicAttributes: [ObjectAttribute] = []
    /// True for a key whose value the application gave (CKA_LOCAL is false): `mechanism` then only says its kind, and a
    /// private key comes without a public half. Records of before lack it.
    package var isImported: Bool?
    /// True for a copy of a key that an HSM generated. Set by the token host.
    package var isLocalCopy: Bool?
    /// True if it was created with CKA_EXTRACTABLE while its partition allowed export.
    package var isExportable: Bool?
    /// True if it is non-extractable on the HSM that generated it, and is never replicated.
    package var isSingleReplica: Bool?
    /// The uses that were removed. `template` keeps them, because replicas are verified with them.
    package var removedUses: [UInt64]?
    /// The use with which its replicas are verified, if that is not the first of its type that it has.
    package var chosenProof: UInt64?
    /// The computation that verifies the replicas of an adopted key whose CKA_ALLOWED_MECHANISMS forbids the usual one.
    package var proofMechanism: MechanismUse?
    /// True for an adopted key that is not extractable and whose HSM does not report its length.
    package var lacksLength: Bool?
    /// Set by the token host in a request for a copy. The catalog stores the link in `KeyLifecycle` instead.
    package var origin: KeyOrigin?

    /// Puts a key together that is still to be made.
    package init(mechanism: UInt64, template: [ObjectAttribute], publicTemplate: [ObjectAttribute]?) {
        self.mechanism = mechanism
        self.template = template
        self.publicTemplate = publicTemplate
    }

    /// Its kind; nil for a mechanism that the cluster cannot replicate the keys of.
    package var kind: Kind? { Kind.allCases.first { $0.generation == mechanism } }

    /// The length of a secret key in bytes; nil for others.
    package var secretBytes: Int? {
        guard let kind, !kind.isPair else { return nil }
        return kind.fixedBytes ?? template.number(CKA.VALUE_LEN).map { Int(clamping: $0) }
    }

    /// Why it cannot be made; nil when it can.
    package var problem: ObjectProblem? { problem(beforeVersion16: false) }

    /// Whether nodes before command version 16 reject it: they lack its type, or generate two-key triple DES only as a
    /// master key.
    package var needsVersion16: Bool {
        kind?.descriptor.introduced == .withMechanismTable
            || kind == .twoKeyTripleDES && isImported != true && masterAlgorithm == nil
    }

    /// - Parameter beforeVersion16: Applies the rules with which older log entries must replay.
    package func problem(beforeVersion16: Bool) -> ObjectProblem? {
        guard let kind else { return .mechanism }
        guard (kind.isPair && isImported != true) == (publicTemplate != nil) else { return .mechanism }
        let templates = [template, publicTemplate ?? []]
        guard templates.allSatisfy({ ApplicationObject.isWithinBounds($0) }) else { return .tooLarge }
        for key in templates {
            if let type = key.number(CKA.KEY_TYPE), type != kind.keyType { return .inconsistent }
            if key.contains(where: { Self.never.contains($0.type) }) { return .inconsistent }
        }
        if template.flag(CKA.ALWAYS_AUTHENTICATE) { return .inconsistent }
        if beforeVersion16, needsVersion16 { return .mechanism }
        return sizeProblem(kind) ?? (forReplicas.isVerifiable ? nil : .useless)
    }

    private func sizeProblem(_ kind: Kind) -> ObjectProblem? {
        switch kind.descriptor.form {
        case .secret(let secret):
            guard let length = secretBytes else { return lacksLength == true ? nil : .incomplete }
            switch secret.length {
            case .fixed: return nil
            case .oneOf(let lengths): return lengths.contains(length) ? nil : .value
            case .range(let lengths): return lengths.contains(length) ? nil : .value
            }
        case .pair where isImported == true: return nil
        case .pair(let pair) where pair.sizeAttribute == CKA.MODULUS_BITS:
            guard let bits = publicTemplate?.number(CKA.MODULUS_BITS) else { return .incomplete }
            return (1_024...ApplicationObjectLimits.modulusBits).contains(bits) ? nil : .value
        case .pair(let pair) where pair.sizeAttribute == CKA.PARAMETER_SET:
            guard let publicTemplate, let set = publicTemplate.value(CKA.PARAMETER_SET) else {
                return .incomplete
            }
            guard template.value(CKA.PARAMETER_SET) ?? set == set else { return .inconsistent }
            return kind.descriptor.variants.contains { $0.matches(publicTemplate) } ? nil : .value
        case .pair(let pair): return publicTemplate?.value(pair.sizeAttribute) == nil ? .incomplete : nil
        }
    }

    /// Whether it has a use with which its replicas can be compared.
    var isVerifiable: Bool {
        proofMechanism != nil || kind?.descriptor.proof.uses.contains(where: template.flag) == true
    }

    /// The algorithm of the master key that this is by its label (`KeyLabel.names`); nil for keys that are none.
    package var masterAlgorithm: KeyAlgorithm? {
        guard KeyLabel.names(template) else { return nil }
        return switch (kind, secretBytes) {
        case (.aes, 16): .aes128
        case (.aes, 24): .aes192
        case (.aes, 32): .aes256
        case (.twoKeyTripleDES, _): .desEDE2
        case (.tripleDES, _): .desEDE3
        default: nil
        }
    }

    /// What the master key that this is may do. Every one may derive on its tokens, since that is how copies prove
    /// themselves; applications are held to what the template says.
    package var masterUsage: KeyUsage { KeyUsage(permittedBy: template).union(.derive) }

    /// The same key with its permissions written down: when the application names none, the usual ones of its kind;
    /// when it names some, the others are denied.
    package func completed(within limits: DefaultUseLimits = DefaultUseLimits()) -> ApplicationKey {
        guard let kind else { return self }
        func complete(_ template: [ObjectAttribute], _ usual: [UInt64], of all: [UInt64]) -> [ObjectAttribute]
        {
            let namesAny = all.contains { template.value($0) != nil }
            var complete = template
            for use in all where template.value(use) == nil {
                complete.append(ObjectAttribute(use, !namesAny && usual.contains(use)))
            }
            return complete
        }
        var key = self
        switch kind.descriptor.form {
        case .pair(let pair):
            key.template = complete(template, pair.privateUses, of: Kind.privateUses)
            key.publicTemplate = publicTemplate.map { complete($0, pair.publicUses, of: Kind.publicUses) }
        case .secret(let secret):
            let diversifying = [CKA.ENCRYPT, CKA.SIGN, CKA.VERIFY, CKA.DERIVE]
            let isMasterKey = kind.isBlockCipher && KeyLabel.names(template)
            let mayWrap: Bool = !limits.includes(self)
            let usual: [UInt64] = secret.defaultUses.filter { mayWrap || $0 != CKA.WRAP && $0 != CKA.UNWRAP }
            key.template = complete(template, isMasterKey ? diversifying : usual, of: secret.uses)
        }
        return key
    }

    /// Values of keys, which nobody hands in when a key is generated.
    private static let never: Set<UInt64> = [
        CKA.VALUE, CKA.MODULUS, CKA.PRIVATE_EXPONENT, CKA.PRIME_1, CKA.PRIME_2, CKA.EXPONENT_1,
        CKA.EXPONENT_2, CKA.COEFFICIENT, CKA.EC_POINT,
    ]
}
