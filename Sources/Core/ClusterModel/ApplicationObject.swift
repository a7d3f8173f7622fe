// Token objects of applications: what the cluster is asked about them, keeps of them and answers.

/// Why an object cannot be made or changed.
package enum ObjectProblem: String, Error, Hashable, Sendable, Codable {
    /// Keys of this mechanism cannot be copied from token to token.
    case mechanism
    /// An attribute is missing that the object needs.
    case incomplete
    /// Attributes contradict each other, or what the cluster can do.
    case inconsistent
    /// An attribute has a value that cannot be.
    case value
    /// The key may do nothing by which a copy could prove itself.
    case useless
    /// More attributes or bytes than `ApplicationObjectLimits` allows.
    case tooLarge
    /// The object is secret, and what the catalog holds is not.
    case secret
    /// This attribute never changes.
    case readOnly
    /// The label is a master key's, and this object cannot be one.
    case masterLabel
}

extension ObjectProblem {
    /// The CKR_ value that tells an application (PKCS#11 v2.40 §5.1).
    package var returnValue: UInt64 {
        switch self {
        case .mechanism: 0x70
        case .incomplete: 0xD0
        case .inconsistent, .useless, .tooLarge: 0xD1
        case .value, .secret, .masterLabel: 0x13
        case .readOnly: 0x10
        }
    }
}

/// Bounds of application objects.
package enum ApplicationObjectLimits {
    /// The most attributes of one object.
    package static let attributes = 24
    /// The most bytes of a CKA_LABEL or CKA_ID.
    package static let nameBytes = 256
    /// The most bytes of all values of one object.
    package static let objectBytes = 32_768
    /// The most objects and keys of applications together.
    package static let objects = 20_000
    /// The longest RSA modulus in bits.
    package static let modulusBits: UInt64 = 8_192
    /// How many bytes a generic secret has: tokens compute no HMAC, by which copies prove themselves, with shorter
    /// ones.
    package static let secretBytes = 20...512
    /// Numbers of application objects begin here: master keys are numbered by their labels, far below.
    package static let firstNumber: UInt64 = 1 << 32
}

/// Something that is no secret: a certificate, a public key, data. It lives in the catalog, not on tokens.
package struct ApplicationObject: Hashable, Sendable, Codable {
    /// Its number, never used for another one.
    package var number: UInt64
    /// The request that made it.
    package var requestID: RequestID
    package var attributes: [ObjectAttribute]
    /// Seconds since 1970 by the clock of the node that took the request.
    package var createdAt: Int64
    /// Nil for objects that predate partitions.
    package var owner: ObjectOwner?

    package init(number: UInt64, requestID: RequestID, attributes: [ObjectAttribute], createdAt: Int64) {
        self.number = number
        self.requestID = requestID
        self.attributes = attributes
        self.createdAt = createdAt
    }

    /// True when neither the attributes nor their bytes are too many.
    package static func isWithinBounds(_ attributes: [ObjectAttribute]) -> Bool {
        guard attributes.count <= ApplicationObjectLimits.attributes,
            attributes.reduce(0, { $0 + $1.value.count }) <= ApplicationObjectLimits.objectBytes
        else { return false }
        return [ObjectNumbers.label, ObjectNumbers.id].allSatisfy {
            (attributes.value($0)?.count ?? 0) <= ApplicationObjectLimits.nameBytes
        }
    }

    /// Why an object of these attributes cannot be made; nil when it can.
    package static func problem(_ attributes: [ObjectAttribute]) -> ObjectProblem? {
        typealias Number = ObjectNumbers
        guard isWithinBounds(attributes) else { return .tooLarge }
        switch attributes.number(Number.objectClass) {
        case Number.dataClass, Number.certificateClass:
            if attributes.number(Number.objectClass) == Number.certificateClass,
                attributes.number(Number.certificateType) == nil
            {
                return .incomplete
            }
        case Number.publicKeyClass:
            switch attributes.number(Number.keyType) {
            case 0x00
            where attributes.value(Number.modulus) != nil
                && attributes.value(Number.publicExponent) != nil:
                break
            case 0x03
            where attributes.value(Number.ecParameters) != nil && attributes.value(Number.ecPoint) != nil,
                0x40
            where attributes.value(Number.ecParameters) != nil
                && attributes.value(Number.ecPoint) != nil:
                break
            case 0x00, 0x03, 0x40, nil: return .incomplete
            default: return .value
            }
        case nil: return .incomplete
        default: return .secret
        }
        return attributes.flag(Number.isPrivate) ? .secret : nil
    }

    /// Why these attributes cannot be set on an object or key that stands; nil when they can. Names can
    /// change, and permissions can be removed.
    package static func problem(ofChange attributes: [ObjectAttribute]) -> ObjectProblem? {
        guard !attributes.isEmpty, isWithinBounds(attributes) else { return .tooLarge }
        return attributes.allSatisfy { changeable.contains($0.type) || $0.isPermission } ? nil : .readOnly
    }

    /// CKA_LABEL, CKA_APPLICATION, CKA_ISSUER, CKA_SERIAL_NUMBER, CKA_SUBJECT, CKA_ID, CKA_START_DATE, CKA_END_DATE.
    private static let changeable: Set<UInt64> = [0x003, 0x010, 0x081, 0x082, 0x101, 0x102, 0x110, 0x111]
}

