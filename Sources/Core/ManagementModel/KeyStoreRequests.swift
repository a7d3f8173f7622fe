// The bodies of requests about key stores.

import ClusterModel

/// The kinds of key stores, as the API calls them.
package enum KeyStoreKind: String, Hashable, Sendable, Codable, CaseIterable {
    /// On the HSM endpoints.
    case hsm
    /// Sealed in the cluster's catalog.
    case software

    /// Reads a kind's name; nil when there is none.
    static func read(_ name: String?) throws(ManagementError) -> KeyStoreKind? {
        guard let name else { return nil }
        guard name.utf8.count <= ManagementLimits.quotedBytes, let kind = KeyStoreKind(rawValue: name) else {
            throw .invalid("'\(name.quotable)' is not a kind of key store", "Use hsm or software.")
        }
        return kind
    }
}

/// The body of POST /v1/key-stores/activate and of POST /v1/key-stores/remove.
package struct NamedKeyStore: Hashable, Sendable {
    /// The store's name.
    package var name: String

    package init(name: String) { self.name = name }
}

extension NamedKeyStore: Codable {
    private enum Keys: String, CodingKey, CaseIterable { case name }

    /// Reads the body.
    package init(from decoder: any Decoder) throws {
        try AnyKey.refuseUnknown(in: decoder, known: Keys.allCases.map(\.rawValue))
        name = try decoder.container(keyedBy: Keys.self).decode(String.self, forKey: .name)
        guard (1...ManagementLimits.keyStoreNameBytes).contains(name.utf8.count) else {
            throw ManagementError(.noKeyStore, detail: "No key store has a name of that length.")
        }
    }

    /// Writes the body.
    package func encode(to encoder: any Encoder) throws {
        var members = encoder.container(keyedBy: Keys.self)
        try members.encode(name, forKey: .name)
    }
}

/// The body of POST /v1/key-stores/change-passphrase. The passphrase itself is none of the API's business: the nodes
/// read it from where their configuration says.
package struct ChangePassphrase: Hashable, Sendable {
    /// The store's name.
    package var name: String
    /// Whether nodes that lack the new passphrase are not waited for.
    package var isForced: Bool
    /// Whether a change under way is given up instead.
    package var isAbandoned: Bool

    package init(name: String, isForced: Bool = false, isAbandoned: Bool = false) {
        self.name = name
        self.isForced = isForced
        self.isAbandoned = isAbandoned
    }
}

extension ChangePassphrase: Codable {
    private enum Keys: String, CodingKey, CaseIterable { case name, force, abandon }

    /// Reads the body.
    package init(from decoder: any Decoder) throws {
        try AnyKey.refuseUnknown(in: decoder, known: Keys.allCases.map(\.rawValue))
        let members = try decoder.container(keyedBy: Keys.self)
        name = try members.decode(String.self, forKey: .name)
        isForced = try members.decodeIfPresent(Bool.self, forKey: .force) ?? false
        isAbandoned = try members.decodeIfPresent(Bool.self, forKey: .abandon) ?? false
        guard (1...ManagementLimits.keyStoreNameBytes).contains(name.utf8.count) else {
            throw ManagementError(.noKeyStore, detail: "No key store has a name of that length.")
        }
    }

    /// Writes the body.
    package func encode(to encoder: any Encoder) throws {
        var members = encoder.container(keyedBy: Keys.self)
        try members.encode(name, forKey: .name)
        if isForced { try members.encode(true, forKey: .force) }
        if isAbandoned { try members.encode(true, forKey: .abandon) }
    }
}

/// The body of POST /v1/master-keys/activate.
package struct NamedMasterKey: Hashable, Sendable {
    /// The key's label.
    package var label: String

    package init(label: String) { self.label = label }
}

extension NamedMasterKey: Codable {
    private enum Keys: String, CodingKey, CaseIterable { case label }

    /// Reads the body.
    package init(from decoder: any Decoder) throws {
        try AnyKey.refuseUnknown(in: decoder, known: Keys.allCases.map(\.rawValue))
        label = try decoder.container(keyedBy: Keys.self).decode(String.self, forKey: .label)
        guard label.utf8.count <= ManagementLimits.quotedBytes else {
            throw ManagementError(.masterKeyUnknown, detail: "No master key has a label of that length.")
        }
    }

    /// Writes the body.
    package func encode(to encoder: any Encoder) throws {
        var members = encoder.container(keyedBy: Keys.self)
        try members.encode(label, forKey: .label)
    }
}
