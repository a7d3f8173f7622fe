// Calls about several key stores.

import ClusterModel
import ManagementModel

extension ManagementClient {
    /// Fills a key store with all master keys and activates it; the one before is deactivated.
    package func activateKeyStore(
        _ request: NamedKeyStore, requestID: RequestID
    ) async throws(ManagementClientError) -> KeyStoreStatus {
        try await change("/v1/key-stores/activate", body: request, requestID)
    }

    /// Begins to change the software key store's passphrase, or says how far that is.
    package func changePassphrase(
        _ request: ChangePassphrase, requestID: RequestID
    ) async throws(ManagementClientError) -> KeyStoreStatus {
        try await change("/v1/key-stores/change-passphrase", body: request, requestID)
    }

    /// Forgets a key store that is not active.
    package func removeKeyStore(
        _ request: NamedKeyStore, requestID: RequestID
    ) async throws(ManagementClientError) -> [KeyStoreStatus] {
        try await change("/v1/key-stores/remove", body: request, requestID)
    }

    /// Asks for an older master key, which is always refused; the one in use is given back.
    package func activateMasterKey(
        _ request: NamedMasterKey, requestID: RequestID
    ) async throws(ManagementClientError) -> MasterKeyStatus {
        try await change("/v1/master-keys/activate", body: request, requestID)
    }

    /// Remembers something else about a master key.
    package func commentMasterKey(
        _ request: CommentMasterKey, requestID: RequestID
    ) async throws(ManagementClientError) -> MasterKeyStatus {
        try await change("/v1/master-keys/comment", body: request, requestID)
    }

    /// Imports a key that an HSM unwraps, and waits until it is active. Cannot be undone.
    package func importWrappedKey(
        _ request: ImportWrappedKey, requestID: RequestID
    ) async throws(ManagementClientError) -> MasterKeyStatus {
        try await change("/v1/master-keys/import-wrapped", body: request, requestID)
    }

    /// The master keys on the endpoints that the cluster did not make.
    package func discoverMasterKeys() async throws(ManagementClientError) -> Discovery {
        try await ask("/v1/master-keys/discovered")
    }

    /// Takes a discovered key over, and waits until it is usable. Cannot be undone.
    package func adoptMasterKey(
        _ request: AdoptMasterKey, requestID: RequestID
    ) async throws(ManagementClientError) -> MasterKeyStatus {
        try await change("/v1/master-keys/adopt", body: request, requestID)
    }

    /// Decides how the labels on the tokens are to be read, for good.
    package func decideNumbering(
        _ request: DecideNumbering, requestID: RequestID
    ) async throws(ManagementClientError) -> Discovery {
        try await change("/v1/master-keys/numbering", body: request, requestID)
    }
}
