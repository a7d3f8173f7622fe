import ClusterModel
import KeyCatalog
import ManagementModel
import NodeCore

// Key stores and master keys of the catalog as the API shows them.

extension KeyStoreStatus {
    /// The stores, oldest first, each with its number of usable keys.
    static func list(
        _ stores: [KeyStore], keys: [ManagedKey], gaps: [KeyStoreGap], _ voters: [NodeID]
    ) -> [KeyStoreStatus] {
        let usable = keys.filter { $0.state == .usable && $0.application == nil }
        return stores.sorted { ($0.createdAt, $0.name) < ($1.createdAt, $1.name) }.map { store in
            let held = usable.filter { store.isSoftware ? $0.sealed != nil : !$0.verifiedEndpoints.isEmpty }
            var status = KeyStoreStatus(
                store, keyCount: held.count, gap: gaps.first { $0.name == store.name })
            status.passphraseChangedBy = store.resealedBy
            status.passphraseChange = store.resealing.map { resealing in
                .init(
                    confirmedBy: resealing.confirmedBy,
                    waitingFor: voters.filter { !resealing.confirmedBy.contains($0) })
            }
            return status
        }
    }

    init(_ store: KeyStore, keyCount: Int, gap: KeyStoreGap? = nil) {
        self.init(
            name: store.name, active: store.isActive,
            minimumReplicas: store.isSoftware ? 0 : store.minimumReplicas,
            masterKeys: keyCount)
        kind = store.isSoftware ? .software : .hsm
        requestID = store.requestID
        use = (store.usage ?? .derive).words
        replaced = store.isActive ? store.replaced : nil
        if store.isActive {
            state = .active
        } else if store.isWanted == true {
            state = .filling
        } else {
            state = gap.map { $0.count > 0 } == true ? .incomplete : .inactive
        }
        guard !store.isActive, let gap, gap.count > 0 else { return }
        missing = gap.missing.map(MissingKeyStatus.init)
        missingCount = gap.count
    }
}

extension MissingKeyStatus {
    init(_ missing: MissingKey) {
        self.init(label: missing.label, endpoint: missing.endpoint, reason: missing.reason)
    }
}

extension MasterKeyStatus {
    /// - Parameter credentials: how many credentials are on it.
    init(_ key: MasterKey, in stores: [KeyStore], credentials: Int = 0) {
        var state = MasterKeyState.pending
        var error: String?
        switch key.state {
        case .pending: state = .pending
        case .usable,
            .failed where key.isDestroyed:
            state = MasterKeyState(rawValue: key.keyState.rawValue)
        case .failed(let reason):
            state = .failed
            error = reason
        }
        let active = stores.first(where: \.isActive)?.activeKey
        self.init(
            label: key.label, keyID: key.number, algorithm: key.algorithm,
            kcv: key.generated?.proof.knownCheckValue, active: active == key.operation, state: state,
            createdAt: Timestamp.text(secondsSince1970: key.createdAt), keyStore: key.keyStore,
            comment: key.comment, origin: key.generated?.endpoint, requestID: key.requestID, error: error,
            replicas: key.replicas.sorted { $0.key < $1.key }.map { endpoint, replica in
                ReplicaStatus(
                    endpoint: endpoint, verified: replica.isVerified,
                    verifiedAt: Timestamp.text(secondsSince1970: replica.verifiedAt), error: replica.problem)
            })
        self.credentials = credentials
        for position in replicas.indices {
            replicas[position].source = key.sources.contains(replicas[position].endpoint)
        }
        factoryKey = key.isFactoryKey
        use = (key.template.map { KeyUsage(permittedBy: $0) } ?? key.usage).words
        source = key.importedCheckValue == nil ? "generated" : key.adopted == nil ? "imported" : "adopted"
        let wasSealed = key.generated?.endpoint == .vault
        sealed = wasSealed ? key.sealed != nil : nil
        copied = wasSealed ? !key.verifiedEndpoints.isEmpty : nil
    }
}
