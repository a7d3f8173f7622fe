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
    /// For the provider's log.
    package var reason: String {
        switch self {
        case .mechanism: "keys of this mechanism cannot be replicated"
        case .incomplete: "the template lacks a required attribute"
        case .inconsistent:
            "the template contradicts itself, or has an attribute that the cluster cannot enforce"
        case .value: "an attribute of the template has an invalid value"
        case .useless: "the template permits no use with which a replica could be verified"
        case .tooLarge: "the template has too many attributes or bytes"
        case .secret: "the object has a secret value that would be stored outside the HSMs"
        case .readOnly: "the attribute cannot be changed"
        case .masterLabel: "the label is reserved for master keys, and this object cannot be one"
        }
    }

    /// The CKR_ value that tells an application (PKCS#11 v2.40 §5.1).
    package var returnValue: UInt64 {
        switch self {
        case .mechanism: CKR.MECHANISM_INVALID
        case .incomplete: CKR.TEMPLATE_INCOMPLETE
        case .inconsistent, .useless, .tooLarge: CKR.TEMPLATE_INCONSISTENT
        case .value, .secret, .masterLabel: CKR.ATTRIBUTE_VALUE_INVALID
        case .readOnly: CKR.ATTRIBUTE_READ_ONLY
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
    /// True if a token has reported its attributes, so that CKA_LOCAL is not an application's claim.
    package var isAdopted: Bool?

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
        return [CKA.LABEL, CKA.ID].allSatisfy {
            (attributes.value($0)?.count ?? 0) <= ApplicationObjectLimits.nameBytes
        }
    }

    /// Why an object of these attributes cannot be made; nil when it can.
    package static func problem(_ attributes: [ObjectAttribute]) -> ObjectProblem? {
        guard isWithinBounds(attributes) else { return .tooLarge }
        switch attributes.number(CKA.CLASS) {
        case CKO.DATA, CKO.CERTIFICATE:
            if attributes.number(CKA.CLASS) == CKO.CERTIFICATE,
                attributes.number(CKA.CERTIFICATE_TYPE) == nil
            {
                return .incomplete
            }
        case CKO.PUBLIC_KEY:
            guard let keyType = attributes.number(CKA.KEY_TYPE) else { return .incomplete }
            guard let pair = ApplicationKey.Kind(keyType: keyType)?.pair else { return .value }
            guard pair.publicAttributes.allSatisfy({ attributes.value($0) != nil }) else {
                return .incomplete
            }
        case nil: return .incomplete
        default: return .secret
        }
        // The value of a private data object is stored only in encrypted form.
        return attributes.number(CKA.CLASS) == CKO.DATA && attributes.flag(CKA.PRIVATE) ? .secret : nil
    }

    /// Why these attributes cannot be set on an object or key that stands; nil when they can. Names can
    /// change, and permissions can be removed.
    package static func problem(ofChange attributes: [ObjectAttribute]) -> ObjectProblem? {
        guard !attributes.isEmpty, isWithinBounds(attributes) else { return .tooLarge }
        return attributes.allSatisfy { changeable.contains($0.type) || $0.isPermission } ? nil : .readOnly
    }

    private static let changeable: Set<UInt64> = [
        CKA.LABEL, CKA.APPLICATION, CKA.ISSUER, CKA.SERIAL_NUMBER, CKA.SUBJECT, CKA.ID, CKA.START_DATE,
        CKA.END_DATE,
    ]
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
    /// Begins the failure for a value whose length does not suit the key.
    package static let lengthReason: String = "the application's key does not have"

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
    /// True if the object must have the attributes of sealed replication.
    package var isSealed: Bool?
    /// True if it stays modifiable although it is not extractable.
    package var isRenamable: Bool?

    package init(identity: [UInt8], label: String, key: ApplicationKey, isExtractable: Bool) {
        self.identity = identity
        self.label = label
        self.key = key
        self.isExtractable = isExtractable
    }
}
