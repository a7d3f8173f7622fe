// What can be asked about several key stores, and the bodies of those requests.

import ClusterModel

/// Key stores and master keys; part of `ClusterService`, with the same rules.
package protocol KeyStoreService: Sendable {
    /// The key stores, in the order of their creation.
    func keyStores() async throws(ManagementError) -> [KeyStoreStatus]

    /// The master keys, in the order of their label numbers, pending and failed ones included.
    func masterKeys() async throws(ManagementError) -> [MasterKeyStatus]

    /// Makes a key store, copies all master keys into it and makes it the active one. `key-store-exists` when the name
    /// is taken, `key-store-incomplete` when a key could not be copied: then the one before is still active.
    func createKeyStore(
        _ request: CreateKeyStore, requestID: RequestID
    ) async throws(ManagementError) -> KeyStoreStatus

    /// Generates a master key in the active key store and waits until it is active. Cannot be undone.
    ///
    /// Throws `generation-pending` when it is still going on, so that the caller asks again with the same id.
    func generateMasterKey(
        _ request: GenerateMasterKey, requestID: RequestID
    ) async throws(ManagementError) -> MasterKeyStatus

    /// Puts a master key together from the components of a key ceremony, brings it in, and waits until it is active.
    /// Cannot be undone. `component-refused` when a component or its check value is wrong.
    ///
    /// Throws `generation-pending` when it is still going on, so that the caller asks again with the same id.
    func importMasterKey(
        _ request: ImportMasterKey, requestID: RequestID
    ) async throws(ManagementError) -> MasterKeyStatus

    /// Copies all master keys into the store that lack there, and makes it the active one; the one before is
    /// deactivated in the same step. `key-store-incomplete` when a key is missing, with the place: then nothing has
    /// changed.
    func activateKeyStore(
        _ request: NamedKeyStore, requestID: RequestID
    ) async throws(ManagementError) -> KeyStoreStatus

    /// Forgets a store that is not active. `key-store-active`, or `key-store-needed` while keys stand there only.
    func removeKeyStore(
        _ request: NamedKeyStore, requestID: RequestID
    ) async throws(ManagementError) -> [KeyStoreStatus]

    /// Has the keys of the software key store sealed under the newest passphrase of the nodes, once every node has it.
    /// Asked again with the same id, or by `keyStores`, it tells how far that is. `software-store-locked` when this
    /// node has no new one.
    func changePassphrase(
        _ request: ChangePassphrase, requestID: RequestID
    ) async throws(ManagementError) -> KeyStoreStatus

    /// Says that the key is the one in use, or refuses with `rollback-refused`: an older key is never taken into use
    /// again.
    func activateMasterKey(_ request: NamedMasterKey) async throws(ManagementError) -> MasterKeyStatus

    /// Remembers something else about a master key. `master-key-unknown` when none has the label.
    func commentMasterKey(
        _ request: CommentMasterKey, requestID: RequestID
    ) async throws(ManagementError) -> MasterKeyStatus

    /// Unwraps a master key inside the HSM that has its wrapping key, brings it in, and waits until it is active.
    /// Cannot be undone. `component-refused` when it does not unwrap or has another check value.
    func importWrappedKey(
        _ request: ImportWrappedKey, requestID: RequestID
    ) async throws(ManagementError) -> MasterKeyStatus

    /// The master keys on the endpoints that this cluster did not make, as the node that is asked sees them.
    func discoverMasterKeys() async throws(ManagementError) -> Discovery

    /// Takes a discovered key over, copies it to the other endpoints, and waits until it is usable. Cannot be undone.
    /// `foreign-key-unknown`, `component-refused` for another check value, `label-taken`, `label-ambiguous`.
    func adoptMasterKey(
        _ request: AdoptMasterKey, requestID: RequestID
    ) async throws(ManagementError) -> MasterKeyStatus

    /// Decides how the labels on the tokens are to be read, for good. `numbering-decided` when it was decided
    /// otherwise.
    func decideNumbering(
        _ request: DecideNumbering, requestID: RequestID
    ) async throws(ManagementError) -> Discovery
}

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
