// Describes one replica of a key of either kind to a token host.

/// A replica that is to be generated or unwrapped.
package enum ReplicaSpecification: Hashable, Sendable, Codable {
    case master(KeySpecification)
    case application(ObjectSpecification)

    /// The CKA_ID on the token.
    package var identity: [UInt8] { reference.identity }

    package var isExtractable: Bool {
        switch self {
        case .master(let key): key.isExtractable
        case .application(let object): object.isExtractable
        }
    }

    package var isSealed: Bool {
        switch self {
        case .master(let key): key.isSealed == true
        case .application(let object): object.isSealed == true
        }
    }

    package var reference: ReplicaReference {
        switch self {
        case .master(let key): .master(identity: key.identity, algorithm: key.algorithm)
        case .application(let object): .application(object)
        }
    }
}

/// A replica that exists.
package enum ReplicaReference: Hashable, Sendable, Codable {
    /// Verification requires the algorithm; export does not.
    case master(identity: [UInt8], algorithm: KeyAlgorithm? = nil)
    case application(ObjectSpecification)

    /// The CKA_ID on the token.
    package var identity: [UInt8] {
        switch self {
        case .master(let identity, _): identity
        case .application(let object): object.identity
        }
    }
}
