// The bodies of requests about key stores.

import ClusterModel

/// The kinds of key stores, as the API calls them.
package enum KeyStoreKind: String, Hashable, Sendable, Codable, CaseIterable {
    /// On the HSM endpoints.
    case hsm
    /// Sealed in the cluster's catalog.
    case software

}

/// The body of POST /v1/key-stores/activate and of POST /v1/key-stores/remove.
package struct NamedKeyStore: CheckedBody {
    /// The store's name.
    package var name: String

    package enum CodingKeys: String, CodingKey, CaseIterable { case name }

    package init(name: String) { self.name = name }

    package func validate() throws(ManagementError) {
        guard (1...ManagementLimits.keyStoreNameBytes).contains(name.utf8.count) else {
            throw ManagementError(.noKeyStore, detail: "No key store has a name of that length.")
        }
    }
}

/// The body of POST /v1/key-stores/change-passphrase. The passphrase itself is none of the API's business: the nodes
/// read it from where their configuration says.
package struct ChangePassphrase: CheckedBody {
    /// The store's name.
    package var name: String
    /// Whether nodes that lack the new passphrase are not waited for.
    @JSONMember<Format.Flag> package var isForced: Bool
    /// Whether a change under way is given up instead.
    @JSONMember<Format.Flag> package var isAbandoned: Bool

    package enum CodingKeys: String, CodingKey, CaseIterable {
        case name
        case isForced = "force"
        case isAbandoned = "abandon"
    }

    package init(name: String, isForced: Bool = false, isAbandoned: Bool = false) {
        self.name = name
        self.isForced = isForced
        self.isAbandoned = isAbandoned
    }

    package func validate() throws(ManagementError) {
        try NamedKeyStore(name: name).validate()
    }
}

/// The body of POST /v1/master-keys/activate.
package struct NamedMasterKey: CheckedBody {
    /// The key's label.
    package var label: String

    package enum CodingKeys: String, CodingKey, CaseIterable { case label }

    package init(label: String) { self.label = label }

    package func validate() throws(ManagementError) {
        guard label.utf8.count <= ManagementLimits.quotedBytes else {
            throw ManagementError(.masterKeyUnknown, detail: "No master key has a label of that length.")
        }
    }
}
