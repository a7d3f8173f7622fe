// Key stores and master keys as the catalog holds them. Times are RFC 3339 texts in UTC because floor 0 has
// no calendar; whoever applies the log knows them.

import ClusterModel

package struct KeyStoreStatus: Hashable, Sendable, Codable {
    /// Its name, unique in the cluster.
    package var name: String
    /// True for the one in which new master keys are made.
    package var active: Bool
    /// How many verified replicas a key needs before it is activated.
    package var minimumReplicas: Int
    /// How many activated master keys it holds.
    package var masterKeys: Int
    /// Whether its keys stand on the HSM endpoints or are sealed in the catalog; nil from a node of an earlier version.
    package var kind: KeyStoreKind?
    /// `active`, `inactive`, `being filled` or `incomplete`; nil from a node of an earlier version.
    package var state: KeyStoreState?
    /// The store that was active before, for the active one.
    package var replaced: String?
    /// Which keys a store that is not active lacks, the first of them.
    package var missing: [MissingKeyStatus]?
    /// How many copies it lacks.
    package var missingCount: Int?
    /// The request that made it: who asks for a store that another request is still filling is given that one. nil from
    /// a node of an earlier version.
    package var requestID: RequestID?
    /// What its keys may do where nobody says.
    package var use: [String]?
    /// A change of its passphrase that is under way.
    package var passphraseChange: PassphraseChange?
    /// The request that last changed its passphrase.
    package var passphraseChangedBy: RequestID?

    /// Puts a key store's status together.
    package init(name: String, active: Bool, minimumReplicas: Int, masterKeys: Int) {
        self.name = name
        self.active = active
        self.minimumReplicas = minimumReplicas
        self.masterKeys = masterKeys
    }
}

/// How far a change of the software key store's passphrase has come. Its keys are sealed anew once no node is waited
/// for.
package struct PassphraseChange: Hashable, Sendable, Codable {
    /// The nodes that have the new passphrase, ascending.
    package var confirmedBy: [NodeID]
    /// The voters that have not said so.
    package var waitingFor: [NodeID]

    package init(confirmedBy: [NodeID], waitingFor: [NodeID]) {
        self.confirmedBy = confirmedBy
        self.waitingFor = waitingFor
    }
}

/// How far a key store has come. Open, as all words are.
package struct KeyStoreState: RawRepresentable, Hashable, Sendable, Codable, CustomStringConvertible {
    /// The word in JSON.
    package var rawValue: String
    /// Wraps a word.
    package init(rawValue: String) { self.rawValue = rawValue }
    /// In use.
    package static let active = KeyStoreState(rawValue: "active")
    /// Not in use.
    package static let inactive = KeyStoreState(rawValue: "inactive")
    /// Receiving keys, to become active then.
    package static let filling = KeyStoreState(rawValue: "being filled")
    /// Not in use, and without all keys.
    package static let incomplete = KeyStoreState(rawValue: "incomplete")
    package var description: String { rawValue }
}

/// A key that a store lacks.
package struct MissingKeyStatus: Hashable, Sendable, Codable {
    /// The key's label.
    package var label: String
    /// Where it is missing; nil for the software key store.
    package var endpoint: EndpointName?
    /// Why, as far as it is known.
    package var reason: String?

    package init(label: String, endpoint: EndpointName?, reason: String?) {
        self.label = label
        self.endpoint = endpoint
        self.reason = reason
    }
}

package struct MasterKeyStatus: Hashable, Sendable, Codable {
    /// The label on the tokens, such as `CMS MK 4099`.
    package var label: String
    /// The number in the label.
    package var keyID: UInt64
    /// `AES128`, `AES256` or `DES-EDE3`.
    package var algorithm: String
    /// The key check value (ECB of a zero block, 3 bytes, upper-case hexadecimal); nil until a key was made.
    package var kcv: String?
    /// True for the one key that new work uses, marked `*`.
    package var active: Bool
    /// How far its generation has come.
    package var state: MasterKeyState
    /// When its label was allocated, RFC 3339.
    package var createdAt: String
    /// The key store it belongs to.
    package var keyStore: String
    /// What the operator wrote.
    package var comment: String
    /// The endpoint on which it was generated; nil until that is decided.
    package var origin: EndpointName?
    /// `generated` by an HSM or in the software key store, or `imported`; nil from a node of an earlier version.
    package var source: String?
    /// True for a key of the software key store that has been copied to endpoints.
    package var copied: Bool?
    /// True while the software key store has it.
    package var sealed: Bool?
    /// What applications may do with it: `derive`, `encrypt`, `sign` and so on; nil from a node of an earlier version.
    package var use: [String]?
    /// How many credentials have a key that was derived from it; nil from a node of an earlier version.
    package var credentials: Int?
    /// True for the factory key of a supplier's cards, which never becomes the active one.
    package var factoryKey: Bool?
    /// Set if it was adopted with fewer replicas than its key store requires, or has left in a hand-over.
    package var minimumReplicas: Int?
    /// What the HSMs' policies mean for this key.
    package var notes: [String]?
    /// The request that made it.
    package var requestID: RequestID?
    /// Why it failed, or what it waits for.
    package var error: String?
    /// Where it stands.
    package var replicas: [ReplicaStatus]

    /// Puts a master key's status together.
    package init(
        label: String, keyID: UInt64, algorithm: KeyAlgorithm, kcv: String?, active: Bool,
        state: MasterKeyState, createdAt: String, keyStore: String, comment: String = "",
        origin: EndpointName? = nil, requestID: RequestID? = nil, error: String? = nil,
        replicas: [ReplicaStatus]
    ) {
        self.label = label
        self.keyID = keyID
        self.algorithm = algorithm.displayName
        self.kcv = kcv
        self.active = active
        self.state = state
        self.createdAt = createdAt
        self.keyStore = keyStore
        self.comment = comment
        self.origin = origin
        self.requestID = requestID
        self.error = error
        self.replicas = replicas
    }
}

/// One copy of a master key on one endpoint.
package struct ReplicaStatus: Hashable, Sendable, Codable {
    package var endpoint: EndpointName
    /// True when check value and probe derivation were computed there and agree.
    package var verified: Bool
    /// True if further replicas can be copied from this one.
    package var source: Bool?
    /// When it was last verified, RFC 3339.
    package var verifiedAt: String?
    /// Uses that the object has on this HSM in addition to those of the key.
    package var addedUse: [String]?
    /// Why it is missing or not verified.
    package var error: String?

    package init(endpoint: EndpointName, verified: Bool, verifiedAt: String? = nil, error: String? = nil) {
        self.endpoint = endpoint
        self.verified = verified
        self.verifiedAt = verifiedAt
        self.error = error
    }
}