/// What an application may ask of the cluster about token objects.
package enum ObjectRequest: Hashable, Sendable, Codable {
    /// Make a key or a pair on one endpoint and copy it to the others.
    case generate(ApplicationKey)
    /// Keep a certificate, a public key or data.
    case create([ObjectAttribute])
    /// Change how an object is called.
    case change(number: UInt64, [ObjectAttribute])
    /// Give an object up, for good.
    case destroy(number: UInt64)
    /// Keep a key whose value the application has given: a session object of the token host that passes this on. The
    /// value leaves that host only wrapped.
    case keep(ApplicationKey, object: UInt64)
}

/// A token host is asked to wrap a session object that shall become a key of the cluster.
package struct ObjectPackaging: Hashable, Sendable, Codable {
    /// The token host's number of the object.
    package var object: UInt64
    /// What it is to become. Whether it is a master key decides how it proves itself.
    package var key: ApplicationKey
    /// What the proof is computed from, as of every later replica.
    package var challenge: [UInt8]
    /// Who may unwrap it.
    package var destinations: [TransportPublicKey]

    package init(
        object: UInt64, key: ApplicationKey, challenge: [UInt8], destinations: [TransportPublicKey]
    ) {
        self.object = object
        self.key = key
        self.challenge = challenge
        self.destinations = destinations
    }
}

/// A key that was wrapped for the other endpoints.
package struct PackagedObject: Hashable, Sendable, Codable {
    /// What it is; only of forgotten keys, since others are described by who asks.
    package var key: ApplicationKey?
    /// What every replica must repeat.
    package var proof: KeyProof
    /// CKA_MODULUS, CKA_PUBLIC_EXPONENT, or CKA_EC_PARAMS and CKA_EC_POINT, of a private key; CKA_VALUE_LEN of a secret
    /// one.
    package var attributes: [ObjectAttribute]
    /// The key for each destination, in their order.
    package var packages: [WrappedKey]

    package init(proof: KeyProof, attributes: [ObjectAttribute], packages: [WrappedKey]) {
        self.proof = proof
        self.attributes = attributes
        self.packages = packages
    }
}

/// What became of an `ObjectRequest`.
package enum ObjectOutcome: Hashable, Sendable, Codable {
    /// The numbers of the objects made: of a pair the public half first. Empty for changes and destruction.
    case done([UInt64])
    /// Nothing came of it, for good.
    case refused(returnValue: UInt64, reason: String)
    /// Not known yet: ask again with the same request id.
    case pending
}

/// A key of an application as one endpoint is told of it.
package struct ObjectSpecification: Hashable, Sendable, Codable {
    /// The exact CKA_ID on the token, whatever the application calls the key.
    package var identity: [UInt8]
    /// The exact CKA_LABEL on the token.
    package var label: String
    /// What kind of key, and what it may do.
    package var key: ApplicationKey
    /// CKA_EXTRACTABLE on the token: true where copies are to be made from this one.
    package var isExtractable: Bool

    package init(identity: [UInt8], label: String, key: ApplicationKey, isExtractable: Bool) {
        self.identity = identity
        self.label = label
        self.key = key
        self.isExtractable = isExtractable
    }
}

extension ObjectOutcome {
    /// The CKR_ values of rejections (PKCS#11 v2.40 §5.1).
    package enum ReturnValue {
        package static let functionFailed: UInt64 = 0x06
        package static let deviceError: UInt64 = 0x30
        package static let deviceMemory: UInt64 = 0x31
        package static let attributeValueInvalid: UInt64 = 0x13
        package static let actionProhibited: UInt64 = 0x1B
        package static let functionNotSupported: UInt64 = 0x54
        package static let keyUnextractable: UInt64 = 0x6A
        package static let tokenWriteProtected: UInt64 = 0xE2
        package static let objectHandleInvalid: UInt64 = 0x82
    }
}
