// A native object is a token object under the label and CKA_ID that its application uses: the original of an adopted
// object, or one that a hand-over has written. These requests list, read and write such objects.

package enum NativeRequest: Hashable, Sendable, Codable {
    /// The command version from which nodes and token hosts know these requests.
    package static let version: UInt64 = 24

    /// List every token object. Each is read again once for a new `listing`, which can take several requests.
    case list(listing: Identifier128)
    /// Read the objects with this name, and test each key among them against the proofs.
    case read(ForeignObject, expecting: [ExpectedProof])
    /// Create an object, unless the number of objects with its name is no longer `existing`.
    case create(NativeObject, from: NativeKeySource?, existing: Int)
    /// Destroy the cluster's objects that are not replicas, such as the transport key and the owner marker.
    case eraseHelpers
    /// Encrypt the value of a private data object with the storage key that has this CKA_ID.
    case sealData([UInt8], storageKey: [UInt8], partition: SlotNumber)
    case openData([UInt8], storageKey: [UInt8], partition: SlotNumber)

    package var mayHaveEffect: Bool {
        switch self {
        case .create, .eraseHelpers: true
        case .list, .read, .sealData, .openData: false
        }
    }

    package var name: String {
        switch self {
        case .list: "scan"
        case .read: "examine"
        case .create, .eraseHelpers: "hand over"
        case .sealData, .openData: "private data"
        }
    }
}

package enum NativeReply: Hashable, Sendable, Codable {
    case listing(NativeListing)
    case objects([NativeObject])
    case created
    /// Has the labels of the objects that the HSM has refused to destroy.
    case erased(remaining: [String])
    case data([UInt8])
}

package struct NativeListing: Hashable, Sendable, Codable {
    /// Includes the cluster's own objects. Empty while `unread` is not zero.
    package var objects: [ForeignObject] = []
    package var unread: Int = 0
    /// The number of objects whose class, label or CKA_ID is unreadable or too long.
    package var unnamed: Int = 0

    package init() {}
}

package struct NativeObject: Hashable, Sendable, Codable {
    /// The most objects with one name, and the most bytes of their attributes.
    package static let groupLimit: (objects: Int, bytes: Int) = (64, 512 << 10)

    /// Those of `ObjectAttribute.portableTypes` that have a value. They never include the secret of a key.
    package var attributes: [ObjectAttribute]
    package var unwrapTemplate: [ObjectAttribute] = []
    /// The CKA_ numbers of nested templates that are not empty and whose content is unknown.
    package var unreadTemplates: [UInt64] = []
    /// Whether the key reproduces each expected proof; nil if the HSM refuses that computation.
    package var matches: [Bool?] = []

    package init(_ attributes: [ObjectAttribute]) { self.attributes = attributes }
}

/// Where the value of a native key comes from.
package struct NativeKeySource: Hashable, Sendable, Codable {
    package var replica: ReplicaSpecification
    /// Nil to copy the replica that is on the same token.
    package var wrapped: WrappedKey?
    package var proof: ExpectedProof

    package init(replica: ReplicaSpecification, wrapped: WrappedKey?, proof: ExpectedProof) {
        self.replica = replica
        self.wrapped = wrapped
        self.proof = proof
    }
}

/// Marks a description for a node that keeps a key's restrictions. Without it, restricted keys are rejected.
package struct DescriptionOptions: Hashable, Sendable, Codable {
    package var proofMechanism: MechanismUse?
    /// Also fail if the HSM would not copy the key to a replica.
    package var triesCopy: Bool

    package init(proofMechanism: MechanismUse? = nil, triesCopy: Bool = false) {
        self.proofMechanism = proofMechanism
        self.triesCopy = triesCopy
    }
}

extension ForeignObject {
    /// Begins the label of every object that the cluster stores, except the replicas of master keys and factory keys.
    package static let reservedPrefix: String = "HSMCluster "

    /// The name of an object with these attributes. Data objects have no CKA_ID on a token.
    package init(_ attributes: [ObjectAttribute]) {
        let objectClass: UInt64 = attributes.number(CKA.CLASS) ?? CKO.DATA
        self.init(
            objectClass: objectClass,
            name: ForeignKey(
                label: DecoratedLabel.withoutSuffix(
                    String(decoding: attributes.value(CKA.LABEL) ?? [], as: UTF8.self)),
                identity: objectClass == CKO.DATA ? [] : attributes.value(CKA.ID) ?? []))
    }

