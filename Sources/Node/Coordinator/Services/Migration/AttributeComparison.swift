// Compares the attributes of a token object with those that applications see in the cluster, and explains why they
// differ. The values of the two objects are known to be equal.

import ClusterModel
import KeyCatalog
import ManagementModel
import OperationWire

struct AttributeComparison {
    /// Tokens disagree about CKA_CHECK_VALUE, which follows from the value.
    private static let skipped: Set<UInt64> = [CKA.CHECK_VALUE, CKA.VALUE]
    /// These also follow from the value, and not every token reports them.
    private static let derived: Set<UInt64> = [CKA.VALUE_LEN, CKA.PUBLIC_KEY_INFO]

    /// The attributes of each side, without those that have their default value.
    private let token: [ObjectAttribute]
    private let cluster: [ObjectAttribute]
    let unequalTypes: [UInt64]

    init(_ native: NativeObject, _ visible: [ObjectAttribute]) {
        var attributes: [ObjectAttribute] =
            native.attributes + native.unreadTemplates.map { ObjectAttribute($0, [0]) }
        if !native.unwrapTemplate.isEmpty {
            attributes.append(
                ObjectAttribute(CKA.UNWRAP_TEMPLATE, (try? native.unwrapTemplate.packed()) ?? [0]))
        }
        let (token, cluster): ([ObjectAttribute], [ObjectAttribute]) = (
            attributes.compactMap(\.canonical), visible.compactMap(\.canonical)
        )
        (self.token, self.cluster) = (token, cluster)
        let types: [UInt64] = ObjectAttribute.portableTypes(
            ofClass: attributes.number(CKA.CLASS) ?? CKO.DATA, keyType: attributes.number(CKA.KEY_TYPE))
        unequalTypes = (types + CKA.nestedTemplates).filter { type in
            let (one, other): ([UInt8]?, [UInt8]?) = (token.value(type), cluster.value(type))
            return one != other && !Self.skipped.contains(type)
                && (!Self.derived.contains(type) || one != nil && other != nil)
        }
    }

    /// Whether a certificate, a public key or a data object has the same content on both sides.
    static func haveOneValue(_ one: [ObjectAttribute], _ other: [ObjectAttribute]) -> Bool {
        let (one, other): ([ObjectAttribute], [ObjectAttribute]) = (
            one.compactMap(\.canonical), other.compactMap(\.canonical)
        )
        return ([CKA.VALUE, CKA.KEY_TYPE] + ApplicationKey.Kind.publicComponents).allSatisfy {
            one.value($0) == other.value($0)
        }
    }

    /// - Parameters:
    ///   - key: The cluster's record, if it has one already.
    ///   - isCopy: The token's object was made from the cluster's, and is not its original.
    func differences(
        of key: ManagedKey?, isMasterKey: Bool, isCopy: Bool = false, isUnexportable: Bool = false,
        in partition: Partition,
        for purpose: MigrationScope.Purpose
    )
        -> [ObjectDifference]
    {
        unequalTypes.map { type in
            var difference: ObjectDifference = ObjectDifference(
                CKA.name(of: type) ?? "0x" + String(type, radix: 16),
                token: Self.text(type, token.value(type)),
                partition: Self.text(type, cluster.value(type)))
            let inherent: String? =
                (isCopy || purpose == .handOver ? reasonOfCopy(for: type, key) : nil)
                ?? (purpose == .handOver ? reasonOfOriginal(for: type, key) : nil)
                ?? (isMasterKey ? reasonOfMasterKey(for: type, key, purpose) : nil)
            (difference.reason, difference.accepted) = (
                inherent ?? reason(for: type, partition, isUnexportable), inherent != nil
            )
            return difference
        }
    }

    private func reasonOfMasterKey(for type: UInt64, _ key: ManagedKey?, _ purpose: MigrationScope.Purpose)
        -> String?
    {
        switch type {
        case CKA.MODIFIABLE...CKA.DESTROYABLE: "only operators manage the cluster's master keys"
        case CKA.EXTRACTABLE where purpose != .handOver: "the cluster exports no master key"
        default: nil
        }
    }

