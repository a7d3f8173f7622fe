import ClusterModel

// The request and the response of the operations on sealed replication. Times are RFC 3339.

package struct ChangeSealing: CheckedBody {
    package var enabled: Bool

    package enum CodingKeys: String, CodingKey, CaseIterable { case enabled }

    package init(enabled: Bool) { self.enabled = enabled }
}

package struct SealingStatus: Hashable, Sendable, Codable {
    /// `off`, `waiting` or `active`.
    package var state: String
    package var activeSince: String?
    package var endpoints: [EndpointSealingInfo] = []
    package var destinations: [SealingDestination] = []
    package var keys: [KeySealingInfo] = []

    package init(state: String) { self.state = state }
}

package struct EndpointSealingInfo: Hashable, Sendable, Codable {
    package var endpoint: EndpointName
    package var tokenLabel: String?
    package var serialNumber: String?
    /// Nil until the HSM has been tested.
    package var enforces: Bool?
    package var fingerprint: String?
    package var missingTrust: [String] = []
    package var unexpectedTrust: [String] = []
    package var problem: String?

    package init(endpoint: EndpointName) { self.endpoint = endpoint }
}

package struct SealingDestination: Hashable, Sendable, Codable {
    package var name: String
    package var recoveryKey: Bool
    package var modulus: String

    package init(name: String, recoveryKey: Bool, modulus: String) {
        self.name = name
        self.recoveryKey = recoveryKey
        self.modulus = modulus
    }

    /// A client computes the fingerprint from this, so that it shows what it would trust.
    package var publicKey: TransportPublicKey {
        TransportPublicKey(modulus: Hex.decode(modulus) ?? [], publicExponent: [1, 0, 1])
    }
}

package struct KeySealingInfo: Hashable, Sendable, Codable {
    package var id: OperationID
    package var label: String
    package var partition: String
    package var sealedSince: String?
    package var sealedAtCreation = false
    package var problem: String?

    package init(id: OperationID, label: String, partition: String) {
        self.id = id
        self.label = label
        self.partition = partition
    }
}
