import ClusterModel
import KeyCatalog
import OperationWire

// Token objects of applications as the directory shows them. Keys come with the endpoints that have verified replicas;
// a public half, a certificate or data is complete in itself. What applications call them (CKA_LABEL, CKA_ID) is the
// catalog's; the CKA_ID on the tokens is another one.

extension DirectoryPublisher {
    /// The entries that applications see of a key.
    static func entries(
        of key: ManagedKey, _ partitions: PartitionRegistry, _ positions: [EndpointName: UInt32]
    ) -> [Directory.Key] {
        // A supplier's key is for cards: a CMS that looks for its master keys has no use for it.
        if let master = key.master, key.isFactoryKey != true, let entry = self.key(master, positions) {
            return [entry]
        }
        guard let application = key.application, let kind = application.kind else { return [] }
        var shown: [Directory.Key] = []
        if key.isShown { shown.append(self.key(key, application, kind, positions)) }
        if key.isShown, key.isExportable(in: partitions) { shown[0].flags.insert(.extractable) }
        if key.isPublicHalfShown { shown.append(publicHalf(key, application, kind)) }
        for index in shown.indices { shown[index].partition = key.partition }
        return shown
    }

    private static func key(
        _ key: ManagedKey, _ application: ApplicationKey, _ kind: ApplicationKey.Kind,
        _ positions: [EndpointName: UInt32]
    ) -> Directory.Key {
        let template = application.effectiveTemplate
        let flags = uses(template).union([.isPrivate, .sensitive]).union(key.historyFlags)
        var attributes = further(template, beyond: managed)
        for attribute in application.publicAttributes where attribute.type != kind.pair?.publicValue {
            attributes.append(.init(type: attribute.type, value: attribute.value))
        }
        let identity = key.generated?.identity.bytes ?? []
        return Directory.Key(
            number: key.number, objectClass: kind.isPair ? CKO.PRIVATE_KEY : CKO.SECRET_KEY,
            keyType: kind.keyType, label: label(template), identifier: template.value(CKA.ID) ?? [],
            length: UInt64(application.secretBytes ?? 0), flags: flags,
            attributes: attributes + permissions(template)
                + (flags.contains(.local) ? [generatedBy(application.mechanism)] : []),
            replicas: key.verifiedEndpoints.compactMap { name in
                positions[name].map { Directory.Key.Replica(endpoint: $0, identifier: identity) }
            })
    }

    private static func publicHalf(
        _ key: ManagedKey, _ application: ApplicationKey, _ kind: ApplicationKey.Kind
    ) -> Directory.Key {
        let template = application.publicTemplate ?? []
        var attributes = further(template, beyond: managed.union(application.publicAttributes.map(\.type)))
        for attribute in application.publicAttributes {
            attributes.append(.init(type: attribute.type, value: attribute.value))
        }
        return Directory.Key(
            number: key.publicNumber, objectClass: CKO.PUBLIC_KEY, keyType: kind.keyType,
            label: label(template), identifier: template.value(CKA.ID) ?? [],
            length: bits(application.publicAttributes),
            flags: uses(template).union(template.flag(CKA.PRIVATE) ? [.local, .isPrivate] : .local),
            attributes: attributes + permissions(template) + [generatedBy(application.mechanism)],
            replicas: [])
    }

    static func object(_ object: ApplicationObject) -> Directory.Key {
        let given = object.attributes
        let objectClass = given.number(CKA.CLASS) ?? 0
        let isCertificate = objectClass == CKO.CERTIFICATE
        let isPrivate =
            objectClass == CKO.DATA ? given.value(CKA.sealedValue) != nil : given.flag(CKA.PRIVATE)
        var entry = Directory.Key(
            number: object.number, objectClass: objectClass,
            keyType: given.number(isCertificate ? CKA.CERTIFICATE_TYPE : CKA.KEY_TYPE) ?? 0,
            label: label(given), identifier: given.value(CKA.ID) ?? [], length: bits(given),
            flags: uses(given).union(isPrivate ? .isPrivate : []),
            attributes: further(given, beyond: managed) + permissions(given), replicas: [])
        if object.isAdopted == true, given.flag(CKA.LOCAL) {
            entry.flags.insert(.local)
            entry.attributes +=
                ApplicationKey.Kind(keyType: entry.keyType).map { [generatedBy($0.generation)] } ?? []
        }
        entry.partition = object.partition
        return entry
    }

    /// What the fields of an entry or its flags say, or what is so for all objects of applications.
    static let managed: Set<UInt64> = [
        CKA.CLASS, CKA.TOKEN, CKA.PRIVATE, CKA.LABEL, CKA.ID, CKA.KEY_TYPE,
        CKA.CERTIFICATE_TYPE, CKA.SENSITIVE, CKA.ENCRYPT, CKA.DECRYPT, CKA.WRAP, CKA.UNWRAP,
        CKA.SIGN, CKA.SIGN_RECOVER, CKA.VERIFY, CKA.VERIFY_RECOVER, CKA.DERIVE,
        CKA.VALUE_LEN, CKA.MODULUS_BITS, CKA.EXTRACTABLE, CKA.LOCAL, CKA.NEVER_EXTRACTABLE,
        CKA.ALWAYS_SENSITIVE, CKA.MODIFIABLE, CKA.COPYABLE, CKA.DESTROYABLE,
        CKA.ALWAYS_AUTHENTICATE, CKA.KEY_GEN_MECHANISM,
    ]

    /// CKA_MODIFIABLE, CKA_COPYABLE and CKA_DESTROYABLE, which default to true.
    private static func permissions(_ template: [ObjectAttribute]) -> [Directory.Attribute] {
        [CKA.MODIFIABLE, CKA.COPYABLE, CKA.DESTROYABLE].map {
            .init(type: $0, value: template.value($0) ?? [1])
        }
    }

    static func generatedBy(_ mechanism: UInt64) -> Directory.Attribute {
        .init(type: CKA.KEY_GEN_MECHANISM, value: ByteOrder.bigEndian(mechanism).reversed())
    }

    static func further(
        _ attributes: [ObjectAttribute], beyond known: Set<UInt64>
    ) -> [Directory.Attribute] {
        // The rest of an entry's attributes has to fit in, too. An entry's label is text; one that is none goes here as
        // it is.
        attributes.filter { !known.contains($0.type) || $0.type == CKA.LABEL && !isText($0.value) }
            .prefix(DirectoryLimits.attributes - 8)
            .map {
                Directory.Attribute(
                    type: $0.type == CKA.UNWRAP_TEMPLATE ? CKA.listedUnwrapTemplate : $0.type,
                    value: $0.value)
            }
    }

    private static func isText(_ label: [UInt8]) -> Bool { String(validating: label, as: UTF8.self) != nil }

    private static func label(_ attributes: [ObjectAttribute]) -> String {
        String(
            decoding: (attributes.value(CKA.LABEL) ?? []).prefix(DirectoryLimits.labelBytes),
            as: UTF8.self)
    }

    /// The bits of an RSA modulus; 0 for others.
    private static func bits(_ attributes: [ObjectAttribute]) -> UInt64 {
        guard let modulus = attributes.value(CKA.MODULUS)?.drop(while: { $0 == 0 }),
            let first = modulus.first
        else { return 0 }
        return UInt64(modulus.count * 8 - first.leadingZeroBitCount)
    }

    static func uses(_ attributes: [ObjectAttribute]) -> Directory.Key.Flags {
        Directory.Key.Flags.uses.reduce(into: []) { flags, use in
            if attributes.flag(use.attribute) { flags.insert(use.flag) }
        }
    }
}
