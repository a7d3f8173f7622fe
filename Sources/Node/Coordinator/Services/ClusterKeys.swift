import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// Master keys: what there is, and making new ones.

/// Key stores and master keys.
struct ClusterKeys: ServicePart {
    let handle: NodeHandle

    func register(in service: inout ClusterService) {
        service.handle(API.listKeyStores) { _ in try await keyStores() }
        service.handle(API.createKeyStore) { try await createKeyStore($0.body, requestID: $0.id) }
        service.handle(API.activateKeyStore) { try await activateKeyStore($0.body, requestID: $0.id) }
        service.handle(API.changePassphrase) { try await changePassphrase($0.body, requestID: $0.id) }
        service.handle(API.removeKeyStore) { try await removeKeyStore($0.body, requestID: $0.id) }
        service.handle(API.listMasterKeys) { _ in try await masterKeys() }
        service.handle(API.generateMasterKey) { try await generateMasterKey($0.body, requestID: $0.id) }
        service.handle(API.activateMasterKey) { try await activateMasterKey($0.body) }
        service.handle(API.commentMasterKey) { try await commentMasterKey($0.body, requestID: $0.id) }
        service.handle(API.importMasterKey) { try await importMasterKey($0.body, requestID: $0.id) }
        service.handle(API.importWrappedKey) { try await importWrappedKey($0.body, requestID: $0.id) }
        service.handle(API.discoverMasterKeys) { _ in try await discoverMasterKeys() }
        service.handle(API.adoptMasterKey) { try await adoptMasterKey($0.body, requestID: $0.id) }
        service.handle(API.decideNumbering) { try await decideNumbering($0.body, requestID: $0.id) }
    }

    package func keyStores() async throws(ManagementError) -> [KeyStoreStatus] {
        let view = try await catalogView()
        let voters = await onLoop { $0.snapshot.passphraseHolders }
        return KeyStoreStatus.list(view.keyStores, keys: view.keys, gaps: view.gaps ?? [], voters)
    }

    package func masterKeys(where isIncluded: (ManagedKey) -> Bool = { _ in true })
        async throws(ManagementError) -> [MasterKeyStatus]
    {
        let view = try await catalogView()
        let counts = view.credentialCounts ?? []
        return view.keys.filter(isIncluded).compactMap(\.master).map { key in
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
            let parameters = try await vault(for: request.kind, creatingDefaultFor: .generate)
        {
            return try await seal(
                request.algorithm, request.parameters, requestID, isImported: false
            ) {
                .generate(parameters, operation: $0, request.algorithm)
            }
        }
        let generate = ClientRequest.GenerateKey(
            requestID: requestID, keyStore: nil, algorithm: request.algorithm, parameters: request.parameters)
        return try await finished(.generateKey(generate), requestID)
    }

    /// Waits for the key that the request makes.
    func finished(
        _ request: ClientRequest, _ requestID: RequestID
    ) async throws(ManagementError) -> MasterKeyStatus {
        await status(of: try await ask(request, requestID: requestID, for: \.key?.master))
    }

    func status(of key: MasterKey) async -> MasterKeyStatus {
        // The read lets this node catch up, so that the caller's next request here finds the key. It also tells
        // whether the key is still the active one.
        let view = try? await catalogView()
        return MasterKeyStatus(
            view?.keys.first { $0.operation == key.operation }?.master ?? key, in: view?.keyStores ?? []
        ).completed(key, view?.endpoints ?? [])
    }
}