    /// True for a secret or private key.
    package var hasSecret: Bool { objectClass == CKO.SECRET_KEY || objectClass == CKO.PRIVATE_KEY }
}

extension [ObjectAttribute] {
    /// Whether the cluster can wrap a native key with these attributes. Its transport keys are not trusted.
    package var isWrappable: Bool { flag(CKA.EXTRACTABLE) && !flag(CKA.WRAP_WITH_TRUSTED) }
}

extension ObjectAttribute {
    /// The standard attributes that an application can read and that a migration carries, except nested templates.
    package static func portableTypes(ofClass objectClass: UInt64, keyType: UInt64?) -> [UInt64] {
        let kind: ApplicationKey.Kind? = keyType.flatMap { ApplicationKey.Kind(keyType: $0) }
        let key: [UInt64] = [
            CKA.KEY_TYPE, CKA.ID, CKA.START_DATE, CKA.END_DATE, CKA.DERIVE, CKA.LOCAL, CKA.ALLOWED_MECHANISMS,
        ]
        let guarded: [UInt64] = [
            CKA.SENSITIVE, CKA.EXTRACTABLE, CKA.ALWAYS_SENSITIVE, CKA.NEVER_EXTRACTABLE,
            CKA.WRAP_WITH_TRUSTED, CKA.DECRYPT, CKA.SIGN, CKA.UNWRAP,
        ]
        var types: [UInt64] = [CKA.CLASS, CKA.LABEL]
        switch objectClass {
        case CKO.DATA: types += [CKA.APPLICATION, CKA.OBJECT_ID, CKA.VALUE]
        case CKO.CERTIFICATE:
            types += [
                CKA.CERTIFICATE_TYPE, CKA.ID, CKA.SUBJECT, CKA.ISSUER, CKA.SERIAL_NUMBER, CKA.VALUE,
                CKA.TRUSTED, CKA.CHECK_VALUE, CKA.START_DATE, CKA.END_DATE, CKA.PUBLIC_KEY_INFO,
            ]
            types += CKA.CERTIFICATE_CATEGORY...CKA.NAME_HASH_ALGORITHM
        case CKO.PUBLIC_KEY:
            types += key + (kind?.pair?.publicAttributes ?? [])
            types += [
                CKA.SUBJECT, CKA.PUBLIC_KEY_INFO, CKA.ENCRYPT, CKA.VERIFY, CKA.VERIFY_RECOVER, CKA.WRAP,
                CKA.TRUSTED,
            ]
        case CKO.PRIVATE_KEY:
            types += key + guarded + (kind?.pair?.sharedAttributes ?? [])
            types += [CKA.SUBJECT, CKA.PUBLIC_KEY_INFO, CKA.SIGN_RECOVER, CKA.ALWAYS_AUTHENTICATE]
        case CKO.SECRET_KEY:
            types += key + guarded + [CKA.ENCRYPT, CKA.VERIFY, CKA.WRAP, CKA.TRUSTED, CKA.CHECK_VALUE]
            if kind?.hasLengthAttribute == true { types.append(CKA.VALUE_LEN) }
        default: break
        }
        // SoftHSM, unwrapping, refuses whatever follows a false CKA_MODIFIABLE.
        return types + [CKA.PRIVATE, CKA.COPYABLE, CKA.DESTROYABLE, CKA.MODIFIABLE]
    }

    /// Whether it is a CK_BBOOL.
    package var isFlag: Bool {
        switch type {
        case CKA.TOKEN, CKA.PRIVATE, CKA.TRUSTED, CKA.SENSITIVE...CKA.DERIVE,
            CKA.EXTRACTABLE...CKA.ALWAYS_SENSITIVE, CKA.MODIFIABLE...CKA.DESTROYABLE, CKA.ALWAYS_AUTHENTICATE,
            CKA.WRAP_WITH_TRUSTED:
            true
        default: false
        }
    }

    /// Whether the cluster shows the same value for an object that lacks the attribute.
    package var isDefault: Bool {
        guard isFlag, !value.isEmpty else { return value.isEmpty }
        return (value != [0]) == (CKA.MODIFIABLE...CKA.DESTROYABLE).contains(type)
    }

    /// Whether it tells where a key has been. A token sets these itself.
    package var isHistory: Bool { (CKA.LOCAL...CKA.ALWAYS_SENSITIVE).contains(type) }
}