    /// Why no copy of the cluster's object can avoid the difference.
    private func reasonOfCopy(for type: UInt64, _ key: ManagedKey?) -> String? {
        switch type {
        case CKA.LOCAL...CKA.ALWAYS_SENSITIVE: "a token sets this attribute itself"
        case CKA.TRUSTED where cluster.flag(type): "only a security officer can set it"
        case CKA.WRAP_WITH_TRUSTED where key?.sealing != nil && token.flag(type),
            CKA.ALLOWED_MECHANISMS where key?.sealing != nil && cluster.value(type) == nil:
            "the key stays sealed"
        default: nil
        }
    }

    /// The application has seen these values before it moved in, and has not changed them since.
    private func reasonOfOriginal(for type: UInt64, _ key: ManagedKey?) -> String? {
        switch type {
        case CKA.PRIVATE where key?.adopted != nil, CKA.SENSITIVE where key?.adopted != nil,
            CKA.TRUSTED where token.number(CKA.CLASS) != CKO.CERTIFICATE,
            CKA.EXTRACTABLE where key?.adopted != nil && key?.requestedAttributes.flag(type) == false:
            "the original is unchanged"
        default: nil
        }
    }

    private func reason(for type: UInt64, _ partition: Partition, _ isUnexportable: Bool) -> String? {
        switch type {
        case CKA.PRIVATE where cluster.flag(CKA.SENSITIVE): "the cluster's keys need a login"
        case CKA.SENSITIVE: "the cluster reveals no key"
        case CKA.EXTRACTABLE where token.flag(type) && !partition.allowsExport && !isUnexportable:
            "export is off; to keep it, run 'hsmcluster partitions change \(partition.name) --allow-export true' and adopt again"
        case CKA.EXTRACTABLE where token.flag(type): "the cluster cannot export this key"
        case CKA.TRUSTED where token.number(CKA.CLASS) != CKO.CERTIFICATE:
            "the cluster has no trusted wrapping keys"
        default: nil
        }
    }

    private static func text(_ type: UInt64, _ value: [UInt8]?) -> String {
        guard !ObjectAttribute(type, []).isFlag else {
            return String(value.map { $0 != [0] } ?? ObjectAttribute(type, true).isDefault)
        }
        guard let value else { return "not set" }
        if CKA.nestedTemplates.contains(type) { return "a template" }
        if [CKA.LABEL, CKA.APPLICATION, CKA.START_DATE, CKA.END_DATE].contains(type) {
            return String(decoding: value.prefix(64), as: UTF8.self).quoted
        }
        return Hex.encode(value.prefix(24)) + (value.count > 24 ? "…" : "")
    }
}

extension ObjectAttribute {
    /// One form for the values that tokens write differently; nil for a default value.
    var canonical: ObjectAttribute? {
        guard !isDefault else { return nil }
        switch type {
        case _ where isFlag: return ObjectAttribute(type, value != [0])
        case CKA.LABEL:
            guard let text = String(validating: value, as: UTF8.self) else { return self }
            let label: String = DecoratedLabel.withoutSuffix(text)
            return label.isEmpty ? nil : ObjectAttribute(type, Array(label.utf8))
        case CKA.MODULUS, CKA.PUBLIC_EXPONENT: return ObjectAttribute(type, Array(value.drop { $0 == 0 }))
        case CKA.EC_POINT: return ObjectAttribute(type, ECPoint.bare(value))
        case CKA.ALLOWED_MECHANISMS:
            let numbers: [UInt64] = Set([self].allowedMechanisms ?? []).sorted()
            return ObjectAttribute(type, numbers.flatMap { ObjectAttribute(type, number: $0).value })
        case CKA.UNWRAP_TEMPLATE:
            guard let nested = try? [ObjectAttribute](packed: value) else { return self }
            return nested.isEmpty
                ? nil : ObjectAttribute(type, (try? nested.sorted { $0.type < $1.type }.packed()) ?? value)
        case CKA.NAME_HASH_ALGORITHM where [self].number(type) == CKM.SHA_1: return nil
        case CKA.VALUE_LEN, CKA.CERTIFICATE_CATEGORY, CKA.JAVA_MIDP_SECURITY_DOMAIN, CKA.NAME_HASH_ALGORITHM:
            return value.allSatisfy { $0 == 0 } ? nil : self
        case CKA.START_DATE, CKA.END_DATE:
            return value.allSatisfy { [0, UInt8(ascii: " "), UInt8(ascii: "0")].contains($0) } ? nil : self
        default: return self
        }
    }
}
