import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// Key stores, and master keys of the software one. A key is made and sealed by the vault of the node that is asked;
// what goes to the leader, into the log and onto every disk is the sealed key.

/// Bounds of calls to the vault.
private enum VaultCallLimits {
    /// How long the vault may take; it makes the sealing key of the passphrase first.
    static let sealing = Duration.seconds(10)
}

extension ClusterKeys {
    /// Makes a key store, fills it and activates it.
    package func createKeyStore(
        _ request: CreateKeyStore, requestID: RequestID
    ) async throws(ManagementError) -> KeyStoreStatus {
        var software: VaultParameters?
        if request.kind == .software {
            // A repeated request makes no second salt: the store of the first one counts.
            software = try await catalogView().keyStores.first { $0.name == request.name }?.software
            if software == nil { software = try await newParameters(.create, requestID) }
        }
        return try await keyStore(
            .addKeyStore(
                name: request.name, minimumReplicas: request.minimumReplicas, software: software,
                requestID: requestID, usage: request.use), requestID)
    }

    /// Fills a key store and activates it.
    package func activateKeyStore(
        _ request: NamedKeyStore, requestID: RequestID
    ) async throws(ManagementError) -> KeyStoreStatus {
        try await keyStore(.activateKeyStore(request.name, requestID: requestID), requestID)
    }

    /// Forgets a key store.
    package func removeKeyStore(
        _ request: NamedKeyStore, requestID: RequestID
    ) async throws(ManagementError) -> [KeyStoreStatus] {
        _ = try await ask(.removeKeyStore(request.name), requestID: requestID)
        return try await keyStores()
    }

    /// Sends a request for a key store, and returns the store as the catalog has it afterwards.
    private func keyStore(
        _ request: ClientRequest, _ requestID: RequestID
    ) async throws(ManagementError) -> KeyStoreStatus {
        let store = try await ask(request, requestID: requestID, for: \.keyStore)
        let stores = try? await keyStores()
        return stores?.first { $0.name == store.name } ?? KeyStoreStatus(store, keyCount: 0)
    }

    func newParameters(
        _ request: VaultRequest, _ requestID: RequestID
    ) async throws(ManagementError) -> VaultParameters {
        switch await call(.vault, .vault(request), within: VaultCallLimits.sealing) {
        case .success(.vaultCreated(let parameters)): return parameters
        case .success: throw unexpected(requestID)
        case .failure(let failure): throw locked(failure, requestID)
        }
    }

    private func locked(_ failure: EndpointFailure, _ requestID: RequestID) -> ManagementError {
        if failure.kind == .componentRefused {
            return ManagementError(
                .componentRefused, detail: "The cluster rejected the request: \(failure.detail).",
                requestID: requestID)
        }
        return ManagementError(
            .softwareStoreLocked, detail: "Node \(configuration.node): \(failure.detail).",
            requestID: requestID)
    }

    // MARK: Keys

    /// How the software key store seals, when a key is to be made there; nil when HSMs are to make it.
    /// - Parameter action: How the key is created, if that may also create the first key store.
    func vault(
        for kind: KeyStoreKind?, creatingDefaultFor action: ApprovalAction? = nil
    ) async throws(ManagementError) -> VaultParameters? {
        let stores = try await catalogView().keyStores
        guard let active = stores.first(where: \.isActive) else {
            guard let action, stores.isEmpty, kind != .hsm, configuration.softwareStore != nil else {
                throw ManagementError(.noKeyStore, detail: "No key store has been created yet.")
            }
            try await makeDefaultStore(for: action)
            return try await vault(for: kind)
        }
        switch kind ?? (active.isSoftware ? .software : .hsm) {
        case .software:
            guard let parameters = stores.first(where: \.isSoftware)?.software else {
                throw ManagementError(.keyStoreUnfit, detail: "There is no software key store.")
            }
            return parameters
        case .hsm:
            guard !active.isSoftware else {
                throw ManagementError(
                    .keyStoreUnfit,
                    detail: "The active key store \(active.name) is a software key store.",
                    whatToDo:
                        "Create an HSM key store first ('hsmcluster key-stores add NAME'), or omit the location."
                )
            }
            return nil
        }
    }

