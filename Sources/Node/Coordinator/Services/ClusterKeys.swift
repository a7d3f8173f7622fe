import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// Master keys: what there is, and making new ones.

/// Key stores and master keys.
struct ClusterKeys: KeyStoreService, ServicePart {
    let handle: NodeHandle

    package func keyStores() async throws(ManagementError) -> [KeyStoreStatus] {
        let view = try await catalogView()
        let voters = await onLoop { $0.snapshot.passphraseHolders }
        return KeyStoreStatus.list(view.keyStores, keys: view.keys, gaps: view.gaps ?? [], voters)
    }

    package func masterKeys() async throws(ManagementError) -> [MasterKeyStatus] {
        let view = try await catalogView()
        let counts = view.credentialCounts ?? []
        return view.keys.compactMap(\.master).map { key in
            MasterKeyStatus(
                key, in: view.keyStores,
                credentials: counts.first { $0.masterKey == key.operation }?.credentials ?? 0
            ).completed(key, view.endpoints)
        }
    }

    package func generateMasterKey(
        _ request: GenerateMasterKey, requestID: RequestID
    ) async throws(ManagementError) -> MasterKeyStatus {
        // What this node knows suffices where HSMs make the keys: the leader refuses if that has just changed.
        let isForHSMs = await onLoop { $0.catalog.activeKeyStore?.isSoftware == false }
        if !isForHSMs || request.kind == .software,
            let parameters = try await vault(for: request.kind, makesDefault: true)
        {
            return try await seal(
                request.algorithm, request.comment, request.use, requestID, isImported: false
            ) {
                .generate(parameters, operation: $0, request.algorithm)
            }
        }
        let generate = ClientRequest.GenerateKey(
            requestID: requestID, keyStore: nil, algorithm: request.algorithm, comment: request.comment,
            usage: request.use)
        return try await finished(.generateKey(generate), requestID)
    }

    /// Waits for the key that the request makes.
    func finished(
        _ request: ClientRequest, _ requestID: RequestID
    ) async throws(ManagementError) -> MasterKeyStatus {
        let key = try await ask(request, requestID: requestID, for: \.key?.master)
        // The read lets this node catch up, so that the caller's next request here finds the key. It also tells
        // whether the key is still the active one.
        let view = try? await catalogView()
        return MasterKeyStatus(
            view?.keys.first { $0.operation == key.operation }?.master ?? key, in: view?.keyStores ?? []
        ).completed(key, view?.endpoints ?? [])
    }
}