    /// The software key store that there is by default: the first master key makes it when nobody has made a key store.
    /// The request is always the same one, so that two nodes that are asked at once make one store.
    private func makeDefaultStore(for action: ApprovalAction) async throws(ManagementError) {
        // An approval is filed under the request's ID, so one request cannot have two.
        let policy = await onLoop { $0.catalog.access.rules.approvals }
        guard !ApprovalAction.keyStores.isRequired(by: policy) || !action.isRequired(by: policy) else {
            throw ManagementError(
                .noKeyStore, detail: "No key store has been created yet, and it needs its own approval.")
        }
        let store = CreateKeyStore(name: "System Keystore", kind: .software)
        // A client may well choose 1 as the ID of its first request.
        let id = RequestID(high: 0, low: 1).derived(for: store.name)
        _ = try await createKeyStore(store, requestID: id)
    }

    /// Lets the vault make a key, and waits until it is usable.
    func seal(
        _ algorithm: KeyAlgorithm, _ parameters: MasterKeyParameters, _ requestID: RequestID,
        isImported: Bool, supplier: String? = nil,
        _ request: (OperationID) -> VaultRequest
    ) async throws(ManagementError) -> MasterKeyStatus {
        let operation = Identifier128.fresh()
        switch await call(.vault, .vault(request(operation)), within: VaultCallLimits.sealing) {
        case .success(.sealed(let sealed, let proof)):
            if isImported { try await demandNew(algorithm, proof.keyCheckValue, requestID) }
            var seal = ClientRequest.SealKey(
                requestID: requestID, algorithm: algorithm,
                parameters: parameters.defaulting(to: supplier == nil ? nil : .factoryKey),
                sealed: sealed, proof: proof, isImported: isImported)
            seal.factoryLabel = supplier
            return try await finished(supplier == nil ? .sealKey(seal) : .sealFactoryKey(seal), requestID)
        case .success: throw unexpected(requestID)
        case .failure(let failure): throw locked(failure, requestID)
        }
    }

    /// Remembers something else about a key.
    package func commentMasterKey(
        _ request: CommentMasterKey, requestID: RequestID
    ) async throws(ManagementError) -> MasterKeyStatus {
        let known = try await masterKey(named: request.label)
        _ = try await ask(.change(.commentKey(known.operation, request.comment)), requestID: requestID)
        guard let key = try await masterKeys(where: { $0.operation == known.operation }).first else {
            throw unexpected(requestID)
        }
        return key
    }

    private func masterKey(named name: String) async throws(ManagementError) -> ManagedKey {
        try await currentNode().catalog.key(KeySelector(name), among: .masterKeys, unknown: .masterKeyUnknown)
    }

    /// Says that the key is in use, or why it will not be.
    package func activateMasterKey(_ request: NamedMasterKey) async throws(ManagementError) -> MasterKeyStatus
    {
        let known = try await masterKey(named: request.label)
        guard let key = try await masterKeys(where: { $0.operation == known.operation }).first else {
            throw unexpected(nil)
        }
        if key.active { return key }
        guard key.state == .active else {
            throw ManagementError(
                .masterKeyUnknown,
                detail: "\(key.label) is not usable: it is \(key.state).",
                whatToDo: "A key is activated automatically when its creation completes.")
        }
        guard key.factoryKey != true else {
            throw ManagementError(
                .rollbackRefused, detail: "\(key.label) is the factory key of a supplier's cards.",
                whatToDo:
                    "Specify it in the card type: see 'hsmcluster credentials types add --help'.")
        }
        let current = try await masterKeys().first(where: \.active)?.label ?? "another key"
        throw ManagementError(
            .rollbackRefused,
            detail:
                "\(key.label) is older than the active key \(current). Cards may already depend on "
                + "\(current), and reverting would let front ends issue cards with a superseded key.")
    }
}
